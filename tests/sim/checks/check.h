/* check.h - the simulator's checks of the guarantees that the embedded engine gives.
 *
 * The guarantees are listed in cluster/README.md. A failed check ends the run through sim_fail.
 * All checks run on the simulator's only thread. They are divided among these files:
 *
 *   check.c          versions, acknowledgements, timestamps and the storage steps of nodes
 *   check_content.c  the bytes that a read returns
 *   check_list.c     directory listings
 *   check_changes.c  change notifications
 *   check_times.c    the times of directories
 *   check_final.c    convergence and garbage collection after all faults have ended
 *   linear.c         an independent linearizability check for each group of keys
 *
 * Each invariant is checked at the event that could violate it: the end of an operation (E), a
 * storage step of a node (N), the end of a process (P), the return of a node (R), or when the
 * store has become idle (Q). Below each invariant are that letter, the checking functions, and
 * the deliberate bugs of tests/sim/mutations that the check is known to detect.
 *
 * - Timestamps that the store issues are unique and increase in real time. An explicit timestamp
 *   in the far future does not advance them.
 *       (E) check_issued: timestamps_reused, clock_ceiling_ignored_after_restart,
 *       clock_follows_wall, explicit_timestamp_advances_clock
 * - An acknowledged version, or a newer one, is on a write quorum of complete replicas.
 *       (E) check_quorum_excluding: ack_below_quorum, ack_counts_joining
 * - An acknowledged version stays on a write quorum.
 *       (NP) sim_check_still_on_quorum: rebalance_copies_nothing
 * - An acknowledged version is on stable storage on a write quorum if the client requested that.
 *       (E) sim_check_durable: sync_not_durable, durable_flag_not_sent
 * - A running daemon loses no acknowledged version when a shared disk drops its unsynced data.
 *       (EQ) sim_check_seen, sim_check_durable, scenarios/shared_disk.c: recovery_does_not_resend,
 *       recovery_does_not_await_resent_writes
 * - A get never returns a version older than one that was acknowledged or read before it began.
 *       (E) sim_check_seen: read_joining, read_stand_in, read_unacknowledged, blocked_keys_served
 * - A get returns one complete version that some operation wrote.
 *       (E) sim_check_writer, sim_check_content: read_counter_not_checked, chunks_read_anywhere
 * - A refused change never becomes visible.
 *       (E) sim_check_writer: refused_after_sent
 * - A deleted key stays deleted.
 *       (E) sim_check_seen: purge_with_nodes_unavailable
 * - A tombstone is collected only after its grace period, and only when no older version exists
 *   or could reappear after a power failure.
 *       (N) check_purge, check_purge_time: purge_in_same_epoch, purge_in_grace,
 *       purge_before_durable, purge_without_checks
 * - The answer to a superseded write names a version that is at least as new as the write.
 *       (E) check_superseded: superseded_before_acknowledged
 * - Appended lines appear complete, once and in order. Each cell of a patched file has the bytes
 *   of its latest writer.
 *       (E) sim_check_content: append_at_old_end
 * - Exclusive writes, conditional writes, renames and directory removals respect their
 *   preconditions.
 *       (E) check_precondition, linear.c: exclusive_ignored, rename_replaces, condition_ignored,
 *       rmdir_removes_nonempty_directory
 * - When a new name is acknowledged, its directory's times are as safely stored as the name.
 *       (E) sim_check_directory_times: directory_not_dated
 * - A listing contains each key that existed throughout, and no key that was absent throughout.
 *       (E) sim_check_list: list_asks_too_few_nodes, list_ignores_in_flight_writes
 * - A replica goes back to an older version only by a forced write, and only while it is not in
 *   sync.
 *       (N) sim_check_regress: storage_timestamp_order_ignored
 * - A node receives a record only after all of the record's chunks that are not yet durable.
 *       (N) sim_check_has_chunks: record_before_chunks, chunks_acked_by_one_replica
 * - A value is not moved to another key, or written under that key, before its chunks are on
 *   stable storage.
 *       (E) sim_check_content, sim_walk_check: moved_chunks_not_synced
 * - Merging keeps the greater version in a total order, so it is commutative, associative and
 *   idempotent.
 *       (N) sim_check_merge: ties_reversed, timestamps_signed, tombstone_loses_ties
 * - The epoch, view, generation and clock ceiling that a node has stored never decrease. Only a shutdown
 *   lowers the ceiling, and not below a timestamp that was issued.
 *       (N) sim_check_promises: stale_epoch_accepted, final_ceiling_too_low
 * - A replica is wiped only if it has lost data, and at most once per request.
 *       (N) sim_check_wipe: wipe_repeated
 * - Corrupt bytes never reach a reader.
 *       (E) sim_check_content: storage_record_unchecked, storage_chunk_unchecked
 * - A node that was unavailable or rebuilt counts as in sync only when it has all of its data.
 *       (R) sim_check_caught_up: empty_replica_trusted, catchup_skips_chunks
 * - In an idle store, all replicas of a key have the same bytes on stable storage.
 *       (Q) sim_check_converged: durable_mark_passes_in_flight_writes, storage_log_not_synced
 * - Data that was durable when the daemon ended stays available if a tolerated minority of the
 *   nodes is lost.
 *       (R) sim_faults_check_idle_restart, fail_while_stopped: idle_marker_ignored,
 *       idle_end_not_awaited, idle_marker_before_durable
 * - An idle store has no intents and no stray rows, and after garbage collection no tombstones.
 *       (Q) wait_for_intents, sim_check_converged, sim_check_collected: intent_sent_again,
 *       strays_never_removed, catchup_keeps_intents
 * - An idle store has exactly K copies of each key, even after N or K has changed.
 *       (Q) sim_check_converged: resize_applied_before_rebalance,
 *       resize_writes_skip_future_replicas
 * - A node removes a stray row only when all replicas of the key have it on stable storage.
 *       (N) check_stray_removal
 * - Watchers are notified of each acknowledged change once, before the writer gets its answer,
 *   and of nothing else.
 *       (E) sim_check_changed, sim_check_notified: rename_not_notified, notify_before_quorum
 * - A cached answer that still counts as valid is not older than the newest version that a
 *   client knows.
 *       (E) sim_get_cache_check: notify_before_quorum
 * - The operations on each group of keys are linearizable.
 *       (Q) sim_check_linear
 * - A file's link count equals its number of names, all its names show the same value, and no
 *   file is left without a name.
 *       (EQ) linked.c: link_count_not_decremented, linked_file_not_deleted, link_not_kept,
 *       write_replaces_hard_link
 * - No file expires early, is renewed after its deadline, or returns after its expiry.
 *       (EQ) expiring.c: due_file_renewed
 * - Every request is answered by its deadline. Twice that time is allowed while nodes are being
 *   removed from the in-sync set and a majority responds.
 *       (E) client.c, scenarios/slow.c: deadline_ignored
 * - With several hosts, every name has a parent directory, no directory is its own ancestor, and
 *   no inode number is issued twice.
 *       (E) hosts_model.c: parent_not_locked, ancestors_not_locked
 */
