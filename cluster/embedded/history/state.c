/* state.c - the small operations that the jobs of this folder share. See state.h. */
#include "cluster/embedded/history/state.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/evict.h"
#include "cluster/embedded/membership/view.h"

#include <string.h>

/* A snapshot counts as in use for this time after a read, because a user may be copying from it. */
#define IN_USE_US (60 * G_USEC_PER_SEC)

gboolean qfs_history_may_work(const QfsCoordinator *c) {
  return qfs_is_view_stable(c) && qfs_accepts_writes(c) &&
         (c->view.in_sync & ~qfs_peers_in(c, PEER_TRUSTED)) == 0 &&
         qfs_node_set_count(c->view.in_sync) >= qfs_write_quorum(qfs_replicas(c));
}

gboolean qfs_history_may_lack(const QfsCoordinator *c, guint64 position, const char *dir) {
  for (guint i = 0; i < c->history->snapshots->len; i++) {
    const QfsSnapshotEntry *note = c->history->snapshots->pdata[i];
    if (note->lost_in != NULL && note->snapshot.position > position &&
        (dir == NULL || strcmp(note->lost_in, QFS_ANY_DIRECTORY) == 0 ||
         strcmp(note->lost_in, dir) == 0))
      return TRUE;
  }
  return qfs_has_lost_keys(c);
}

gint64 qfs_snapshot_uptime(const QfsCoordinator *c, const QfsSnapshotEntry *kept) {
  return MAX(kept->taken_us - c->history_jobs->uptime_base_us, 0) / G_USEC_PER_SEC;
}

void qfs_snapshot_delete(QfsCoordinator *c, QfsSnapshotEntry *kept, gboolean is_urgent) {
  kept->state = SNAPSHOT_DELETING;
  kept->is_urgent = is_urgent;
  kept->seq = kept->round = 0;
  qfs_history_recheck_later(c);
}

void qfs_snapshot_discard(QfsCoordinator *c, QfsSnapshotEntry *kept) {
  if (kept->state == SNAPSHOT_TAKEN)
    kept->snapshot.uptime_s = qfs_snapshot_uptime(c, kept);
  qfs_snapshot_delete(c, kept, TRUE);
  kept->is_discarded = TRUE;
  kept->timestamp++;
}

gboolean qfs_snapshot_is_in_use(const QfsCoordinator *c, const QfsSnapshotEntry *kept) {
  return kept->holds > 0 || (kept->read_us != 0 && qfs_now_us(c) - kept->read_us < IN_USE_US);
}
