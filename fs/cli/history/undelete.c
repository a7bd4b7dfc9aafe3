/* undelete.c - the `quorumfs undelete` command, which selects a moment (moments.h) or a snapshot, runs a rollback
 * that only adds (rollback.h), and reports the result. */
#include "fs/cli/history/copy_file.h"
#include "fs/cli/history/moments.h"
#include "fs/cli/history/rollback.h"
#include "fs/cli/history/timeline.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/hash.h"

#include <string.h>

#define SAMPLE_NAMES 3

/* What all the paths of a command have in common, so that --json can print one object. */
typedef struct {
  JsonObject *result;  /* Its counts add up those of the paths. */
  JsonArray *paths;    /* The entries of --list, or else the paths that were skipped. */
  JsonArray *added;    /* The paths that were restored. */
  JsonArray *withheld; /* The paths of the sidecars that were skipped. */
  JsonArray *later;    /* The paths that were deleted after the moment, and stay missing. */
  GHashTable
      *returned; /* The set of the paths of the sidecars that returned with their databases. */
  gboolean has_result;
} Summary;

typedef struct {
  CliHistory history;
  Summary *summary;
  char *at;
  /* Maps a mount point to the snapshot that --at resolved to for an earlier path in that store. */
  GHashTable *snapshots;
  const CliPath *into; /* The directory of --into, or NULL. */
  gboolean list, all;
  int entry;                 /* The argument of --entry, or 0. */
  const QfsRemoval *removal; /* What is restored from the trash, or NULL if `at` is used. */
  const QfsRecord *first;    /* The first deletion of that removal, or NULL with --all. */
  QfsDeleted *top;           /* The path in the trash, or NULL. */
  GArray *moments;           /* The QfsMoments at and below it, or NULL. */
  const QfsMoment *moment;   /* The one to which a tree returns, or NULL. */
  char *target;              /* Destination directory, to which the restored paths are relative. */
  gint64 skew_ms;            /* By how much the wall clock is ahead of the store's clock. */
  guint64 restored, skipped, failed; /* Numbers of names. */
  GString *text;                     /* The lines that list the restored files. */
  guint64 existing; /* The number of skipped names that exist, and the first of them. */
  char *existing_path;
  guint expiring; /* The number of files that were left out because they had a deadline. */
  gboolean ran_out_of_space;
} Undelete;

static void undelete_clear(Undelete *u) {
  g_free(u->at);
  cli_history_clear(&u->history);
  g_free(u->target);
  g_string_free(u->text, TRUE);
  g_free(u->existing_path);
  g_clear_pointer(&u->moments, g_array_unref);
  g_clear_pointer(&u->top, qfs_deleted_free);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Undelete, undelete_clear)

/* ---- Explaining that nothing can be restored ---- */

static const char *why_not_kept(const Undelete *u, const QfsDeleted *node, JsonObject *status) {
  if (cli_number(status, "history_s") == 0)
    return " (the trash is disabled by history=0)";
  if (qfs_deleted_lost(node) != NULL)
    return " (history was shortened, or had no space for it; see 'quorumfs status')";
  return !u->history.is_multihost && (cli_number(status, "history_shortened_snapshots") > 0 ||
                                      cli_number(status, "history_budget_bytes") == 0)
             ? " (history was shortened to save disk space; see 'quorumfs status')"
             : " (it has expired, or was not deleted)";
}

/* Editors such as vim save a file by renaming it to FILE~, which they delete afterwards. Returns an
 * allocated clause that offers this file, or an empty string. */
static char *offer_backup(const Undelete *u) {
  g_autofree char *key = g_strconcat(u->history.key, "~", NULL);
  CliHistory backup = u->history;
  backup.key = key;
  g_autoptr(QfsDeleted) node =
      qfs_name_is_valid(cli_name_of(key), NULL) ? qfs_deleted_load(&backup, QFS_LOAD_PATH) : NULL;
  const QfsRecord *entry = node != NULL ? qfs_deleted_entry(node, 1) : NULL;
  if (entry == NULL || entry->kind == QFS_KIND_DIRECTORY)
    return g_strdup("");
  g_autofree char *path = qfs_deleted_path(node, backup.root), *word = qfs_shell_word(path),
                  *time = cli_time_text(qfs_trash_entry_time(entry) / 1000 / G_USEC_PER_SEC);
  return g_strdup_printf("the trash has %s (deleted %s), which may be an editor's copy of the "
                         "previous version; ",
                         word, time);
}

/* Returns allocated advice on how `command` gets the newest kept version that differs from the current one, or
 * NULL if there is none. */
