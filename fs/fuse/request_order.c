/* request_order.c - decides, for each FUSE opcode, whether a request from io_uring must wait for
 * earlier requests. */
#include "fs/fuse/request_order.h"
#include "fs/file/handle.h"

#include <linux/fuse.h>
#include <string.h>

static gboolean has_pending_publications(QfsFs *fs) {
  return g_atomic_int_get(&fs->pending_publications) > 0;
}

/* Returns TRUE if the file is open for writing. A file below .quorumfs can refer to any other
 * file, so for such a file the result is TRUE if any handle has a deferred creation or
 * truncation. */
static gboolean is_written(QfsFs *fs, guint64 ino) {
  g_mutex_lock(&fs->lock);
  const QfsInode *inode = g_hash_table_lookup(fs->by_ino, (gpointer)(gsize)ino);
  const gboolean is = inode == NULL || inode->control ? has_pending_publications(fs)
                                                      : qfs_inode_has_writer_locked(inode);
  g_mutex_unlock(&fs->lock);
  return is;
}

static gboolean is_open(QfsFs *fs, guint64 dir, const char *name) {
  g_autofree char *key = NULL;
  g_mutex_lock(&fs->lock);
  const QfsInode *parent = g_hash_table_lookup(fs->by_ino, (gpointer)(gsize)dir);
  const QfsInode *inode = parent != NULL && qfs_inode_child_key_locked(parent, name, &key) == 0
                              ? qfs_inode_by_key_locked(fs, key)
                              : NULL;
  const gboolean is = inode != NULL && inode->handles.length > 0;
  g_mutex_unlock(&fs->lock);
  return is;
}

/* Returns TRUE if the target of a rename is open. The two names follow a header of `own` bytes,
 * whose first fields are the same for RENAME and RENAME2. */
static gboolean is_target_open(QfsFs *fs, const struct fuse_rename_in *rename, gsize own) {
  const char *from = (const char *)rename + own;
  return is_open(fs, rename->newdir, from + strlen(from) + 1);
}

/* Returns TRUE if a handle other than the writing one has a deferred creation or truncation. The
 * WRITE itself stores the deferred change of its own handle. */
static gboolean others_have_pending_publications(QfsFs *fs, const struct fuse_write_in *write) {
  if (!has_pending_publications(fs))
    return FALSE;
  const QfsHandle *handle = (const QfsHandle *)(gsize)write->fh;
  g_mutex_lock(&fs->lock);
  const gboolean have = fs->pending_publications > (handle->publish_pending ? 1 : 0);
  g_mutex_unlock(&fs->lock);
  return have;
}

gboolean qfs_request_needs_order(QfsFs *fs, gconstpointer request) {
  const struct fuse_in_header *header = request;
  gconstpointer body = header + 1;
  const struct fuse_setattr_in *setattr = body;
  const struct fuse_open_in *open = body;
  switch (header->opcode) {
  case FUSE_RELEASE:
  case FUSE_RELEASEDIR:
  case FUSE_LOOKUP:
  case FUSE_STATFS:
    return FALSE;
  case FUSE_WRITE:
    return others_have_pending_publications(fs, body);
  case FUSE_OPEN:
    return is_written(fs, header->nodeid) ||
           ((open->flags & O_TRUNC) != 0 && has_pending_publications(fs));
  case FUSE_GETATTR:
  case FUSE_READ:
    return is_written(fs, header->nodeid);
  case FUSE_SETATTR:
    return has_pending_publications(fs) ||
           ((setattr->valid & FATTR_SIZE) != 0 && is_written(fs, header->nodeid));
  /* The kernel reads security.capability before a write, and that request need not wait. */
  case FUSE_GETXATTR:
    return !g_str_has_prefix((const char *)body + sizeof(struct fuse_getxattr_in), "security.") &&
           has_pending_publications(fs);
  case FUSE_UNLINK:
    return has_pending_publications(fs) || is_open(fs, header->nodeid, body);
  case FUSE_RENAME:
    return has_pending_publications(fs) || is_target_open(fs, body, sizeof(struct fuse_rename_in));
  case FUSE_RENAME2:
    return has_pending_publications(fs) || is_target_open(fs, body, sizeof(struct fuse_rename2_in));
  default:
    return has_pending_publications(fs);
  }
}
