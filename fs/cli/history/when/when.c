/* when.c - resolves each form of WHEN. See when.h. */
#include "fs/cli/history/when/when.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/trash/select.h"
#include "fs/cli/history/when/offers.h"
#include "fs/cli/history/when/state_at.h"

#define NS_PER_S G_GINT64_CONSTANT(1000000000)

/* ---- The version of one file ---- */

static gboolean is_removal(const QfsTimelineRow *row) {
  return g_str_equal(row->change, "removed");
}

static int fail_without_previous(const CliHistory *history, const CliFile *live) {
  static const char reason[] = "the trash may not have the version before its last change";
  g_auto(CliOffers) offers = cli_offers_new();
  cli_offer_versions(&offers, history, live, G_MAXINT64);
  g_autofree char *backup = qfs_timeline_mention_backup(history),
                  *revisions =
                      history->is_multihost ? qfs_timeline_mention_revisions(history) : NULL;
  if (offers.text->len > 0)
    return cli_offers_fail(
        &offers, history,
        "%s; %s%s%snothing was changed; choose a version, or see 'quorumfs log':", reason, backup,
        revisions != NULL ? revisions : "", revisions != NULL ? "; " : "");
  cli_refuse(CLI_CODE_NOT_FOUND, CLI_REASON_NO_VERSION, "%s: %s: %s; %s%s", history->command,
             history->path, reason, backup,
             revisions != NULL ? revisions : "the store has no other version under this name");
  return CLI_FAILED;
}

/* Returns TRUE if the last change of the path has made `entry`. The times must be equal, because the hosts of
 * a store in etcd date other changes by their own clocks. */
static gboolean is_from_last_change(const CliHistory *history, QfsDeleted *node,
                                    const QfsTrashRow *entry, const CliFile *live) {
  if (live->error == 0)
    return live->st.st_ctim.tv_sec * NS_PER_S + live->st.st_ctim.tv_nsec == entry->time_ns;
  g_auto(QfsRemoval) removal = qfs_deleted_select(node, entry, TRUE);
  return entry->kind != QFS_ROW_REPLACED && qfs_deleted_lost(node) == NULL &&
         !removal.may_be_outdated;
}

/* Returns the newest version in the trash that is no repeat of the current value, as far as the versions follow
 * each other without a gap. The store keeps a large value even if a put replaces it with the same bytes. */
static const QfsTrashRow *skip_repeats(const CliHistory *history, QfsDeleted *node,
                                       const CliFile *live) {
  const QfsTrashRow *entry = qfs_deleted_version(node, 1);
  for (guint n = 2; live->error == 0 && entry->kind == QFS_ROW_REPLACED; n++) {
    g_auto(CliFile) old = qfs_deleted_find(history->store, node, entry);
    const QfsTrashRow *earlier = qfs_deleted_version(node, n);
    if (old.error != 0 || cli_file_compare(&old, live) == QFS_CONTENT_DIFFERS || earlier == NULL ||
        earlier->time_ns != entry->changed_ns)
      break;
    entry = earlier;
  }
  return entry;
}

