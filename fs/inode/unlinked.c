/* unlinked.c - preserves the last version of detached inodes (inodes that have lost their name),
 * and redirects their writers to the file that now has the name. */
#include "fs/inode/unlinked.h"
#include "fs/file/lease.h"
#include "fs/inode/access.h"
#include "fs/inode/links.h"
#include "fs/inode/path.h"
#include "fs/multihost/programs.h"

#include <fcntl.h>

#define ATTEMPTS_MAX 8

static void last_found(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  g_mutex_lock(&fs->lock);
  QfsInode *inode = qfs_inode_by_key_locked(fs, request->key);
  if (inode != NULL && request->status == QFS_OK)
    qfs_inode_learn_locked(fs, inode, request->record, QFS_KNOWN_ALL, call->generation);
  g_mutex_unlock(&fs->lock);
  qfs_call_run(call);
}

gboolean qfs_detached_fetch_first_unlock(QfsCall *call, QfsInode *inode) {
  if (inode == NULL || !S_ISREG(inode->mode) || inode->pending || inode->key == NULL ||
      inode->known != QFS_KNOWN_NOTHING || call->attempts++ >= ATTEMPTS_MAX)
    return FALSE;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, inode->key, NULL, NULL);
  g_mutex_unlock(&call->fs->lock);
  qfs_call_submit(call, request, last_found);
  return TRUE;
}

void qfs_detached_prepare_locked(QfsFs *fs, QfsInode *inode) {
  g_assert(inode->blocked > 0);
  if (inode->kept != NULL || inode->record == NULL || qfs_object_is_none(inode->record->object))
    return;
  QfsRecord *kept = qfs_record_ref(inode->record);
  g_mutex_unlock(&fs->lock);
  qfs_engine_pin(fs->engine, kept->object);
  g_mutex_lock(&fs->lock);
  /* Set inode->kept only after the engine has pinned the chunks. Otherwise a concurrent FORGET
   * could unpin them before they were pinned. */
  if (inode->kept == NULL) {
    inode->kept = kept;
    return;
  }
  g_mutex_unlock(&fs->lock);
  qfs_fs_drop_pins(fs, g_slist_prepend(NULL, kept));
  g_mutex_lock(&fs->lock);
}

GSList *qfs_detached_begin_locked(QfsInode *inode, const QfsRecord *last) {
  /* Stop preserving the old version now if the inode has kept its name, or if no FORGET will
   * arrive to release that version. */
  if (inode->key != NULL || inode->nlookup == 0)
    return qfs_detached_end_locked(inode);
  if (!qfs_record_exists(last)) /* A tombstone is not a version of the file. */
    return NULL;
  gboolean pinned = inode->kept != NULL && qfs_object_equal(inode->kept->object, last->object);
  g_autoptr(QfsRecord) outdated = inode->record;
  inode->record = qfs_record_ref(last);
  inode->known = pinned || qfs_object_is_none(last->object) ? QFS_KNOWN_ALL : QFS_KNOWN_NOTHING;
  return NULL;
}

GSList *qfs_detached_end_locked(QfsInode *inode) {
  return inode->kept != NULL ? g_slist_prepend(NULL, g_steal_pointer(&inode->kept)) : NULL;
}

GSList *qfs_detached_replace_locked(QfsFs *fs, QfsInode *inode, const QfsRecord *last) {
  GHashTableIter iter;
  gpointer name;
  /* On a multi-host store, another host may have replaced the version that was preserved
   * earlier, so preserve `last` instead. */
  GSList *pins = fs->is_multihost ? qfs_detached_end_locked(inode) : NULL;
  if (fs->is_multihost && inode->nlookup > 0) {
    inode->kept = qfs_record_ref(last);
    qfs_engine_pin(fs->engine, last->object);
  }
  if (inode->links != NULL) {
    g_hash_table_iter_init(&iter, inode->links);
    while (g_hash_table_iter_next(&iter, &name, NULL))
      qfs_paths_forget_name_locked(fs, name, FALSE);
  }
  /* Programs keep running the old version, so the new one may be changed. */
  for (GList *l = inode->handles.head; l != NULL; l = l->next)
    qfs_program_end(fs, &((QfsHandle *)l->data)->program);
  qfs_inode_clear_publish_pending_locked(fs, inode);
  qfs_inode_unname_locked(fs, inode, NULL);
  return g_slist_concat(pins, qfs_detached_begin_locked(inode, last));
}

gboolean qfs_detached_may_open_locked(const QfsCall *call) {
  if (call->inode->known != QFS_KNOWN_ALL)
    return FALSE;
  return (call->fi.flags & O_ACCMODE) == O_RDONLY ||
         ((call->fi.flags & (O_ACCMODE | O_TRUNC)) == O_RDWR &&
          g_hash_table_contains(call->fs->retrying_threads, GINT_TO_POINTER(call->thread)));
}

