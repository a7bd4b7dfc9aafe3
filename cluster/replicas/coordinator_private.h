/* coordinator_private.h - the state of the coordinator, room by room; for cluster/replicas only.
 *
 * Everything here runs under the environment's one-event-at-a-time rule; nothing blocks.
 */
#pragma once

#include "cluster/hybrid_clock.h"
#include "cluster/replicas/coordinator.h"
#include "cluster/replicas/history/history.h"
#include "cluster/replicas/listeners.h"
#include "cluster/replicas/membership/peer.h"
#include "cluster/replicas/membership/view.h"
#include "cluster/replicas/protocol/placement.h"
#include "cluster/replicas/rebalance/rebalance.h"
#include "cluster/replicas/recovery/start.h"
#include "cluster/replicas/repair/repair.h"
#include "cluster/replicas/replication/chunked_values.h"
#include "cluster/replicas/replication/disk_space.h"
#include "cluster/replicas/replication/hedged_reads.h"
#include "cluster/replicas/replication/key_state.h"
#include "cluster/replicas/replication/quota.h"
#include "cluster/replicas/replication/replicated_write.h"
#include "cluster/replicas/requests/directories.h"
#include "cluster/replicas/requests/requests.h"
#include "cluster/value_layout.h"

G_BEGIN_DECLS

void qfs_log(QfsCoordinator *c, GLogLevelFlags level, const char *format, ...) G_GNUC_PRINTF(3, 4);
void qfs_wake_at(QfsCoordinator *c, gint64 at_us);
/* Bookkeeping that may be due after any event. */
void qfs_after_event(QfsCoordinator *c);

struct QfsCoordinator {
  QfsEnv *env;
  QfsCoordinatorConfig config;
  char *failure;
  gboolean serving, closing;
  gint64 wake_us; /* the environment ticks then; 0: it was not asked to */
  QfsEngineCounters stat;

  /* ---- membership/ ---- */

  guint n_peers;                   /* node processes; the view says how many belong to the store */
  QfsPeer peer[QFS_NODES_MAX + 1]; /* from 1 */
  guint64 next_incarnation;
  gboolean joiner_lost;   /* writes that waited only for a lost node may be complete */
  QfsNodeSet full;        /* had no space for a mark or a removal since the last settling */
  QfsNodeSet stays_full;  /* of these, the nodes that the others could not do without */
  QfsNodeSet losses_told; /* evicted nodes that config.lost was told of */

  QfsView view; /* durable at a majority */
  gboolean view_known;
  gboolean view_proven;   /* this coordinator saw that majority; else a start chose the view */
  gboolean view_stable;   /* no proposal is under way */
  gboolean view_stale;    /* nodes may have promised a newer epoch */
  gboolean view_dirty;    /* peers changed: qfs_after_event looks again */
  gboolean quorum;        /* a majority answers, and the in-sync set may be changed at will */
  gint64 view_changed_us; /* when the in-sync set changed last */
  guint64 base_epoch;     /* of the view that brought the base set and the layout */
  guint64 set_after;      /* later operations were sent under the present holders */
  guint64 chosen_epoch;   /* of the view that the start found */
  guint64 first_epoch;    /* of this coordinator's life */
  guint64 epoch_seen;     /* the greatest that was ever seen or proposed */

  struct {
    QfsView view;
    guint64 id, ceiling, numbers;
    QfsNodeSet sent, promised, acked;
    QfsNodeSet believed; /* their replicas take its epoch as their generation */
  } proposal;

  /* The in-sync sets since the last one that was equal to the base set. */
  struct {
    gboolean is_known;   /* all of them are here */
    guint64 found_after; /* what a start gave the first one has greater numbers */
    guint n_sets;
    struct {
      QfsViewSet set;
      guint64 after; /* later operations were sent under this set or a later one */
    } sets[QFS_VIEW_SETS_MAX];
  } phase;

  struct {
    GHashTable *by_cookie; /* QfsRpc */
    guint64 next_cookie;
    gint64 ping_at_us, repeat_at_us;
  } rpc;

  struct {
    gint64 beat_at_us;
    gint64 looked_us;        /* when deadlines were last looked after */
    GQueue held_up;          /* qfs_wait_while_held_up */
    gint64 held_up_until_us; /* these look again then */
  } liveness;

  /* ---- replication/ ---- */

  guint64 counter;
  guint64 last_seq; /* qfs_next_seq */
  guint64 settled;  /* operations up to this one are durable on all holders */
  QfsClock clock;
  guint64 next_number, number_ceiling; /* of files: the last one given; the greatest allowed */
  gboolean raising_ceiling;

  GQueue ops;       /* QfsOp by deadline */
  GQueue stalled;   /* QfsOp that are parked */
  GHashTable *keys; /* key -> QfsKey */
  guint64 key_counters[QFS_KEY_COUNTERS];
  QfsQuota quota;
  QfsPast past;

  struct {
    GQueue under_way;       /* QfsReplicatedWrite by seq */
    GQueue retained;        /* complete but not settled: sent again if their holders change */
    gsize bytes;            /* the payload of both */
    GPtrArray *intents;     /* those under way that are intents, or past versions */
    GHashTable *intents_of; /* key -> GPtrArray of those of it that are not settled */
    gint64 full_retry_us;   /* full nodes are asked again then; 0: none is full */
    gboolean has_obsolete;
    gboolean has_deferred; /* copies wait for their prerequisites */
  } writes;
  guint intents_leaving; /* unanswered requests to remove an intent */

