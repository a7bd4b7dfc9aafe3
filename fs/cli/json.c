/* json.c - formats the JSON output of the subcommands, with one object on each line. */
#include "fs/cli/cli.h"

static char *mountpoint; /* Added to every object; NULL unless cli_json_name_mount was called. */

void cli_json_name_mount(const char *path) {
  g_free(mountpoint);
  mountpoint = g_strdup(path);
}

JsonNode *cli_json_text(const char *text) {
  g_autofree char *valid = g_utf8_make_valid(text, -1);
  return json_node_init_string(json_node_alloc(), valid);
}

char *cli_json_line(JsonObject *object) {
  if (mountpoint != NULL)
    json_object_set_member(object, "mountpoint", cli_json_text(mountpoint));
  g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), object);
  g_autofree char *json = json_to_string(node, FALSE);
  /* json-glib does not escape U+001F, which JSON requires, or the C1 controls, which a terminal
   * would interpret. In its compact output they can occur only inside strings. */
  GString *line = g_string_new(NULL);
  for (const char *at = json; *at != '\0'; at = g_utf8_next_char(at)) {
    const gunichar c = g_utf8_get_char(at);
    if (g_unichar_iscntrl(c))
      g_string_append_printf(line, "\\u%04x", c);
    else
      g_string_append_len(line, at, g_utf8_next_char(at) - at);
  }
  return g_string_free(g_string_append_c(line, '\n'), FALSE);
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
