/* value.h - decides which version of a file a direct reader sees.
 *
 * A value is a file's content from one replacement to the next. Every other change creates a new
 * version of the same value. The versions of a file have increasing timestamps, so the inode
 * identifies its current value by the timestamp at which that value began (QfsValue).
 *
 * A direct reader is a read-only handle that bypasses the page cache. It holds a reference to one
 * version, whose chunks are protected from garbage collection until the handle lets go of it.
 *
 * Invariants
 *   - A direct reader takes the current value at its first read(2), at offset 0, and whenever it
 *     does not continue where its last read ended.
 *   - Another host's overwrite cannot wait for a reader's hold. A first read(2) within the hold that
 *     asks for exactly a size which was reported since the open therefore gets the value that had this
 *     size, if a longer one has replaced it. The program would cut that one short.
 *   - Otherwise it keeps its value, without a time limit, and sees the changes that are made to it.
 *   - Libraries often read once more after the end. A reader that has been told of the end of a
 *     replaced value therefore moves on only after overwrite_wait, or if the current value has been
 *     written without an overwrite hold, as a log is. `tail -F` stops following a name for as long
 *     as read(2) and fstat(2) disagree.
 *   - Page fills and all other handles get the current value.
 *
 * Threading: functions whose names end in _locked are called with fs->lock held. None of them
 * fails.
 */
#pragma once

#include "fs/inode/call_and_handle.h"

/* Records that the version with `timestamp` has started a new value. */
void qfs_value_replaced_locked(QfsInode *inode, guint64 timestamp);
/* Records that the version with `timestamp` has changed a value in place. */
void qfs_value_updated_locked(QfsInode *inode, guint64 timestamp);
/* Records that the version with `timestamp` was written without an overwrite hold of this mount. */
void qfs_value_write_without_hold_locked(QfsInode *inode, guint64 timestamp);
/* Records that the file may have changed in any way since its cached version. Its readers finish
 * their versions and then move on. */
void qfs_value_unknown_change_locked(QfsInode *inode);
/* Records the outcome of a completed request with which this mount has changed the file. */
void qfs_value_mutated_locked(QfsInode *inode, const QfsRequest *request);

static inline gboolean qfs_handle_is_direct_reader(const QfsHandle *handle) {
  return handle->kind == QFS_HANDLE_READER && !handle->cached;
}

/* Returns TRUE if a read(2) at `offset` must use handle->version, or FALSE if it must use the
 * inode's newest version. */
gboolean qfs_reader_keeps_version_locked(const QfsFs *fs, const QfsHandle *handle, guint64 offset);
/* Records that the size of the inode's version is being reported to a program. */
void qfs_value_size_reported_locked(QfsInode *inode);
/* Returns the replaced version that a first read(2) of `size` bytes at offset 0 must use, or NULL. */
QfsRecord *qfs_reader_sized_version_locked(const QfsHandle *handle, gsize size);
/* Forgets the sizes that were reported while the handle was open. */
void qfs_reader_forget_sizes(QfsHandle *handle);
/* Records that a read(2) at `offset` has returned `length` bytes. */
void qfs_reader_advance_locked(QfsHandle *handle, guint64 offset, gsize length);