static int use_previous(const CliHistory *history, const CliFile *live, CliState *out) {
  if (live->error != 0 && live->error != ENOENT)
    return cli_history_fail(history, history->path, live->error);
  g_autoptr(QfsDeleted) node = qfs_deleted_load(history, QFS_LOAD_SIDECARS);
  if (node == NULL)
    return CLI_FAILED;
  const QfsTrashRow *entry = qfs_deleted_version(node, 1);
  const gboolean is_file = entry != NULL && !entry->is_directory;
  if (live->error == 0 ? S_ISDIR(live->st.st_mode) : entry != NULL && !is_file) {
    cli_refuse(CLI_CODE_NOT_FOUND, CLI_REASON_NO_VERSION,
               "%s: %s is not a file with a previous version; see 'quorumfs log'", history->command,
               history->path);
    return CLI_FAILED;
  }
  if (!is_file || !is_from_last_change(history, node, entry, live) ||
      qfs_deleted_may_be_foreign(node, entry))
    return fail_without_previous(history, live);
  entry = skip_repeats(history, node, live);
  if (entry->is_directory || qfs_deleted_may_be_foreign(node, entry))
    return fail_without_previous(history, live);
  g_auto(CliFile) old = qfs_deleted_find(history->store, node, entry);
  /* What a replaced link would show depends on its target, which may be the very file that replaced it. */
  if (live->error == 0 && old.error == 0 &&
      (S_ISLNK(old.st.st_mode) || cli_file_compare(&old, live) != QFS_CONTENT_DIFFERS))
    return fail_without_previous(history, live);
  g_autofree char *time = qfs_snapshot_time_text(qfs_trash_row_time_s(entry)),
                  *name = qfs_trash_row_name(entry);
  *out = cli_state_named(history, name);
  if (!cli_cuts_hard_link(history, out))
    cli_note("%s: using the version from before %s", history->command, time);
  return CLI_OK;
}

static int fail_between(const CliHistory *history, CliWhen when, const QfsTimelineRow *newest,
                        const QfsTimelineRow *oldest) {
  g_auto(CliOffers) offers = cli_offers_new();
  const QfsTimelineRow *row = newest;
  for (; row <= oldest && row->time_s >= when.time_s; row++)
    cli_offer_row(&offers, history, row, &row->at);
  cli_offer_revision(&offers, history, when, newest, (guint)(oldest - newest) + 1);
  for (; row <= oldest; row++)
    cli_offer_row(&offers, history, row, &row->at);
  return cli_offers_fail(&offers, history,
                         "its version at %s is not certain; choose one of the nearest:", when.text);
}

/* Only a snapshot or a revision proves what a path had at some time. The times of the rows can only cause a
 * refusal, because a directory may have moved since, and the hosts' clocks differ. */
static int use_time(const CliHistory *history, CliWhen when, CliState *out) {
  int status;
  g_autoptr(GArray) rows = qfs_timeline_rows(history, &status);
  if (status != CLI_OK || qfs_timeline_names_row(rows, when))
    return status != CLI_OK ? status : cli_state_choose_at(history, when, FALSE, out);
  const QfsTimelineRow *newest = (QfsTimelineRow *)rows->data, *oldest = NULL, *row = NULL,
                       *within = NULL;
  gboolean has_directory = FALSE;
  for (guint i = 0; i < rows->len; i++) {
    oldest = newest + i;
    has_directory |= oldest->size < 0 && !is_removal(oldest);
    if (row == NULL && oldest->time_s <= when.time_s)
      row = oldest;
    if (when.form == CLI_WHEN_TIME && oldest->time_s == when.time_s)
      within = oldest;
  }
  if (within != NULL && !has_directory)
    return fail_between(history, when, row, MIN(within + 1, oldest));
  if (has_directory)
    return cli_state_choose_at(history, when, TRUE, out);
  if (history->is_multihost && cli_state_at(history, when, out) == 0)
    return CLI_OK;
  if (history->is_multihost && oldest != NULL)
    return fail_between(history, when, newest, oldest);
  if (row != NULL && when.time_s > row->until_s)
    return fail_between(history, when, row - (row != newest), row);
  if (row == NULL || (row->at.kind == CLI_STATE_SNAPSHOT && row->at.time_s <= when.time_s))
    return cli_state_choose_at(history, when, TRUE, out);
  /* After a directory has moved, several rows can be older than their arrival at this path. */
  const QfsTimelineRow *before = MIN(row + 1, oldest);
  while (before < oldest && before->at.time_s > when.time_s)
    before++;
  return fail_between(history, when, row, before);
}

static int fail_as_hard_linked(const CliHistory *history, const CliState *at) {
  g_auto(CliOffers) offers = cli_offers_new();
  g_auto(CliFile) old = cli_state_find(history, at);
  g_autofree char *size = cli_size_text(old.st.st_size);
  cli_offer(&offers, history, at->name, old.st.st_ctim.tv_sec, size);
  offers.reason = CLI_REASON_HARD_LINK;
  return cli_offers_fail(
      &offers, history,
      "nothing was changed, because its other hard links would stay as they are; "
      "if all names should get that version, write the output of 'quorumfs get "
      "--at %s' into the file; to restore only this name:",
      at->name);
}