static char *advise(const Undelete *u, const char *command) {
  int status;
  g_autoptr(GArray) rows = qfs_timeline_rows(&u->history, &status);
  const QfsTimelineRow *row = qfs_timeline_previous(&u->history, rows);
  if (row == NULL)
    return NULL;
  g_autofree char *path = qfs_shell_word(u->history.path),
                  *at = qfs_shell_word(qfs_timeline_undo_at(row)),
                  *time = cli_time_text(row->time_s);
  g_auto(QfsVersion) version = qfs_timeline_find(&u->history, row->at);
  if (qfs_deadline_has_passed(qfs_version_deadline(&version), u->skew_ms))
    return g_strdup_printf("its version of %s has expired; with a directory for DIR, 'quorumfs "
                           "undelete --at %s --into DIR %s' "
                           "copies its bytes",
                           time, at, path);
  if (u->history.is_multihost && g_str_equal(command, "restore"))
    return g_strdup_printf(
        "'quorumfs log %s' lists its versions, and with a directory for DIR, this "
        "copies the one of %s: quorumfs undelete --at %s --into DIR %s",
        path, time, at, path);
  return g_strdup_printf(
      "'quorumfs log %s' lists its versions, and this restores the one of %s: quorumfs %s --at %s "
      "%s",
      path, time, row->size < 0 && row->where == QFS_IN_TRASH ? "undelete" : command, at, path);
}

static int fail_not_in_trash(const Undelete *u, const QfsDeleted *node, JsonObject *status) {
  g_autofree char *advice = advise(u, "undelete"), *above = g_path_get_dirname(u->history.path),
                  *dir = qfs_shell_word(above), *backup = offer_backup(u);
  if (advice == NULL)
    advice = g_strdup_printf("%s'quorumfs undelete --list %s' shows what can be restored",
                             u->history.is_multihost ? "" : "no snapshot has it either; ", dir);
  cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s: %snot in the trash%s; %s%s", u->history.path,
           qfs_deleted_lost(node) != NULL ? "its last version is " : "",
           why_not_kept(u, node, status), backup, advice);
  return CLI_FAILED;
}

static int fail_with_nothing_missing(const Undelete *u) {
  g_auto(QfsVersion) live = qfs_timeline_find(&u->history, QFS_WHEN_NOW);
  g_autofree char *path = qfs_shell_word(u->history.path), *advice = NULL,
                  *backup = offer_backup(u);
  if (u->removal != NULL && u->removal->files_left + u->removal->directories_left > 0)
    advice = g_strdup_printf("to copy what was deleted at other times to a directory DIR, run: "
                             "quorumfs undelete --all --into DIR %s",
                             path);
  else if (live.error == 0 && S_ISDIR(live.st.st_mode) && u->history.is_multihost)
    advice = g_strdup("'quorumfs undelete --into DIR FILE' copies the previous content of a file");
  else if (live.error == 0 && S_ISDIR(live.st.st_mode))
    advice = g_strdup("to undo other changes, use 'quorumfs restore' with a snapshot, or with a "
                      "version of a file from 'quorumfs log'");
  else
    advice = advise(u, "restore");
  cli_fail(cli_code(EEXIST), "undelete: %s: nothing is missing%s; %s%s", u->history.path,
           u->first != NULL && live.error == 0 && S_ISDIR(live.st.st_mode) ? " from that moment"
                                                                           : "",
           backup, advice != NULL ? advice : "the store has no other version under this name");
  return CLI_FAILED;
}

/* ---- Offering moments ---- */

/* Returns the allocated command that goes back to `moment`. */
static char *command_for(const Undelete *u, const QfsMoment *moment) {
  g_autofree char *id = qfs_deleted_source(moment->node, moment->row),
                  *path = cli_path_word(*u->history.path == '-' ? "." : "", u->history.path, FALSE),
                  *into = u->into != NULL ? qfs_shell_word(u->into->absolute) : NULL;
  return g_strconcat("quorumfs undelete ", path, " --at ", id, into != NULL ? " --into " : NULL,
                     into, NULL);
}

/* Counts the names that `moment` restores, or else those that it has `lost`. Describes the first of them in
 * `text` and in `choice`. */