  struct {
    GHashTable *by_key;
    GQueue order;
    gsize bytes;
    QfsAbsence absent[QFS_ABSENCES];
  } record_cache;
  QfsNewDirectories new_directories;

  struct {
    GHashTable *objects;   /* QfsObjectId -> QfsObject */
    GHashTable *given_up;  /* QfsObjectId -> the number of a write that was given up */
    GHashTable *staged;    /* set of QfsObjectId */
    GQueue garbage;        /* by seq */
    gint64 discarded_us;   /* when nodes were last told to discard chunks; 0: never */
    guint64 discarded_seq; /* c->last_seq when rows were last discarded, by whomever */
    guint64 extend_above;  /* spans that end up to here are not extended */
    guint64 next_object;
    guint open_writes; /* have sent chunks, and their record is not at all holders */
  } chunks;

  struct {
    GQueue asks; /* QfsAsk by id */
    guint64 next_ask;
    guint64 ticked; /* stat.node_reads at the last tick */
  } reads;

  struct {
    gint64 at_us;                /* the next round; 0: nothing is to be settled */
    guint64 id, done;            /* of the round that began last, and that ended well last */
    guint64 told;                /* c->settled as every in-sync node has been told it */
    guint64 at_proposal;         /* c->settled when the view was proposed */
    guint64 n_issued, n_settled; /* writes */
    /* The present round. */
    gboolean is_running;
    guint64 mark, told_next, rested, n_issued_at_start;
    QfsNodeSet waiting;
  } settle;

  struct {
    gboolean awake;          /* something has begun after `rested` */
    guint64 woken, rested;   /* the greatest that are known: replica.h */
    guint64 rested_told;     /* as every in-sync node has been told it */
    QfsNodeSet woken_at;     /* these nodes have `woken` */
    QfsNodeSet woken_synced; /* these have it on stable storage */
    gboolean wakes_durably;  /* nodes are asked for the latter */
  } rest;

  /* ---- requests/ ---- */

  GQueue node_ops; /* QfsOp of QFS_REQUEST_NODE that wait */

  struct {
    GHashTable *places;              /* number -> key, as far as it is known */
    GHashTable *creating, *removing; /* number -> how many claim that */
    const QfsClaims *moving;         /* D2; NULL: none */
  } directories;

  /* ---- gc/ ---- */

  struct {
    QfsTombstoneGc *run;
    gint64 at_us;         /* the next run by schedule */
    gboolean again;       /* a run is to begin in the new epoch that it asked for */
    gboolean wants_epoch; /* that epoch is not there yet */
    gboolean forced;      /* by command, whatever the age */
    guint64 forced_seq;   /* the command waits until this operation is settled */
    guint64 removed;      /* since the last run that came to its end */
    guint64 last_removed;
    gint64 last_ms; /* wall clock; 0: no run has ended yet */
  } tombstone_gc;

  struct {
    QfsChunkGc *run;
    gboolean wanted;
    gboolean forced; /* by command, which waits for its end */
    guint64 seq;     /* the next run waits until this operation is settled */
    gint64 at_us;    /* and begins no sooner */
    guint64 runs;    /* that passed nothing over */
    guint64 last_removed;
    guint64 proven;   /* rows of writes below this number all belong to records */
    gboolean proving; /* a run has ended */
    guint64 proof;    /* becomes `proven` when all nodes know `proof_seq` as settled */
    guint64 proof_seq;
  } chunk_gc;

  /* ---- rebalance/ ---- */

  struct {
    QfsRebalance *run;
    gint64 at_us; /* after a failure the next run begins no sooner */
  } rebalance;

  struct {
    QfsStrayRemoval *run;
    guint64 done_epoch;     /* in which a run came to its end */
    guint64 removing_epoch; /* in which rows were last removed */
    gboolean are_expected;  /* the next view is to say that nodes may have strays */
  } strays;

  struct {
    guint nodes, replicas; /* wanted; 0: as they are */
    gboolean told;
  } resize;

  /* ---- repair/ ---- */

  struct {
    GQueue queue; /* QfsRepair in the order in which they were found */
    guint running;
    GQueue lost;       /* QfsRepair without a good copy: looked at again, one by one */
    gint64 lost_at_us; /* the next of these then */
    GQueue waiters;    /* resumed when a repair has ended */
  } repair;

  QfsScrub *scrub;            /* the run under way */
  QfsScrubRange *scrub_range; /* the rows that it compares */
  QfsScrubState scrub_state;

  /* ---- recovery/ ---- */

  QfsRecovery *recovery;
  QfsNodeSet seen;        /* their operations past the settled mark have been taken in */
  gboolean blocked;       /* some keys may have newer versions at nodes not seen */
  gboolean recover_again; /* a command opened keys: what was kept meanwhile is to be judged */
  QfsNodeSet waits_told;  /* the log says that these are waited for */
  guint64 restored_records, restored_chunks; /* copied to nodes that were damaged */
};

G_END_DECLS
