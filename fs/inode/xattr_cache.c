/* xattr_cache.c - drops large lists of extended attributes from inodes. */
#include "fs/inode/xattr_cache.h"
#include "fs/inode/inode_private.h"
#include "storage/record/acl.h"
#include "storage/record/xattrs.h"

#include <string.h>

#define MARKER "!partial"

static const char *const essential[] = {QFS_XATTR_DEADLINE,   QFS_XATTR_MISSING,
                                        QFS_XATTR_CAPABILITY, QFS_XATTR_ACCESS_ACL,
                                        QFS_ACL_DEFAULT,      NULL};

/* --- Partial lists --- */

gboolean qfs_xattrs_are_partial(GBytes *list) {
  gsize len;
  return qfs_xattrs_find(list, MARKER, &len) != NULL;
}

gboolean qfs_xattr_is_essential(const char *name) {
  return name != NULL && g_strv_contains(essential, name);
}

GBytes *qfs_xattrs_without_marker(GBytes *list) {
  GBytes *rest = NULL;
  return qfs_xattrs_change(list, MARKER, NULL, 0, QFS_XATTR_SET, &rest) == 0 ? rest
                                                                             : g_bytes_ref(list);
}

/* Returns the size of `list` without the essential values, or 0 if that is small. */
static gsize droppable_bytes(GBytes *list) {
  gsize bytes = g_bytes_get_size(list), len;
  for (guint i = 0; essential[i] != NULL && bytes > QFS_XATTRS_SMALL_BYTES; i++)
    if (qfs_xattrs_find(list, essential[i], &len) != NULL)
      bytes -= len;
  return bytes > QFS_XATTRS_SMALL_BYTES ? bytes : 0;
}

/* Replaces *record with a copy that has `list`. Takes ownership of `list`. */
static void replace_list(QfsRecord **record, GBytes *list) {
  g_autoptr(QfsRecord) old = *record;
  *record = qfs_record_copy(old);
  qfs_set_bytes(&(*record)->xattrs, list);
}

static void add(GBytes **list, const char *name, const void *value, gsize len) {
  g_autoptr(GBytes) old = *list;
  const int error = qfs_xattrs_change(old, name, value, len, QFS_XATTR_SET, list);
  g_assert(error == 0); /* The result is shorter than the list that it is taken from. */
}

void qfs_record_trim_xattrs(QfsRecord **record) {
  GBytes *whole = (*record)->xattrs, *partial = NULL;
  /* Only a corrupt store has a list above the limit. */
  if (droppable_bytes(whole) == 0 || g_bytes_get_size(whole) > QFS_XATTRS_MAX)
    return;
  add(&partial, MARKER, "", 0);
  for (guint i = 0; essential[i] != NULL; i++) {
    gsize len;
    const guint8 *value = qfs_xattrs_find(whole, essential[i], &len);
    if (value != NULL)
      add(&partial, essential[i], value, len);
  }
  replace_list(record, partial);
}

/* --- Accounting --- */

static void dequeue_locked(QfsFs *fs, QfsInode *inode) {
  QfsXattrUse *use = &inode->xattr_use;
  if (use->cached_bytes == 0)
    return;
  g_queue_unlink(&fs->inodes->xattr_cache, &use->link);
  fs->inodes->xattr_cache_bytes -= use->cached_bytes;
  use->cached_bytes = 0;
}

static void set_fixed_locked(QfsFs *fs, QfsInode *inode, gsize bytes) {
  fs->inodes->xattr_fixed_bytes -= inode->xattr_use.fixed_bytes;
  inode->xattr_use.fixed_bytes = bytes > QFS_XATTRS_SMALL_BYTES ? bytes : 0;
  fs->inodes->xattr_fixed_bytes += inode->xattr_use.fixed_bytes;
}

void qfs_xattr_cache_remove_locked(QfsFs *fs, QfsInode *inode) {
  dequeue_locked(fs, inode);
  set_fixed_locked(fs, inode, 0);
  qfs_charge_clear(&inode->xattr_use.charge);
}

gboolean qfs_xattr_cache_admits_locked(QfsInode *inode, GBytes *list) {
  const gsize bytes = g_bytes_get_size(list);
  return qfs_charge_set(&inode->xattr_use.charge, inode->record->attr.uid,
                        bytes > QFS_XATTRS_SMALL_BYTES ? bytes : 0, QFS_USER_SPARE_BYTES_MAX);
}

static void charge_detached_locked(QfsFs *fs, QfsInode *inode) {
  dequeue_locked(fs, inode);
  set_fixed_locked(fs, inode, 0);
  if (qfs_xattr_cache_admits_locked(inode, inode->record->xattrs))
    return;
  /* The ACL stays even above the limit, because the mode alone may grant more. */
  qfs_charge_clear(&inode->xattr_use.charge);
  qfs_record_trim_xattrs(&inode->record);
}

void qfs_xattr_cache_update_locked(QfsFs *fs, QfsInode *inode) {
  if (inode->record == NULL || inode->control)
    return;
  if (inode->key == NULL) {
    charge_detached_locked(fs, inode);
    return;
  }
  qfs_xattr_cache_remove_locked(fs, inode);
  GBytes *list = inode->record->xattrs;
  /* A file that was removed from a multi-host store has a key, but cannot be fetched. */
  const gsize bytes = inode->multihost.last == NULL ? droppable_bytes(list) : 0;
  if (!qfs_inode_is_dir(inode))
    set_fixed_locked(fs, inode, g_bytes_get_size(list) - bytes);
  if (bytes == 0)
    return;
  inode->xattr_use.cached_bytes = bytes;
  inode->xattr_use.link.data = inode;
  g_queue_push_tail_link(&fs->inodes->xattr_cache, &inode->xattr_use.link);
  fs->inodes->xattr_cache_bytes += bytes;
  while (fs->inodes->xattr_cache_bytes > QFS_XATTR_CACHE_BYTES &&
         fs->inodes->xattr_cache.length > 1) {
    QfsInode *oldest = g_queue_peek_head(&fs->inodes->xattr_cache);
    dequeue_locked(fs, oldest);
    qfs_record_trim_xattrs(&oldest->record);
  }
}

/* --- Completing a list --- */

void qfs_xattr_cache_complete_locked(QfsInode *inode, const QfsRecord *record) {
  const QfsRecord *own = inode->record;
  if (own != NULL && own->timestamp == record->timestamp && own->number == record->number &&
      own->attr.ctime_ns == record->attr.ctime_ns && qfs_xattrs_are_partial(own->xattrs) &&
      !qfs_xattrs_are_partial(record->xattrs))
    replace_list(&inode->record, g_bytes_ref(record->xattrs));
}
