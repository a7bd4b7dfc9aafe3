/* history.h - moments of the store: their life, reading them, and collecting what they need no more.
 *
 *   snapshots.c   takes, stores and ends moments; snapshots; giving way on a full disk
 *   snapshot_record.c a moment as a record
 *   read.c     GET and LIST at a moment
 *   sweep.c         deletes past versions that no moment needs, and counts the room of the others
 *   sweep_objects.c the same of their chunks
 *
 * cluster/replicas/replication/history_state.h has the invariants, and what a write does for the past.
 */
#pragma once

#include "cluster/replicas/replication/history_state.h"

G_BEGIN_DECLS

/* ---- snapshots.c ---- */

void qfs_past_init(QfsCoordinator *c);
void qfs_past_clear(QfsCoordinator *c);
void qfs_past_consider(QfsCoordinator *c); /* does what is due */
gboolean qfs_past_is_quiet(const QfsCoordinator *c);
void qfs_past_status(const QfsCoordinator *c, QfsEngineStatus *out);
void qfs_op_moments(QfsCoordinator *c, QfsRequest *request);
/* May the moment lack names in `dir`, because rows were lost? */
gboolean qfs_past_may_lack(const QfsCoordinator *c, guint64 position, const char *dir);
/* Can enough nodes be read and written to end or collect anything? */
gboolean qfs_past_may_work(const QfsCoordinator *c);
/* A step towards free room was made: writes that wait for it go on waiting. */
void qfs_past_note_progress(QfsCoordinator *c);

/* Listeners. */
void qfs_past_before_change(QfsCoordinator *c);
void qfs_past_give_way(QfsCoordinator *c);
void qfs_past_record_lost(QfsCoordinator *c, const char *key);
void qfs_past_keys_lost(QfsCoordinator *c);

/* ---- snapshot_record.c ---- */

/* Its record, or its tombstone if it is ending. */
QfsRecord *qfs_moment_record(const QfsKeptMoment *kept, gint64 now_ns);
/* The reverse; a tombstone gives one that is ending. NULL: it is no record of a moment. */
QfsKeptMoment *qfs_moment_of_record(const QfsRecord *record);
gboolean qfs_record_is_automatic_moment(const QfsRecord *record); /* of any key */

/* ---- read.c ---- */

void qfs_op_get_past(QfsCoordinator *c, QfsRequest *request);
void qfs_op_list_past(QfsCoordinator *c, QfsRequest *request);

/* ---- sweep.c ---- */

void qfs_sweep_consider(QfsCoordinator *c);
void qfs_sweep_stop(QfsCoordinator *c);
/* A moment is gone. `is_urgent`: somebody waits for its room. */
void qfs_sweep_want(QfsCoordinator *c, gboolean is_urgent);
/* The sweep counts `bytes` that the moments from `birth` up to `until` need. */
void qfs_sweep_count(QfsCoordinator *c, guint64 birth, guint64 until, guint64 bytes);

/* ---- sweep_objects.c ---- */

/* Discards the chunks of `objects` (QfsObjectId, taken over) that no record needs. With `counts`
 * the room of the others is counted. One run at a time: c->past.sweep.of_objects. */
void qfs_object_sweep_start(QfsCoordinator *c, GArray *objects, gboolean counts);
void qfs_object_sweep_stop(QfsCoordinator *c);
void qfs_object_sweep_note_write(QfsCoordinator *c, const QfsMessage *message); /* a listener */

G_END_DECLS
