/* undelete_trash.c - takes the files of `quorumfs undelete` from the trash, or asks which are meant. */
#include "fs/cli/common/control_files.h"
#include "fs/cli/history/trash/restore_points.h"
#include "fs/cli/history/undelete_private.h"
#include "fs/cli/history/when/offers.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

#include <string.h>

#define SAMPLE_NAMES 3

/* ---- Explaining that nothing can be restored ---- */

static const char *why_not_kept(const Undelete *u, const QfsDeleted *node) {
  json_t *status = u->history.status;
  if (cli_number(status, "history_s") == 0)
    return " (the trash is disabled by history=0)";
  if (qfs_deleted_lost(node) != NULL)
    return " (history was shortened, or had no space for it; see 'quorumfs status')";
  return !u->history.is_multihost && (cli_number(status, "history_shortened_snapshots") > 0 ||
                                      cli_number(status, "history_budget_bytes") == 0)
             ? " (history was shortened to save disk space; see 'quorumfs status')"
             : " (it has expired, or was not deleted)";
}

static int fail_not_in_trash(const Undelete *u, const QfsDeleted *node) {
  g_autofree char *path = qfs_shell_path(u->history.path),
                  *backup = qfs_timeline_mention_backup(&u->history);
  cli_refuse(CLI_CODE_NOT_FOUND, CLI_REASON_NO_VERSION,
             "undelete: %s: %snot in the trash%s; %s'quorumfs log %s' lists the versions that the "
             "store has",
             u->history.path, qfs_deleted_lost(node) != NULL ? "its last version is " : "",
             why_not_kept(u, node), backup, path);
  return CLI_FAILED;
}

/* ---- Offering restore points ---- */

static gboolean is_in_removal(const QfsRestorePoint *m, const QfsRestorePoint *start) {
  return m->is_wanted && (m == start || m->run == start || m->burst == start);
}

static guint size_of_removal(const GArray *points, const QfsRestorePoint *start) {
  guint count = 0;
  for (guint i = 0; i < points->len; i++)
    count += (guint)is_in_removal(&g_array_index(points, QfsRestorePoint, i), start);
  return count;
}

/* The accident is usually the largest removal, and among those of one size the latest. The offers
 * point into `points`, which is sorted by time. */
static gint likelier_first(gconstpointer one, gconstpointer other, gpointer points) {
  const QfsRestorePoint *x = *(const QfsRestorePoint *const *)one,
                        *y = *(const QfsRestorePoint *const *)other;
  const guint a = size_of_removal(points, x), b = size_of_removal(points, y);
  return a != b ? (a < b) - (a > b) : (x < y) - (x > y);
}

/* Offers the removal that begins with `start`. */
static void offer(const Undelete *u, const QfsRestorePoint *start, CliOffers *offers) {
  g_autoptr(GString) words = g_string_new(NULL);
  json_t *names = json_array();
  guint count = 0, lost = 0;
  for (guint i = 0; i < u->points->len; i++) {
    const QfsRestorePoint *m = &g_array_index(u->points, QfsRestorePoint, i);
    if (!is_in_removal(m, start))
      continue;
    lost += (guint)qfs_record_is_loss(m->row);
    if (++count > SAMPLE_NAMES || qfs_name_is_range(m->node->name))
      continue;
    g_autofree char *key = qfs_deleted_path(m->node, "");
    const char *name =
        m->node == u->top ? "." : key + strlen(u->history.key) + (u->top->parent != NULL);
    g_autofree char *word = qfs_shell_word(name);
    g_string_append_printf(words, " %s", word);
    json_array_append_new(names, qfs_json_string(name));
  }
  g_autofree char *at = qfs_deleted_source(start->node, start->row),
                  *what = g_strdup_printf("deleted %u:%s%s%s", count, words->str,
                                          count > SAMPLE_NAMES ? " ..." : "",
                                          lost > 0 ? " (not all were kept)" : "");
  json_t *choice = cli_offer(offers, &u->history, at, undelete_time_of(start->row), what);
  qfs_json_set_number(choice, "deletions", count);
  qfs_json_set_number(choice, "lost", lost);
  json_object_set_new(choice, "names", names);
}

static int ask(const Undelete *u, GPtrArray *starts) {
  g_ptr_array_sort_with_data(starts, likelier_first, u->points);
  g_auto(CliOffers) offers = cli_offers_new();
  for (guint i = 0; i < starts->len; i++)
    offer(u, starts->pdata[i], &offers);
  return cli_offers_fail(&offers, &u->history, "nothing was changed; choose a moment:");
}

