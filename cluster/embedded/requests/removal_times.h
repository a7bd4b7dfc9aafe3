/* removal_times.h - advances the times of a directory whose removal has survived a crash.
 *
 * A removal writes only its tombstone, and the filesystem layer stores the directory's times about
 * a second later (cluster/rules/files.h). If the daemon dies in between, the recovery finds the
 * tombstone, and the directory gets the time of that tombstone unless its ctime is later.
 *
 * A recovery scans only the writes above the durable mark that the nodes know. They learn a mark
 * one sync round after it was reached, when the times have normally been stored. If that round
 * comes early, this module stores the times first. The round does not wait for that write, so a
 * crash at that moment can still lose it.
 *
 * Nothing is stored on a read-only mount or a nearly full disk, and a failed update is not repeated.
 * All functions run inside a coordinator event and never block.
 */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/requests/transaction.h"

void qfs_removal_times_init(QfsCoordinator *c);
void qfs_removal_times_clear(QfsCoordinator *c);
/* Adds the time of a pending removal to each directory that the decision moves or gives new
 * attributes. After a crash, its later ctime would otherwise hide the removal. */
void qfs_removal_times_amend(QfsQuorumTxn *t);
/* Notes the removals and the directories that an acknowledged transaction has written. */
void qfs_removal_times_note_commit(const QfsQuorumTxn *t, guint64 seq);
/* Notes the tombstones among the records that a recovery has found. */
void qfs_removal_times_note_recovered(QfsCoordinator *c, const GPtrArray *records);
/* Starts the updates for recovered tombstones, once the store accepts writes. */
void qfs_removal_times_consider(QfsCoordinator *c);
/* Starts the updates for all removals up to the durable mark. */
void qfs_removal_times_store(QfsCoordinator *c);
/* Returns TRUE while an update is in progress. */
gboolean qfs_removal_times_are_storing(const QfsCoordinator *c);
