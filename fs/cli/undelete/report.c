/* report.c - reports what `quorumfs undelete` has restored and left out. */
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/when/timeline.h"
#include "fs/cli/undelete/undelete_private.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

const char *undelete_snapshot_name(const Undelete *u) {
  return u->at.kind == CLI_STATE_SNAPSHOT ? u->at.name : NULL;
}

int undelete_fail_with_nothing_missing(const Undelete *u) {
  g_autofree char *backup = qfs_timeline_mention_backup(&u->history);
  cli_refuse(cli_code(EEXIST), CLI_REASON_NOTHING_MISSING,
             "undelete: %s: nothing is missing%s; %sto undo other changes, use 'quorumfs log' and "
             "'quorumfs restore'",
             u->history.path,
             u->start.first != NULL && u->start.points != NULL ? " from that moment" : "", backup);
  return CLI_FAILED;
}

static void report_added(Undelete *u, const QfsAction *action) {
  g_autofree char *path = g_build_filename(u->target, action->key, NULL),
                  *quoted = cli_path_word(u->target, action->key, action->is_directory);
  json_array_append_new(u->summary->added, qfs_json_string(path));
  g_string_append_printf(u->text, "added    %s\n", quoted);
}

/* Returns TRUE if a file stays in the trash because other content has its name. In a tree, a file that was
 * renamed over was never missing. */
static gboolean is_displaced(const Undelete *u, const QfsRollback *rollback,
                             const QfsRestoreNode *node, const char *key) {
  if (node == NULL || node->entry == NULL || node->entry->is_directory ||
      (node->origin != u->top && node->entry->kind == QFS_ROW_RENAMED_OVER))
    return FALSE;
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, key),
                  live = cli_file_find(rollback->live, key);
  /* Two databases can differ only in their write-ahead logs. */
  return old.error != 0 || live.error != 0 ||
         cli_file_compare(&old, &live) == QFS_CONTENT_DIFFERS ||
         (node->origin->sidecars[QFS_SIDECAR_WAL] != NULL &&
          !qfs_same_time(old.st.st_mtim, live.st.st_mtim));
}

static void fail_as_displaced(Undelete *u, const QfsRestoreNode *node, const char *path) {
  g_autofree char *key = qfs_deleted_path(node->origin, "");
  CliHistory file = u->history;
  file.key = key;
  g_autofree char *time = cli_time_text(qfs_trash_row_time_s(node->entry)),
                  *backup = qfs_timeline_mention_backup(&file), *word = qfs_shell_path(path),
                  *at = qfs_shell_word(node->source);
  u->failed++;
  const QfsRecord *live = node->origin->live;
  if (u->into != NULL || (live != NULL && live->kind == QFS_KIND_DIRECTORY))
    cli_refuse(cli_code(EEXIST), CLI_REASON_NAME_TAKEN,
               "undelete: %s: the name is in use; use --into with an empty directory", path);
  else
    cli_refuse(cli_code(EEXIST), CLI_REASON_NAME_TAKEN,
               "undelete: %s: another file has this name now; %sto replace it with the one that it "
               "had until %s, run: quorumfs restore --at %s %s",
               path, backup, time, at, word);
}

static void report_skipped(Undelete *u, const QfsRollback *rollback, const char *key) {
  g_autofree char *path = g_build_filename(u->target, key, NULL);
  const QfsRestoreNode *node = g_hash_table_lookup(rollback->entries, key);
  if (is_displaced(u, rollback, node, key)) {
    fail_as_displaced(u, node, path);
    return;
  }
  u->skipped++;
  g_autofree char *word = qfs_shell_word(path);
  if (u->removal != NULL) /* Unlike most files of a snapshot, this one has been deleted. */
    g_string_append_printf(u->text, "skipped (already exists): %s\n", word);
  else if (u->existing++ == 0)
    u->existing_path = g_steal_pointer(&word);
  json_array_append_new(u->summary->paths, qfs_json_string(path));
}

/* `at` is the version that has the sidecar, or NULL if that is the current one, which needs no report. */
static void report_withheld(Undelete *u, const char *path, const char *at) {
  if (at == NULL)
    return;
  u->skipped++;
  g_autofree char *quoted = qfs_shell_path(path), *when = qfs_shell_word(at);
  if (cli_run.json)
    json_array_append_new(u->summary->withheld, qfs_json_string(path));
  else
    cli_confirm(NULL,
                "skipped (could damage its SQLite database): %s; to restore it anyway, run: "
                "quorumfs undelete --at %s %s%s\n",
                quoted, when, u->into != NULL ? "--into DIR " : "", quoted);
}

