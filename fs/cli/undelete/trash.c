/* trash.c - takes the files of `quorumfs undelete` from the trash, or asks which are meant.
 *
 * The command loads the rows (trash/load.h), chooses the deletion to go back to (trash/start.h), and selects
 * the entry of each name (trash/select.h).
 *
 * If the trash may have lost a newer version of a file, the command only offers the one that it has. If
 * a lost file was deleted after the restore point, or up to ten seconds before it, the command restores
 * the rest, names the loss and exits with 1. So it does if the first part of the removal may have
 * expired, or if one process deleted a journal and then its database.
 */
#include "fs/cli/history/when/offers.h"
#include "fs/cli/undelete/undelete_private.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

#include <string.h>

#define SAMPLE_NAMES 3

/* ---- Explaining that nothing can be restored ---- */

static const char *why_not_kept(const Undelete *u, const QfsDeleted *node) {
  const CliStoreInfo *info = u->history.info;
  if (info->history.history_s == 0)
    return " (the trash is disabled by history=0)";
  if (qfs_deleted_lost(node) != NULL)
    return " (history was shortened, or had no space for it; see 'quorumfs status')";
  if (!u->history.is_multihost &&
      (info->embedded.shortened_snapshots > 0 || info->embedded.history_budget_bytes == 0))
    return " (history was shortened to save disk space; see 'quorumfs status')";
  return " (it has expired, or was not deleted)";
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
  for (guint i = 0; i < u->start.points->len; i++) {
    const QfsRestorePoint *m = &g_array_index(u->start.points, QfsRestorePoint, i);
    if (!is_in_removal(m, start))
      continue;
    lost += (guint)qfs_trash_row_is_loss(m->row);
    if (++count > SAMPLE_NAMES || qfs_name_is_range(m->node->name))
      continue;
    g_autofree char *key = qfs_deleted_path(m->node, "");
    const char *name =
        m->node == u->top ? "." : key + strlen(u->history.key) + (u->top->parent != NULL);
    g_autofree char *word = qfs_shell_word(name);
    g_string_append_printf(words, " %s", word);
    json_array_append_new(names, qfs_json_string(name));
  }
  g_autofree char *at = qfs_trash_row_name(start->row),
                  *what = g_strdup_printf("deleted %u:%s%s%s", count, words->str,
                                          count > SAMPLE_NAMES ? " ..." : "",
                                          lost > 0 ? " (not all were kept)" : "");
  json_t *choice = cli_offer(offers, &u->history, at, qfs_trash_row_time_s(start->row), what);
  qfs_json_set_number(choice, "deletions", count);
  qfs_json_set_number(choice, "lost", lost);
  json_object_set_new(choice, "names", names);
}

static int ask(const Undelete *u, GPtrArray *starts) {
  g_ptr_array_sort_with_data(starts, likelier_first, u->start.points);
  g_auto(CliOffers) offers = cli_offers_new();
  for (guint i = 0; i < starts->len; i++)
    offer(u, starts->pdata[i], &offers);
  return cli_offers_fail(&offers, &u->history, "nothing was changed; choose a moment:");
}

static int fail_as_outdated(const Undelete *u, const QfsTrashRow *entry) {
  g_auto(CliOffers) offers = cli_offers_new();
  g_autofree char *at = qfs_trash_row_name(entry);
  cli_offer(&offers, &u->history, at, qfs_trash_row_time_s(entry), "deleted");
  return cli_offers_fail(
      &offers, &u->history,
      "nothing was changed, because a later file there may have been renamed, or "
      "may be no longer in the trash, or a directory above it was replaced; the "
      "trash has:");
}

/* ---- Restoring ---- */

/* Selects the files for u->start, and restores them. `is_named` says that the user has chosen the start. */
static int restore_selection(Undelete *u, gboolean is_named) {
  QfsDeleted *top = u->top;
  const QfsTrashRow *first = u->start.first;
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent) {
    g_autofree char *path = qfs_deleted_path(above, u->history.root);
    above->is_undeleted = g_hash_table_contains(u->summary->parents, path);
  }
  g_auto(QfsRemoval) removal = qfs_deleted_select(top, first, u->into == NULL);
  if (removal.may_be_outdated && !is_named && first != NULL)
    return fail_as_outdated(u, first);
  u->removal = &removal;
  const int outcome = undelete_restore(u);
  u->removal = NULL;
  for (QfsDeleted *above = top->parent; above != NULL; above = above->parent)
    if (outcome == CLI_OK && u->into == NULL && above->live == NULL)
      g_hash_table_add(u->summary->parents, qfs_deleted_path(above, u->history.root));
  return outcome;
}

static int restore_deleted(Undelete *u, const CliState *entry) {
  const char *at = entry->kind == CLI_STATE_TRASH ? entry->name : NULL;
  const QfsStartRequest request = {.at = at, .all = u->all, .in_place = u->into == NULL};
  u->start = qfs_start_choose(u->top, request);
  switch (u->start.kind) {
  case QFS_START_AT_ROW:
  case QFS_START_ALL:
    return restore_selection(u, at != NULL);
  case QFS_START_AMBIGUOUS:
    return ask(u, u->start.offers);
  case QFS_START_NOT_IN_TRASH:
    return fail_not_in_trash(u, u->top);
  case QFS_START_NO_SUCH_ROW:
    return qfs_timeline_fail_absent(&u->history, entry);
  case QFS_START_NOTHING_MISSING:
    return undelete_fail_with_nothing_missing(u);
  }
  g_assert_not_reached();
}

int undelete_from_trash(Undelete *u, const CliState *entry) {
  /* While this directory is open, the restored files cannot push the others out of the trash. */
  g_autofree char *name = qfs_trash_name(QFS_ROOT_NUMBER, 0);
  g_auto(CliFd) hold = cli_history_open(&u->history, name);
  if (hold < 0)
    return cli_history_fail(&u->history, u->history.path, errno);
  u->top = qfs_deleted_load(&u->history, QFS_LOAD_TREE);
  if (u->top == NULL)
    return CLI_FAILED;
  if (!u->list)
    return restore_deleted(u, entry);
  undelete_list(&u->history, u->top, u->summary->paths);
  u->summary->has_result = TRUE;
  return CLI_OK;
}
