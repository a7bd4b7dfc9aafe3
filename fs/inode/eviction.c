/* eviction.c - evicts the oldest unused files from the kernel's directory entry cache. */
#include "fs/inode/eviction.h"
#include "fs/file/handle.h"
#include "fs/fuse/notify.h"
#include "fs/inode/path.h"

#include <string.h>

#define LEAVE_MAX 2 /* Maximum number of entries evicted for each new inode. */
#define LOOK_MAX 8  /* Maximum number of eviction candidates examined for each new inode. */

void qfs_crowd_remove_locked(QfsFs *fs, QfsInode *inode) {
  if (inode->crowd_link.data == NULL)
    return;
  g_queue_unlink(&fs->crowd, &inode->crowd_link);
  inode->crowd_link.data = NULL;
}

static gboolean is_unused(QfsInode *inode) {
  return (inode->named || inode->shared.last != NULL) && !inode->pending && inode->blocked == 0 &&
         inode->mutations == 0 && g_queue_is_empty(&inode->handles) && inode->key[0] != '/';
}

void qfs_crowd_add_locked(QfsFs *fs, QfsInode *inode) {
  if (qfs_inode_is_dir(inode) || inode->control)
    return;
  inode->crowd_link.data = inode;
  g_queue_push_tail_link(&fs->crowd, &inode->crowd_link);
  guint leave = 0;
  for (guint i = 0; i < LOOK_MAX && leave < LEAVE_MAX && fs->crowd.length > fs->cached_names; i++) {
    GList *link = g_queue_pop_head_link(&fs->crowd);
    /* Move the inode to the back of the queue. It stays in the queue until the kernel forgets
     * it. */
    g_queue_push_tail_link(&fs->crowd, link);
    QfsInode *oldest = link->data;
    leave += is_unused(oldest) && qfs_paths_drop_entry_locked(fs, oldest->key, FALSE) != NULL;
  }
}