#pragma once

#include "history.h"

/* ---- Checks at the end of an operation ---- */

/* Checks the version, timestamp, preconditions and replication of an acknowledged change. */
void sim_check_acknowledged(Sim *sim, SimOp *op, const QfsRequest *request);
/* Checks that the error status of a failed change is consistent with the state of its key. */
void sim_check_refused(Sim *sim, SimOp *op);
/* Checks the result of a get. `data` is the complete value, or NULL if the value was not read. */
void sim_check_get(Sim *sim, SimOp *op, gboolean found, GBytes *data);
/* Checks one page of a directory listing. `more` is TRUE if further pages follow. */
void sim_check_list(Sim *sim, SimOp *op, GPtrArray *entries, gboolean more);
/* Returns TRUE if the operator has accepted a loss that may include `key`, which is NULL for a key
 * outside the history. */
gboolean sim_may_be_lost(const Sim *sim, const SimKey *key);
/* Checks that `record` or a newer version is on stable storage on a write quorum, with its chunks. */
void sim_check_durable(Sim *sim, const SimOp *op, const SimKey *key, const QfsRecord *record);
/* Checks that each chunk row that `record` needs is on stable storage on a write quorum. */
void sim_check_durable_chunks(Sim *sim, const SimOp *op, const QfsRecord *record);

/* Checks that `op` was allowed to see version `record` of `key`. `record` is NULL if the key was
 * absent and had no tombstone. `floor` is the newest version that clients knew when `op` began.
 * Updates the key's newest known version, and returns the operation that wrote `record`, or NULL
 * if `record` is NULL. */
SimOp *sim_check_seen(Sim *sim, SimOp *op, SimKey *key, const QfsRecord *record,
                      const SimFloor *floor);
/* Returns the operation that wrote `record`. The run fails if there is no such operation, or if
 * that operation certainly had no effect. */
SimOp *sim_check_writer(Sim *sim, const SimOp *op, SimKey *key, const QfsRecord *record);
/* Returns TRUE if the key may have been absent at some time since `floor` was its newest known
 * version. The operation `except` is ignored. */
