/* check.h - the invariants: what cluster/README.md promises, as code. Each failure ends the run
 * (sim_fail).
 *
 *   check.c          versions: freshness, invention, acknowledgement, timestamps; steps of nodes
 *   check_content.c  the bytes of a value belong to exactly its version
 *   check_list.c     listings
 *   check_changes.c  what watchers are told
 *   check_final.c    after all faults: owners agree, nothing is owed
 *   linear.c         an independent search for a linear order of each group's history
 *
 * Each is checked at the event that can break it: the end of an operation (E), a node's step on its
 * disk (N), the end of a process (P), a node's return (R), rest (Q); and proven by mutations that
 * it catches.
 *
 * - Timestamps are unique and grow in real time; far-future explicit ones do not drag them.
 *       (E) check_issued: timestamps_reused, ceiling_forgotten, clock_follows_wall, clock_dragged
 * - An acknowledged version, or a newer one, is on a write quorum of complete replicas.
 *       (E) check_held_but: ack_below_quorum, ack_counts_joining
 * - It stays there.
 *       (NP) sim_check_still_held: rebase_copies_nothing
 * - It is on stable storage there, when so asked.
 *       (E) sim_check_durable: sync_not_durable, durable_not_asked
 * - A get is not older than any write acknowledged before it began, and never goes back.
 *       (E) sim_check_seen: read_joining, read_stand_in, read_unacknowledged, blocked_ignored
 * - It is one that some operation wrote, whole.
 *       (E) sim_check_maker, _content: read_counter_not_checked, chunks_read_anywhere
 * - What was refused is never seen later.
 *       (E) sim_check_maker: refused_after_sent
 * - A deleted key stays deleted.
 *       (E) sim_check_seen: purge_with_nodes_away
 * - A tombstone goes when nothing older is left, also after a loss of power, and not before its
 *   grace is over.
 *       (N) check_purge, _purge_time: purge_in_same_epoch, purge_in_grace, purge_before_settled,
 *       purge_without_checks
 * - A superseded outcome names a version at least as new.
 *       (E) check_superseded: superseded_before_acknowledged
 * - Lines are there whole, once, in order; cells as the latest writer left them.
 *       (E) sim_check_content: append_at_old_end
 * - Exclusive and conditional changes, renames and removals of directories keep their conditions.
 *       (E) check_precondition, linear: exclusive_ignored, rename_replaces, condition_ignored,
 *       rmdir_full
 * - A listing has what was there throughout, and nothing that was absent throughout.
 *       (E) sim_check_list: list_too_few, list_without_memory
 * - Versions at a replica go down only by force, and only on one that is not in sync.
 *       (N) sim_check_regress: storage_no_last_writer
 * - A record comes to a node after those of its chunks that are not settled.
 *       (N) sim_check_has_chunks: record_before_chunks, chunks_ack_at_one
 * - A value is not given another key, nor written to there, before its chunks are on stable
 *   storage.
 *       (E) sim_check_content, sim_walk_check: moved_chunks_not_synced
 * - Merging takes the greater of a total order: it is commutative, associative, idempotent.
 *       (N) sim_check_merge: ties_reversed, timestamps_signed, tombstone_loses_ties
 * - Epochs, views, generations, ceilings that a node promised do not go back.
 *       (N) sim_check_promises: stale_epoch_accepted
 * - A replica is wiped only if it lost something, and once per request.
 *       (N) sim_check_wipe: wipe_repeated
 * - Corrupt bytes never reach a reader.
 *       (E) sim_check_content: storage_record_unchecked, storage_chunk_unchecked
 * - A node that was away or rebuilt counts when it is whole.
 *       (R) sim_check_whole: amnesia_ignored, catchup_skips_chunks, damage_not_rebuilt
 * - At rest all owners hold the same bytes, on stable storage.
 *       (Q) sim_check_converged: settle_past_flights, storage_log_not_synced
 * - What was settled when the daemon ended is there whatever minority of the nodes is lost.
 *       (R) sim_faults_check_rest, fail_while_away: rest_forgotten, rest_ends_unheard,
 *       rest_before_settled
 * - At rest no debt is left: intents, rows at nodes that do not own them, tombstones after
 *   collecting.
 *       (Q) wait_for_intents, sim_check_converged, sim_check_collected: intent_sent_again,
 *       tidy_keeps_all, catchup_keeps_intents
 * - Also after N or K changed: exactly K copies.
 *       (Q) sim_check_converged: resize_switch_without_move, resize_flights_to_old_holders
 * - What a node that is no owner lets go, all owners have on stable storage.
 *       (N) check_owners_have
 * - Watchers are told of every acknowledged change, once, before its answer, and of nothing else.
 *       (E) sim_check_changed, sim_check_told: tell_no_renames, tell_before_quorum
 * - An answer that is still to be trusted is not older than what is known to be there.
 *       (E) sim_trust_ask: tell_before_quorum
 * - The history of every group has a linear order.
 *       (Q) sim_check_linear
 * - Files have as many names as they count, all names the same value, and none is left without.
 *       (EQ) linked.c: link_count_stays, link_file_stays, link_not_kept, link_written_over
 * - Every request is answered by its deadline; while nodes are given up and a majority answers,
 *   within twice the time.
 *       (E) client.c, directed_slow.c: deadline_ignored
 * - With several hosts every name has its directory, no directory is below itself, and no number is
 *   given twice.
 *       (E) hosts_model.c: parent_not_held, ancestors_not_held
 */
