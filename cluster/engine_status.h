/* engine_status.h - the status that an engine reports: a copy of its state and counters at one time.
 *
 * The caller of qfs_engine_status owns the copy, including its strings.
 */
#pragma once

#include "cluster/engine.h"

typedef enum {
  QFS_NODE_STATE_DOWN,    /* The node was shut down by a command. */
  QFS_NODE_STATE_CRASHED, /* The node was stopped by a command, without syncing its data. */
  QFS_NODE_STATE_OPENING,
  QFS_NODE_STATE_CATCHING_UP, /* The node is copying the versions that it missed. */
  QFS_NODE_STATE_REBUILDING,
  QFS_NODE_STATE_UP,     /* The node is in sync. */
  QFS_NODE_STATE_FAILED, /* The node has failed; `cause` in its status says why. */
  /* The node is closed and its data is considered lost. It restarts empty. */
  QFS_NODE_STATE_EVICTED,
} QfsNodeState;

#define QFS_BEHIND_MAX 100000
#define QFS_MESSAGE_TYPES_MAX 32

typedef struct {
  guint64 records, chunks;
} QfsRows;

typedef struct {
  QfsNodeState state;
  QfsTask task; /* The long task of a node in the state QFS_NODE_STATE_OPENING. */
  /* TRUE if the node is unavailable only because it is still opening, or because its disk is slow
   * but has not hung. It is expected to return with its data. */
  gboolean is_busy;
  guint progress; /* Progress of a catch-up, a rebuild or `task`, in percent. */
  /* Number of rows that the node has copied from other replicas while catching up or rebuilding,
   * and the total number to copy. Chunks are copied first. Both are 0 unless copying is in
   * progress. */
  QfsRows read, to_read;
  gint64 left_s;  /* Estimated seconds until the catch-up or rebuild finishes, or -1 if unknown. */
  char *reason;   /* Why the node has failed, or NULL if it has not. Only for display. */
  QfsCause cause; /* Valid with `reason`. */
  /* If the node's directory contains a damaged replica that was set aside, the reason why.
   * Otherwise NULL. */
  char *quarantine;
  /* Describes the data that an eviction of the node may discard, or is NULL if there is none. */
  char *eviction_loss;
  gboolean is_evictable; /* TRUE unless the node is in use. */
  /* TRUE while the node rewrites its corrupt database. Its state is then QFS_NODE_STATE_OPENING. */
  gboolean is_salvaging;
  QfsNodeSet awaited; /* The missing nodes without which it cannot do so. The state is the same. */
  gboolean is_silent; /* TRUE if the node has failed only in that it does not answer. */
  /* TRUE if the node's disk has stopped responding, and the store cannot continue without it. */
  gboolean blocks_writes;
  char *dir;
  gboolean in_sync;
  gboolean is_full;        /* At the node's last report, its disk had no space for new values. */
  gboolean is_nearly_full; /* At the node's last report, its disk had no space for large writes. */
  /* The other disks do not have enough space to take over this node's data. */
  gboolean is_irreplaceable;
  guint64 lag; /* Number of operations sent to the node and not yet acknowledged. */
  /* Number of keys whose newest version the node lacks, capped at QFS_BEHIND_MAX, or -1 if
   * unknown. */
  gint64 behind;
  /* Typical latency of a request to the node, and of a direct read of its replica. */
  guint64 answer_us, read_us;
  QfsReplicaStats replica; /* Statistics of the replica from the node's last report. */
} QfsNodeStatus;