gboolean sim_may_be_absent(const SimKey *key, const SimFloor *floor, const SimOp *except);
/* Returns TRUE if the key may have existed at some time since `floor` was its newest known
 * version. The operation `except` is ignored. */
gboolean sim_may_exist(const SimKey *key, const SimFloor *floor, const SimOp *except);

/* Checks that `data` is the value of version `record`. For a value that was written in one
 * piece, stores the number of the writing operation in op->seen_content. */
void sim_check_content(Sim *sim, SimOp *op, const QfsRecord *record, GBytes *data);

/* Checks the times of the directory to which the acknowledged `op` has added the name `key`. */
void sim_check_directory_times(Sim *sim, const SimOp *op, const SimKey *key);
/* Returns TRUE if `record` is a directory with the mtime of an operation that tried to add or remove
 * one of its names. Such a version counts as written by the operation that set its other attributes. */
gboolean sim_is_dated_version(const Sim *sim, const SimKey *key, const QfsRecord *record);

/* Checks a change notification. The coordinator calls this function for every change. */
void sim_check_changed(const QfsChange *change, gpointer sim);
/* Checks that watchers were notified of version `record` before its write was acknowledged. */
void sim_check_notified(Sim *sim, const SimOp *op, const SimKey *key, const QfsRecord *record);
/* Checks that the cached answer for `key` is up to date if it still counts as valid. A client
 * calls this function before each get. `out` receives the current validity conditions, which the
 * client later passes to sim_get_cache_store. */
void sim_get_cache_check(Sim *sim, SimKey *key, SimCachedGet *out);
/* Caches the answer of a get, unless the key has changed since the get was submitted. */
void sim_get_cache_store(SimKey *key, const SimCachedGet *asked, QfsRecord *record);
/* Invalidates the cached answer for `key`. This is the QfsEngineWatch callback, which reports
 * changes that no client requested. */
void sim_get_cache_invalidate(const char *key, gpointer sim);
/* Forgets which changes were reported to watchers, because the daemon has ended. */
void sim_check_changes_reset(Sim *sim);

/* ---- Checks at the storage steps of a node ---- */

/* Checks that a node that has just stored `record` also has those of the record's chunks that
 * are not yet durable. */
void sim_check_has_chunks(Sim *sim, guint node, const QfsRecord *record);
/* Checks a repair that replaced a corrupt row, which had version `old`, with version `new`.
 * `new` is NULL if the repair removed the row. */
void sim_check_repaired(Sim *sim, guint node, const QfsRecord *old, const QfsRecord *new);
/* Checks that the node may replace version `old` with the older version `new`, or remove the row
 * if `new` is NULL. */
void sim_check_regress(Sim *sim, guint node, const QfsRecord *old, const QfsRecord *new,
                       gboolean force);
/* Checks that the node's replica may be wiped. The node must be out of sync and have lost data,
 * and one request must not wipe it twice. */
void sim_check_wipe(Sim *sim, guint node);
/* Checks that an unforced write of `new` over `old` kept the greater of the two versions. `old`
 * is NULL if there was no row. This rule makes merging commutative, associative and idempotent. */
void sim_check_merge(Sim *sim, guint node, const QfsRecord *old, const QfsRecord *new,
                     QfsApplyResult result);
/* Checks that a node that has joined the in-sync set has every acknowledged version that belongs
 * on it. */
void sim_check_caught_up(Sim *sim, guint node);
/* Checks that an update of the node's metadata does not lower its epoch, view, generation or
 * clock ceiling, except that a shutdown returns the unused timestamps. */
void sim_check_promises(Sim *sim, guint node, const QfsNodeMeta *old, const QfsNodeMeta *new);
/* Checks that the newest acknowledged version of key `name` is still on a write quorum. Checks
 * all keys if `name` is NULL. */
void sim_check_still_on_quorum(Sim *sim, const char *name);
/* Checks that `record` or a newer version is on a write quorum. */
void sim_check_on_quorum(Sim *sim, const char *key, const QfsRecord *record);

/* ---- Checks after all faults have ended ---- */

/* Checks that all replicas of each key have the same record and the same bytes, and that no
 * acknowledged version is missing. */
void sim_check_converged(Sim *sim);
/* Returns the number of intents on the first node that has any, and stores that node in
 * `out_node`. Returns 0 if no node has an intent. */
guint sim_intents_left(Sim *sim, guint *out_node);
/* Checks that no node has a tombstone left. */
void sim_check_collected(Sim *sim);
/* Checks that every stored chunk row is needed by some record and is on one of the replicas of
 * its object. */
void sim_check_reclaimed(Sim *sim);
/* Checks that the operations on each group of keys are linearizable. */
void sim_check_linear(Sim *sim);
