/* inode_list.h - the inodes that the kernel may have cached, in memory that is shared with the watchdog.
 *
 * The kernel answers pread(2) and readlink(2) from its cache, even after the daemon has gone. The
 * watchdog uses this list to invalidate that cache (watchdog.h). It has little time, so it begins with
 * the files that seem to be open and the links that have been read.
 *
 * Threading: the caller serializes additions and removals, and also the calls of qfs_inode_list_note_request.
 * These three functions accept NULL for the list, and then do nothing.
 */
#pragma once

#include <glib.h>

typedef struct QfsInodeList QfsInodeList;

/* Returns a list that processes forked later share, or NULL if there is no memory. It is never freed. */
QfsInodeList *qfs_inode_list_new(void);

/* Lists a FUSE node ID below 2^63. Returns its slot, or 0 if the list is full. */
guint32 qfs_inode_list_add(QfsInodeList *list, guint64 ino);
void qfs_inode_list_remove(QfsInodeList *list, guint32 slot);

/* Estimates from a FUSE request whether its inode is in use. This only affects the order of the list. */
void qfs_inode_list_note_request(QfsInodeList *list, guint32 opcode, guint64 ino);

/* Returns the next node ID, or 0 after the last. Several processes may call this at once, and each ID
 * goes to one of them. */
guint64 qfs_inode_list_take(QfsInodeList *list);
