/* readers_and_truncation.h - coordinates readers with writers that open the same file with
 * O_TRUNC, as the shell's `>` does.
 *
 * The daemon cannot know which write of a truncating writer is the last, so the new value is
 * complete only when the file is closed. Until then, a process that opens the file for reading
 * gets the previous version. The exception is a writer that keeps the file open, such as a
 * logger, whose output must be visible to all readers.
 *
 * Invariants
 *   M1. An open waits for conflicting handles. A reader waits for truncating writers. A
 *       truncating writer waits for readers that use the page cache, because the truncation
 *       empties that cache.
 *   M2. After QFS_OPEN_WAIT_US, the waiting open examines each conflicting handle. The handle is
 *       marked `long_lived` if it has not used the file meanwhile and its thread has either
 *       consumed CPU time or is asleep without waiting for this mount. No open waits for such a
 *       handle again, and the data that it has written so far counts as the value. An open keeps
 *       waiting, up to QFS_OPEN_WAIT_MAX_US, for a thread that only lacks a CPU, so that system
 *       load does not affect the result.
 *   M3. A truncating writer counts as still active if it continues to write after its first
 *       write, is stopped, or gets no CPU during the whole wait. The reader then gets the
 *       version that the writer replaced (`replaced_version`). In all other cases the reader
 *       gets a version at least as new as the newest one at the start of its open.
 *   M4. The replaced version is released QFS_REPLACED_VERSION_US after it was replaced, or as
 *       soon as another handle changes the file in place. The writer's handle then counts as
 *       long-lived.
 *
 * After readers and writers have conflicted on a file, new readers bypass the page cache for a
 * while, even when no writer is open. The kernel sets the size to 0 at every open with O_TRUNC,
 * so a concurrent cached read(2) would see an empty file.
 *
 * Threading: functions whose names end in _locked or _unlock are called with fs->lock held. None
 * of these functions can fail.
 */
#pragma once

#include "fs/file/handle.h"

G_BEGIN_DECLS

/* Returns TRUE if this open must wait for conflicting handles or for earlier conflicting opens,
 * and adds it to the inode's queue in that case. Opens are served in order of arrival, so that
 * neither readers nor writers starve. */
gboolean qfs_contention_must_wait_locked(QfsCall *call);
/* Removes the call from its inode's queue of waiting opens. Returns calls to pass to
 * qfs_calls_run after releasing fs->lock. */
GSList *qfs_contention_leave_queue_locked(QfsCall *call);
/* Examines the handles that an open has been waiting for, and marks the idle ones so that opens
 * stop waiting for them. Reads /proc and takes fs->lock. */
void qfs_contention_check_idle_handles(QfsCall *call);
/* Returns TRUE if the inode has an open O_TRUNC writer or a deferred creation or truncation, or
 * if readers and writers conflicted on it recently. */
gboolean qfs_inode_is_contended_locked(const QfsInode *inode);

/* Stores in *out_record the version that a new reader should see. The record is borrowed, and
 * NULL stands for an empty file. Returns FALSE if that version is only partly written and no
 * complete earlier version is known. */
gboolean qfs_contention_complete_version_locked(const QfsInode *inode, QfsRecord **out_record);
/* Protects the file's last complete version from garbage collection before the first WRITE of an
 * O_TRUNC writer replaces it. Returns TRUE if fs->lock was released and the call runs again, or
 * FALSE if the lock is still held and the caller may proceed. */
gboolean qfs_contention_pin_before_replace_unlock(QfsCall *call);
/* Records that the first WRITE of an O_TRUNC writer has succeeded, and keeps the replaced
 * version for readers. */
void qfs_contention_replaced_locked(QfsCall *call, const QfsRequest *request);
/* Records that the handle has just used the file. */
void qfs_contention_note_activity_locked(QfsHandle *handle);
/* Releases the replaced versions that O_TRUNC writers keep for readers, after the file was
 * changed in place. Like the next two functions, this returns `pins` with the released versions
 * added; pass that list to qfs_fs_drop_pins after releasing fs->lock. */
GSList *qfs_contention_changed_in_place_locked(QfsFs *fs, QfsInode *inode, GSList *pins);
/* Marks the handle as long-lived, so that opens no longer wait for it. If the handle has
 * rewritten the file, releases the previous version, which was kept for readers. */
GSList *qfs_contention_mark_long_lived_locked(QfsFs *fs, QfsHandle *handle, GSList *pins);
/* Releases the file's previous version, which was kept for readers while `handle` was rewriting
 * the file. Call this when the handle is closed. */
GSList *qfs_contention_closed_locked(QfsFs *fs, QfsHandle *handle, GSList *pins);

G_END_DECLS
