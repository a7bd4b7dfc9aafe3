/* restore_points.c - groups deletions into runs and bursts. See restore_points.h. */
#include "fs/cli/history/trash/restore_points.h"

#define LARGEST_OFFERED 3
#define LATEST_OFFERED 2

#define FOR_EACH_POINT(point, points)                                                              \
  for (QfsRestorePoint *point = (QfsRestorePoint *)(points)->data;                                 \
       point != NULL && point < &g_array_index(points, QfsRestorePoint, (points)->len); point++)

static gint compare(gint64 x, gint64 y) {
  return (x > y) - (x < y);
}

static gint64 lifetime_ns(const QfsRestorePoint *point) {
  return point->time_ns - point->named_ns;
}

/* ---- Grouping ---- */

/* A run or a burst, which a deletion before `until_ns` can continue. */
typedef struct {
  guint process;
  gint64 start_ns, until_ns;
  QfsRestorePoint *first;
} Group;

static gint by_process_and_start(gconstpointer a, gconstpointer b, gpointer unused) {
  const Group *x = a, *y = b;
  return x->process != y->process ? compare(x->process, y->process)
                                  : compare(x->start_ns, y->start_ns);
}

/* Adds `point` to the oldest open group of `process` that began at `since_ns` or later, or else to a new one.
 * Keeps that group open for `pause_ns`, and returns its first deletion. */
static QfsRestorePoint *join(GTree *groups, QfsRestorePoint *point, guint process, gint64 since_ns,
                             gint64 pause_ns) {
  const Group from = {.process = process, .start_ns = since_ns};
  for (GTreeNode *at; (at = g_tree_lower_bound(groups, &from)) != NULL;) {
    Group *group = g_tree_node_key(at);
    if (group->process != process)
      break;
    if (point->time_ns < group->until_ns) {
      group->until_ns = MAX(group->until_ns, point->time_ns + pause_ns);
      return group->first;
    }
    g_tree_remove(groups, group);
  }
  const Group group = {process, point->time_ns, point->time_ns + pause_ns, point};
  g_tree_insert(groups, g_memdup2(&group, sizeof group), NULL);
  return point;
}

static gint by_time(gconstpointer a, gconstpointer b) {
  const QfsRestorePoint *x = a, *y = b;
  return x->time_ns != y->time_ns ? compare(x->time_ns, y->time_ns)
                                  : compare((gint64)x->row->until, (gint64)y->row->until);
}

/* Returns TRUE if the name is missing, or if `row` is a file other than the current one. A file that has
 * been restored before has the same mtime. */
static gboolean is_wanted(const QfsDeleted *node, const QfsTrashRow *row) {
  if (qfs_deleted_is_missing(node))
    return TRUE;
  return !row->is_directory && row->modified_ns != node->live->attr.mtime_ns;
}

static void add_point(GArray *points, const QfsDeleted *node, const QfsTrashRow *row,
                      gint64 named_ns) {
  const QfsRestorePoint point = {.node = node,
                                 .row = row,
                                 .named_ns = named_ns,
                                 .time_ns = row->time_ns,
                                 .is_wanted = is_wanted(node, row)};
  g_array_append_val(points, point);
}

static void add_points(GArray *points, const QfsDeleted *node) {
  if (node->is_sidecar)
    return;
  for (guint i = 0; i < node->entries->len; i++) {
    const QfsTrashRow *entry = node->entries->pdata[i];
    if (!entry->has_deadline && !qfs_deleted_was_renamed_over(node, i))
      add_point(points, node, entry, qfs_deleted_named_ns(node, i));
  }
  for (guint i = 0; i < node->losses->len; i++) {
    const QfsTrashRow *loss = node->losses->pdata[i];
    if (loss->kind != QFS_ROW_EXPIRY_MARK)
      add_point(points, node, loss, loss->born_ns);
  }
}

