/* eviction.c - see eviction.h. */
#include "fs/inode/eviction.h"
#include "fs/file/handle.h"
#include "fs/fuse/notify.h"
#include "fs/inode/path.h"

#include <string.h>

#define LEAVE_MAX 2 /* names taken from the kernel for each new one */
#define LOOK_MAX 8  /* looked at for that */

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
    g_queue_push_tail_link(&fs->crowd, link); /* until the kernel has forgotten it, or in use */
    QfsInode *oldest = link->data;
    leave += is_unused(oldest) && qfs_paths_drop_entry_locked(fs, oldest->key, FALSE) != NULL;
  }
}
