/* partition.c - the `quorumfs partition` command, which shows, creates or heals a simulated
 * network partition. */
#include "cluster/replicas/protocol/link_faults.h"
#include "fs/cli/cli.h"

#include <errno.h>

static const CliUsage usage = {
    .arguments = "[PATH] [GROUPS|heal]",
    .summary = "Prints the groups that the links of the store are parted into, or parts them. The "
               "store must be\n"
               "mounted with -o faults.\n"
               "GROUPS: '1 2 3 | 4 5' names every node once; the coordinator is with the first "
               "group, at its\n"
               "lowest node, and reaches nobody else. '1>4' after the groups, or alone, is a "
               "one-way cut: what\n"
               "goes from node 1 to node 4 is lost. Messages flow between the coordinator and "
               "nodes only, so a\n"
               "cut matters when one end is where the coordinator is.\n"
               "Exit status: 0 done, 1 not, 2 wrong usage.",
    .min = 0,
    .max = 1000,
};

static int print_groups(const char *root, gboolean json) {
  g_autoptr(GError) error = NULL;
  g_autofree char *text = cli_read_control(root, "partition", &error);
  if (text == NULL) {
    cli_error("partition: %s", error->message);
    return CLI_FAILED;
  }
  if (json) {
    g_autoptr(JsonObject) object = json_object_new();
    json_object_set_string_member(object, "partition", g_strchomp(text));
    return cli_print_json(object) ? CLI_OK : CLI_FAILED;
  }
  return cli_print(text) ? CLI_OK : CLI_FAILED;
}

static int set_groups(const char *root, const char *groups) {
  guint nodes = 0;
  g_autofree char *why = NULL;
  QfsLinks links;
  if (!cli_read_nodes(root, &nodes) || nodes < 1 || nodes > QFS_NODES_MAX) {
    cli_error("partition: the status of the store can't be read");
    return CLI_FAILED;
  }
  qfs_links_init(&links, nodes);
  if (!qfs_links_parse_partition(&links, groups, &why)) {
    cli_fail(CLI_CODE_USAGE, "partition: %s", why);
    return CLI_USAGE;
  }
  int error = cli_write_control(root, "partition", groups);
  if (error == EPERM)
    cli_fail(CLI_CODE_DENIED, "partition: the store must be mounted with the option 'faults'");
  else if (error != 0)
    cli_fail(cli_code(error), "partition: %s", g_strerror(error));
  return error == 0 ? CLI_OK : CLI_FAILED;
}

/* Returns TRUE if the first argument, `word`, starts the description of a partition and is
 * therefore not a path. */
static gboolean is_partition(const char *word) {
  return g_regex_match_simple("^(heal|[0-9|>\\s]+)$", word, G_REGEX_RAW, 0);
}

int cli_partition(int argc, char **argv) {
  gboolean json = FALSE;
  const GOptionEntry entries[] = {
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print JSON, errors too", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  const char *given = arguments[0] != NULL && !is_partition(arguments[0]) ? arguments[0] : NULL;
  char **words = given != NULL ? arguments + 1 : arguments;
  g_autofree char *path =
      cli_choose_mount("partition", given, *words != NULL ? CLI_DISRUPTS : CLI_HARMLESS);
  if (path == NULL)
    return CLI_USAGE;
  g_autofree char *root = NULL;
  if (!cli_find_mount(path, TRUE, &root, NULL) || cli_lacks_replicas("partition", root))
    return CLI_FAILED;
  if (*words == NULL)
    return print_groups(root, json);
  g_autofree char *groups = g_strjoinv(" ", words);
  const int result = set_groups(root, groups);
  return result == CLI_OK && json ? print_groups(root, TRUE) : result;
}