static void report_sidecar(Undelete *u, const QfsRollback *rollback, const QfsAction *action) {
  const char *key = u->history.key;
  const gboolean is_by_name = u->into != NULL && *key != '\0';
  g_autofree char *above = g_strndup(key, is_by_name ? (gsize)(cli_name_of(key) - key) : 0),
                  *path = g_build_filename(u->history.root, above, action->key, NULL);
  const QfsRestoreNode *node = g_hash_table_lookup(rollback->entries, action->key);
  if (action->error == 0)
    g_hash_table_add(u->summary->returned, g_steal_pointer(&path));
  else
    report_withheld(u, path, node != NULL ? node->source : undelete_snapshot_name(u));
}

static void fail_as_exposed(const Undelete *u, const char *path) {
  cli_refuse(CLI_CODE_DENIED, CLI_REASON_WOULD_EXPOSE,
             "undelete: %s: not restored, because a directory above it may now have "
             "another owner or group, or wider permissions; %s",
             path,
             u->into == NULL ? "use --into with a private directory"
                             : "name this file, and use --into with an empty directory");
}

static void report_failed(Undelete *u, const QfsAction *action) {
  const int error = action->error;
  g_autofree char *whole = g_build_filename(u->target, action->key, NULL);
  u->failed++;
  u->ran_out_of_space |= error == ENOSPC;
  if (error == QFS_EEXPOSED)
    fail_as_exposed(u, whole);
  else if (error == QFS_ESIDECAR)
    cli_refuse(CLI_CODE_FAILED, CLI_REASON_DATABASE_JOURNAL,
               "undelete: %s: not restored, because the database is incomplete without its journal "
               "or write-ahead log",
               whole);
  else if (error == QFS_EFOREIGN)
    cli_refuse(
        CLI_CODE_FAILED, CLI_REASON_DATABASE_JOURNAL,
        "undelete: %s: not restored, because the -journal or -wal file next to it may be from "
        "another time, and would then damage the database; it may also hold the last commits, "
        "so leave it where it is, and use --into with an empty directory",
        whole);
  else if (error == ETIME)
    cli_history_fail_expired(&u->history, undelete_snapshot_name(u));
  else
    cli_history_fail(&u->history, whole, error);
  if (action->from != NULL) {
    g_autofree char *draft = g_build_filename(u->target, action->from, NULL);
    cli_fail(CLI_CODE_WARNING, "undelete: the copy of %s remains as %s; rename or delete it", whole,
             draft);
  }
}

void undelete_report_actions(Undelete *u, const QfsRollback *rollback) {
  const GPtrArray *actions = rollback->actions;
  for (guint i = 0; i < actions->len; i++) {
    const QfsAction *action = actions->pdata[i];
    if (action->error == 0 && action->kind == QFS_ACTION_ADD)
      report_added(u, action);
    if (action->error == 0) /* A new directory counts when it is complete. */
      u->restored += action->is_directory ? action->kind == QFS_ACTION_LEAVE && !action->reuses : 1;
    else if (action->error == EEXIST)
      report_skipped(u, rollback, action->key);
    else if (action->error == QFS_EWITHHELD)
      report_sidecar(u, rollback, action);
    else if (action->error != ECANCELED)
      report_failed(u, action);
    for (guint n = 1; n <= action->sidecars; n++) {
      const QfsAction *sidecar = actions->pdata[i + n];
      if (sidecar->error == 0 || (action->error == EEXIST && sidecar->error == ECANCELED))
        report_sidecar(u, rollback, sidecar);
    }
  }
}

/* Returns the words that say what is "no longer in the trash" at `node`. */
static const char *what_is_lost(const QfsDeleted *node) {
  if (qfs_name_is_range(node->name))
    return "files that were deleted there at about that time or later, and may belong to this "
           "removal, are ";
  if (node->live != NULL || qfs_deleted_lost(node) == NULL)
    return "an earlier file or tree of this name is ";
  return "";
}

