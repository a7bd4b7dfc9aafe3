/* discarded.c - remembers the automatic snapshots that were deleted before they expired. See
 * discarded.h. */
#include "cluster/embedded/history/discarded.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/history/history.h"
#include "cluster/embedded/history/snapshot_record.h"
#include "cluster/embedded/membership/evict.h"

static QfsSnapshotEntry *discarded_at(const QfsCoordinator *c, guint i) {
  return c->history.discarded->pdata[i];
}

void qfs_discarded_add(QfsCoordinator *c, QfsSnapshotEntry *entry) {
  guint i = c->history.discarded->len;
  while (i > 0 && discarded_at(c, i - 1)->snapshot.position > entry->snapshot.position)
    i--;
  g_ptr_array_insert(c->history.discarded, (gint)i, entry);
}

/* Returns the index of the first of the sorted `entries` that follows `position`. */
static guint index_after(const GPtrArray *entries, guint64 position) {
  guint low = 0, high = entries->len;
  while (low < high) {
    const guint middle = low + (high - low) / 2;
    if (((const QfsSnapshotEntry *)entries->pdata[middle])->snapshot.position <= position)
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

static gint64 gap_in(const GPtrArray *entries, guint64 position, guint64 next) {
  for (guint i = index_after(entries, position); i < entries->len; i++) {
    const QfsSnapshotEntry *entry = entries->pdata[i];
    if (entry->snapshot.position >= next)
      break;
    if (entry->is_discarded)
      return entry->snapshot.time_s;
  }
  return 0;
}

gint64 qfs_discarded_gap(const QfsCoordinator *c, guint64 position, guint64 next) {
  const gint64 complete_s = gap_in(c->history.discarded, position, next),
               pending_s = gap_in(c->history.snapshots, position, next);
  return complete_s == 0 || (pending_s != 0 && pending_s < complete_s) ? pending_s : complete_s;
}

static gboolean may_forget(const QfsCoordinator *c) {
  return !c->config.is_read_only && !c->closing && qfs_history_may_work(c) && !qfs_has_lost_keys(c);
}

/* Nothing waits for the tombstone. If it is lost, the next mount deletes the record again. */
static void forget(QfsCoordinator *c, guint i) {
  QfsSnapshotEntry *entry = discarded_at(c, i);
  entry->is_discarded = FALSE;
  GPtrArray *records = qfs_records_new();
  g_ptr_array_add(records, qfs_snapshot_to_record(entry, c->env->wall_ms(c->env) * 1000000));
  g_ptr_array_remove_index(c->history.discarded, i);
  qfs_history_write(c, records);
}

/* Returns the uptime of the first automatic snapshot after `entry`, or G_MAXINT64. */
static gint64 next_automatic_s(const QfsCoordinator *c, const QfsSnapshotEntry *entry) {
  const GPtrArray *snapshots = c->history.snapshots;
  for (guint i = index_after(snapshots, entry->snapshot.position); i < snapshots->len; i++) {
    const QfsSnapshotEntry *next = snapshots->pdata[i];
    if (qfs_snapshot_is_automatic(next) && next->state == SNAPSHOT_READABLE)
      return next->snapshot.uptime_s;
  }
  return G_MAXINT64;
}

void qfs_discarded_expire(QfsCoordinator *c, const QfsSnapshotEntry *newest) {
  const gint64 now_s = newest->snapshot.uptime_s;
  gint64 next_s = now_s;
  for (guint i = c->history.discarded->len; i-- > 0 && may_forget(c);) {
    const QfsSnapshotEntry *entry = discarded_at(c, i);
    next_s = MIN(next_s, next_automatic_s(c, entry));
    if (qfs_snapshot_should_keep(entry->snapshot.uptime_s, next_s, now_s, c->config.history_s))
      next_s = entry->snapshot.uptime_s;
    else
      forget(c, i);
  }
}

void qfs_discarded_prune(QfsCoordinator *c) {
  while (c->history.discarded->len > 0 && may_forget(c)) {
    const guint64 position = discarded_at(c, 0)->snapshot.position;
    if (index_after(c->history.snapshots, position) > 0 ||
        !qfs_trash_is_expired(c->history.trash, position))
      return;
    forget(c, 0);
  }
}
