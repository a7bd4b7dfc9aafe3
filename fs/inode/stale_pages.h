/* stale_pages.h - keeps the write-back of a mapped page from undoing a change that bypassed the page cache.
 *
 * A mapping can fetch and change a page while a direct WRITE to it, or the punching of a hole in it, is on
 * its way. The kernel then writes the whole page back, with the older bytes. Overlapping write-backs and
 * direct changes therefore take turns, and the write-back of a page that is older than a direct change gets
 * the bytes of that change. A change is remembered until the pages that it has made stale are dropped.
 * The bytes of another host's change are not at hand, so an older page of that change is refused instead.
 *
 * Before Linux 6.16, a drop does not wait for a write-back that has already begun. The last few changes are
 * then remembered until a page of theirs is fetched again, which the kernel does only after that write-back.
 *
 * Threading: all functions are called with fs->lock held.
 */
#pragma once

#include "fs/inode/call_and_handle.h"

typedef struct QfsPageWrite QfsPageWrite;

/* Parks a call that is about to change `size` bytes at `offset`, while a change of the other kind to some
 * of them is in progress. */
QfsFlow qfs_stale_pages_take_turn_locked(QfsCall *call, guint64 offset, guint64 size,
                                         gboolean is_writeback);
/* Gives the older pages of a write-back, whose turn it is, the bytes of the direct changes since. */
void qfs_stale_pages_correct_locked(QfsIoCall *writeback);

/* Returns TRUE if a page of the write-back is older than another host's change of that page. */
gboolean qfs_stale_pages_would_undo_locked(const QfsIoCall *writeback);
/* Records that another host has changed the bytes from `start` up to `end`, in the version with this
 * timestamp. Pass the result to qfs_stale_pages_dropped_locked. */
QfsPageWrite *qfs_stale_pages_foreign_locked(QfsInode *inode, guint64 start, guint64 end,
                                             guint64 timestamp);

/* Records that the WRITE `request` is being submitted. When it has completed, pass the result either to
 * qfs_stale_pages_end_locked, which accepts NULL, or to the two functions after it. */
QfsPageWrite *qfs_stale_pages_begin_locked(QfsInode *inode, const QfsRequest *request,
                                           gboolean is_writeback);
void qfs_stale_pages_end_locked(QfsPageWrite *write);
/* These functions record that a direct change is stored, and that its stale pages are dropped. */
void qfs_stale_pages_stored_locked(QfsPageWrite *write, const QfsRequest *request);
void qfs_stale_pages_dropped_locked(const QfsFs *fs, QfsInode *inode, QfsPageWrite *write,
                                    gboolean may_be_mapped);

/* Records that a READ or a cached WRITE is giving these pages the current bytes. */
void qfs_stale_pages_note_fill_locked(QfsInode *inode, guint64 offset, guint64 size);
/* Forgets the changes that have ended, because the file has no handle any more. */
void qfs_stale_pages_forget_locked(QfsInode *inode);
