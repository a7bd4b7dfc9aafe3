/* status.c - the `quorumfs status` command, and the choice of a mount for commands that are
 * given no path. */
#include "fs/cli/cli.h"
#include "fs/control/status/verdict.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/mountpoint.h"

#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

static const char *path_of(GPtrArray *mounts, guint i) {
  return ((const QfsMount *)g_ptr_array_index(mounts, i))->path;
}

/* Returns the innermost mount that contains the working directory, or NULL if there is none. */
static char *mount_around(GPtrArray *mounts) {
  g_autofree char *here = g_get_current_dir();
  const char *best = NULL;
  for (guint i = 0; i < mounts->len; i++) {
    const char *path = path_of(mounts, i);
    const gsize len = strlen(path);
    if (strncmp(here, path, len) == 0 && (here[len] == '/' || here[len] == '\0') &&
        (best == NULL || len >= strlen(best)))
      best = path;
  }
  return g_strdup(best);
}

/* Removes other users' mounts from `mounts`, unless the caller is root. Dead mounts are kept,
 * because they are exactly what the user needs to hear about. */
static void keep_own(GPtrArray *mounts) {
  g_autoptr(GHashTable) seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
  for (guint i = mounts->len; i-- > 0;) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    const gboolean is_own = geteuid() == 0 || mount->uid == geteuid();
    /* Also drop a mount that is hidden by a later mount on the same path. */
    if (!is_own || !g_hash_table_add(seen, g_strdup(mount->path)))
      g_ptr_array_remove_index(mounts, i);
  }
}

/* Returns the path in $QUORUMFS if a store is mounted there, and otherwise NULL. */
static char *mount_of_command(GPtrArray *mounts) {
  const char *path = g_getenv("QUORUMFS");
  g_autofree char *absolute =
      path != NULL && *path != '\0' ? g_canonicalize_filename(path, NULL) : NULL;
  for (guint i = 0; absolute != NULL && i < mounts->len; i++)
    if (strcmp(path_of(mounts, i), absolute) == 0)
      return g_steal_pointer(&absolute);
  return NULL;
}

/* Removes the temporary mounts that belong to other commands from `mounts`, unless they are the
 * only mounts. */
static void drop_temporary(GPtrArray *mounts) {
  guint lasting = 0;
  for (guint i = 0; i < mounts->len; i++)
    lasting += !qfs_temporary_has(path_of(mounts, i));
  for (guint i = mounts->len; lasting > 0 && i-- > 0;)
    if (qfs_temporary_has(path_of(mounts, i)))
      g_ptr_array_remove_index(mounts, i);
}

char *cli_choose_mount(const char *command) {
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  char *around = mount_of_command(mounts);
  if (around == NULL)
    around = mount_around(mounts);
  if (around != NULL)
    return around;
  const gboolean is_any = mounts->len > 0;
  keep_own(mounts);
  drop_temporary(mounts);
  if (mounts->len == 1)
    return g_strdup(path_of(mounts, 0));
  if (mounts->len == 0) {
    cli_fail(CLI_CODE_NOT_MOUNTED,
             is_any ? "%s: you have mounted no quorumfs store; name another user's by its path"
                    : "%s: no quorumfs store is mounted",
             command);
    return NULL;
  }
  g_autoptr(GString) paths = g_string_new(NULL);
  for (guint i = 0; i < mounts->len; i++) {
    const char *path = path_of(mounts, i);
    const CliProbeResult answer = cli_probe(path);
    const gboolean is_dead = answer == CLI_PROBE_ERROR && qfs_mountpoint_is_dead(path);
    g_string_append_printf(paths, "%s%s%s", i > 0 ? ", " : "", path,
                           is_dead                       ? " (its daemon is gone)"
                           : answer == CLI_PROBE_TIMEOUT ? " (its daemon does not answer)"
                                                         : "");
  }
  cli_fail(CLI_CODE_USAGE, "%s: several stores are mounted, name one: %s", command, paths->str);
  return NULL;
}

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
  g_autofree char *path =
      arguments[0] != NULL ? g_strdup(arguments[0]) : cli_choose_mount("status");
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
