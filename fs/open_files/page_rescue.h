/* page_rescue.h - settles the refused pages of a file (fs/inode/refused_pages.h) once no mapping is left.
 *
 * A program that writes its output through a mapping, as a linker does, can end with success although the
 * store has refused its pages. After the last read-write handle is closed, a "rescue" therefore fetches
 * those pages from the kernel and writes them once more. The ranges that are still not stored are then
 * listed in the file's record. If the store refuses that too, the attempt is repeated every second.
 *
 * A rescue has exclusive use of its inode. Over etcd, each of its requests is conditional on the version
 * that this host knows, so that it never affects what another host has written.
 *
 * Threading: functions whose names end in _locked require fs->lock, and the others must be called without it.
 */
#pragma once

#include "fs/open_files/call.h"

/* Returns the call of a new rescue if the inode needs one, and otherwise NULL. Pass the call to
 * qfs_call_run after releasing fs->lock. */
QfsCall *qfs_page_rescue_new_locked(QfsFs *fs, QfsInode *inode);
/* Parks a call that locks no page until the rescue of its inode has ended, if one is running or due. */
QfsFlow qfs_page_rescue_await_locked(QfsCall *call);
/* Starts the rescues that any file needs. */
void qfs_page_rescue_start_all(QfsFs *fs);
/* Logs the files whose missing ranges are not stored, during the unmount. Returns FALSE if there are any. */
gboolean qfs_page_rescue_is_complete(QfsFs *fs);

/* Returns the paths of at most `max` files that are known to have missing ranges, sorted, in a new
 * NULL-terminated array. Counts all such files, and those whose ranges are only in memory. */
char **qfs_page_rescue_report(guint max, guint *out_files, guint *out_unrecorded, gpointer fs);

/* The FUSE operation retrieve_reply. */
void qfs_op_retrieve_reply(fuse_req_t req, void *cookie, fuse_ino_t ino, off_t offset,
                           struct fuse_bufvec *pages);
