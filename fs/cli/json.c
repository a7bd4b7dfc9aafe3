/* json.c - formats the JSON output of the subcommands, with one object on each line. */
#include "fs/cli/cli.h"
#include "fs/util/json_text.h"

/* Mount point that is added to every JSON object printed; NULL unless cli_json_name_mount was
 * called. */
static char *mountpoint;

void cli_json_name_mount(const char *path) {
  g_free(mountpoint);
  mountpoint = g_strdup(path);
}

char *cli_json_line(JsonObject *object) {
  if (mountpoint != NULL)
    json_object_set_string_member(object, "mountpoint", mountpoint);
  g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), object);
  return qfs_json_text(node, FALSE);
}

gboolean cli_print_json(JsonObject *object) {
  g_autofree char *line = cli_json_line(object);
  return cli_print(line);
}

JsonObject *cli_json_result(const char *command) {
  JsonObject *object = json_object_new();
  json_object_set_string_member(object, "command", command);
  return object;
}
