/* log.c - the `quorumfs log` command, which prints the timeline of a path (timeline.h). */
#include "fs/cli/client/author.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/when/timeline.h"

/* A version records only the author of its last change. Returns TRUE if that is the change of `row`.
 *
 * Writing a file, or changing the names in a directory, sets the mtime and the ctime to one value. Any other
 * change makes them differ, even that of `touch` (fs/ops/setattr.c). A directory does not record who has
 * changed its names. */
static gboolean is_last_change(const QfsTimelineRow *row, const CliFile *version,
                               const QfsRecord *record) {
  const gboolean was_written_last = qfs_same_time(version->st.st_mtim, version->st.st_ctim);
  if (!S_ISDIR(version->st.st_mode))
    return was_written_last || g_str_equal(row->change, "attributes");
  if (g_str_equal(row->change, "attributes"))
    return !was_written_last;
  const struct timespec ctime = version->st.st_ctim;
  return record->attr.btime_ns == ctime.tv_sec * G_GINT64_CONSTANT(1000000000) + ctime.tv_nsec;
}

static QfsAuthorText author_of(const CliHistory *history, const QfsTimelineRow *row) {
  if (g_str_equal(row->change, "removed"))
    return qfs_author_text(row->remover);
  if (row->replacer.kind == QFS_AUTHOR_USER)
    return qfs_author_text(row->replacer);
  g_auto(CliFile) version = cli_state_find(history, &row->at);
  if (version.error != 0 || version.st.st_ctim.tv_sec != row->time_s)
    return (QfsAuthorText){""};
  g_autoptr(QfsRecord) record = cli_state_record(history, &row->at, &version);
  const gboolean is_known = record != NULL && is_last_change(row, &version, record);
  return qfs_author_text(qfs_author_of(is_known ? record : NULL));
}

static gboolean print_json(const CliHistory *history, const GArray *rows) {
  static const char *const places[] = {
      [CLI_STATE_SNAPSHOT] = "snapshot", [CLI_STATE_TRASH] = "trash", [CLI_STATE_NOW] = "now"};
  g_autoptr(json_t) result = cli_json_result();
  json_t *list = json_array();
  json_object_set_new(result, "versions", list);
  for (guint i = 0; i < rows->len; i++) {
    const QfsTimelineRow *row = &g_array_index(rows, QfsTimelineRow, i);
    g_autofree char *time = qfs_snapshot_time_text(row->time_s);
    const QfsAuthorText by = author_of(history, row);
    json_t *object = json_object();
    qfs_json_set_text(object, "time", time);
    qfs_json_set_text(object, "change", row->change);
    cli_set_size(object, row->size);
    qfs_json_set_text(object, "at", row->at.name);
    qfs_json_set_text(object, "source", places[row->at.kind]);
    json_object_set_new(object, "author", cli_author_json(by.text));
    if (row->remover.kind == QFS_AUTHOR_EXPIRY)
      qfs_json_set_flag(object, "expired", TRUE);
    json_array_append_new(list, object);
  }
  return cli_show(result, NULL) == CLI_OK;
}

static gboolean print_table(const CliHistory *history, const GArray *rows) {
  g_autoptr(CliTable) table = cli_table_new("time|>size|change|author|--at");
  for (guint i = 0; i < rows->len; i++) {
    const QfsTimelineRow *row = &g_array_index(rows, QfsTimelineRow, i);
    const QfsAuthorText by = author_of(history, row);
    g_autofree char *time = cli_time_text(row->time_s), *size = cli_size_text(row->size),
                    *at = cli_state_word(&row->at), *author = cli_author_word(by.text);
    cli_table_add(table, time, size, row->change, author, at);
  }
  g_autofree char *text = cli_table_text(table);
  return cli_print(text);
}

static int run(const CliHistory *history) {
  int status;
  g_autoptr(GArray) rows = qfs_timeline_rows(history, &status);
  g_autofree char *revisions =
      history->is_multihost ? qfs_timeline_mention_revisions(history) : NULL;
  if (rows->len == 0 && status == CLI_OK)
    cli_refuse(CLI_CODE_NOT_FOUND, CLI_REASON_NO_VERSION, "log: %s exists neither now nor in %s%s",
               history->path, revisions != NULL ? "the trash; " : "a snapshot or the trash",
               revisions != NULL ? revisions : "");
  if (rows->len == 0 || !(cli_run.json ? print_json : print_table)(history, rows))
    return CLI_FAILED;
  if (revisions != NULL && !cli_run.json)
    cli_note("log: %s", revisions);
  return status;
}

int cli_log(int argc, char **argv) {
  static const CliUsage usage = {
      .arguments = "PATH",
      .summary = "List the versions of a file in the snapshots, in the trash and now, newest\n"
                 "first.",
      .description =
          "Each line has the time, the size, the kind of change, its author and the name of\n"
          "the version. 'quorumfs get --at NAME PATH' prints a version, and 'quorumfs\n"
          "restore --at NAME PATH' restores it.\n",
      .min = 1,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, NULL, &status);
  if (arguments == NULL)
    return status;
  g_auto(CliHistory) history = {.command = "log"};
  status = cli_history_find(&history, arguments[0], 0);
  return status == CLI_OK ? run(&history) : status;
}
