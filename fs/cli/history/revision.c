/* revision.c - resolves times through the symbolic links in .quorumfs/at. See revision.h. */
#include "fs/cli/history/revision.h"

#include "fs/cli/history/choice.h"
#include "fs/cli/history/diff.h"
#include "fs/cli/history/timeline.h"
#include "fs/util/shell.h"

#include <unistd.h>

guint64 qfs_revision_number(const char *when) {
  guint64 number;
  return when[0] == 'r' && g_ascii_string_to_unsigned(when + 1, 10, 1, G_MAXINT64, &number, NULL)
             ? number
             : 0;
}

char *qfs_revision_at(const CliHistory *history, const char *time) {
  g_auto(CliFd) at = cli_open_control(history->store, QFS_AT_NAME, O_PATH);
  char revision[32] = "";
  return at >= 0 && readlinkat(at, time, revision, sizeof revision - 1) > 0 ? g_strdup(revision)
                                                                            : NULL;
}

char *qfs_revision_now(const CliHistory *history) {
  return qfs_revision_at(history, "-0s");
}

static char *revision_at_second(const CliHistory *history, gint64 time_s) {
  g_autofree char *time = qfs_snapshot_time_text(time_s);
  return qfs_revision_at(history, time);
}

int qfs_revision_check(const CliHistory *history, const char *revision) {
  g_auto(CliFd) top = cli_history_open(history, revision);
  return top >= 0 ? 0 : errno;
}

int qfs_revision_fail(const CliHistory *history, const char *what, int error) {
  if (error != ESTALE || !history->is_multihost)
    return cli_history_fail(history, what, error);
  cli_fail(
      cli_code(error),
      "%s: %s: nothing was changed, because etcd has discarded that revision, or the old data of "
      "a large file; the settings compact and gc_delay say how long those last",
      history->command, what);
  return CLI_FAILED;
}

/* Reports that `when` has no revision, as the `error` of the lookup shows. No time up to `early_s` has one. */
static int fail_as_too_old(const CliHistory *history, const char *when, int error, gint64 early_s,
                           gint64 now_s) {
  if (error != ESTALE && error != ENOENT)
    return cli_history_fail(history, when, error);
  gint64 late_s = now_s + 1;
  while (early_s + 1 < late_s) {
    const gint64 middle_s = early_s + (late_s - early_s) / 2;
    g_autofree char *revision = revision_at_second(history, middle_s);
    if (revision != NULL)
      late_s = middle_s;
    else if (errno == ESTALE || errno == ENOENT)
      early_s = middle_s;
    else
      return cli_history_fail(history, when, errno);
  }
  g_autofree char *oldest = qfs_snapshot_time_text(late_s), *root = qfs_shell_word(history->root);
  if (error == ESTALE)
    cli_fail(
        CLI_CODE_NOT_FOUND,
        "%s: etcd has compacted the revision for %s; the oldest time available is %s; the trash "
        "may have older files, see 'quorumfs log FILE'; to keep revisions longer, raise the "
        "setting compact, as in: quorumfs config %s compact=1h",
        history->command, when, oldest, root);
  else
    cli_fail(CLI_CODE_NOT_FOUND,
             "%s: the store has no revision for %s; the oldest time available is %s",
             history->command, when, oldest);
  return CLI_FAILED;
}

/* Fails if the path has changed between `before`, the revision at `time_s`, and the end of that second. */
static int check_second(const CliHistory *history, const char *given, const char *before,
                        gint64 time_s) {
  g_autofree char *after = revision_at_second(history, time_s + 1);
  if (after == NULL && errno == ENOENT) /* The second has not ended yet. */
    after = qfs_revision_now(history);
  if (after != NULL && g_str_equal(before, after))
    return CLI_OK;
  g_auto(CliFd) to = after != NULL ? cli_history_open(history, after) : -1;
  g_auto(CliFd) from = to >= 0 ? cli_history_open(history, before) : -1;
  if (from < 0)
    return qfs_revision_fail(history, given, errno);
  int status;
  g_autoptr(GArray) changes = qfs_diff(history, (QfsDiffState){qfs_revision_number(before), from},
                                       (QfsDiffState){qfs_revision_number(after), to}, &status);
  if (status != CLI_OK || changes->len == 0)
    return status;
  g_autoptr(json_t) choices = json_array();
  g_autoptr(GString) text = g_string_new(NULL);
  qfs_timeline_offer(history, after, time_s + 1, "the end of that second", choices, text);
  qfs_timeline_offer(history, before, time_s, "the start of that second", choices, text);
  g_autofree char *message = g_strdup_printf(
      "%s: %s: it changed within the second %s; nothing was changed; choose one of the nearest:",
      history->command, history->path, given);
  cli_fail_ambiguous(message, choices, text->str);
  return CLI_FAILED;
}

int qfs_revision_resolve(const CliHistory *history, char **when, gboolean asks) {
  g_autoptr(json_t) status = cli_history_status(history);
  if (status == NULL)
    return CLI_FAILED;
  const gint64 now_s = (g_get_real_time() / 1000 - qfs_timeline_skew_ms(status)) / 1000;
  if (qfs_revision_number(*when) != 0) {
    const int error = qfs_revision_check(history, *when);
    return error == 0 ? CLI_OK : fail_as_too_old(history, *when, error, 0, now_s);
  }
  g_autofree char *age = g_strconcat(**when == '-' ? "" : "-", *when, NULL);
  gint64 time_s;
  const gboolean is_age = qfs_snapshot_time_parse(age, now_s, &time_s);
  if (!is_age && !qfs_snapshot_time_parse(*when, now_s, &time_s))
    return cli_history_require_snapshots(history); /* Only a snapshot could have this name. */
  g_autofree char *revision =
      is_age ? qfs_revision_at(history, age) : revision_at_second(history, time_s);
  if (revision == NULL)
    return time_s > now_s ? cli_history_fail_future(history, *when)
                          : fail_as_too_old(history, *when, errno, MAX(time_s, 0), now_s);
  if (asks && !is_age && check_second(history, *when, revision, time_s) != CLI_OK)
    return CLI_FAILED;
  cli_note("%s: using the revision %s", history->command, revision);
  g_free(*when);
  *when = g_steal_pointer(&revision);
  return CLI_OK;
}
