/* page_cache.h - what the kernel caches of a file, its pages and its size, and the order in which they
 * change.
 *
 * read(2) through the page cache takes a page first and looks at the size second. A page ends with
 * zeros where its version ended: with the size of a later one they look like bytes of the file. So
 * whoever changes the bytes of a file does this before the answer:
 *
 *   WRITE with a lock owner (O_WRONLY, O_DIRECT, O_APPEND), or a change that was found out later:
 *     Commit. Drop the pages, and wait for that. Only then tell the size: GETATTR and LOOKUP wait,
 *     READDIRPLUS leaves the attributes out, no READ waits. The drop waits for pages that READs
 *     fill, and voids answers about the size that are on their way.
 *   WRITE without a lock owner (O_RDWR, a mapping):
 *     Nothing. The kernel has the bytes in the page before its size grows. It may hold that page
 *     locked, so waiting for a drop would never end.
 *   Such a WRITE that fails:
 *     Drop its pages after the answer. The kernel takes them for stored, and would show everybody
 *     what the store does not have.
 *   open with O_TRUNC and O_WRONLY:
 *     The size is 0 for everybody until the first write, or the end, of that handle. The kernel
 *     sets it to 0 and empties the cache; told larger again, and then less, it would show pieces of
 *     both versions. stat(2) of others is told the size before, by an answer of which the kernel
 *     keeps nothing.
 *   SETATTR to less; open with O_TRUNC and O_RDWR:
 *     Pages are filled with the old version, or wait (P3). The answer sets the size and cuts the
 *     pages.
 *   SETATTR to more; fallocate:
 *     Nothing. Zeros are right there.
 *   `quorumfs put` and `delete`; unlink; rename over it:
 *     The inode goes on as the old version. The name gets another inode, with pages and a size of
 *     its own (fs/inode/unlinked.h).
 *
 * So an open through the cache always keeps it. The kernel tells the rows apart by the lock owner:
 * read(2) and write(2) past the cache name one.
 *
 * Invariants
 *   P1. fills == clean_fills: no page is cached.
 *   P2. dropping == 0: no page is older than `record`.
 *   P3. The new, shorter version is not put into a page while the kernel may still take the file
 *       for longer: until the thread that truncates has been answered and has run. Several may
 *       truncate it at once, and one may do so again before this program has noticed that its
 *       former answer was taken: each of these calls counts on its own.
 *   P4. A page that write(2) has changed is in the cache before its WRITE comes, and is not taken
 *       for a dirty one. mmap(2) of a file that is open past the cache drops all pages. So if such
 *       a page is to be filled while its WRITE is under way, that READ waits for the WRITE, or the
 *       page would go on with what was there before.
 *   P5. What was stored to a mapping is written back at any time: also between the answer to an
 *       open with O_TRUNC and the moment when the kernel cuts its pages. So that WRITE makes no
 *       file longer, and comes before a truncation that is still owed.
 *   P6. A drop voids the answer to a GETATTR that waits for it, and sendfile(2) and mappings never
 *       ask. So after another host's change the kernel gets the last byte of the new tail, which
 *       raises its size. It finds a smaller size by a short READ. A version without a tail gets its
 *       size by the next GETATTR.
 *
 * Threading: fs->lock, as named.
 */
#pragma once

#include "fs/file/handle.h"
#include "fs/fuse/notify.h"

G_BEGIN_DECLS

/* A READ or WRITE through the cache: its pages stay there. */
void qfs_pages_fill_locked(QfsInode *inode);
/* The kernel empties the cache when it takes the answer to an O_TRUNC open, thus before that
 * handle's first WRITE: so it needs no drop, if no page came between. */
void qfs_pages_truncating_open_locked(QfsHandle *handle);
void qfs_pages_write_begins_locked(QfsHandle *handle);

/* inode->record changed past the cache. FALSE: no page is cached. TRUE: they are being dropped;
 * then `then` (may be NULL) follows on the notification thread. */
gboolean qfs_pages_outdated_locked(QfsFs *fs, QfsInode *inode, QfsNotifyThen then, gpointer data);
/* As now, whether pages are known to be cached or not; what was stored to mappings is written back
 * first. */
void qfs_pages_drop_locked(QfsFs *fs, QfsInode *inode, QfsNotifyThen then, gpointer data);
/* P6: another host has made `version`. Drops the pages, and tells its size. */
void qfs_pages_follow_locked(QfsFs *fs, QfsInode *inode, const QfsRecord *version);
/* The call is about to ask for another size; ends: it was answered. The result is to be run after
 * unlocking. */
void qfs_pages_cut_begins_locked(QfsCall *call, guint64 size);
GSList *qfs_pages_cut_ends_locked(QfsCall *call);
void qfs_pages_forget_cuts(QfsInode *inode); /* it is about to be freed */
/* P4: a WRITE through the cache is under way; ended. There is one at a time, as the kernel locks
 *     the inode for write(2). */
void qfs_pages_cached_write_locked(QfsCall *call);
void qfs_pages_cached_write_ended_locked(const QfsCall *call);
/* P4: should a READ of these bytes wait? */
gboolean qfs_pages_are_being_written_locked(const QfsInode *inode, guint64 offset, gsize size);
/* P3 and P4, for a READ that fills pages. Lock held. FALSE: held still, go on. TRUE: released, it
 * is parked. */
gboolean qfs_pages_fill_waits_unlock(QfsCall *call);

/* The call is about to tell the inode's size and how many names it has. TRUE: that must wait, it is
 * parked. */
gboolean qfs_pages_call_waits_locked(QfsCall *call, QfsInode *inode);

G_END_DECLS
