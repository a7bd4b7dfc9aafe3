/* deadline.h - keeps the kernel from using a cached entry of a file beyond the file's deadline.
 *
 * The entry and the attributes of an expiring file time out shortly before the deadline. When a
 * file gets an earlier deadline, both are invalidated. setxattr(2) cannot wait for that, because it
 * holds the file's lock, which the holder of the directory's lock may need. Until the name has been
 * looked up again, a GETATTR or OPEN of the due file therefore fails with ESTALE, after which the
 * kernel repeats the system call with a LOOKUP (fs/ops/due.h). A file that is open is exempt, because
 * the request may come from fstat(2).
 *
 * Threading: functions whose names end in _locked require fs->lock. None blocks or fails.
 */
#pragma once

#include "fs/inode/inode.h"

/* Returns the time by the store's clock, in milliseconds since 1970. */
gint64 qfs_store_now_ms(const QfsFs *fs);
/* Returns when the file of `record` is due (qfs_engine_due_ms), or 0 if it has no deadline. */
gint64 qfs_file_due_ms(const QfsFs *fs, const QfsRecord *record);
/* Returns TRUE if the deadline of `record`, which may be NULL, has passed by the store's clock. */
gboolean qfs_file_is_due(const QfsFs *fs, const QfsRecord *record);
/* Like qfs_file_is_due, but with `stale_reads` the host must also have heard from etcd since the
 * deadline. Until then the file may have been renewed, and must not be reported as absent. */
gboolean qfs_file_has_expired(const QfsFs *fs, const QfsRecord *record);
/* Returns for how many of `timeout_us` microseconds the kernel may cache the inode. */
gint64 qfs_deadline_cap_locked(const QfsFs *fs, const QfsInode *inode, gint64 timeout_us);
/* Call this when the inode's record has changed. `before_ms` is its previous deadline, or 0. */
void qfs_deadline_changed_locked(QfsFs *fs, QfsInode *inode, gint64 before_ms);
/* Returns TRUE if a GETATTR or OPEN must fail with ESTALE, as described above. */
gboolean qfs_deadline_needs_lookup_locked(const QfsFs *fs, const QfsInode *inode);
