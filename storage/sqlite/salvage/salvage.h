/* salvage.h - rewrites a damaged database, turning corrupt pages into corrupt rows.
 *
 * A corrupt page can hide rows, so a replica with such a page cannot be used. A corrupt row is
 * harmless: its readers turn to another replica, and a repair replaces it. The salvage copies every
 * intact row into a new database, and stores a placeholder (record.h, replica.h) for each row that
 * is not intact. Afterwards no row is hidden, and the node can again serve its intact rows, which
 * may be the last good copies.
 *
 * To store a placeholder, the salvage needs the row's name, which is the key of a record or the id
 * of a chunk. Each name is stored three times, in the table and in two indexes, and the node's
 * metadata has a digest of all names and of the records' sequence numbers. The digest proves that a
 * list of names is complete and current, whichever pages it came from. Without that proof, the names
 * are completed from the other nodes, and the salvage waits for a missing one that may have more: a row
 * without a placeholder would look deleted.
 *
 * If so many nodes are damaged or evicted that a row may be on none of the others, the salvage keeps
 * every row that it finds, and reports the possible loss with the placeholder QFS_POSSIBLE_LOSS_KEY. If
 * names have certainly been destroyed, each directory that may have lost a file gets a placeholder named
 * QFS_LOST_FILES_NAME instead. If there are many such directories, only the root gets one.
 *
 * A missing or short chunk file may only come from an unfinished restore, but a salvage gives its data up for
 * good. The salvage therefore fails if the store may have no other copy. An empty file is accepted.
 *
 * No other node can supply the node's metadata, so it is stored twice in the database (schema.c)
 * and twice in a file of its own (meta_pages.h). The newest valid copy is used.
 *
 * The salvage also converts a database of an earlier schema. It needs disk space for a
 * second copy of the database, and about 100 bytes of memory for each row. It checks
 * the space before it starts, and stops before the disk is full if other programs take it. The redo log and the
 * chunk file stay as they are. A crash leaves either the old or the new database.
 *
 * Rebuilding the node instead would take less code, but one bad bit on each of three nodes would
 * then stop the store.
 *
 * Threading: this process must not have a connection to the replica open. The call blocks until
 * the database is rewritten, and only one salvage runs at a time in a process, unless the disk of
 * that one stalls. It reports its progress to the thread's activity (storage/os/activity.h).
 */
#pragma once

#include "storage/sqlite/pages/disk_use.h"

/* The other nodes of the store, whose databases are read if names are missing. */
typedef struct {
  /* The directories of all nodes, NULL-terminated. Element i-1 is that of node i. */
  char *const *dirs;
  /* Returns TRUE if the node with this metadata stores the row with this hash and sequence number. */
  gboolean (*is_replica)(const QfsNodeMeta *meta, guint64 hash, guint64 seq);
  QfsNodeSet evicted; /* These nodes are neither read nor awaited, and never wait themselves. */
  gboolean is_needed; /* The store cannot do without the node that is being salvaged. */
} QfsSalvagePeers;

typedef struct {
  guint pages;        /* After a success, the number of corrupt pages that were met. */
  QfsNodeSet awaited; /* After a failure, the nodes that must return or be evicted first. */
} QfsSalvageReport;

/* Returns TRUE if the store counts on the rows of `node`. That includes a node whose keys have been
 * taken over, because its catch-up may copy only the writes that it has missed. */
gboolean qfs_view_relies_on(const QfsView *view, guint node);
/* Returns TRUE if `node` may have acknowledged a write that is not yet durable on all its replicas. */
gboolean qfs_view_may_have_recent_writes(const QfsView *view, guint node);

/* The start of the reason why a node has failed instead of setting its unusable replica aside. */
#define QFS_REPLICA_KEPT "its files are kept, because the store may need them"

typedef struct {
  guint64 needed, available; /* Free bytes that a salvage needs, and that the disk has. */
  guint64 growth;            /* Bytes by which the new database may be larger than the old one. */
  guint64 disk;              /* Device number of the file system. */
} QfsSalvageSpace;

/* Measures the space for a salvage of the database in `dir`, without changing anything. `needed` is
 * 0 if the database cannot be read, and `available` is G_MAXUINT64 if it is unknown. */
QfsSalvageSpace qfs_salvage_measure(const char *dir);

/* Rewrites the database in `dir`. If `peers` is NULL, its rows must match their sums, and its chunk file
 * must be whole. *out_report must be zeroed, unless it is NULL.
 *
 * A failure loses nothing. Either the replica is unchanged, or only the last step has failed, which moves
 * the complete new database into the place of the deleted one; the next opening or salvage then finishes
 * that step. The error is:
 *
 * - QFS_REPLICA_ERROR_CORRUPT if the replica must be rebuilt from the other nodes, because its
 *   metadata or an intent is lost, or the names of some chunks are unknown;
 * - QFS_REPLICA_ERROR_FORMAT if it has an unsupported schema version;
 * - QFS_REPLICA_ERROR_NO_SPACE or QFS_REPLICA_ERROR_IO if a later attempt may succeed. */
gboolean qfs_replica_salvage(const char *dir, guint32 node, const QfsSalvagePeers *peers,
                             QfsSalvageReport *out_report, GError **error);

/* Like qfs_tables_open_current (tables.h), but first converts a database of an earlier version. */
QfsReplica *qfs_tables_open(const char *dir, guint32 node, gboolean create, gboolean sync_always,
                            GError **error);

/* Sets the corrupt replica in `dir` aside by renaming its files. If `meta` is not NULL, a new,
 * empty replica with that metadata takes its place atomically, because the node must still
 * remember which epochs it has promised to reject. If `meta` is NULL, the directory is left
 * without a replica. */
gboolean qfs_replica_quarantine(const char *dir, const char *reason, const QfsNodeMeta *meta,
                                GError **error);
