/* requests.h - how the coordinator serves each kind of request (request.h).
 *
 * Each function takes the request over. Its answer may come before the function returns.
 */
#pragma once

#include "cluster/replicas/replication/key_state.h"
#include "cluster/replicas/replication/op.h"

G_BEGIN_DECLS

void qfs_op_get(QfsCoordinator *c, QfsRequest *request);
/* The same at request->moment. `fetch` finds the version that a key had then; `op` waits for it. */
typedef void (*QfsFetchThen)(QfsCoordinator *c, QfsOp *op, const char *key, QfsFetchDone done,
                             gpointer data);
void qfs_op_get_then(QfsCoordinator *c, QfsRequest *request, QfsFetchThen fetch);
void qfs_op_read(QfsCoordinator *c, QfsRequest *request);
void qfs_op_seek(QfsCoordinator *c, QfsRequest *request);
void qfs_op_list(QfsCoordinator *c, QfsRequest *request);
void qfs_op_stage(QfsCoordinator *c, QfsRequest *request);
void qfs_op_node(QfsCoordinator *c, QfsRequest *request);
void qfs_op_node_poll(QfsCoordinator *c); /* after peers or settling changed */
/* WRITE, CREATE, SETATTR, REMOVE, RENAME, LINK: transaction.h. `done` is for the coordinator's own
 * requests, and NULL for those of users. */
void qfs_op_change(QfsCoordinator *c, QfsRequest *request, QfsOwnDone done, gpointer data);
void qfs_op_sync(QfsCoordinator *c, QfsRequest *request, QfsOwnDone done, gpointer data);

/* A read of chunks failed. TRUE: another node may be asked. FALSE: the op was answered. */
gboolean qfs_op_may_read_again(QfsCoordinator *c, QfsOp *op, QfsObjectId object, QfsRead *read);
/* Has it another key than the one that its object was made for? */
gboolean qfs_record_is_away(const QfsRecord *record);

/* One page of a directory, in the order of names. `entries` is borrowed, NULL unless QFS_OK. */
typedef void (*QfsListDone)(QfsCoordinator *c, QfsStatus status, GPtrArray *entries, gboolean more,
                            gpointer data);
/* As QFS_REQUEST_LIST; `op` waits for the answer. */
void qfs_list_names(QfsCoordinator *c, QfsOp *op, const char *dir, const char *after, guint limit,
                    QfsListDone done, gpointer data);
/* After name `after` (NULL: from the first), with data, and tombstones where keys were deleted. */
void qfs_list_whole(QfsCoordinator *c, const char *dir, const char *after, QfsListDone done,
                    gpointer data);
/* Records of the file of this number, without tails: itself and its LINKs. `more`: nodes that might
 * have another one, or a newer version, did not answer. */
void qfs_list_numbered(QfsCoordinator *c, guint64 number, QfsListDone done, gpointer data);

G_END_DECLS
