/* engine_memory.h - an engine over the table in memory (kv_table.h), so that fs/ can be tried and
 * tested alone. Everything that QfsEngineOps promises except durability and replication.
 * Thread-safe: one mutex.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

/* Requests are answered inside submit. */
QfsEngine *qfs_memory_engine_new(void);
/* From now on changes, also those that wait, are answered so long after their submission, in its
 * order, by another thread; reads are answered at once and see what was answered so far. 0: as in
 * the beginning. */
void qfs_memory_engine_set_delay(QfsEngine *engine, guint delay_us);
/* Without a quorum changes end with QFS_NO_QUORUM and the status says so. */
void qfs_memory_engine_set_quorum(QfsEngine *engine, gboolean quorum);
/* READs wait until they are let go. Those of short values never come here. */
void qfs_memory_engine_hold_reads(QfsEngine *engine, gboolean hold);
void qfs_memory_engine_await_read(QfsEngine *engine); /* blocks until one is held */
/* WRITEs from now on end with `status` instead, `count` times. Other changes do not: the front end
 * makes some by itself. */
void qfs_memory_engine_fail(QfsEngine *engine, QfsStatus status, guint count);

G_END_DECLS
