/* getattr.c - the FUSE operation getattr.
 *
 * It uses the inode's cached record while that is known to be current. With the embedded engine, that
 * is safe because this daemon is the only writer. For a multi-host store, see fs/multihost/coherence.h.
 */
#include "fs/ops/getattr.h"
#include "fs/fuse/statx.h"
#include "fs/inode/deadline.h"
#include "fs/inode/handle_groups.h"
#include "fs/inode/page_cache.h"
#include "fs/ops/control.h"
#include "fs/ops/ops.h"
#include "fs/ops/recheck.h"

#include <unistd.h>

/* The kernel omits the GETATTR after a CREATE if it has the attributes, so a later one belongs to another call. */
#define CREATE_CHECK_US G_USEC_PER_SEC

typedef struct {
  QfsCall call;
  gboolean is_written_back;
} Getattr;

static void send_attr(gpointer data) {
  QfsCall *call = data;
  if (!qfs_call_claim_or_end(call))
    return;
  qfs_reply_attr(call->req, call->opcode, &call->next.entry.attr, call->next.btime_ns,
                 call->next.entry.attr_timeout);
  qfs_call_end(call);
}

/* Replies with the inode's cached attributes, which the kernel may cache for `timeout` seconds, or
 * with the errno value `error_if_unknown` if none are known. */
static void reply_attr_locked(QfsCall *call, double timeout, int error_if_unknown) {
  call->next.entry.attr_timeout = timeout;
  call->next.btime_ns = qfs_inode_btime_ns_locked(call->inode);
  if (qfs_inode_attr_locked(call->fs, call->inode, &call->next.entry.attr))
    qfs_fs_run_after_unlock_locked(call->fs, send_attr, call);
  else
    qfs_call_reply_errno_locked(call, error_if_unknown);
}

void qfs_reply_cached_attr_locked(QfsCall *call, int error_if_unknown) {
  reply_attr_locked(call, qfs_inode_attr_timeout_locked(call->fs, call->inode), error_if_unknown);
}

static void getattr_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QFS_LOCK_SCOPE(fs);
  if (request->status == QFS_OK)
    qfs_inode_learn_locked(fs, inode, request->record, QFS_KNOWN_ALL, call->generation);
  qfs_inode_trim_locked(inode);
  gboolean lost = request->status == QFS_NOT_FOUND && inode->mutations == 0;
  if (lost && inode != fs->root && inode->named && call->generation == fs->generation)
    qfs_inode_unname_locked(fs, inode, NULL);
  if (qfs_page_cache_await_drops_locked(call, inode) == QFS_SUSPENDED)
    return;
  /* The root's attributes are reported even if the request failed, so that they do not depend on
   * any node being available. */
  if (request->status == QFS_OK || request->status == QFS_NOT_FOUND || inode == fs->root ||
      call->ends_create) {
    reply_attr_locked(call, fs->sharing->getattr_timeout_locked(call), ENOENT);
    return;
  }
  qfs_call_reply_status_locked(call, "getattr", request->status);
}

static void run_getattr(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QFS_LOCK_SCOPE(fs);
  if (qfs_page_cache_await_drops_locked(call, inode) == QFS_SUSPENDED)
    return;
  if (inode->stale_names > 0) {
    const gint64 left_us = inode->stale_until_us - g_get_monotonic_time();
    if (call->waited || left_us <= 0)
      qfs_call_reply_errno_locked(call, EHOSTDOWN);
    else
      qfs_call_park_locked(call, inode, left_us);
    return;
  }
  if (inode->blocked > 0) {
    qfs_call_park_locked(call, inode, 0);
    return;
  }
  if (qfs_inode_is_one_hole(inode) && !qfs_inode_has_new_rights(inode) &&
      qfs_page_cache_write_back_first_locked(call, &((Getattr *)call)->is_written_back) ==
          QFS_SUSPENDED)
    return;
  if (qfs_deadline_needs_lookup_locked(fs, inode)) {
    qfs_call_reply_errno_locked(call, ESTALE);
    return;
  }
  if (inode->control || !inode->named || inode->known >= QFS_KNOWN_ATTRS) {
    reply_attr_locked(call, fs->sharing->getattr_timeout_locked(call), ESTALE);
    return;
  }
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, inode->key, NULL, NULL);
  qfs_call_submit_locked(call, request, getattr_done);
}

/* Returns TRUE, once, if `thread` has just created the file and its open(2) has yet to check the attributes. */
static gboolean take_create_check_locked(const QfsInode *inode, pid_t thread) {
  QFS_FOR_EACH_HANDLE (handle, inode, QFS_GROUP_OPENING) {
    if (handle->awaits_check && qfs_handle_was_opened_by(handle, thread)) {
      handle->awaits_check = FALSE;
      return g_get_monotonic_time() - handle->opened_us < CREATE_CHECK_US;
    }
  }
  return FALSE;
}

static void op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi) {
  if (fi == NULL && qfs_recheck_refuses_unverified(req, ino))
    return;
  QfsFs *fs = fuse_req_userdata(req);
  struct stat st;
  double timeout;
  qfs_fs_lock(fs);
  QfsInode *inode = qfs_inode_get_locked(fs, ino);
  const gboolean ends_create =
      inode != NULL && take_create_check_locked(inode, fuse_req_ctx(req)->pid) && fi == NULL;
  if (inode != NULL && inode->blocked == 0 && inode->dropping == 0 &&
      inode->known >= QFS_KNOWN_ATTRS &&
      (timeout = qfs_inode_attr_timeout_locked(fs, inode)) != 0 &&
      qfs_inode_attr_locked(fs, inode, &st)) {
    /* Fast path: reply from the cached record without allocating a QfsCall. */
    const gint64 btime_ns = qfs_inode_btime_ns_locked(inode);
    qfs_inode_unref_locked(fs, inode);
    qfs_fs_unlock(fs);
    guint opcode = 0;
    qfs_session_request(&opcode);
    qfs_reply_attr(req, opcode, &st, btime_ns, timeout);
    return;
  }
  /* If the kernel has ever cached the attributes, this may be a later stat(2), which needs current ones. */
  const gboolean skips_validation =
      ends_create && !fs->sharing->cache_stays_current && inode->multihost.attr_until_us == 0;
  qfs_fs_unlock(fs);
  QfsCall *call = qfs_call_new(req, run_getattr, sizeof(Getattr));
  call->ends_create = ends_create;
  if (skips_validation)
    call->since_us = QFS_SINCE_ANY;
  call->inode = inode;
  /* read(2) and lseek(2) need only the size, so nothing is written back. */
  ((Getattr *)call)->is_written_back = fi != NULL;
  if (inode == NULL)
    qfs_call_reply_errno(call, ESTALE);
  else if (inode->replica)
    qfs_replica_keys_getattr(call);
  else
    call->fs->sharing->run_current(call);
}

void qfs_ops_getattr_init(struct fuse_lowlevel_ops *ops) {
  ops->getattr = op_getattr;
}
