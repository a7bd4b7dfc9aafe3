/* rpc.c - keeps the kernel's caches consistent with the store during `quorumfs put` and
 * `quorumfs delete` (fs/control/rpc.c).
 *
 * After a put, the name gets a new inode, as if another file had been renamed over it. A process
 * that has the old value open, or is opening it, can therefore read that value to its end
 * (fs/inode/unlinked.h).
 */
#include "fs/fuse/notify.h"
#include "fs/inode/links.h"
#include "fs/inode/new_names.h"
#include "fs/inode/path.h"
#include "fs/inode/unlinked.h"
#include "fs/multihost/relocate.h"
#include "fs/multihost/retry.h"
#include "fs/multihost/validity.h"
#include "fs/ops/control.h"

/* --- Before a put or delete: take exclusive use of the inode and preserve its data --- */

static void run_rpc(QfsCall *call);

static void answer(gpointer call) {
  qfs_call_reply_data(call);
}

static void carried_out(int error, GBytes *data, gpointer user_data) {
  QfsCall *call = user_data;
  QfsFs *fs = call->fs;
  if (call->inode != NULL) {
    qfs_fs_lock(fs);
    call->inode->blocked--;
    GSList *pins = qfs_detached_begin_locked(call->inode, NULL);
    GSList *woken = qfs_inode_wake_locked(call->inode);
    qfs_fs_unlock(fs);
    qfs_fs_drop_pins(fs, pins);
    qfs_calls_run(woken);
  }
  call->data = data;
  if (error != 0)
    qfs_call_reply_errno(call, error);
  else /* Reply only after the changed file has been dropped from the kernel's caches. */
    qfs_notify_fence(fs->notify, answer, call);
}

/* Creates an inode for the file that is about to be replaced. The kernel might look the file up
 * during the change, and such a lookup can be made to wait only if the inode exists. */
static void file_found(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  if (request->status == QFS_OK) {
    qfs_fs_lock(fs);
    call->inode = qfs_names_inode_locked(fs, request, call->generation, TRUE);
    qfs_fs_unlock(fs);
  }
  call->got = request->status != QFS_OK || fs->is_multihost;
  run_rpc(call);
}

/* Executes the command that the call reads the result of. */
static void execute(gpointer data) {
  QfsCall *call = data;
  if (call->fs->is_multihost)
    qfs_coherence_before_change(call, call->name, NULL);
  qfs_control_read(call->handle->control, (off_t)call->offset, call->size, carried_out, call);
}

static void execute_locked(QfsCall *call) {
  qfs_fs_defer_locked(call->fs, execute, call);
}

/* Takes exclusive use of the inode of the file that is about to change, protects its current
 * version from garbage collection, and executes the command. Fetches the record first if
 * necessary. */
static void change_file_locked(QfsCall *call, QfsInode *inode) {
  if (inode == NULL && !call->got) {
    qfs_call_submit_locked(call, qfs_request_new(QFS_REQUEST_GET, call->name, NULL, NULL),
                           file_found);
    return;
  }
  if (inode == NULL || !S_ISREG(inode->mode)) {
    execute_locked(call);
    return;
  }
  if (!call->holding && (qfs_call_publish_first_locked(call, inode, QFS_PUBLISH_CREATION) ||
                         qfs_detached_fetch_first_locked(call, inode)))
    return;
  if (!qfs_call_hold_locked(call, inode, NULL))
    qfs_detached_prepare_locked(call, inode, execute_locked);
}

static void run_rpc(QfsCall *call) {
  QfsFs *fs = call->fs;
  qfs_fs_lock(fs);
  QfsInode *found = call->holding ? NULL : g_steal_pointer(&call->inode);
  change_file_locked(call, call->holding ? call->inode : qfs_inode_by_key_locked(fs, call->name));
  qfs_fs_unlock(fs);
  qfs_inode_unref(fs, found);
}

gboolean qfs_rpc_read_call(QfsCall *call) {
  gboolean deletes = FALSE;
  char *key = qfs_control_rpc_key(call->handle->control, &deletes);
  if (key == NULL)
    return FALSE;
  qfs_rpc_change_call(call, deletes ? QFS_OPERATION_DELETE : QFS_OPERATION_PUT, key);
  return TRUE;
}

void qfs_rpc_change_call(QfsCall *call, QfsOperation operation, char *key) {
  QfsFs *fs = call->fs;
  call->operation = operation;
  qfs_fs_lock(fs);
  qfs_inode_unref_locked(fs, g_steal_pointer(&call->inode));
  qfs_fs_unlock(fs);
  call->name = key;
  call->run = run_rpc;
  run_rpc(call);
}

/* --- After a put or delete: invalidate the kernel's cached entry for the name --- */

/* Returns TRUE if `request` is a successful LINK, sent by `quorumfs copy`, that added a name to
 * this inode's file. */
static gboolean was_linked(const QfsInode *inode, const QfsRequest *request) {
  return request != NULL && request->type == QFS_REQUEST_LINK && request->status == QFS_OK &&
         inode->record != NULL && inode->record->number == request->record->number;
}