static int fail_as_outdated(const Undelete *u, const QfsRecord *entry) {
  g_auto(CliOffers) offers = cli_offers_new();
  g_autofree char *at = qfs_deleted_source(u->top, entry);
  cli_offer(&offers, &u->history, at, undelete_time_of(entry), "deleted");
  return cli_offers_fail(
      &offers, &u->history,
      "nothing was changed, because a later file there may have been renamed, or "
      "may be no longer in the trash, or a directory above it was replaced; the "
      "trash has:");
}

/* ---- Restoring ---- */

/* Sets u->first for a tree, unless it has no such restore point. `at` may be NULL. Returns an exit status. */
static int choose_restore_point(Undelete *u, const char *at) {
  const GArray *points = u->points = qfs_restore_points_find(u->top, u->into == NULL);
  const QfsRestorePoint *point =
      at != NULL ? qfs_restore_points_lookup(points, at) : qfs_restore_points_only_run(points);
  if (point == NULL && at == NULL && points->len > 0) {
    g_autoptr(GPtrArray) offers = qfs_restore_points_offer(points);
    if (offers->len > 0)
      return ask(u, offers);
    /* Nothing is missing, so this only reports the names that are in use again. */
    point = g_array_index(points, QfsRestorePoint, points->len - 1).run;
  }
  if (point != NULL) /* The directory's own entry stands for the run that has removed it. */
    u->first = point->node == u->top ? point->run->row : point->row;
  return CLI_OK;
}

static int restore_deleted(Undelete *u, QfsDeleted *top, const CliState *entry) {
  const gboolean is_file = top->live != NULL && top->live->kind != QFS_KIND_DIRECTORY;
  const char *at = entry->kind == CLI_STATE_TRASH ? entry->name : NULL;
  const gboolean has_last = is_file || (top->live == NULL && qfs_deleted_lost(top) == NULL);
  u->first = at != NULL ? qfs_timeline_entry(top, at) : has_last ? qfs_deleted_entry(top, 1) : NULL;
  /* The user means the deleted file, and not one that its successor's saves have renamed over. */
  for (guint i = 0; is_file && at == NULL && i < top->entries->len; i++)
    if (!qfs_deleted_was_renamed_over(top, i))
      u->first = top->entries->pdata[i];
  if (top->live == NULL && u->first == NULL && at == NULL)
    return fail_not_in_trash(u, top);
  const gboolean is_tree =
      u->first != NULL ? u->first->kind == QFS_KIND_DIRECTORY : at != NULL || !is_file;
  if (is_tree && !u->all && choose_restore_point(u, at) != CLI_OK)
    return CLI_FAILED;
  if (u->all && is_tree)
    u->first = NULL;
  else if (u->first == NULL)
    return at != NULL ? qfs_timeline_fail_absent(&u->history, entry)
                      : undelete_fail_with_nothing_missing(u);
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent) {
    g_autofree char *path = qfs_deleted_path(above, u->history.root);
    above->is_undeleted = g_hash_table_contains(u->summary->parents, path);
  }
  g_auto(QfsRemoval) removal = qfs_deleted_select(top, u->first, u->into == NULL);
  if (removal.may_be_outdated && at == NULL && u->first != NULL)
    return fail_as_outdated(u, u->first);
  u->removal = &removal;
  const int outcome = undelete_restore(u);
  u->removal = NULL;
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent)
    if (outcome == CLI_OK && u->into == NULL && above->live == NULL)
      g_hash_table_add(u->summary->parents, qfs_deleted_path(above, u->history.root));
  return outcome;
}

/* `entry` is the restore point that the user has named, or has CLI_STATE_NONE. */
int undelete_from_trash(Undelete *u, const CliState *entry) {
  /* While this directory is open, the restored files cannot push the others out of the trash. */
  g_autofree char *name = qfs_trash_name(QFS_ROOT_NUMBER, 0);
  g_auto(CliFd) hold = cli_history_open(&u->history, name);
  if (hold < 0)
    return cli_history_fail(&u->history, u->history.path, errno);
  QfsDeleted *top = u->top = qfs_deleted_load(&u->history, QFS_LOAD_TREE);
  if (top == NULL)
    return CLI_FAILED;
  if (!u->list)
    return restore_deleted(u, top, entry);
  cli_undelete_list(&u->history, top, u->summary->paths);
  u->summary->has_result = TRUE;
  return CLI_OK;
}