/* ---- Resolving ---- */

/* Resolves "previous", a time or an age for a path that may be a single file. */
static int use_version(const CliHistory *history, CliWhen when, CliState *out) {
  if (cli_state_check_links(history, when.text) != CLI_OK)
    return CLI_FAILED;
  g_auto(CliFile) live = cli_state_find(history, CLI_NOW);
  const gboolean is_previous = when.form == CLI_WHEN_PREVIOUS;
  if (!is_previous &&
      (when.time_s > history->now_s || (live.error == 0 && S_ISDIR(live.st.st_mode))))
    return cli_state_choose_at(history, when, TRUE, out);
  const int status = is_previous ? use_previous(history, &live, out) : use_time(history, when, out);
  const gboolean is_named =
      when.form == CLI_WHEN_TIME && out->is_automatic && out->time_s == when.time_s;
  return status == CLI_OK && !is_named && cli_cuts_hard_link(history, out)
             ? fail_as_hard_linked(history, out)
             : status;
}

/* Checks that the revision or trash entry exists. */
static int use_named(const CliHistory *history, CliWhen when, const CliState *state) {
  const int error = state->kind == CLI_STATE_REVISION ? cli_state_check(history, state, -1) : 0;
  if (state->kind != CLI_STATE_TRASH)
    return error == 0 ? CLI_OK : cli_state_fail_too_old(history, when, error);
  g_autoptr(QfsDeleted) node = qfs_deleted_load(history, QFS_LOAD_PATH);
  if (node == NULL)
    return CLI_FAILED;
  if (qfs_deleted_version_named(node, state->name) == NULL)
    return qfs_timeline_fail_absent(history, state);
  return CLI_OK;
}

int cli_state_resolve(const CliHistory *history, const char *text, CliScope scope,
                      CliState *state) {
  const char *command = history->command;
  const CliWhen when = cli_when_parse(history, text);
  if (when.form == CLI_WHEN_NAME)
    *state = cli_state_named(history, text);
  if (!qfs_name_is_valid(text, NULL)) {
    cli_fail(CLI_CODE_USAGE, "%s: expected a time or the name of a snapshot, not a path", command);
    return CLI_USAGE;
  }
  if (scope != CLI_SCOPE_VERSION &&
      (when.form == CLI_WHEN_PREVIOUS || state->kind == CLI_STATE_TRASH)) {
    cli_fail(
        CLI_CODE_USAGE,
        "%s: %s is a version of one file, not a snapshot; to %s, run: quorumfs get --at %s FILE%s",
        command, text, history->keys != NULL ? "read one key at a time" : "compare its bytes", text,
        history->keys != NULL ? "" : " | diff - FILE");
    return CLI_USAGE;
  }
  /* Only a snapshot could have a name that is otherwise invalid. */
  if ((when.form == CLI_WHEN_INVALID ||
       (scope == CLI_SCOPE_SNAPSHOT && state->kind != CLI_STATE_NOW)) &&
      cli_history_require_snapshots(history) != CLI_OK)
    return CLI_FAILED;
  if (when.form == CLI_WHEN_INVALID) {
    cli_fail(CLI_CODE_USAGE,
             "%s: invalid time '%s': expected the name of a snapshot, or a time such as 2h or "
             "2026-12-18T10:00:00Z; see 'quorumfs snapshot list' and 'quorumfs %s --help'",
             command, text, command);
    return CLI_USAGE;
  }
  if (when.form == CLI_WHEN_NAME)
    return use_named(history, when, state);
  if (scope == CLI_SCOPE_VERSION)
    return use_version(history, when, state);
  return cli_state_choose_at(history, when, scope != CLI_SCOPE_UNCHECKED, state);
}
