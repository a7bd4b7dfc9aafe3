/* coordinator_private.h - the coordinator itself, and all its parts; for its files only.
 *
 *   coordinator.c  life, events, peers
 *   peer.h     what is known of a node, requests to it           coordinator.c, rpc.c, liveness.c
 *   replicated_write.h   replicated writes on their way                    replicated_write.c, prerequisites.c, deferred_copies.c, missed.c
 *   key_state.h     the order of changes to a key, its newest record  key_state.c, record_cache.c, read_record.c
 *   hedged_reads.h    direct reads, avoiding slow nodes                 hedged_reads.c, read_chunks.c
 *   waiters.h  what goes on once something has changed           waiters.c
 *   op.h       requests that are being served                    op*.c, atomic_batch.c, hard_links.c, moved_chunks.c
 *   quota.h    how much the values take, and may take            quota.c
 *   directories.h  directories by their numbers                  directories.c
 *   chunked_values.h  chunks, garbage, orphans                          chunked_values.c, chunk_gc.c
 *   view.h     epochs, the in-sync set, settling                 view.c, partial_starts.c, settle.c, rest.c
 *   start.h    start of the store, return of a node              recovery*.c, degraded_start.c, catchup.c
 *   rebalance.h     another N, K or set of nodes; tombstones          rebalance.c, resize.c, remove_strays.c, evict.c, tombstone_gc.c
 *   repair.h     bad rows, differences between holders             mend*.c, scrub*.c
 *
 * Everything here runs under the environment's one-event-at-a-time rule; nothing blocks.
 */
#pragma once

#include "cluster/replicas/protocol/hybrid_clock.h"
#include "cluster/replicas/coordinator.h"
#include "cluster/replicas/requests/directories.h"
#include "cluster/replicas/replication/replicated_write.h"
#include "cluster/replicas/replication/key_state.h"
#include "cluster/replicas/repair/repair.h"
#include "cluster/replicas/rebalance/rebalance.h"
#include "cluster/replicas/replication/chunked_values.h"
#include "cluster/replicas/requests/requests.h"
#include "cluster/replicas/membership/peer.h"
#include "cluster/replicas/protocol/placement.h"
#include "cluster/value_layout.h"
#include "cluster/replicas/replication/quota.h"
#include "cluster/replicas/replication/hedged_reads.h"
#include "cluster/replicas/replication/disk_space.h"
#include "cluster/replicas/recovery/start.h"
#include "cluster/replicas/membership/view.h"

G_BEGIN_DECLS

void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) G_GNUC_PRINTF(3, 4);
void qfs_wake_at(QfsCoordinator *c, gint64 at_us);
/* Bookkeeping that may be due after any event. */
void qfs_after_event(QfsCoordinator *c);

struct QfsCoordinator {
  QfsEnv *env;
  QfsCoordinatorConfig config;
  guint n_peers;                  /* node processes; N is the view's */
  QfsPeer peer[QFS_NODES_MAX + 1]; /* from 1 */
  char *failure;
  gboolean serving, closing;

  /* views */
  QfsView view;                   /* durable at a majority */
  gboolean view_known;
  gboolean view_proven;           /* ... which this coordinator has seen; else a start chose it */
  gboolean view_stable;           /* no proposal under way */
  gboolean view_wants_untidy;     /* the next one is not to call the nodes tidy */
  guint64 base_epoch;             /* of the view that brought its B, N and K */
  guint64 set_after;              /* operations above this were sent under its S, N and K */
  gboolean quorum;                /* a majority of the nodes answers and S may be changed at will */
  QfsView proposal;
  QfsNodeSet proposal_promised, proposal_acked, proposal_sent;
  QfsNodeSet proposal_believed;   /* whose replicas take its epoch as their generation when they promise */
  guint64 proposal_id;
  guint64 proposal_ceiling, proposal_numbers;
  gboolean view_stale;            /* nodes may have promised an epoch newer than the view's */
  guint64 first_epoch;            /* least epoch of this coordinator's life */
  guint64 epoch_seen;             /* greatest epoch ever seen or proposed */
  gboolean view_dirty;            /* peers changed: qfs_after_event looks again */
  gboolean held_waits;            /* records that are to be copied wait for what must come first */
  gboolean joiner_lost;           /* so are flights that waited only for it: they may be complete */
  QfsNodeSet full;                /* had no room for a mark, or to remove something, since the latest round of settling */
  QfsNodeSet stays_full;          /* of these: whom the others could not do without, when everything was settled last */
  QfsNodeSet seen;                /* nodes whose operations past the settled mark have been taken in */
  gboolean recover_again;         /* keys were opened by command: what was kept meanwhile is to be judged */
  QfsNodeSet losses_told;         /* evicted nodes, of which config.lost was told */
  QfsNodeSet waits_told;          /* these were waited for, and the log says so */
  gboolean blocked;               /* some keys may have newer versions at nodes not seen */
  gboolean phase_known;           /* the sets since S was last equal to B are all in `phase` */
  guint n_phase;
  guint64 phase_found_after;      /* what its first set was given by a start has numbers above this */
  struct {
    QfsViewSet set;
    guint64 after;                /* operations above this were sent under it or a later one */
  } phase[QFS_VIEW_SETS_MAX];

  /* sequence */
  guint64 counter;
  guint64 last_seq;                 /* of the flight being made: qfs_next_seq */
  guint64 n_issued, n_issued_at_settle, n_settled;
  QfsClock clock;
  gboolean raising_ceiling;