#pragma once

#include "history.h"

/* ---- at the end of operations ---- */

void sim_check_acknowledged(Sim *sim, SimOp *op, const QfsRequest *request);
void sim_check_refused(Sim *sim, SimOp *op);
void sim_check_get(Sim *sim, SimOp *op, gboolean found, GBytes *data);
void sim_check_list(Sim *sim, SimOp *op, GPtrArray *entries, gboolean more);
/* `record`, or newer, is on stable storage on W replicas. */
void sim_check_durable(Sim *sim, const SimOp *op, const SimKey *key, const QfsRecord *record);

/* The version `record` (NULL: absent without a tombstone) of `key` was seen by `op`, which began at
 * `floor`. Returns the operation that made it (NULL: not known) and raises the key's floor. */
SimOp *sim_check_seen(Sim *sim, SimOp *op, SimKey *key, const QfsRecord *record,
                      const SimFloor *floor);
/* The operation that made the version; it must be one that may have had an effect. */
SimOp *sim_check_maker(Sim *sim, const SimOp *op, SimKey *key, const QfsRecord *record);
/* Could the key have been absent, or existed, at some time since the floor was taken? */
gboolean sim_may_be_absent(const SimKey *key, const SimFloor *floor, const SimOp *except);
gboolean sim_may_exist(const SimKey *key, const SimFloor *floor, const SimOp *except);

/* check_content.c: `data` is the value of version `record`; sets op->seen_content. */
void sim_check_content(Sim *sim, SimOp *op, const QfsRecord *record, GBytes *data);

/* check_changes.c. The coordinator tells of a change. */
void sim_check_changed(const QfsChange *change, gpointer sim);
/* The change that made `record` of `key` is being acknowledged: it was told. */
void sim_check_told(Sim *sim, const SimOp *op, const SimKey *key, const QfsRecord *record);
/* check_trust.c. A client is about to get `key`: what is asked under, for sim_trust_answered, and a
 * check of what need not have been asked. */
void sim_trust_ask(Sim *sim, SimKey *key, SimTrust *out);
void sim_trust_answered(SimKey *key, const SimTrust *asked, QfsRecord *record);
/* QfsEngineWatch: `key` changed although nobody asked for it. */
void sim_trust_told(const char *key, gpointer sim);
/* The daemon is gone, and its watchers with it. */
void sim_check_changes_forget(Sim *sim);

/* ---- at steps of nodes ---- */

/* A row goes from `old` down to `new` (NULL: goes away). */
/* The record was stored there. */
void sim_check_has_chunks(Sim *sim, guint node, const QfsRecord *record);
/* A bad row that held `old` gave way to `new` (NULL: to none). */
void sim_check_mended(Sim *sim, guint node, const QfsRecord *old, const QfsRecord *new);
void sim_check_regress(Sim *sim, guint node, const QfsRecord *old, const QfsRecord *new,
                       gboolean force);
void sim_check_wipe(Sim *sim, guint node);
/* `new` met `old` (NULL: none) without force: merging is the greater one of a total order, so it is
 * commutative, associative and idempotent. */
void sim_check_merge(Sim *sim, guint node, const QfsRecord *old, const QfsRecord *new,
                     QfsApplyResult result);
/* A node has become a member of the in-sync set: it holds all that was acknowledged of the keys
 * that it owns. */
void sim_check_whole(Sim *sim, guint node);
/* The node replaces what it knows of itself. */
void sim_check_promises(Sim *sim, guint node, const QfsNodeMeta *old, const QfsNodeMeta *new);
/* What was acknowledged of `name` (NULL: of every key) is on W replicas. */
void sim_check_still_held(Sim *sim, const char *name);
/* `record`, or newer, is on W replicas. */
void sim_check_held(Sim *sim, const char *key, const QfsRecord *record);

/* ---- after all faults ---- */

/* Every owner of every key holds the same record and the same bytes; nothing acknowledged is
 * missing. */
void sim_check_converged(Sim *sim);
/* How many intents some node still has. */
guint sim_intents_left(Sim *sim, guint *out_node);
/* No tombstone is left at any node. */
void sim_check_collected(Sim *sim);
/* Every chunk row at every node is needed by some record, and the node is an owner of its
 * object. */
void sim_check_reclaimed(Sim *sim);
/* The history of every group has a linear order. */
void sim_check_linear(Sim *sim);
