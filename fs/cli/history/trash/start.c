/* start.c - chooses the deletion that `undelete` goes back to. See start.h. */
#include "fs/cli/history/trash/start.h"

static gboolean has_live_file(const QfsDeleted *node) {
  return node->live != NULL && !qfs_deleted_has_live_directory(node);
}

/* Returns the entry of `top` that a user means who names none, or NULL. */
static const QfsTrashRow *default_entry(const QfsDeleted *top) {
  if (qfs_deleted_has_live_directory(top))
    return NULL;
  if (top->live == NULL) /* An older entry must not pass for a last one that is lost. */
    return qfs_deleted_lost(top) == NULL ? qfs_deleted_entry(top, 1) : NULL;
  /* The user means the deleted file, and not one that its successor's saves have renamed over. */
  for (guint i = top->entries->len; i-- > 0;)
    if (!qfs_deleted_was_renamed_over(top, i))
      return top->entries->pdata[i];
  return qfs_deleted_entry(top, 1);
}

/* Returns TRUE if the user means a tree. `entry` is the version of `top` that is meant, or NULL. */
static gboolean means_tree(const QfsDeleted *top, const QfsTrashRow *entry, const char *at) {
  if (entry != NULL)
    return entry->is_directory;
  /* If --at names no version of the path, it can only name a deletion below it. */
  return at != NULL || !has_live_file(top);
}

/* Returns the restore point that the user means, or NULL. Sets start->offers if that is not clear. */
static const QfsRestorePoint *choose_point(QfsStart *start, const char *at) {
  const GArray *points = start->points;
  if (at != NULL)
    return qfs_restore_points_lookup(points, at);
  const QfsRestorePoint *only = qfs_restore_points_only_run(points);
  if (only != NULL || points->len == 0)
    return only;
  g_autoptr(GPtrArray) offers = qfs_restore_points_offer(points);
  if (offers->len > 0) {
    start->offers = g_steal_pointer(&offers);
    return NULL;
  }
  /* Nothing is missing, so the last run only serves to report the names that are in use again. */
  return g_array_index(points, QfsRestorePoint, points->len - 1).run;
}

QfsStart qfs_start_choose(QfsDeleted *top, QfsStartRequest request) {
  const char *at = request.at;
  g_assert(!request.all || !request.in_place);
  const QfsTrashRow *first = at != NULL ? qfs_deleted_version_named(top, at) : default_entry(top);
  if (first == NULL && at == NULL && top->live == NULL)
    return (QfsStart){.kind = QFS_START_NOT_IN_TRASH};
  QfsStart start = {0};
  if (means_tree(top, first, at)) {
    if (request.all)
      return (QfsStart){.kind = QFS_START_ALL};
    start.points = qfs_restore_points_find(top, request.in_place);
    const QfsRestorePoint *point = choose_point(&start, at);
    if (point != NULL) /* The directory's own entry stands for the run that has removed it. */
      first = point->node == top ? point->run->row : point->row;
  }
  if (start.offers != NULL) {
    start.kind = QFS_START_AMBIGUOUS;
  } else if (first != NULL) {
    start.kind = QFS_START_AT_ROW;
    start.first = first;
  } else {
    start.kind = at != NULL ? QFS_START_NO_SUCH_ROW : QFS_START_NOTHING_MISSING;
  }
  return start;
}

void qfs_start_clear(QfsStart *start) {
  g_clear_pointer(&start->offers, g_ptr_array_unref);
  g_clear_pointer(&start->points, g_array_unref);
}