static void describe_names(const Undelete *u, const QfsMoment *moment, gboolean lost,
                           JsonObject *choice, GString *text) {
  g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
  g_autoptr(GString) words = g_string_new(NULL);
  JsonArray *names = json_array_new();
  for (guint i = 0; i < u->moments->len; i++) {
    const QfsMoment *m = &g_array_index(u->moments, QfsMoment, i);
    if (!m->is_wanted || qfs_record_is_loss(m->row) != lost ||
        m->time_ns < moment->time_ns - (lost ? QFS_REMOVAL_PAUSE_NS : 0) ||
        qfs_moment_returns(moment, m, u->top) == lost ||
        !g_hash_table_add(seen, (gpointer)m->node) || g_hash_table_size(seen) > SAMPLE_NAMES)
      continue;
    g_autofree char *key = qfs_deleted_path(m->node, "");
    const char *name =
        m->node == u->top ? "." : key + strlen(u->history.key) + (u->top->parent != NULL);
    g_autofree char *word = qfs_shell_word(name);
    g_string_append_printf(words, " %s", word);
    json_array_add_string_element(names, name);
  }
  const guint count = g_hash_table_size(seen);
  json_object_set_int_member(choice, lost ? "lost" : "restores", count);
  json_object_set_array_member(choice, lost ? "lost_names" : "names", names);
  if (count > 0)
    g_string_append_printf(text, "  %s %u:%s%s", lost ? "has lost" : "restores", count, words->str,
                           count > SAMPLE_NAMES ? " ..." : "");
}

/* Appends the two lines that offer `moment` to `text`, and returns the same as a new object. */
static JsonObject *offer(const Undelete *u, const QfsMoment *moment, GString *text) {
  JsonObject *choice = json_object_new();
  g_autofree char *time = qfs_snapshot_time_text(moment->time_ns / 1000 / G_USEC_PER_SEC),
                  *local = cli_local_time(time),
                  *id = qfs_deleted_source(moment->node, moment->row),
                  *command = command_for(u, moment);
  json_object_set_string_member(choice, "at", id);
  json_object_set_string_member(choice, "time", time);
  json_object_set_string_member(choice, "command", command);
  g_string_append_printf(text, "  %s", local);
  describe_names(u, moment, FALSE, choice, text);
  describe_names(u, moment, TRUE, choice, text);
  g_string_append_printf(text, "\n    %s\n", command);
  return choice;
}

static int ask(const Undelete *u, const QfsMoment *likely) {
  g_autoptr(GPtrArray) offers = qfs_moments_offer(u->moments, likely);
  g_autoptr(JsonArray) choices = json_array_new();
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < offers->len; i++)
    json_array_add_object_element(choices, offer(u, offers->pdata[i], text));
  g_autofree char *message =
      g_strdup_printf("undelete: %s: nothing was changed; choose a moment:", u->history.path);
  cli_fail_ambiguous(message, choices, text->str);
  return CLI_FAILED;
}

/* ---- Restoring ---- */

static void report_added(Undelete *u, const QfsStep *step) {
  g_autofree char *path = g_build_filename(u->target, step->key, NULL),
                  *quoted = cli_path_word(u->target, step->key, step->is_directory);
  json_array_add_string_element(u->summary->added, path);
  g_string_append_printf(u->text, "added    %s\n", quoted);
}

static void report_skipped(Undelete *u, const char *key) {
  g_autofree char *path = g_build_filename(u->target, key, NULL);
  u->skipped++;
  g_autofree char *word = qfs_shell_word(path);
  if (u->removal != NULL) /* Unlike most files of a snapshot, this one has been deleted. */
    g_string_append_printf(u->text, "skipped (already exists): %s\n", word);
  else if (u->existing++ == 0)
    u->existing_path = g_steal_pointer(&word);
  json_array_add_string_element(u->summary->paths, path);
}

/* `at` is the version that has the sidecar, or NULL if that is the current one, which needs no report. */
static void report_withheld(Undelete *u, const char *path, const char *at) {
  if (at == NULL)
    return;
  u->skipped++;
  g_autofree char *quoted = qfs_shell_word(path), *when = qfs_shell_word(at);
  if (cli_run.json)
    json_array_add_string_element(u->summary->withheld, path);
  else
    cli_confirm(NULL,
                "skipped (could damage its SQLite database): %s; to restore it anyway, run: "
                "quorumfs undelete --at %s %s%s\n",
                quoted, when, u->into != NULL ? "--into DIR " : "", quoted);
}

static void report_sidecar(Undelete *u, const QfsRollback *rollback, const QfsStep *step) {
  const char *key = u->history.key;
  const gboolean is_by_name = u->into != NULL && *key != '\0';
  g_autofree char *above = g_strndup(key, is_by_name ? (gsize)(cli_name_of(key) - key) : 0),
                  *path = g_build_filename(u->history.root, above, step->key, NULL);
  const QfsRestoreNode *node = g_hash_table_lookup(rollback->entries, step->key);
  if (step->error == 0)
    g_hash_table_add(u->summary->returned, g_steal_pointer(&path));
  else
    report_withheld(u, path, node != NULL ? node->source : u->at);
}