GArray *qfs_restore_points_find(QfsDeleted *top, gboolean in_place) {
  g_autoptr(GPtrArray) all = qfs_deleted_all(top);
  GArray *points = g_array_new(FALSE, FALSE, sizeof(QfsRestorePoint));
  for (guint i = 0; i < all->len; i++)
    add_points(points, all->pdata[i]);
  g_array_sort(points, by_time);
  gboolean wants_all = !in_place;
  FOR_EACH_POINT (point, points)
    wants_all &= !point->is_wanted;
  g_autoptr(GTree) runs = g_tree_new_full(by_process_and_start, NULL, g_free, NULL),
                   bursts = g_tree_new_full(by_process_and_start, NULL, g_free, NULL);
  FOR_EACH_POINT (point, points) {
    point->is_wanted |= wants_all;
    point->run = join(runs, point, point->row->process, point->named_ns, QFS_RUN_PAUSE_NS);
    /* A temporary file keeps a burst open only for as long as it has existed. */
    point->burst =
        join(bursts, point, 0, point->run != point ? point->run->burst->time_ns : point->named_ns,
             MIN(lifetime_ns(point), QFS_RUN_PAUSE_NS));
    point->run->run_size += (guint)point->is_wanted;
    point->burst->burst_size += (guint)point->is_wanted;
  }
  return points;
}

/* ---- Choosing ---- */

const QfsRestorePoint *qfs_restore_points_lookup(const GArray *points, const char *id) {
  FOR_EACH_POINT (point, points) {
    g_autofree char *source = qfs_trash_row_name(point->row);
    if (g_str_equal(source, id))
      return point;
  }
  return NULL;
}

/* A loss has no process, and so seldom joins a run. Returns TRUE if `point` is a loss that may be a part of
 * the run from `start`, and whose name has no other file. The selection reports such a loss. */
static gboolean is_reported_loss(const QfsRestorePoint *point, const QfsRestorePoint *start) {
  if (!qfs_trash_row_is_loss(point->row) || point->node->entries->len > 0)
    return FALSE;
  if (point->row->is_directory)
    return point->time_ns >= start->time_ns;
  return point->time_ns > start->time_ns - QFS_REMOVAL_PAUSE_NS;
}

/* Returns the first point that is an entry, or else the first loss. */
static const QfsRestorePoint *first_point(const GArray *points) {
  g_assert(points->len > 0);
  FOR_EACH_POINT (point, points) {
    if (!qfs_trash_row_is_loss(point->row))
      return point;
  }
  return &g_array_index(points, QfsRestorePoint, 0);
}

const QfsRestorePoint *qfs_restore_points_only_run(const GArray *points) {
  if (points->len == 0)
    return NULL;
  const QfsRestorePoint *start = first_point(points)->run;
  FOR_EACH_POINT (point, points) {
    if (point->run != start && !is_reported_loss(point, start))
      return NULL;
  }
  return start;
}

/* ---- Offering ---- */

/* Returns the size of the removal that begins with `point`, or 0. A single deletion inside a burst is none. */
static guint size_of(const QfsRestorePoint *point) {
  return point->burst == point || point->run_size > 1 ? MAX(point->burst_size, point->run_size) : 0;
}

/* Among equal sizes, temporary files come last. */
static gint largest_first(gconstpointer a, gconstpointer b) {
  const QfsRestorePoint *x = *(QfsRestorePoint *const *)a, *y = *(QfsRestorePoint *const *)b;
  return size_of(x) != size_of(y) ? compare(size_of(y), size_of(x))
                                  : compare(lifetime_ns(y), lifetime_ns(x));
}

static gint oldest_first(gconstpointer a, gconstpointer b) {
  return by_time(*(QfsRestorePoint *const *)a, *(QfsRestorePoint *const *)b);
}

GPtrArray *qfs_restore_points_offer(const GArray *points) {
  const QfsRestorePoint *lost = NULL;
  GPtrArray *offers = g_ptr_array_new();
  FOR_EACH_POINT (point, points) {
    if (qfs_trash_row_is_loss(point->row) && point->row->is_directory)
      lost = point;
    if (size_of(point) > 0 || (point == lost && point->is_wanted))
      g_ptr_array_add(offers, point);
  }
  if (offers->len <= LARGEST_OFFERED)
    return offers;
  const QfsRestorePoint *recent = offers->pdata[offers->len - LATEST_OFFERED];
  g_ptr_array_sort(offers, largest_first);
  for (guint i = offers->len; i-- > LARGEST_OFFERED;)
    if ((QfsRestorePoint *)offers->pdata[i] < recent && offers->pdata[i] != lost)
      g_ptr_array_remove_index(offers, i);
  g_ptr_array_sort(offers, oldest_first);
  return offers;
}
