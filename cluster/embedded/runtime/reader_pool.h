/* reader_pool.h - a pool of read connections to one replica, for any thread that serves a read.
 *
 * The pool owns the idle connections and records whether the node is open for reading. The write
 * connection belongs to the node.
 *
 * Invariants:
 * - After qfs_reader_pool_close returns, the pool has no file of the replica open. Every
 *   read then ends with QFS_NO_QUORUM until the next qfs_reader_pool_open.
 * - No lock is held while SQLite runs.
 *
 * Threading: any thread may run reads, which block on the disk. Only the node's thread opens and
 * closes the pool. Errors are reported as a QfsStatus with a reason.
 */
#pragma once

#include "cluster/embedded/protocol/env.h"
#include "cluster/engine.h"

/* Maximum number of idle connections that are kept. More may be in use at once. */
#define QFS_READERS_IDLE_MAX 4

typedef struct QfsReaderPool QfsReaderPool;

QfsReaderPool *qfs_reader_pool_new(void);       /* Creates a pool in the closed state. */
void qfs_reader_pool_free(QfsReaderPool *pool); /* Closes and frees the pool. Accepts NULL. */

/* Opens the pool for the replica in `dir`. `watch` may be NULL. If it detects an outside change
 * to the replica's file, reads fail, and they report corruption unless the file was only moved. */
void qfs_reader_pool_open(QfsReaderPool *pool, const char *dir, QfsFileWatch *watch);
/* Closes all connections. Blocks until the reads in progress have finished. */
void qfs_reader_pool_close(QfsReaderPool *pool);

/* Executes `read` and sets its status to QFS_OK, to QFS_IO with a reason, or to QFS_NO_QUORUM if
 * the node is closed. */
void qfs_reader_pool_run(QfsReaderPool *pool, QfsRead *read);

/* Calls `inspect` in this thread with a read connection. Returns QFS_OK, QFS_IO with a newly
 * allocated *out_reason, or QFS_NO_QUORUM if the node is closed. */
QfsStatus qfs_reader_pool_inspect(QfsReaderPool *pool, QfsReaderFunc inspect, gpointer user_data,
                                  char **out_reason);