static void fail_as_exposed(const Undelete *u, const char *path) {
  cli_fail(CLI_CODE_DENIED,
           "undelete: %s: not restored, because a directory above it was replaced by one with "
           "another owner or group, or with wider permissions; %s",
           path,
           u->into == NULL ? "use --into with a private directory"
                           : "name this file, and use --into with an empty directory");
}

static void report_failed(Undelete *u, const QfsStep *step) {
  const int error = step->error;
  g_autofree char *whole = g_build_filename(u->target, step->key, NULL);
  u->failed++;
  u->ran_out_of_space |= error == ENOSPC;
  if (error == QFS_EEXPOSED)
    fail_as_exposed(u, whole);
  else if (error == QFS_ESIDECAR)
    cli_fail(CLI_CODE_FAILED,
             "undelete: %s: not restored, because the database is incomplete without its journal "
             "or write-ahead log",
             whole);
  else if (error == QFS_EFOREIGN)
    cli_fail(CLI_CODE_FAILED,
             "undelete: %s: not restored, because the -journal or -wal file next to it may be from "
             "another time, and would then damage the database; it may also hold the last commits, "
             "so leave it where it is, and use --into with an empty directory",
             whole);
  else if (error == ETIME)
    cli_history_fail_expired(&u->history, u->at);
  else
    cli_history_fail(&u->history, whole, error);
  if (step->from != NULL) {
    g_autofree char *draft = g_build_filename(u->target, step->from, NULL);
    cli_fail(CLI_CODE_WARNING, "undelete: the copy of %s remains as %s; rename or delete it", whole,
             draft);
  }
}

static void report_steps(Undelete *u, const QfsRollback *rollback) {
  const GPtrArray *steps = rollback->steps;
  for (guint i = 0; i < steps->len; i++) {
    const QfsStep *step = steps->pdata[i];
    if (step->error == 0 && step->kind == QFS_STEP_ADD)
      report_added(u, step);
    if (step->error == 0) /* A new directory counts when it is complete. */
      u->restored += step->is_directory ? step->kind == QFS_STEP_LEAVE && !step->reuses : 1;
    else if (step->error == EEXIST)
      report_skipped(u, step->key);
    else if (step->error == QFS_EWITHHELD)
      report_sidecar(u, rollback, step);
    else if (step->error != ECANCELED)
      report_failed(u, step);
    for (guint n = 1; n <= step->sidecars; n++) {
      const QfsStep *sidecar = steps->pdata[i + n];
      if (sidecar->error == 0 || (step->error == EEXIST && sidecar->error == ECANCELED))
        report_sidecar(u, rollback, sidecar);
    }
  }
}

static void report_lost(Undelete *u, const QfsDeleted *node) {
  const gboolean is_range = qfs_name_is_range(node->name);
  g_autofree char *path = qfs_deleted_path(is_range ? node->parent : node, u->history.root);
  cli_fail(
      CLI_CODE_NOT_FOUND, "undelete: %s: %sno longer in the trash; %s", path,
      is_range
          ? "files that were deleted there at about that time or later, and may belong to this "
            "removal, are "
      : node->live != NULL || qfs_deleted_lost(node) == NULL
          ? "an earlier file or tree of this name is "
          : "",
      u->history.is_multihost ? "see 'quorumfs status'"
                              : "'quorumfs log' shows whether a snapshot has it");
  u->failed++;
}

static void report_later(Undelete *u) {
  g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
  for (guint i = 0; i < u->moments->len; i++) {
    const QfsMoment *m = &g_array_index(u->moments, QfsMoment, i);
    if (m < u->moment || !m->is_wanted || qfs_record_is_loss(m->row) ||
        qfs_moment_returns(u->moment, m, u->top) || !g_hash_table_add(seen, (gpointer)m->node))
      continue;
    g_autofree char *path = qfs_deleted_path(m->node, u->history.root),
                    *word = qfs_shell_word(path);
    json_array_add_string_element(u->summary->later, path);
    g_string_append_printf(u->text, "skipped (created and deleted later): %s\n", word);
    u->skipped++;
  }
}

