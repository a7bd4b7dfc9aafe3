/* retention.h - decides which snapshots are kept, and finds a snapshot by time or by name.
 *
 * An engine numbers all its changes. A snapshot is a position in that order, and so identifies a
 * state of the whole store. A named snapshot stays until a user removes it. An automatic
 * snapshot is taken periodically and expires. kv.h states what an engine guarantees about
 * snapshots.
 *
 * Threading: the functions have no shared state and never block.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* The interval between automatic snapshots, and the default time for which they are kept. */
#define QFS_SNAPSHOT_INTERVAL_S 10
#define QFS_HISTORY_S_DEFAULT (24 * 3600)
/* The default limit for the disk space of automatic snapshots, in bytes for all replicas. */
#define QFS_HISTORY_SIZE_DEFAULT (G_GUINT64_CONSTANT(2) << 30)

/* The limits on the disk space of automatic snapshots. The smallest one is their budget. */
typedef enum {
  QFS_HISTORY_LIMIT_HISTORY_SIZE, /* The setting `history_size`. */
  QFS_HISTORY_LIMIT_SIZE,         /* The setting `size` minus the size of the current files. */
  QFS_HISTORY_LIMIT_DISK,         /* The free space that each disk must keep. */
  QFS_HISTORY_LIMIT_WRITE,        /* The space that a waiting write needs. */
} QfsHistoryLimit;

/* The disk space of automatic snapshots, in bytes for all replicas together. */
typedef struct {
  /* `used` is the space that they use, as last measured. `bytes` is the space that they may use. */
  guint64 used, bytes;
  QfsHistoryLimit limit; /* The limit that determines `bytes`. */
} QfsBudget;

/* Counts the automatic snapshots that were deleted, since the store was opened, because they
 * exceeded their budget. */
typedef struct {
  guint64 snapshots;
  gint64 at_ms; /* Wall-clock time of the last deletion. Valid only if `snapshots` is not 0. */
  QfsHistoryLimit limit; /* The limit that caused the last deletion. */
} QfsShortened;

/* Returns a static word that identifies the limit in output for programs. */
const char *qfs_history_limit_name(QfsHistoryLimit limit);
/* Returns a static phrase such as "to leave a tenth of the disk free". */
const char *qfs_history_limit_purpose(QfsHistoryLimit limit);

typedef struct {
  /* Id of the snapshot, which is its position in the engine's numbered sequence of changes.
   * Never 0. */
  guint64 position;
  /* Wall-clock time of the snapshot, in seconds since 1970. No two automatic snapshots have the
   * same time. */
  gint64 time_s;
  /* Seconds for which the store had been mounted when the snapshot was taken. The age of a
   * snapshot is measured with this clock, because it never jumps. */
  gint64 uptime_s;
  char *name; /* Name of the snapshot, or NULL for an automatic snapshot. */
  /* TRUE if the snapshot's own record has no good copy. Its name is then made up
   * (qfs_snapshot_damaged_name), and time_s is the time at which the loss was found. The snapshot
   * cannot be read, because it is unknown whether it had been deleted, but its versions are kept
   * until a user removes it. */
  gboolean is_damaged;
  /* Disk space in bytes of the values that are in the snapshot but no longer in the current store,
   * as last measured. Only one replica of each value is counted. */
  guint64 space;
} QfsSnapshot;

/* Creates an empty array of QfsSnapshot that owns the names of its elements. Callers keep such
 * arrays sorted from the oldest snapshot to the newest. */
GArray *qfs_snapshot_list_new(void);
/* Appends a copy of a snapshot to the array. */
void qfs_snapshot_list_add(GArray *snapshots, const QfsSnapshot *snapshot);

/* Returns the name under which the snapshot at `position` is listed if it is damaged. The caller
 * frees the result. */
char *qfs_snapshot_damaged_name(guint64 position);

/* Returns TRUE if an automatic snapshot should still be kept. The snapshot covers the period
 * from `from_s` to the next snapshot at `until_s`; all times are uptimes of the store. Every
 * snapshot of the last ten minutes is kept. Up to an age of one hour, a snapshot is kept if its
 * period includes the start of a minute. Up to an age of `history_s`, it is kept if its period
 * includes the start of an hour. */
gboolean qfs_snapshot_should_keep(gint64 from_s, gint64 until_s, gint64 now_s, guint history_s);

/* Returns the newest snapshot taken at or before the wall-clock time `time_s`, or NULL if there
 * is none. Damaged snapshots are skipped. The result is borrowed. */
const QfsSnapshot *qfs_snapshot_list_find_by_time(const GArray *snapshots, gint64 time_s);
/* Returns the snapshot with the given name, or NULL if there is none. The result is borrowed. */
const QfsSnapshot *qfs_snapshot_list_find_by_name(const GArray *snapshots, const char *name);

G_END_DECLS
