/* snapshot_record.c - stores a snapshot as an ordinary record, so that nodes replicate it like
 * any other.
 *
 * The key consists of QFS_SNAPSHOTS_DIR and the snapshot's sequence number in hexadecimal. The
 * record is a symbolic link, because listings include link targets. The target is "automatic",
 * "discarded" or "due" (discarded.h), "snapshot NAME" or "lost DIRECTORY". The mtime holds the
 * wall-clock time, and the atime holds the store's uptime. The user ID holds the QfsUndo. The group
 * ID is 1, or 0 for QfsSnapshotEntry.hides_changes.
 *
 * If no good copy of the record is left, a repair replaces it with the record of a lost file. That
 * record stands for a damaged snapshot (QfsSnapshot.is_damaged).
 */
#include "cluster/embedded/history/snapshot_record.h"
#include "cluster/embedded/replication/history_state.h"

#include <string.h>
#include <sys/stat.h>

#define NS_PER_S G_GINT64_CONSTANT(1000000000)
#define AUTOMATIC "automatic"
#define DISCARDED "discarded"
#define DUE "due"
#define SNAPSHOT "snapshot "
#define LOST "lost "

QfsRecord *qfs_snapshot_to_record(const QfsSnapshotEntry *kept, gint64 now_ns) {
  const QfsSnapshot *snapshot = &kept->snapshot;
  g_autofree char *key =
      g_strdup_printf(QFS_SNAPSHOTS_DIR "/%016" G_GINT64_MODIFIER "x", snapshot->position);
  QfsRecord *record = qfs_record_new_tombstone(key, kept->timestamp);
  if (kept->state == SNAPSHOT_DELETING && !kept->is_discarded) {
    record->attr.ctime_ns = now_ns;
    return record;
  }
  if (snapshot->is_damaged) {
    qfs_record_unref(record);
    record = qfs_record_new_placeholder(key, 0, NULL);
    record->is_placeholder = FALSE;
    record->timestamp = kept->timestamp;
    record->attr.ctime_ns = snapshot->time_s * NS_PER_S;
    return record;
  }
  char *target = kept->lost_in != NULL    ? g_strconcat(LOST, kept->lost_in, NULL)
                 : snapshot->name != NULL ? g_strconcat(SNAPSHOT, snapshot->name, NULL)
                 : kept->is_due           ? g_strdup(DUE)
                                          : g_strdup(kept->is_discarded ? DISCARDED : AUTOMATIC);
  record->kind = QFS_KIND_SYMLINK;
  record->attr = (QfsAttr){.mode = S_IFLNK | 0777,
                           .uid = snapshot->undo,
                           .gid = !kept->hides_changes,
                           .size = strlen(target),
                           .atime_ns = snapshot->uptime_s * NS_PER_S,
                           .mtime_ns = snapshot->time_s * NS_PER_S};
  record->digest = qfs_digest(target, record->attr.size);
  qfs_set_bytes(&record->tail, g_bytes_new_take(target, record->attr.size));
  return record;
}

QfsSnapshotEntry *qfs_snapshot_from_record(const QfsRecord *record) {
  const guint64 position = qfs_snapshot_key_position(record->key);
  if (position == 0)
    return NULL;
  g_autofree char *target =
      g_bytes_get_size(record->tail) > 0 ? qfs_record_link_target(record) : g_strdup("");
  QfsSnapshotEntry *kept = g_new0(QfsSnapshotEntry, 1);
  kept->state = qfs_record_exists(record) ? SNAPSHOT_READABLE : SNAPSHOT_DELETING;
  kept->seq = record->seq;
  kept->timestamp = record->timestamp;
  kept->hides_changes = record->attr.gid == 0;
  kept->snapshot = (QfsSnapshot){.position = position,
                                 .time_s = record->attr.mtime_ns / NS_PER_S,
                                 .uptime_s = record->attr.atime_ns / NS_PER_S};
  if (qfs_record_is_lost(record)) {
    kept->snapshot.is_damaged = TRUE;
    kept->snapshot.name = qfs_snapshot_damaged_name(position);
    kept->snapshot.time_s = record->attr.ctime_ns / NS_PER_S;
  } else if (g_str_has_prefix(target, SNAPSHOT)) {
    kept->snapshot.name = g_strdup(target + strlen(SNAPSHOT));
    kept->snapshot.undo = record->attr.uid <= QFS_UNDO_EXPIRING ? record->attr.uid : QFS_UNDO_KEPT;
  } else if (g_str_has_prefix(target, LOST)) {
    kept->lost_in = g_strdup(target + strlen(LOST));
  } else if (strcmp(target, DISCARDED) == 0 || strcmp(target, DUE) == 0) {
    kept->state = SNAPSHOT_DELETING;
    kept->is_discarded = TRUE;
    kept->is_due = strcmp(target, DUE) == 0;
  }
  return kept;
}

gboolean qfs_record_is_automatic_snapshot(const QfsRecord *record) {
  if (!qfs_key_is_in(record->key, QFS_SNAPSHOTS_DIR) || g_bytes_get_size(record->tail) == 0)
    return FALSE;
  g_autofree char *target = qfs_record_link_target(record);
  return strcmp(target, AUTOMATIC) == 0 || strcmp(target, DUE) == 0;
}
