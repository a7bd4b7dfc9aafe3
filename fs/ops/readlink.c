/* readlink.c - the FUSE operation readlink. */
#include "fs/inode/atime.h"
#include "fs/open_files/call.h"
#include "fs/ops/ops.h"

static void reply_target(QfsCall *call, const QfsRecord *record) {
  gsize len;
  const char *bytes = g_bytes_get_data(record->tail, &len);
  char *target = g_strndup(bytes != NULL ? bytes : "", len);
  if (qfs_call_claim_or_end(call)) {
    fuse_reply_readlink(call->req, target);
    qfs_call_end(call);
  }
  g_free(target);
}

static void readlink_done(QfsCall *call, QfsRequest *request) {
  if (request->status == QFS_OK && request->record->kind == QFS_KIND_SYMLINK)
    reply_target(call, request->record);
  else if (request->status == QFS_OK)
    qfs_call_reply_errno(call, EINVAL);
  else
    qfs_call_reply_status(call, "readlink", request->status);
}

static void op_readlink(fuse_req_t req, fuse_ino_t ino) {
  QfsCall *call = qfs_call_new(req, NULL, sizeof(QfsCall));
  QfsFs *fs = call->fs;
  call->inode = qfs_inode_get(fs, ino);
  if (call->inode == NULL || (call->inode->control && !call->inode->replica)) {
    qfs_call_reply_errno(call, call->inode == NULL ? ESTALE : EINVAL);
    return;
  }
  qfs_fs_lock(fs);
  QfsInode *inode = call->inode;
  QfsRecord *record = NULL;
  QfsRequest *request = NULL;
  qfs_atime_note_locked(fs, inode, 0);
  if (inode->record != NULL &&
      (inode->known != QFS_KNOWN_NOTHING || inode->key == NULL || inode->replica))
    /* A symlink's record always includes the target, even if the record came from a directory
     * listing. */
    record = qfs_record_ref(inode->record);
  else if (inode->key != NULL)
    request = qfs_request_new(QFS_REQUEST_GET, inode->key, NULL, NULL);
  qfs_fs_unlock(fs);
  if (record != NULL)
    reply_target(call, record);
  else if (request != NULL)
    qfs_call_submit(call, request, readlink_done);
  else
    qfs_call_reply_errno(call, ESTALE);
  qfs_record_unref(record);
}

void qfs_ops_readlink_init(struct fuse_lowlevel_ops *ops) {
  ops->readlink = op_readlink;
}
