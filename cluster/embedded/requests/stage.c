/* stage.c - serves QFS_WRITE_STAGE, which uploads chunks of a large value before any record
 * refers to them. */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/disk_space.h"
#include "cluster/embedded/replication/key.h"
#include "cluster/embedded/replication/object.h"
#include "cluster/embedded/replication/op.h"
#include "cluster/embedded/requests/requests.h"
#include "cluster/layout.h"

typedef struct {
  QfsObjectId object;
  /* This request uploads the first chunks of a new large value, so the requester learns the
   * value's ID only from the answer. */
  gboolean is_new;
} Stage;

static void abandon(QfsCoordinator *c, const Stage *stage) {
  if (stage->is_new)
    qfs_object_unstage(c, stage->object);
  QFS_ANNOUNCE(chunks_orphaned, c);
}

static void on_quorum(QfsCoordinator *c, QfsReplicatedWrite *write, gpointer data) {
  QfsOp *op = data;
  const Stage *stage = op->extra;
  if (op->request != NULL)
    op->request->write.object = stage->object;
  else
    abandon(c, stage);
  qfs_op_finish(c, op, QFS_OK);
  qfs_op_unref(c, op);
}

static void refused(QfsCoordinator *c, QfsReplicatedWrite *write, gpointer data) {
  QfsOp *op = data;
  abandon(c, op->extra);
  qfs_op_finish(c, op, QFS_NO_SPACE);
  qfs_op_unref(c, op);
}

static void stage_step(QfsCoordinator *c, QfsOp *op) {
  if (qfs_op_release_if_dead(c, op) || !qfs_op_require_writable(c, op))
    return;
  QfsRequest *request = op->request;
  const QfsObjectId object = ((const Stage *)op->extra)->object;
  const gsize len = g_bytes_get_size(request->write.data);
  if (!qfs_disk_space_require(c, op, object.placement, len))
    return;
  if (c->config.size_max != 0 &&
      request->write.offset - request->write.staged_holes + len > c->config.size_max) {
    /* The value exceeds the store's size limit and could never be published. */
    qfs_op_finish(c, op, QFS_NO_SPACE);
  } else if (len == 0) {
    request->write.object = object;
    qfs_op_finish(c, op, QFS_OK);
  } else {
    op->sent = TRUE;
    qfs_object_stage(c, object);
    qfs_object_send_chunks(
        c, &(QfsChunkWriteArgs){
               .id = object,
               .hash = object.placement,
               .chunks = qfs_layout_split(object, request->write.offset, request->write.data),
               .data = qfs_op_ref(op),
               .on_quorum = on_quorum,
               .on_refused = refused});
  }
}

void qfs_op_stage(QfsCoordinator *c, QfsRequest *request) {
  QfsOp *op = qfs_op_new(c, request, stage_step);
  const QfsKey *key = qfs_op_use_key(c, op, request->key);
  Stage *stage = op->extra = g_new(Stage, 1);
  op->extra_free = g_free;
  stage->is_new = qfs_object_is_none(request->write.object);
  stage->object = stage->is_new ? qfs_object_new_id(c, key->hash) : request->write.object;
  qfs_wake_at(c, op->deadline_us);
  stage_step(c, op);
}
