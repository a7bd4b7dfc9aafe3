/* status.c - the `quorumfs status` command. */
#include "fs/cli/cli.h"
#include "fs/control/status/verdict.h"

#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* Exit status when the store's health cannot be determined. The statuses 0 to 2 are the values
 * of ControlHealth, for use by monitoring. */
#define HEALTH_UNKNOWN 3

static int exit_status(const char *text, gboolean json) {
  g_autoptr(JsonParser) parser = json_parser_new();
  const char *code = NULL;
  if (json && json_parser_load_from_data(parser, text, -1, NULL))
    code = json_object_get_string_member_with_default(
        json_node_get_object(json_parser_get_root(parser)), "health", NULL);
  for (ControlHealth health = CONTROL_HEALTHY; health <= CONTROL_CANNOT_WRITE; health++)
    if (json ? g_strcmp0(code, control_health_code(health)) == 0
             : g_str_has_prefix(text, control_health_title(health)))
      return (int)health;
  return HEALTH_UNKNOWN;
}

/* Prints the health verdict again if the status text is taller than the terminal, so that the
 * verdict has scrolled out of view. */
static void repeat_verdict(const char *text) {
  struct winsize size;
  const char *end = strstr(text, "\n\n");
  if (end == NULL || ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0)
    return;
  g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
  gsize rows = 0;
  for (char **line = lines; *line != NULL; line++)
    rows += 1 + strlen(*line) / size.ws_col;
  g_autofree char *verdict = g_strdup_printf("\n%.*s\n", (int)(end - text), text);
  if (rows > size.ws_row)
    cli_print(verdict);
}

int cli_status(int argc, char **argv) {
  gboolean json = FALSE;
  const GOptionEntry entries[] = {
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print JSON, errors too", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "[PATH]",
      .summary =
          "Tells whether the store that PATH lies in is healthy, what to do if not, and the state "
          "of its\n"
          "nodes (default: the store at $QUORUMFS, else the one that the working directory is in, "
          "else the only\n"
          "one that you have mounted; for root: that anybody has).\n"
          "Of a store in etcd it tells members, hosts, lease, latency and the use of the quota.\n"
          "Works also when every node is down. Ends with the command that shows the daemon's log.\n"
          "Exit status: 0 healthy, 1 degraded (all keys are served, but fewer nodes may fail than "
          "usual, or\n"
          "room runs out), 2 all files or some cannot be written, 3 cannot tell, or wrong usage.",
      .min = 0,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status == CLI_OK ? CLI_OK : HEALTH_UNKNOWN;
  g_autofree char *path = cli_choose_mount("status", arguments[0], CLI_HARMLESS);
  g_autofree char *root = NULL;
  if (path == NULL || !cli_check_responsive("status", path) ||
      !cli_find_mount(path, TRUE, &root, NULL))
    return HEALTH_UNKNOWN;
  g_autoptr(GError) error = NULL;
  g_autofree char *text = cli_read_control(root, json ? "status.json" : "status", &error);
  if (text == NULL) {
    cli_error("status: %s", error->message);
    return HEALTH_UNKNOWN;
  }
  if (!cli_print(text))
    return HEALTH_UNKNOWN;
  if (!json) {
    repeat_verdict(text);
    cli_warn_outdated_daemon(root);
  }
  return exit_status(text, json);
}
