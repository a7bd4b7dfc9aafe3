/* collector.h - decides when unused data, old tombstones and etcd's history are removed.
 *
 * The host with the lowest clock ID (see schema.h) collects periodically, and any host
 * collects on command. It is safe for two hosts to collect concurrently. Work that fails is
 * retried in a later round. Every deletion is guarded (guard.h).
 *
 * If the host with the lowest clock ID cannot delete from the bucket, it says so in ETCD_BLOCKED.
 * Every host that may delete from the bucket (ownership.h) then collects garbage too. No single
 * successor is chosen, because it might be read-only or run an earlier version. Compaction and the
 * purging of tombstones stay with the host that has the lowest clock ID.
 *
 * Invariant:
 * - Garbage is deleted only after this host has seen it unused for `gc_delay`, measured by its
 *   own clock. Readers on other hosts thus have time to finish or to pin the data
 *   (values/pins.h). The delay is reduced to a few seconds during QFS_REQUEST_GC, and while a
 *   store without an object store is low on space in etcd. A large value that the trash holds
 *   (trash.h) counts as used.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/gc/guard.h"
#include "cluster/etcd/gc/space.h"
#include "cluster/etcd/gc/tombstones.h"
#include "cluster/etcd/session/store_clock.h"

typedef struct {
  EtcdCommits *commits;
  const EtcdStoreClock *clock;
  const EtcdSettings *settings;

  /* State of the periodic rounds that scan the list of garbage. */
  EtcdScan scan;
  gboolean is_in_round;
  gboolean needs_blob_space; /* etcd is low on space, and there is no object store. */
  gint64 round_ended_us;
  /* These tables map each item of garbage to the time since which it has been unused. `unused`
   * is filled by the current collection round, and `unused_before` comes from the previous
   * round. */
  GHashTable *unused, *unused_before;
  /* The keys in ETCD_GARBAGE_OBJECTS for which the current round has found a hold of the trash. */
  GHashTable *held;
  /* A large trash keeps many objects alive, and reading them all in every round would be wasteful.
   * If a round finds that the trash holds every listed object, later rounds skip the objects and
   * their holds, and only ask etcd whether a new object has been listed as garbage. */
  struct {
    /* The trash holds all objects listed up to this revision. 0 if they must be read again. */
    gint64 revision;
    gint64 until_us;
    gint64 summary; /* The last revision of ETCD_TRASH_SUMMARY that this host has seen. */
    EtcdFuture *check;
  } all_held;
  GHashTable *abandoned_locks; /* Like `unused`, for the file locks of ended sessions. */
  GPtrArray *disposals;
  guint64 blobs;
  /* A deletion from the object store failed or was not permitted in the current round. */
  gboolean round_fails;
  gboolean is_blocked; /* `round_fails` was set in the current or the previous round. */
  gint64 announce_us;  /* When the key in ETCD_BLOCKED may be written again. */

  EtcdTombstones tombstones;
  gint64 tombstones_us; /* Start time of the last periodic pass, or 0. */

  /* State of the compaction of etcd's history. */
  gint64 marked_revision, marked_us, touch_us;
  gint64 fixed_revision; /* The revision to compact once `compaction_guard` has succeeded. */
  EtcdFuture *compaction_guard, *compaction;
  guint64 compactions;
  /* State of the early compactions that keep the trash working (space.h). */
  struct {
    guint64 lowest_bytes;
    /* The head revision plus the number of deleted blobs at the last check. A different sum shows
     * that the store has changed since. */
    guint64 changes;
    gint64 until_us;
  } early;

  struct {
    gboolean is_running;
    guint rounds_left;
    gboolean
        finds_nothing; /* The current round began after the command, and has seen no garbage. */
    guint64 runs;
    gint64 ended_ms;
    guint64 blobs_before, tombstones_before, blobs, tombstones;
  } command;
} EtcdCollector;

/* These functions initialize a collector, which borrows the other arguments, and free its
 * memory. */
void etcd_collector_init(EtcdCollector *collector, EtcdCommits *commits,
                         const EtcdStoreClock *clock, const EtcdSettings *settings);
void etcd_collector_clear(EtcdCollector *collector);
/* Returns TRUE if this host should collect garbage, because it has the lowest clock ID or
 * received a command. If no host has a session because etcd is full, every host collects. */
gboolean etcd_collector_is_responsible(const EtcdCollector *collector);
/* Advances garbage collection. If `space` is low, compacts etcd's history early, purges the oldest
 * tombstones if they take much of it and, unless there is an object store, deletes garbage early. */
void etcd_collector_step(EtcdCollector *collector, const EtcdSpace *space);
/* Notes that a sweep of the trash may have released objects. */
void etcd_collector_note_sweep(EtcdCollector *collector);
/* Starts a collection for QFS_REQUEST_GC. It removes the tombstones up to the mirror's revision,
 * abandoned file locks of any age, and other garbage after a delay of at most a few seconds. It ends
 * as soon as a round finds no garbage. */
void etcd_collector_command(EtcdCollector *collector);
/* Fills in the garbage collection and compaction fields of `status`. */
void etcd_collector_status(const EtcdCollector *collector, QfsEngineStatus *status);