/* Reports and counts the files of the removal that were not selected. */
static void report_left_out(Undelete *u) {
  for (guint i = 0; i < u->removal->withheld->len; i++) {
    const QfsRestoreNode *sidecar = u->removal->withheld->pdata[i];
    g_autofree char *path = qfs_deleted_path(sidecar->origin, u->history.root);
    report_withheld(u, path, sidecar->source);
  }
  for (guint i = 0; i < u->removal->exposed->len; i++) {
    g_autofree char *path = qfs_deleted_path(u->removal->exposed->pdata[i], u->history.root);
    fail_as_exposed(u, path);
  }
  if (u->moment != NULL)
    report_later(u);
  for (guint i = 0; i < u->removal->lost->len; i++)
    report_lost(u, u->removal->lost->pdata[i]);
  for (guint i = 0; i < u->removal->uncertain->len; i++) {
    const QfsDeleted *node = u->removal->uncertain->pdata[i];
    g_autofree char *path = qfs_deleted_path(node, u->history.root);
    cli_fail(CLI_CODE_NOT_FOUND,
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
  json_object_set_int_member(summary->result, name,
                             cli_number(summary->result, name) + (gint64)count);
}

/* Sets the member `name`, which becomes null if the paths differ in it. */
static void add_common(Summary *summary, const char *name, const char *text) {
  const gboolean differs =
      summary->has_result &&
      g_strcmp0(json_object_get_string_member(summary->result, name), text) != 0;
  json_object_set_string_member(summary->result, name, differs ? NULL : text);
}

static int print_counts(const Undelete *u) {
  const int outcome = u->failed == 0 ? CLI_OK : CLI_FAILED;
  const guint files = u->removal != NULL ? u->removal->files_left : 0,
              directories = u->removal != NULL ? u->removal->directories_left : 0,
              left = files + directories;
  g_autofree char *deleted =
      u->first != NULL
          ? qfs_snapshot_time_text(qfs_trash_entry_time(u->first) / 1000 / G_USEC_PER_SEC)
          : NULL;
  if (cli_run.json) {
    add_common(u->summary, "at", u->at);
    add_common(u->summary, "deleted", deleted);
    add_count(u->summary, "left", left);
    add_count(u->summary, "expiring", u->expiring);
    add_count(u->summary, "restored", u->restored);
    add_count(u->summary, "failed", u->failed);
    u->summary->has_result = TRUE;
    return outcome;
  }
  g_autofree char *at = u->at != NULL ? cli_history_word(&u->history, u->at) : NULL,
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
                           qfs_trash_entry_is_replaced(u->first) ? "overwritten" : "deleted", time);
  g_string_append_printf(text, ", %" G_GUINT64_FORMAT " skipped, %" G_GUINT64_FORMAT " failed\n",
                         u->skipped, u->failed);
  cli_history_append_expiring(text, u->expiring);
  if (left > 0) {
    g_string_append_printf(text, "%u file%s", files, files == 1 ? "" : "s");
    if (directories > 0)
      g_string_append_printf(text, " and %u director%s", directories,
                             directories == 1 ? "y" : "ies");
    g_string_append_printf(
        text, " from other removals remain%s in the trash; --all --into DIR copies %s\n",
        left == 1 && directories == 0 ? "s" : "", left == 1 ? "it" : "them");
  }
  const QfsMoment *other =
      left > 0 && u->moment != NULL ? qfs_moments_remaining(u->moments, u->moment, u->top) : NULL;
  if (other != NULL) {
    g_autofree char *command = command_for(u, other),
                    *when = cli_time_text(other->time_ns / 1000 / G_USEC_PER_SEC),
                    *path = qfs_deleted_path(other->node, u->history.root),
                    *word = qfs_shell_word(path);
    g_string_append_printf(text, "the largest began at %s with %s; to undo it too, run: %s\n", when,
                           word, command);
  }
  return cli_confirm(NULL, "%s", text->str) == CLI_OK ? outcome : CLI_FAILED;
}

/* Prints an error and returns TRUE if the --into directory already has an entry with the name of
 * the file to be restored. Merely skipping the file would be wrong, because the user has asked
 * for a particular version in that directory. */
static gboolean is_name_taken(const Undelete *u, const QfsRollback *rollback, const char *name) {
  g_auto(QfsVersion) old = qfs_rollback_find_old(rollback, name);
  const gboolean is_tree =
      old.error != 0 ||
      (rollback->nodes != NULL ? ((QfsRestoreNode *)rollback->nodes->pdata[0])->children->len > 0
                               : S_ISDIR(old.st.st_mode));
  if (is_tree || !qfs_name_is_taken(rollback->live, name))
    return FALSE;
  cli_fail(cli_code(EEXIST),
           "undelete: %s already contains '%s'; choose another directory for --into", u->target,
           name);
  return TRUE;
}

static int restore(Undelete *u) {
  u->target = g_strdup(u->into != NULL ? u->into->absolute : u->history.root);
  g_auto(CliFd) to = cli_open_below(u->into != NULL ? u->into->file : u->history.store->root, "",
                                    CLI_OPEN_DIRECTORY);
  if (to < 0)
    return cli_history_fail(&u->history, u->target, errno);
  const gboolean is_by_name = u->into != NULL && u->history.key[0] != '\0';
  /* Keeping the snapshot's root open prevents the snapshot from expiring. */
  g_auto(CliFd) trash = cli_open_control(u->history.store, QFS_AT_NAME, O_PATH),
                top = cli_history_open(&u->history, u->at),
                from = cli_open_parent(top, is_by_name && u->at != NULL ? u->history.key : "");
  if (from < 0)
    return cli_history_fail(&u->history, u->at != NULL ? u->at : u->history.root, errno);
  g_auto(QfsRollback) rollback = {.old = from,
                                  .live = to,
                                  .nodes = u->removal != NULL ? u->removal->nodes : NULL,
                                  .trash = trash,
                                  .only_adds = TRUE,
                                  .ignores_deadlines = u->into != NULL,
                                  .skew_ms = u->skew_ms};
  const char *key = is_by_name ? cli_name_of(u->history.key) : u->history.key;
  const int error = qfs_rollback_plan(&rollback, key);
  if (error != 0)
    return cli_history_fail(&u->history, u->history.path, error);
  if (is_by_name && is_name_taken(u, &rollback, key))
    return CLI_FAILED;
  qfs_rollback_apply(&rollback, -1);
  u->expiring = rollback.skipped->len;
  report_steps(u, &rollback);
  if (u->removal != NULL)
    report_left_out(u);
  int status = print_counts(u);
  if (u->restored + u->failed + u->expiring == 0 && cli_stopped_by == 0)
    status = fail_with_nothing_missing(u);
  if (cli_stopped_by != 0) {
    cli_fail(CLI_CODE_FAILED,
             "undelete: interrupted; run the command again to restore the remaining files");
    status = CLI_FAILED;
  }
  if (u->ran_out_of_space)
    cli_fail(CLI_CODE_WARNING,
             "undelete: the disk is full, and further writes may discard history to "
             "free space; restore the remaining files to another disk now, with --into");
  return status;
}

/* Resolves --at, and checks that the snapshot contains the key. An age changes its meaning as time
 * passes, so all paths of one store use the first result. Returns an exit status. */
static int check_snapshot(Undelete *u) {
  const char *fixed = g_hash_table_lookup(u->snapshots, u->history.root);
  if (fixed != NULL) {
    g_free(u->at);
    u->at = g_strdup(fixed);
  }
  const int status = fixed != NULL ? CLI_OK : cli_history_resolve(&u->history, &u->at);
  if (status != CLI_OK)
    return status;
  g_hash_table_insert(u->snapshots, g_strdup(u->history.root), g_strdup(u->at));
  g_auto(QfsVersion) version = qfs_timeline_find(&u->history, u->at);
  return version.error == 0        ? CLI_OK
         : version.error == ENOENT ? qfs_timeline_fail_absent(&u->history, u->at)
                                   : cli_history_fail(&u->history, u->history.path, version.error);
}

/* Sets u->at to the newest kept version of an overwritten file, or leaves it NULL, and reports the newer
 * ones that were not kept. Returns an exit status. */
static int choose_earlier_version(Undelete *u, const QfsDeleted *top) {
  int status;
  g_autoptr(GArray) rows = qfs_timeline_rows(&u->history, &status);
  const QfsTimelineRow *row = qfs_timeline_previous(&u->history, rows);
  if (row == NULL)
    return status;
  u->at = g_strdup(qfs_timeline_undo_at(row));
  g_autofree char *backup = offer_backup(u);
  const QfsDeleted *ranges = qfs_deleted_range_since(top, row->seq);
  if (qfs_deleted_lost(top) != NULL && qfs_deleted_lost(top)->seq > row->seq)
    report_lost(u, top);
  else if (ranges != NULL)
    report_lost(u, ranges);
  else if (*backup != '\0' || (row != (QfsTimelineRow *)rows->data && row[-1].follows_gap))
    cli_fail(CLI_CODE_WARNING, "undelete: %s: %slater values than this one may not have been kept",
             u->history.path, backup);
  return status;
}

/* Sets u->moment for a tree, unless nothing is missing in it. `at` may be NULL. Returns an exit status. */
static int choose_moment(Undelete *u, const char *at) {
  u->moments = qfs_moments_find(u->top, u->into == NULL);
  const gboolean is_gone = u->first != NULL;
  g_autofree char *id = is_gone ? qfs_deleted_source(u->top, u->first) : g_strdup(at);
  const QfsMoment *end =
      id != NULL ? qfs_moments_lookup(u->moments, id) : qfs_moments_last(u->moments);
  if (end == NULL && id == NULL && u->moments->len > 0) /* Its names are reported as skipped. */
    u->first = g_array_index(u->moments, QfsMoment, u->moments->len - 1).run->row;
  if (end == NULL)
    return CLI_OK;
  /* The directory's own entry stands for the run that removed it, unless it is all of that run. */
  const gboolean is_chosen = at != NULL && (!is_gone || end->run == end);
  if (!is_chosen && !qfs_moments_is_certain(u->moments, end, u->top, is_gone))
    return ask(u, end->run);
  u->moment = is_chosen ? end : end->run;
  u->first = u->moment->row;
  return CLI_OK;
}

static int restore_deleted(Undelete *u, QfsDeleted *top, JsonObject *status) {
  const gboolean is_overwritten = top->live != NULL && top->live->kind != QFS_KIND_DIRECTORY;
  if (is_overwritten && u->into != NULL && u->entry == 0 && u->at == NULL) {
    if (choose_earlier_version(u, top) != CLI_OK)
      return CLI_FAILED;
    if (u->at == NULL)
      return fail_with_nothing_missing(u);
    if (qfs_timeline_where(&u->history, u->at) == QFS_IN_SNAPSHOT)
      return restore(u);
  }
  g_autofree char *at = g_steal_pointer(&u->at);
  const gboolean has_last = is_overwritten || (top->live == NULL && qfs_deleted_lost(top) == NULL);
  u->first = at != NULL      ? qfs_timeline_entry(top, at)
             : u->entry != 0 ? qfs_deleted_version(top, (guint)u->entry)
             : has_last      ? qfs_deleted_entry(top, 1)
                             : NULL;
  if (u->entry != 0 && u->first == NULL) {
    g_autofree char *path = qfs_shell_word(u->history.path);
    cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s has no entry %d; see 'quorumfs undelete --list %s'",
             u->history.path, u->entry, path);
    return CLI_FAILED;
  }
  if (top->live == NULL && u->first == NULL && at == NULL)
    return fail_not_in_trash(u, top, status);
  const gboolean is_tree =
      u->first != NULL ? u->first->kind == QFS_KIND_DIRECTORY : at != NULL || !is_overwritten;
  if (is_tree && !u->all && choose_moment(u, at) != CLI_OK)
    return CLI_FAILED;
  if (u->all && !is_overwritten)
    u->first = NULL;
  else if (u->first == NULL)
    return at != NULL ? qfs_timeline_fail_absent(&u->history, at) : fail_with_nothing_missing(u);
  g_auto(QfsRemoval) removal = qfs_deleted_select(top, u->first, u->into == NULL);
  u->removal = &removal;
  const int outcome = restore(u);
  u->removal = NULL;
  return outcome;
}