/* Event counters since the engine was opened. */
typedef struct {
  guint64 puts, gets, deletes, renames;
  guint64 acknowledged; /* Puts, deletes and renames that were acknowledged. */
  /* Number of puts, deletes, renames and syncs that timed out, and number that were refused. */
  guint64 timed_out, refused;
  /* Messages of each type, including retransmissions, in the order of `message_names`. */
  guint64 sent[QFS_MESSAGE_TYPES_MAX], received[QFS_MESSAGE_TYPES_MAX];
  guint64 tombstones_collected;
  guint64 chunks_reclaimed; /* Chunk rows that were removed because no record referred to them. */
  /* Reads that accessed a replica directly, without sending a message to its node. */
  guint64 node_reads;
  guint64 hedged; /* Direct reads that were repeated on another node because the first was slow. */
  /* Versions that a read found on too few nodes and wrote back to a majority. */
  guint64 written_back;
  guint64 bad_records, bad_chunks; /* Number of rows that did not match their checksum. */
  guint64 bad_pages; /* Number of corrupt database pages. A page is counted when it is repaired. */
  /* Bad rows that were replaced with a good copy or removed, including the rows of replicas that
   * were rebuilt because of corruption. */
  guint64 repaired_records, repaired_chunks;
  guint64 lost_rows;   /* Bad rows for which no good copy existed. */
  guint64 quarantined; /* Unusable replicas that were set aside under another name. */
  guint64 rebuilt;     /* Unusable replicas that were wiped so that they could be rebuilt. */
  /* Values that were removed because their data existed only on nodes that an operator declared
   * lost. */
  guint64 lost_values;
  /* Lost directories that were recreated because they still had entries. */
  guint64 recreated_directories;
  /* Rows copied to nodes that were catching up or taking over keys. */
  guint64 copied_records, copied_chunks;
  /* Number of leftover rows removed from nodes that are not replicas of the rows' keys. */
  guint64 strays_removed;
} QfsEngineCounters;

/* The disk space of all nodes' files, in bytes. `total` is measured as du(1) does, and the other
 * fields add up to it. */
typedef struct {
  guint64 total;
  guint64 live;      /* The current files, with their names, attributes and indexes. */
  guint64 history;   /* Old versions that only automatic snapshots keep. */
  guint64 snapshots; /* Old versions that named snapshots keep. */
  guint64 other;     /* Logs, free pages and blocks, tombstones and quarantined replicas. */
  /* The bytes that compression saves in all replicas. They are not a part of `total`. */
  guint64 saved;
} QfsDiskUse;