  /* in flight */
  GQueue flights;                 /* QfsFlight by seq */
  GPtrArray *intents;             /* those of them that are intents */
  GHashTable *intents_of;         /* key -> GPtrArray of QfsFlight: intents that are not settled and say something of it */
  gint64 full_retry_us;           /* flights wait for space: ask again then; 0: none */
  gboolean has_obsolete;          /* some flight under way or retained is */
  GQueue retained;                /* complete but not settled: sent again if their holders change */
  gsize flight_bytes;             /* payload of all of them */
  GHashTable *rpcs;               /* cookie -> QfsRpc */
  gint64 ping_at_us, repeat_at_us, beat_at_us;
  gint64 looked_us;               /* deadlines were looked after then: liveness.c */
  guint64 next_cookie;
  guint64 next_incarnation;
  GQueue ops;                     /* QfsOp by deadline */
  guint open_writes;              /* that sent chunks, and whose record is not at all holders */
  GQueue stalled;                 /* QfsOp waiting for a view or the clock */
  GQueue held_up;                 /* waiters.h: qfs_wait_while_held_up */
  gint64 held_up_until_us;        /* ... which look again then */
  GHashTable *keys;               /* key -> QfsKey */
  guint64 key_counters[QFS_KEY_COUNTERS];
  GHashTable *recent;             /* key -> its newest version: record_cache.c */
  GQueue recent_order;
  gsize recent_bytes;
  /* Of directories, by number: directories.h */
  GHashTable *places;             /* -> key, as far as it is known */
  GHashTable *creating, *removing; /* -> how many make something there, remove it */
  const QfsClaims *moving;                 /* D2; NULL: none */
  guint64 next_number, number_ceiling; /* the last one that was given; the greatest that may be: settle.c */
  GHashTable *objects;            /* QfsObjectId* -> QfsObject */
  GQueue garbage;                 /* QfsGarbage by seq */
  GHashTable *given_up;           /* QfsObjectId -> number of a write that was given up (guint64 *) */
  GHashTable *staged;             /* set of QfsObjectId */
  guint64 extend_above;           /* spans that end up to here are not extended: qfs_writes_uncertain */
  guint64 next_object;
  QfsQuota quota;
  GQueue node_ops;                /* QfsOp of QFS_REQUEST_NODE and SYNC that wait for settling */

  /* direct reads */
  GQueue asks;                    /* QfsAsk by id */
  guint64 next_ask;
  guint64 reads_started, reads_ticked; /* now, and at the last tick */

  /* settling */
  guint64 settled;                /* mark: durable on all holders */
  guint64 settled_told;           /* value that every in-sync node has been told */
  guint64 settled_before;         /* value when the view in force was proposed */
  gboolean settling;
  guint64 settle_mark, settle_told_next;
  QfsNodeSet settle_waiting;
  gint64 settle_at_us;            /* 0: nothing to settle */
  guint64 settle_id;              /* of the round that began last */
  guint64 settle_done;            /* of the round that ended well last */

  /* rest: rest.c */
  gboolean awake;                 /* something has begun after `rested` */
  guint64 woken, rested;          /* the greatest that are known: replica.h */
  guint64 rested_told;            /* value that every in-sync node has been told */
  guint64 settle_rested;          /* what this round of settling tells */
  QfsNodeSet woken_at, woken_synced; /* awake: these nodes have `woken`, and have it on stable storage */
  gboolean wakes_durably;         /* awake: nodes are asked for the latter */

  QfsRecovery *recovery;
  QfsMover *mover;
  gint64 move_at_us;              /* one was stopped by a failure: the next not before */
  QfsTidy *tidy;
  guint64 tidied_epoch;           /* view in which a run came to its end */
  guint want_nodes, want_replicas; /* 0: as they are */
  gboolean resize_told;
  guint intents_leaving;          /* nodes asked to remove an intent, not yet answered */
  QfsPurge *purge;                /* the run under way */
  gint64 purge_at_us;             /* the next one by schedule */
  gboolean purge_again;           /* a run is to begin in the new epoch that it asked for */
  guint64 tidying_epoch;          /* in which rows were last removed from nodes that do not own them */
  gboolean purge_wants_epoch;     /* ... which is not there yet */
  gboolean purge_forced;          /* by command, whatever the age, once operations up to */
  guint64 purge_forced_seq;       /* ... this one are settled */
  guint64 purge_removed;          /* since the last run that came to its end: runs begin again */
  guint64 purge_last_removed;
  gint64 purge_last_ms;           /* wall clock; 0: no run ended yet */
  GQueue mends;                   /* QfsMend in the order in which they were found */
  guint mends_running;
  GQueue lost;                    /* QfsMend of which there was no good copy: they are looked at again, one by one */
  gint64 lost_at_us;              /* ... the next one then */
  QfsScrub *scrub;                /* the run under way */
  QfsScrubRange *scrub_range;     /* ... and the rows that it compares */
  QfsScrubState scrub_state;
  GQueue mend_waiters;            /* resumed when some key was mended, or could not be */
  QfsReclaim *reclaim;            /* the run under way */
  gboolean reclaim_wanted;
  gboolean reclaim_forced;        /* by command, which waits for its end */
  guint64 reclaim_last_removed;
  guint64 reclaim_runs;           /* that passed nothing over */
  guint64 reclaim_seq;            /* ... once operations up to this one are settled */
  gint64 reclaim_at_us;           /* ... not before */
  gboolean reclaim_proving;       /* a run has ended, and its proof waits until operations up to */
  guint64 reclaim_proof_seq;      /* ... this one are settled and all nodes know it */
  guint64 reclaim_proof;          /* ... to become the next: */
  guint64 reclaimed;              /* rows of writes below this number are all some record's */
  gint64 view_changed_us;         /* when S changed last */
  gint64 wake_us;                 /* wish that the environment knows of; 0: none */
  QfsEngineCounters stat;
  guint64 restored_records, restored_chunks; /* copied to nodes that are rebuilt because of damage */
};

G_END_DECLS