static int use_trash(Undelete *u) {
  /* While this directory is open, the restored files cannot push the others out of the trash. */
  g_autofree char *name = qfs_trash_name(QFS_ROOT_NUMBER, 0);
  g_auto(CliFd) hold = cli_history_open(&u->history, name);
  if (hold < 0)
    return cli_history_fail(&u->history, u->history.path, errno == ENOENT ? EPROTO : errno);
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_history_status(&u->history, parser);
  QfsDeleted *top = u->top = status != NULL ? qfs_deleted_load(&u->history, QFS_LOAD_TREE) : NULL;
  if (top == NULL)
    return CLI_FAILED;
  u->skew_ms = qfs_timeline_skew_ms(status);
  if (!u->list)
    return restore_deleted(u, top, status);
  cli_undelete_list(&u->history, top, u->summary->paths);
  u->summary->has_result = TRUE;
  return CLI_OK;
}

static gboolean is_in_snapshot(const char *path) {
  return strstr(path, "/.quorumfs/" QFS_SNAPSHOTS_NAME) != NULL ||
         strstr(path, "/.quorumfs/" QFS_AT_NAME) != NULL;
}

/* Resolves the argument of --into. On failure, prints an error and returns NULL. */
static CliPath *resolve_into(const char *into) {
  g_autofree char *directory = g_strconcat(into, "/", NULL);
  g_autoptr(CliPath) found = cli_resolve(directory, CLI_PATH_CHANGES);
  if (found == NULL)
    return NULL;
  const int error = *into == '\0' ? ENOENT : is_in_snapshot(found->absolute) ? EROFS : found->error;
  if (error == 0)
    return g_steal_pointer(&found);
  cli_fail(cli_code(error), "undelete: %s: %s", into, g_strerror(error));
  return NULL;
}