/* Returns TRUE if `request` created the file that the inode represents. This happens if a lookup
 * finds the new file before the request's completion is processed. Such an inode must not be
 * treated as replaced. */
static gboolean was_created(const QfsInode *inode, const QfsRequest *request) {
  return request != NULL && request->status == QFS_OK && qfs_record_exists(request->record) &&
         (!qfs_record_exists(request->replaced) ||
          request->replaced->number != request->record->number) &&
         inode->record != NULL && inode->record->number == request->record->number;
}

/* Returns TRUE if `request` has removed one name of a file that has others. */
static gboolean leaves_other_names(const QfsRequest *request) {
  return request != NULL && request->type == QFS_REQUEST_REMOVE && request->status == QFS_OK &&
         qfs_record_exists(request->record);
}

/* Updates the inodes of a multi-host store after a change through .quorumfs/rpc. The inode is
 * found by file number, because the inode at the key may belong to another file. If the outcome
 * of the change is unknown, the key is only recorded as possibly changed, since the engine will
 * report the change if it takes effect. */
static GSList *changed_multihost_locked(QfsFs *fs, const char *key, const QfsRequest *request) {
  qfs_coherence_mark_locked(fs, key);
  if (request == NULL || request->status != QFS_OK || request->superseded)
    return NULL;
  qfs_moves_note_answer_locked(fs, request);
  QfsRecord *last = request->replaced;
  QfsInode *inode = qfs_record_exists(last) ? qfs_moves_inode_locked(fs, last->number) : NULL;
  if (inode == NULL || inode->pending)
    return NULL;
  const gboolean stays =
      qfs_record_exists(request->record) && request->record->number == last->number;
  const gboolean has_other_names = qfs_key_is_in(last->key, QFS_LINK_DIR) && last->attr.nlink > 1;
  if (!stays && !has_other_names && strcmp(last->key, key) == 0)
    qfs_moves_note_locked(fs, last, TRUE);
  qfs_retry_keep_removed_locked(fs, inode);
  qfs_notify_attr(fs->notify, inode->ino);
  if (!stays || request->type != QFS_REQUEST_WRITE || !S_ISREG(inode->mode) || !inode->named)
    return NULL;
  return qfs_detached_replace_locked(fs, inode, last);
}

/* Returns TRUE if `request` has made the name `key` exist. */
static gboolean adds_name(const QfsRequest *request, const char *key) {
  return request != NULL && request->status == QFS_OK && qfs_record_exists(request->record) &&
         !qfs_record_exists(request->replaced) &&
         strcmp(key, request->key2 != NULL ? request->key2 : request->key) == 0;
}

void qfs_rpc_changed(const char *key, const QfsRequest *request, gpointer data) {
  QfsFs *fs = data;
  /* A key that begins with a slash is internal, such as the key of a hard-linked file. */
  gboolean own = *key == '/';
  if (fs == NULL || (own && !qfs_key_is_in(key, QFS_LINK_DIR)))
    return;
  GSList *pins = NULL;
  qfs_fs_lock(fs);
  fs->generation++;
  QfsInode *inode = qfs_inode_by_key_locked(fs, key);
  if (!own && adds_name(request, key) && (inode == NULL || !inode->pending))
    qfs_new_names_add_locked(fs, key);
  if (!own)
    qfs_paths_forget_name_locked(fs, key, inode != NULL && qfs_inode_is_dir(inode));
  if (fs->is_multihost) {
    pins = changed_multihost_locked(fs, key, request);
  } else if (inode != NULL && inode->pending) {
    /* `quorumfs put` has overtaken a new file that was not stored yet and so has no cached
     * pages. The new file's inode now represents the value from the put, unless that value
     * belongs to another user. */
    qfs_notify_attr(fs->notify, inode->ino);
    qfs_inode_clear_publish_pending_locked(fs, inode);
    qfs_inode_end_pending_locked(fs, inode);
    inode->known = QFS_KNOWN_NOTHING;
    if (request == NULL || !qfs_record_exists(request->record) ||
        request->record->attr.uid != inode->attr.uid)
      qfs_inode_unname_locked(fs, inode, NULL);
  } else if (inode != NULL && was_linked(inode, request)) {
    qfs_inode_become_linked_locked(fs, inode, request->record->key, request->key2);
    inode->known = QFS_KNOWN_NOTHING;
    qfs_notify_attr(fs->notify, inode->ino);
  } else if (inode != NULL && S_ISREG(inode->mode) && !was_created(inode, request) &&
             !leaves_other_names(request)) {
    pins = qfs_detached_replace_locked(fs, inode, request != NULL ? request->replaced : NULL);
  } else if (inode != NULL) {
    inode->known = QFS_KNOWN_NOTHING;
    inode->changes++;
    qfs_notify_attr(fs->notify, inode->ino);
    qfs_names_drop_link_locked(fs, key); /* The name may no longer be a hard link. */
  }
  qfs_fs_unlock(fs);
  qfs_fs_drop_pins(fs, pins);
}

void qfs_fs_key_changed(const char *key, gpointer fs) {
  qfs_rpc_changed(key, NULL, fs);
}
