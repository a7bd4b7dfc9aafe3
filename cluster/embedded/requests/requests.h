/* requests.h - the coordinator's entry points for each kind of request (request.h).
 *
 * Each function that is given a QfsRequest takes ownership of it and answers it exactly once,
 * possibly before the function returns. Errors are reported in the request's status.
 *
 * All functions run inside a coordinator event and never block.
 */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/replication/op.h"

void qfs_requests_init(QfsCoordinator *c);

/* Serves a GET request with the newest acknowledged version of the key. */
void qfs_op_get(QfsCoordinator *c, QfsRequest *request);
/* Finds the version that `key` had in the snapshot that the operation `op` is reading, and
 * passes that version to `done`. */
typedef void (*QfsFetchAtSnapshot)(QfsCoordinator *c, QfsOp *op, const char *key, QfsFetchDone done,
                                   gpointer data);
/* Serves a GET request from the snapshot request->snapshot, and uses `fetch` to find each
 * version in that snapshot. */
void qfs_op_get_at_snapshot(QfsCoordinator *c, QfsRequest *request, QfsFetchAtSnapshot fetch);
/* Serves a READ request, which returns a range of bytes from one version of a value. */
void qfs_op_read(QfsCoordinator *c, QfsRequest *request);
/* Serves a SEEK request, which finds the next data or the next hole in one version of a value. */
void qfs_op_seek(QfsCoordinator *c, QfsRequest *request);
/* Serves a request that uploads (stages) chunks of a large value before any record refers to
 * them. */
void qfs_op_stage(QfsCoordinator *c, QfsRequest *request);
/* Serves an operator's request to start, stop, crash or evict a node. */
void qfs_op_node(QfsCoordinator *c, QfsRequest *request);
/* Continues the waiting requests to start, stop or evict a node. Called after a node has changed
 * state or a sync round has ended. */
void qfs_op_node_poll(QfsCoordinator *c);
/* Serves a WRITE, CREATE, SETATTR, REMOVE, RENAME or LINK request as a transaction
 * (transaction.h). `done` receives the result of an internal request, and is NULL for a user's
 * request. */
void qfs_op_change(QfsCoordinator *c, QfsRequest *request, QfsInternalDone done, gpointer data);
/* Serves a SYNC request: flushes the acknowledged writes of request->key, or of all keys if that
 * is NULL, to stable storage on a write quorum. `done` is NULL for a user's request. */
void qfs_op_sync(QfsCoordinator *c, QfsRequest *request, QfsInternalDone done, gpointer data);

/* Handles a failed read of chunks. Returns TRUE if the caller may try another node. Otherwise the
 * operation has been answered with the error, or will be resumed after a repair. */
gboolean qfs_op_require_another_source(QfsCoordinator *c, QfsOp *op, QfsObjectId object,
                                       QfsRead *read);
/* Returns TRUE if the record's key differs from the key for which its chunks were created, as
 * after a rename. The record and its chunks may then be on different nodes. */
gboolean qfs_record_is_moved(const QfsRecord *record);
