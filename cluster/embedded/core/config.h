/* config.h - the settings and callbacks with which a coordinator is created. */
#pragma once

#include "cluster/engine.h"

typedef struct {
  /* Number of nodes that may hold data of the store. The coordinator opens all of them when it
   * starts. */
  guint nodes;
  /* Number of replicas per key (K) of a new store. An existing store takes K from its nodes as
   * soon as enough of them have answered. */
  guint replicas;
  guint coordinator_id; /* Identifier (0 to 255) that forms the low bits of a timestamp. */
  gboolean sync;
  gboolean compresses; /* The nodes compress new rows. */
  guint timeout_ms;
  /* Quota for the total size of all values in bytes, counting one copy of each (quota.h). 0
   * means no limit. */
  guint64 size_max;
  /* Minimum age in seconds of a tombstone that a scheduled garbage collection removes. */
  guint tombstone_grace_s;
  guint tombstone_gc_period_s; /* Seconds between scheduled garbage collections of tombstones. */
  /* Size in bytes of the cache of recently used records. 0 disables the cache. */
  gsize record_cache_bytes;
  /* Value at which the counter of sequence numbers starts again in a new epoch. 0 selects half of
   * the counter's range. Only the simulator sets another value. */
  guint64 counter_max;
  /* TRUE if the coordinator loads and takes snapshots. Only the simulator sets this to FALSE. */
  gboolean has_history;
  /* Retention of automatic snapshots in seconds (0 disables them), and the interval between them
   * in milliseconds. */
  guint history_s, snapshot_interval_ms;
  /* Limit on the disk space of automatic snapshots, in bytes for all replicas. 0 means no limit. */
  guint64 history_size;
  gboolean is_read_only; /* See QfsEngineConfig. */
  /* Seconds between scheduled scrubs. With 0, a scrub runs only on command. */
  guint scrub_period_s;
  /* Wall-clock time at which the last scrub ended, or 0 if no scrub has ended. */
  gint64 scrubbed_ms;
  /* Likewise, the time at which the last garbage collection of tombstones ended. */
  gint64 collected_ms;
  gboolean create; /* TRUE if the store is being created, so that there is nothing to recover. */
  char store[37];  /* UUID of the store if it is being created. */
  /* Optional callback for a key that changed without a request, as in recovery, so that caches
   * can drop it. */
  QfsEngineWatch watch;
  gpointer watch_data;
  /* Optional callback for each acknowledged change, called before the change's request is
   * answered. It must not call back into the coordinator. */
  QfsChangeFunc changed;
  gpointer changed_data;
  /* Optional callback, called when the resize that qfs_coordinator_resize requested is complete.
   * It must not call back into the coordinator. */
  void (*resized)(gpointer data);
  gpointer resized_data;
  /* Optional callback, called when a scrub has ended at the wall-clock time `at_ms`. It must not
   * call back into the coordinator. */
  void (*scrubbed)(gint64 at_ms, gpointer data);
  gpointer scrubbed_data;
  /* Like `scrubbed`, but called when a garbage collection of tombstones has ended. If this callback
   * is NULL, collected_ms is ignored. */
  void (*collected)(gint64 at_ms, gpointer data);
  gpointer collected_data;
  /* Optional callback that saves the chunk rows (QfsChunk, without data) that no disk can read. It
   * must not call back into the coordinator. */
  void (*unreadable)(GArray *rows, gpointer data);
  gpointer unreadable_data;
  /* The rows that the `unreadable` callback last saved in an earlier mount, or NULL. The array must
   * outlive the coordinator. */
  const GArray *unreadable_rows;
  /* Optional callback, called when data may have been lost with `nodes`, which were evicted or
   * had corrupt rows. It is called before an eviction request is answered and must not call back
   * into the coordinator. */
  void (*lost)(QfsNodeSet nodes, gpointer data);
  gpointer lost_data;
} QfsCoordinatorConfig;
