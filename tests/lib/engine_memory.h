/* engine_memory.h - an engine backed by the in-memory table of kv_table.h, for testing fs/ in
 * isolation.
 *
 * The engine provides all guarantees of QfsEngineOps except durability and replication. One
 * mutex makes all functions thread-safe. Errors are reported in the status of each request.
 */
#pragma once

#include "cluster/engine.h"

/* Creates an empty engine, which the caller frees with qfs_engine_close. By default it answers
 * each request before the submit call returns. */
QfsEngine *qfs_memory_engine_new(void);
/* Makes a background thread answer changes in submission order, each after a delay of `delay_us`
 * microseconds. The new delay also applies to changes that are already waiting. Reads are still
 * answered immediately and see only the changes answered so far. A delay of 0 restores the
 * default. */
void qfs_memory_engine_set_delay(QfsEngine *engine, guint delay_us);
/* Simulates the loss or return of the quorum. Without a quorum, changes fail with QFS_NO_QUORUM
 * and the engine's status reports the loss. */
void qfs_memory_engine_set_quorum(QfsEngine *engine, gboolean quorum);
/* Removes the quorum just after the next WRITE. Until it is restored, reads fail too. */
void qfs_memory_engine_stop_after_write(QfsEngine *engine);
/* If `hold` is TRUE, READ requests wait until this function is called with FALSE. Reads of
 * inline values are not affected, because they need no READ request. */
void qfs_memory_engine_hold_reads(QfsEngine *engine, gboolean hold);
/* Blocks until at least one READ request is being held. */
void qfs_memory_engine_await_read(QfsEngine *engine);
/* Holds the next GET of a file named `name`, and blocks until it has arrived. */
void qfs_memory_engine_hold_get(QfsEngine *engine, const char *name);
/* Computes the result of the held GET without delivering it. */
void qfs_memory_engine_serve_get(QfsEngine *engine);
/* Delivers that result, however old it is by now. */
void qfs_memory_engine_deliver_get(QfsEngine *engine);
/* Makes the next `count` WRITE requests fail with `status`. Other changes are not affected,
 * because the filesystem layer issues some of those on its own. */
void qfs_memory_engine_fail(QfsEngine *engine, QfsStatus status, guint count);