void qfs_detached_open_succeeded_locked(const QfsCall *call) {
  g_hash_table_remove(call->fs->retrying_threads, GINT_TO_POINTER(call->thread));
}

void qfs_detached_open_failed_locked(const QfsCall *call) {
  QfsFs *fs = call->fs;
  const QfsInode *inode = call->inode;
  /* If the thread was retrying already, its open(2) ends with this failure. */
  if (!g_hash_table_remove(fs->retrying_threads, GINT_TO_POINTER(call->thread)))
    g_hash_table_add(fs->retrying_threads, GINT_TO_POINTER(call->thread));
  if (inode->record == NULL)
    return;
  QfsInode *dir = qfs_paths_parent_locked(fs, inode->record->key);
  if (dir != NULL)
    dir->contended_until_us = g_get_monotonic_time() + QFS_CONTENDED_US;
}

gboolean qfs_detached_change_locked(QfsInode *inode, guint mask, const QfsAttr *wish,
                                    GBytes *xattrs) {
  if (inode->key != NULL || inode->record == NULL ||
      ((mask & QFS_ATTR_SIZE) != 0 && !g_queue_is_empty(&inode->handles)))
    return FALSE;
  QfsRecord *changed = qfs_record_copy(inode->record);
  qfs_attr_change(&changed->attr, mask, wish);
  if (xattrs != NULL) {
    g_bytes_unref(changed->xattrs);
    changed->xattrs = g_bytes_ref(xattrs);
  }
  qfs_record_unref(inode->record);
  inode->record = changed;
  if (mask & QFS_ATTR_ATIME)
    inode->atime_ns = 0;
  return TRUE;
}

/* Moves a handle from an inode that has lost its name to `inode`. Returns FALSE if the handle
 * has been closed meanwhile. *woken receives the calls that may have waited for its lease. */
static gboolean move_handle_locked(QfsFs *fs, QfsHandle *handle, QfsInode *inode, GSList **woken) {
  QfsInode *detached = handle->inode;
  if (handle->announced || g_queue_link_index(&detached->handles, &handle->link) < 0)
    return FALSE;
  *woken = qfs_inode_wake_locked(detached);
  g_queue_unlink(&detached->handles, &handle->link);
  handle->inode = qfs_inode_ref_locked(inode);
  handle->fills_at_open = 0;
  handle->follows = TRUE;
  g_queue_push_tail_link(&inode->handles, &handle->link);
  qfs_inode_unref_locked(fs, detached);
  return TRUE;
}

/* Returns TRUE if the call may be redirected to `found`, the file that now has the name. The
 * kernel has checked the caller's permissions only on the original inode, so a different file
 * needs a check here. */
static gboolean may_follow_locked(const QfsCall *call, const QfsRecord *found) {
  const QfsCaller caller = {.uid = call->uid, .gid = call->gid};
  return found->number == call->inode->record->number ||
         (call->handle == NULL && (call->uid == 0 || call->uid == found->attr.uid) &&
          qfs_permits(found, &caller, W_OK));
}

static void name_found(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  if (request->status != QFS_OK) {
    qfs_call_reply_status(call, "write",
                          request->status == QFS_NOT_FOUND ? QFS_STALE : request->status);
    return;
  }
  GSList *woken = NULL;
  g_mutex_lock(&fs->lock);
  QfsInode *inode = qfs_names_inode_locked(fs, request, call->generation, TRUE);
  gboolean ok = S_ISREG(inode->mode) && may_follow_locked(call, request->record) &&
                (call->handle == NULL || move_handle_locked(fs, call->handle, inode, &woken));
  if (ok) {
    woken = g_slist_concat(woken, qfs_lease_leave_queue_locked(call));
    call->follows = call->handle == NULL;
    qfs_inode_unref_locked(fs, call->inode);
    call->inode = inode;
  } else {
    qfs_inode_unref_locked(fs, inode);
  }
  g_mutex_unlock(&fs->lock);
  qfs_calls_run(woken);
  if (ok)
    qfs_call_run(call);
  else
    qfs_call_reply_errno(call, ESTALE);
}

gboolean qfs_detached_redirect_unlock(QfsCall *call) {
  const QfsInode *inode = call->inode;
  if (inode->key != NULL || inode->record == NULL || call->attempts++ >= ATTEMPTS_MAX)
    return FALSE;
  if (qfs_key_is_in(inode->record->key, QFS_ORPHAN_DIR))
    /* The file was unlinked while open and is now being removed, so there is no file to redirect
     * the writer to. */
    return FALSE;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, inode->record->key, NULL, NULL);
  g_mutex_unlock(&call->fs->lock);
  qfs_call_submit(call, request, name_found);
  return TRUE;
}
