/* collector.h - when garbage, tombstones and etcd's history go.
 *
 * The host with the lowest seat collects; any host does by command. Two at once do no harm.
 *
 * Invariant
 *  G1. Garbage goes when this host has seen it unused for `garbage_delay_s`, by its own clock. So
 *      readers on other hosts finish, or have the time to pin it (values/pins.h).
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/gc/tombstones.h"

G_BEGIN_DECLS

typedef struct {
  EtcdCommits *commits;
  const QfsEngineConfig *config;

  /* garbage, in rounds */
  EtcdScan scan;
  gboolean is_in_round;
  gint64 round_us;
  GHashTable *unused, *unused_before; /* key -> since when; by this round, and by the last one */
  GPtrArray *disposals;
  guint64 pieces;

  EtcdTombstones tombstones;
  gint64 tombstones_us;

  /* history */
  gint64 marked_revision, marked_us;
  EtcdFuture *compaction;
  guint64 compactions;

  struct {
    gboolean is_running;
    guint rounds_left;
    guint64 runs;
    gint64 ended_ms;
    guint64 pieces_before, tombstones_before, pieces, tombstones;
  } command;
} EtcdCollector;

void etcd_collector_init(EtcdCollector *collector, EtcdCommits *commits,
                         const QfsEngineConfig *config);
void etcd_collector_clear(EtcdCollector *collector);
/* `is_tight` as in etcd_host_tick. */
void etcd_collector_step(EtcdCollector *collector, gboolean is_tight);
/* QFS_REQUEST_GC: tombstones of any age go, and garbage after the shortest delay. */
void etcd_collector_command(EtcdCollector *collector);
void etcd_collector_status(const EtcdCollector *collector, QfsEngineStatus *status);

G_END_DECLS