struct QfsEngineStatus {
  guint nodes, replicas, write_quorum;
  guint64 epoch;
  guint64 clock_lead_s; /* Seconds by which new timestamps are ahead of the wall clock. */
  gboolean quorum;      /* The store can accept writes. */
  gboolean recovering;  /* Startup recovery has not finished. */
  /* Nodes that must come back with their files, or be evicted (declared permanently lost),
   * before the store can proceed. */
  QfsNodeSet waited_for;
  /* Names of the nodes that the store is waiting for, or NULL if there are none. */
  char *waits_for;
  /* Total size of one replica of all values and extended attributes, excluding holes. */
  guint64 value_bytes;
  guint64 size_max; /* Configured quota for the total size of all values. 0 means no quota. */
  /* Size in bytes of a write that the quota refused, as long as the quota would still refuse it.
   * Otherwise 0. */
  guint64 quota_refused_bytes;
  /* Number of versions that are not yet on stable storage on all their replicas. */
  guint64 non_durable;
  gboolean sync_running; /* The nodes have yet to record that the last writes are durable (S10). */
  QfsEngineCounters count;
  /* The names of the engine's message types, static and NULL-terminated, or NULL if it has none. */
  const char *const *message_names;
  /* Number of nodes in the current configuration (N). The field `nodes` also counts nodes that
   * are being added or removed. */
  guint nodes_in_force;
  /* The nodes over which the keys are distributed. Each key is stored on `replicas` of these
   * nodes, although a node that is not in sync may lack some of its keys. */
  QfsNodeSet placed;
  gboolean resizing; /* The store is being resized to wanted_nodes and wanted_replicas. */
  guint wanted_nodes, wanted_replicas;
  QfsNodeSet added_nodes; /* The new nodes of a growing store, while they are being filled. */
  guint resize_progress;  /* Progress of the current resize step, in percent. */
  /* Description of what blocks the resize, or NULL if it is making progress. */
  char *resize_waits_for;
  char *failing_job; /* Description of background work that keeps failing, or NULL. */
  /* Description of a job that is due but has made no progress for ten minutes, or NULL. That is
   * expected if another job comes first and is advancing. */
  char *stalled_job;
  gboolean is_stall_expected;
  /* Tombstone collection is running or pending, or a command is reclaiming chunks. */
  gboolean tombstone_gc_running;
  /* Description of what blocks the garbage collection of tombstones, or NULL if the collection
   * is only waiting for its scheduled time. */
  char *tombstone_gc_waits_for;
  /* Wall-clock time at which the last tombstone collection finished, or 0 if none has. */
  gint64 tombstone_gc_last_ms;
  guint64 tombstone_gc_last_removed; /* Number of tombstones that the last collection removed. */
  gboolean scrub_running;            /* A scrub is running or waiting to run. */
  gboolean scrub_wanted;             /* A command has requested a scrub. */
  /* TRUE if the scrub reads all data, and FALSE if it only compares versions (a quick
   * scrub). */
  gboolean scrub_verifies;
  const char *scrub_waits_for; /* Static text that says what the scrub is waiting for, or NULL. */
  guint scrub_progress;        /* Progress of the current scrub, in percent. */
  guint64 scrub_runs;          /* Number of scrubs completed since the engine was opened. */
  /* Wall-clock time at which the last full or quick scrub of this mount finished, or 0 if none
   * has. */
  gint64 scrub_last_ms;
  /* Wall-clock time at which the last scrub that verified all data finished, including scrubs of
   * earlier mounts. */
  gint64 scrubbed_ms;
  gboolean scrub_last_verified;
  /* Number of bad rows that the last scrub found, and number of rows repaired while it ran. */
  guint64 scrub_last_bad, scrub_last_repaired;
  /* Number of rows for which the last scrub found no good copy. The first field counts rows of
   * current files, and the second counts rows of old versions in snapshots or the trash. */
  guint64 scrub_last_lost, scrub_last_lost_history;
  guint lost_files; /* Number of files that contain data with no good copy left. */
  /* Known paths of the files with lost data, or NULL if they are not reported. */
  char **lost_names;
  guint64 chunk_gc_last_removed; /* Number of chunk rows that the last chunk collection removed. */
  /* Number of complete garbage collection passes over the chunks since the engine was opened. A
   * pass counts once its deletions are on stable storage. */
  guint64 chunk_gc_runs;
  /* The readable snapshots (QfsSnapshot), or NULL if they are unknown or the engine keeps no
   * history. */
  GArray *snapshots;
  guint history_s, snapshot_interval_ms;
  /* Bytes used by old versions, counting one replica of each. snapshots_bytes covers the
   * versions that named snapshots need, and history_bytes covers all other old versions. */
  guint64 snapshots_bytes, history_bytes;
  guint64 trash_bytes; /* The part of history_bytes that only the trash keeps. */
  QfsBudget history_budget;
  QfsShortened history_shortened;
  QfsDiskUse disk_use;
  /* Snapshots were removed and their disk space has not been freed yet, or a measurement for
   * QFS_SNAPSHOTS_MEASURE is in progress. */
  gboolean history_gc_running;
  gboolean history_gc_lacks_space; /* That work waits, because it needs some disk space itself. */
  char store[37];
  char *store_dir; /* Directory of the store, or NULL if the engine has none. */
  /* Nodes whose loss may have destroyed data permanently. The set is reported until an operator
   * acknowledges the loss. */
  QfsNodeSet evicted_nodes;
  /* Wall-clock time at which the loss of `evicted_nodes`, or over etcd of `lost_files`, was first
   * reported. It is 0 without such a loss. */
  gint64 evicted_ms;
  /* If the store's own files have disappeared from its directory and are not being recreated, a
   * description of the problem. Otherwise NULL. */
  GError *store_fault;
  QfsNodeStatus node[QFS_NODES_MAX]; /* Status of each node. Node i is at index i - 1. */
  /* Status of a multi-host store, which has no nodes. NULL for other stores. */
  QfsMultihostStatus *multihost;
};
