/* readers_and_truncation.h - readers and `>` (an open with O_TRUNC) at one file: who waits for whom
 * at open, and which version a reader gets.
 *
 * Nobody knows which write is the last one of a `>`. Its value is whole when the file is closed.
 * Until then it is half there, and who opens the file for reading gets the version before; unless
 * the writer keeps a log, whose lines all are to see.
 *
 * Invariants
 *   M1. Who opens a file waits for handles of the other sort: a reader for those that truncate, `>`
 *       for those that read by way of the page cache, which its truncation empties.
 *   M2. After QFS_OPEN_WAIT_US a handle is looked at. It is kept open (`kept`) if its thread
 *       sleeps, though this mount owes it no answer, or had processor time, and did nothing with
 *       the file meanwhile: nobody waits for it again, and what a `>` has written so far is the
 *       value. A thread without a processor is waited for, up to QFS_OPEN_WAIT_MAX_US: how busy the
 *       machine is decides nothing.
 *   M3. A `>` that goes on writing after its first write, is stopped, or gets no processor for so long, is still at work:
 *       the reader is given `before`. Else it is given no version older than the newest one that
 *       was there when it began to open the file.
 *   M4. `before` is given up QFS_BEFORE_US after it was replaced, and as soon as somebody else
 *       changes the file in place: then the handle is `kept`.
 *
 * Where readers and writers of one key meet, readers go direct for a while, also when no writer is
 * open: the kernel sets the size to 0 at every O_TRUNC open, and a cached read(2) under way then
 * would see nothing.
 *
 * Threading: fs->lock, as named.
 */
#pragma once

#include "fs/file/handle.h"

G_BEGIN_DECLS

/* M1: must this open wait? Queues it if so: first come, first served, or one sort would keep the
 *     other out. */
gboolean qfs_meeting_waits_locked(QfsCall *call);
/* It waits at this inode no more. Run the result after unlocking. */
GSList *qfs_meeting_leave_locked(QfsCall *call);
/* M2, for an open that has waited. Takes the lock. */
void qfs_meeting_look(QfsCall *call);
/* Is some replacing writer open, a publication owed, or was it so lately? */
gboolean qfs_inode_is_contended_locked(const QfsInode *inode);

/* What is shown to who opens the file: *out_record, borrowed, NULL: an empty one. FALSE: that is
 * half there, and no version before it is known. */
gboolean qfs_meeting_whole_locked(const QfsInode *inode, QfsRecord **out_record);
/* The call is about to send the first WRITE of its `>`. FALSE: held still, go on. TRUE: released,
 * the call runs again. */
gboolean qfs_meeting_replace_first_unlock(QfsCall *call);
/* It was carried out. */
void qfs_meeting_replaced_locked(QfsCall *call, const QfsRequest *request);
/* The handle did something with the file. */
void qfs_meeting_active_locked(QfsHandle *handle);
/* M4: somebody changed the file in place; the handle is `kept` from now on; it was closed. They
 * return `pins` with what qfs_fs_drop_pins gets after unlocking. */
GSList *qfs_meeting_changed_locked(QfsFs *fs, QfsInode *inode, GSList *pins);
GSList *qfs_meeting_keep_locked(QfsFs *fs, QfsHandle *handle, GSList *pins);
GSList *qfs_meeting_closed_locked(QfsFs *fs, QfsHandle *handle, GSList *pins);

G_END_DECLS
