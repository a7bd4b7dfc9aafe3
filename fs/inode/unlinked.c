/* unlinked.c - preserves the last version of detached inodes, which have lost their name. */
#include "fs/inode/unlinked.h"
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
  return (call->fi.flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY ||
         g_hash_table_contains(call->fs->retrying_threads, GINT_TO_POINTER(call->thread));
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