static int run(Undelete *u, const char *path) {
  int status = cli_history_find(&u->history, path, u->list ? 0 : CLI_PATH_CHANGES);
  g_autofree char *whole =
      status == CLI_OK ? g_build_filename(u->history.root, u->history.key, NULL) : NULL;
  if (whole != NULL && g_hash_table_contains(u->summary->returned, whole))
    return CLI_OK; /* As in `undelete db db-wal`. */
  const QfsWhere where =
      status == CLI_OK && u->at != NULL ? qfs_timeline_where(&u->history, u->at) : QFS_IN_TRASH;
  if (status == CLI_OK && where != QFS_IN_SNAPSHOT)
    return where == QFS_IN_TRASH ? use_trash(u) : fail_with_nothing_missing(u);
  if (status == CLI_OK)
    status = check_snapshot(u);
  return status == CLI_OK ? restore(u) : status;
}

int cli_undelete(int argc, char **argv) {
  g_autofree char *at = NULL, *into = NULL;
  gboolean list = FALSE, all = FALSE;
  int entry = G_MININT;
  const GOptionEntry entries[] = {
      {"list", 'l', 0, G_OPTION_ARG_NONE, &list, "list what the trash has at and below PATH", NULL},
      {"all", 0, 0, G_OPTION_ARG_NONE, &all, "with --into, include earlier removals", NULL},
      {"entry", 0, 0, G_OPTION_ARG_INT, &entry, "restore this entry of --list; 1 is the newest",
       "N"},
      {"at", 0, 0, G_OPTION_ARG_FILENAME, &at, "use this snapshot, or a moment that was offered",
       "WHEN"},
      {"into", 0, 0, G_OPTION_ARG_FILENAME, &into, "restore into this existing directory", "DIR"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH...",
      .summary = "Restore deleted files or directories from the trash, with their original\n"
                 "attributes. Existing files are never overwritten; they are counted as skipped.",
      .description =
          "A file returns exactly as it was when it was deleted. For a directory, the\n"
          "missing files that existed just before a removal return. If several moments\n"
          "could be meant, nothing is changed, and the commands to choose from are printed.\n"
          "Keys that expire are skipped. If PATH is one, it gets its original deadline.\n"
          "SQLite's -journal, -wal and -shm files return only with the version of the\n"
          "database to which they belong, or if you name them.\n"
          "\n" CLI_HELP_WHEN "\n"
          "To undo '>', 'sed -i' or 'mv' over a file, use 'quorumfs log' and 'quorumfs\n"
          "restore'. 'undelete --into DIR FILE' copies the previous content of FILE.\n"
          "\n"
          "Exit status:\n"
          "  0  all missing files were restored\n"
          "  1  nothing was missing, a moment must be chosen, or some files did not return\n"
          "  2  usage error, or a path outside a store",
      .min = 1,
      .max = G_MAXINT,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  if (list + all + (entry != G_MININT) + (at != NULL) > 1 || (list && into != NULL)) {
    cli_fail(
        CLI_CODE_USAGE,
        "undelete: give only one of --list, --all, --entry and --at, and no --into with --list");
    return CLI_USAGE;
  }
  if (all && into == NULL) {
    cli_fail(CLI_CODE_USAGE, "undelete: --all requires --into DIR, because it would mix files of "
                             "different times with the current ones");
    return CLI_USAGE;
  }
  if (entry != G_MININT && entry < 1) {
    cli_fail(CLI_CODE_USAGE, "undelete: --entry expects a number from 1, as --list shows it");
    return CLI_USAGE;
  }
  g_autoptr(CliPath) destination = into != NULL ? resolve_into(into) : NULL;
  if (into != NULL && destination == NULL)
    return CLI_FAILED;
  status = CLI_OK;
  g_autoptr(GHashTable) snapshots =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free);
  g_autoptr(JsonObject) result = cli_json_result();
  g_autoptr(JsonArray) paths = json_array_new(), added = json_array_new(),
                       withheld = json_array_new(), later = json_array_new();
  g_autoptr(GHashTable) returned = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  Summary summary = {result, paths, added, withheld, later, returned, FALSE};
  for (guint i = 0; arguments[i] != NULL && cli_stopped_by == 0; i++) {
    g_auto(Undelete) u = {.history.command = "undelete",
                          .at = g_strdup(at),
                          .text = g_string_new(NULL),
                          .snapshots = snapshots,
                          .into = destination,
                          .summary = &summary,
                          .list = list,
                          .all = all,
                          .entry = MAX(entry, 0)};
    const int own = run(&u, arguments[i]);
    status = MAX(status, own);
  }
  if (!summary.has_result)
    return status;
  json_object_set_array_member(result, "added", json_array_ref(added));
  json_object_set_array_member(result, "skipped", json_array_ref(paths));
  json_object_set_array_member(result, "sidecars", json_array_ref(withheld));
  json_object_set_array_member(result, "later", json_array_ref(later));
  const int printed = list ? cli_undelete_show(paths) : cli_confirm(result, "%s", "");
  return MAX(status, printed);
}
