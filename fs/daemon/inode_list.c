/* inode_list.c - the list of inodes that the daemon shares with its watchdog. See inode_list.h. */
#include "fs/daemon/inode_list.h"

#include <linux/fuse.h>
#include <sys/mman.h>

/* Far more than the watchdog can invalidate in its time. Only the slots in use take memory. */
#define SLOTS (1u << 22)
#define BUCKETS (1u << 18)
/* Marks a free slot. Its other bits are the number of the next free slot. */
#define FREE (G_GUINT64_CONSTANT(1) << 63)

struct QfsInodeList {
  guint32 last;           /* The highest slot that was ever used. Slot 0 is never used. */
  guint32 first_free;     /* 0 if no slot up to `last` is free. */
  gint taken;             /* Atomic: the position of qfs_inode_list_take in its two passes. */
  guint16 users[BUCKETS]; /* Estimated number of open handles, by node ID modulo BUCKETS. */
  guint64 slots[SLOTS];
};

QfsInodeList *qfs_inode_list_new(void) {
  void *list = mmap(NULL, sizeof(QfsInodeList), PROT_READ | PROT_WRITE,
                    MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  return list != MAP_FAILED ? list : NULL;
}

guint32 qfs_inode_list_add(QfsInodeList *list, guint64 ino) {
  if (list == NULL || (list->first_free == 0 && list->last == SLOTS - 1))
    return 0;
  guint32 slot = list->first_free;
  if (slot != 0)
    list->first_free = (guint32)list->slots[slot];
  else
    slot = ++list->last;
  list->slots[slot] = ino;
  return slot;
}

void qfs_inode_list_remove(QfsInodeList *list, guint32 slot) {
  if (slot == 0)
    return;
  list->slots[slot] = FREE | list->first_free;
  list->first_free = slot;
}

void qfs_inode_list_note_request(QfsInodeList *list, guint32 opcode, guint64 ino) {
  if (list == NULL)
    return;
  guint16 *users = &list->users[ino % BUCKETS];
  /* CREATE does not name the new inode, so the first READ or WRITE stands in for it. */
  const gboolean fills_cache =
      opcode == FUSE_READ || opcode == FUSE_WRITE || opcode == FUSE_READLINK;
  if (opcode == FUSE_OPEN || (fills_cache && *users == 0))
    ++*users;
  else if (opcode == FUSE_RELEASE && *users > 0)
    --*users;
}

guint64 qfs_inode_list_take(QfsInodeList *list) {
  for (guint32 at; (at = (guint32)g_atomic_int_add(&list->taken, 1)) < 2 * list->last;) {
    const guint64 ino = list->slots[1 + at % list->last];
    if (ino == 0 || (ino & FREE) != 0)
      continue;
    /* Without the attributes of the root, the kernel can resolve no absolute path. */
    const gboolean is_urgent = ino == FUSE_ROOT_ID || list->users[ino % BUCKETS] > 0;
    if (is_urgent == (at < list->last))
      return ino;
  }
  return 0;
}
