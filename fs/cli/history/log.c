/* log.c - the `quorumfs log` command, which lists the versions that the snapshots hold of a path. */
#include "fs/cli/history/compare.h"
#include "fs/cli/history/history.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

#include <errno.h>

/* Returns the kind of change between two versions, or NULL if there is none. */
static const char *change_between(const QfsVersion *before, const QfsVersion *after) {
  if (before->error != 0 || after->error != 0)
    return before->error == after->error ? NULL : after->error == 0 ? "added" : "removed";
  const QfsDifference difference = qfs_version_compare(before, after);
  if (difference == QFS_CONTENT_DIFFERS ||
      (S_ISDIR(after->st.st_mode) && !qfs_same_time(before->st.st_mtim, after->st.st_mtim)))
    return "changed";
  return difference != QFS_NOTHING_DIFFERS ? "attributes" : NULL;
}

/* `snapshot` is the first one that shows the change, or NULL if only the live tree does. */
static JsonObject *describe(const QfsVersion *version, const char *change, JsonObject *snapshot) {
  const gboolean exists = version->error == 0;
  g_autofree char *time = !exists && snapshot != NULL
                              ? g_strdup(json_object_get_string_member(snapshot, "time"))
                              : qfs_snapshot_time_text(exists ? version->st.st_ctim.tv_sec
                                                              : g_get_real_time() / G_USEC_PER_SEC);
  JsonObject *object = json_object_new();
  json_object_set_string_member(object, "time", time);
  json_object_set_string_member(object, "change", change);
  if (exists && !S_ISDIR(version->st.st_mode))
    json_object_set_int_member(object, "size", version->st.st_size);
  else
    json_object_set_null_member(object, "size");
  json_object_set_string_member(object, "at", snapshot != NULL ? cli_history_when(snapshot) : NULL);
  return object;
}

/* Inserts a JsonObject for each version into `versions`, newest first. Returns an exit status. */
static int find_versions(const CliHistory *history, JsonArray *snapshots, GPtrArray *versions) {
  const guint count = json_array_get_length(snapshots);
  g_auto(QfsVersion) before = {.parent = -1, .error = ENOENT};
  int status = CLI_OK;
  for (guint i = 0; i <= count; i++) {
    cli_draw_progress("log", i * 100 / (count + 1));
    JsonObject *snapshot = i < count ? json_array_get_object_element(snapshots, i) : NULL;
    const char *where = snapshot != NULL ? cli_history_when(snapshot) : history->root;
    g_auto(CliFd) top = cli_history_open(history, snapshot != NULL ? where : NULL);
    g_auto(QfsVersion) version = qfs_version_find(top, history->key);
    if (version.error == ESTALE || (top < 0 && version.error == ENOENT))
      continue; /* The snapshot has expired meanwhile. */
    if (version.error != 0 && version.error != ENOENT) {
      cli_erase_progress();
      status = cli_history_fail(history, where, version.error);
      continue;
    }
    const char *change = change_between(&before, &version);
    if (change != NULL)
      g_ptr_array_insert(versions, 0, describe(&version, change, snapshot));
    qfs_version_clear(&before);
    before = version;
    version.parent = -1;
  }
  cli_erase_progress();
  return status;
}

static gboolean print_json(const GPtrArray *versions) {
  g_autoptr(JsonObject) result = cli_json_result("log");
  JsonArray *list = json_array_new();
  for (guint i = 0; i < versions->len; i++)
    json_array_add_object_element(list, json_object_ref(versions->pdata[i]));
  json_object_set_array_member(result, "versions", list);
  return cli_print_json(result);
}

static gboolean print_table(const GPtrArray *versions) {
  g_autoptr(GString) table =
      g_string_new("time                        size  change      snapshot\n");
  for (guint i = 0; i < versions->len; i++) {
    JsonObject *version = versions->pdata[i];
    const char *at = json_object_get_string_member(version, "at");
    g_autofree char *snapshot = at != NULL ? qfs_shell_word(at) : g_strdup("(none yet)");
    g_autofree char *size = json_object_get_null_member(version, "size")
                                ? g_strdup("-")
                                : g_strdup_printf("%" G_GINT64_FORMAT, cli_number(version, "size"));
    g_string_append_printf(table, "%s  %10s  %-10s  %s\n",
                           json_object_get_string_member(version, "time"), size,
                           json_object_get_string_member(version, "change"), snapshot);
  }
  return cli_print(qfs_printable(table->str));
}

static int run(const CliHistory *history, gboolean json) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *store = cli_history_status(history, parser);
  if (store == NULL)
    return CLI_FAILED;
  g_autoptr(GPtrArray) versions = g_ptr_array_new_with_free_func((GDestroyNotify)json_object_unref);
  const int status =
      find_versions(history, json_object_get_array_member(store, "snapshots"), versions);
  if (versions->len == 0 && status == CLI_OK)
    cli_fail(CLI_CODE_NOT_FOUND, "log: %s exists neither now nor in any snapshot", history->path);
  return versions->len > 0 && (json ? print_json(versions) : print_table(versions)) ? status
                                                                                    : CLI_FAILED;
}

int cli_log(int argc, char **argv) {
  gboolean json = FALSE;
  const GOptionEntry entries[] = {
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH",
      .summary = "List the versions of a file that the snapshots hold, newest first.",
      .description =
          "Each line has the time of the change, the size in bytes, the kind of change, and\n"
          "the first snapshot that shows it. Pass that snapshot to 'quorumfs restore --at'.\n"
          "A removal happened at or before its time. A directory counts as changed when a\n"
          "name in it changes. Renames are not followed.\n"
          "\n"
          "Exit status:\n"
          "  0  the versions were listed\n"
          "  1  there is no version, or one could not be read\n"
          "  2  usage error",
      .min = 1,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  g_auto(CliHistory) history = {.command = "log"};
  status = cli_history_find(&history, arguments[0], 0);
  return status == CLI_OK ? run(&history, json) : status;
}
