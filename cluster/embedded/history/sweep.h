/* sweep.h - deletes the historical versions that no snapshot needs, and counts the disk space of
 * the rest.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "storage/record/record.h"

/* Starts or continues a sweep, which deletes the historical versions that no snapshot needs, if
 * one is due. */
void qfs_sweep_consider(QfsCoordinator *c);
void qfs_sweep_stop(QfsCoordinator *c);
/* Returns TRUE if a sweep is running, urgent, or worth starting after its pause. It is worth
 * starting if enough has changed or expired, if one is wanted and the last began an hour ago, or if
 * the shortage of disk space that held up the last one has eased. */
gboolean qfs_sweep_is_pending(const QfsCoordinator *c);
/* Requests a sweep for unneeded historical versions, for example because a snapshot has been
 * deleted or trash entries have expired. `is_urgent` means that a request waits for the disk
 * space. */
void qfs_sweep_want(QfsCoordinator *c, gboolean is_urgent);
/* Requests an urgent sweep that may wait for up to a second after the last one. */
void qfs_sweep_want_soon(QfsCoordinator *c);
/* Adds `bytes` to the disk usage of each snapshot taken between the sequence numbers `birth` and
 * `until`. Does nothing unless a history sweep is running. */
void qfs_sweep_count(QfsCoordinator *c, guint64 birth, guint64 until, guint64 bytes);
/* Adds to the estimated cost of a sweep a row that holds no history but must be read. Does nothing
 * unless a sweep is running. */
void qfs_sweep_note_cost(QfsCoordinator *c);
/* Notes that the sweep keeps a row of `bytes` bytes, which belongs to the historical version
 * `version`. Does nothing unless a sweep is running. */
void qfs_sweep_note_kept(QfsCoordinator *c, const QfsRecord *version, guint64 until, guint64 bytes);
/* Returns TRUE while disk space is being freed: a snapshot is being deleted, an urgent sweep
 * (qfs_sweep_want) has not finished, or the large values that were queued by then are still to be
 * searched for unneeded chunks. */
gboolean qfs_history_is_collecting(const QfsCoordinator *c);