static void report_lost(Undelete *u, const QfsDeleted *node) {
  const gboolean is_range = qfs_name_is_range(node->name);
  g_autofree char *path = qfs_deleted_path(is_range ? node->parent : node, u->history.root);
  cli_refuse(CLI_CODE_NOT_FOUND, CLI_REASON_NO_VERSION,
             "undelete: %s: %sno longer in the trash; %s", path, what_is_lost(node),
             u->history.is_multihost ? "see 'quorumfs status'"
                                     : "'quorumfs log' shows whether a snapshot has it");
  u->failed++;
}

void undelete_report_left_out(Undelete *u) {
  for (guint i = 0; i < u->removal->withheld->len; i++) {
    const QfsRestoreNode *sidecar = u->removal->withheld->pdata[i];
    g_autofree char *path = qfs_deleted_path(sidecar->origin, u->history.root);
    report_withheld(u, path, sidecar->source);
  }
  for (guint i = 0; i < u->removal->exposed->len; i++) {
    g_autofree char *path = qfs_deleted_path(u->removal->exposed->pdata[i], u->history.root);
    fail_as_exposed(u, path);
  }
  for (guint i = 0; i < u->removal->lost->len; i++)
    report_lost(u, u->removal->lost->pdata[i]);
  for (guint i = 0; i < u->removal->uncertain->len; i++) {
    const QfsDeleted *node = u->removal->uncertain->pdata[i];
    g_autofree char *path = qfs_deleted_path(node, u->history.root);
    cli_refuse(
        CLI_CODE_NOT_FOUND, CLI_REASON_DATABASE_JOURNAL,
        "undelete: %s: %s; check the database's rows, and run PRAGMA integrity_check, before "
        "you rely on it",
        path,
        g_hash_table_contains(u->removal->sidecars, node)
            ? "the copy of this file may not match its database, because the file has changed "
              "since that was deleted"
            : "its database may be incomplete, because the version of this file that it may "
              "need was deleted before it, has changed or has left the trash");
  }
  u->failed += u->removal->exposed->len + u->removal->uncertain->len;
}

static void add_count(Summary *summary, const char *name, guint64 count) {
  const gint64 so_far = qfs_json_get_number(summary->result, name, 0);
  qfs_json_set_number(summary->result, name, so_far + (gint64)count);
}

/* Sets the member `name`, which becomes null if the paths differ in it. */
static void add_common(Summary *summary, const char *name, const char *text) {
  const gboolean differs =
      summary->has_result && g_strcmp0(qfs_json_get_text(summary->result, name, NULL), text) != 0;
  qfs_json_set_text(summary->result, name, differs ? NULL : text);
}

int undelete_print_counts(const Undelete *u) {
  const int outcome = u->failed == 0 ? CLI_OK : CLI_FAILED;
  g_autofree char *deleted =
      u->start.first != NULL ? qfs_snapshot_time_text(qfs_trash_row_time_s(u->start.first)) : NULL;
  if (cli_run.json) {
    add_common(u->summary, "at", undelete_snapshot_name(u));
    add_common(u->summary, "deleted", deleted);
    add_count(u->summary, "restored", u->restored);
    add_count(u->summary, "failed", u->failed);
    u->summary->has_result = TRUE;
    return outcome;
  }
  g_autofree char *at = u->removal == NULL ? cli_state_word(&u->at) : NULL,
                  *time = deleted != NULL ? cli_local_time(deleted) : NULL;
  GString *text = u->text;
  if (u->existing == 1)
    g_string_append_printf(text, "skipped (already exists): %s\n", u->existing_path);
  else if (u->existing > 1)
    g_string_append_printf(text, "skipped (already exist): %s and %" G_GUINT64_FORMAT " more\n",
                           u->existing_path, u->existing - 1);
  g_string_append_printf(text, "%" G_GUINT64_FORMAT " restored from %s%s", u->restored,
                         at != NULL ? "snapshot " : "the trash", at != NULL ? at : "");
  if (time != NULL)
    g_string_append_printf(text, " (%s %s)",
                           u->start.first->kind == QFS_ROW_REPLACED ? "overwritten" : "deleted",
                           time);
  g_string_append_printf(text, ", %" G_GUINT64_FORMAT " skipped, %" G_GUINT64_FORMAT " failed\n",
                         u->skipped, u->failed);
  cli_history_append_expiring(text, u->expiring);
  return cli_confirm(NULL, "%s", text->str) == CLI_OK ? outcome : CLI_FAILED;
}
