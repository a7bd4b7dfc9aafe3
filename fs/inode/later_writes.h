/* later_writes.h - keeps the first write of a `>` from erasing what other hosts have written to the
 * emptied file.
 *
 * That write replaces the whole value (fs/open_files/handle.h). If the file was empty, or its old value is gone
 * already, other hosts may have written their own parts of it. The write then goes in place.
 *
 * Invariants
 * - Once the old value is gone, only the data of another quick overwrite is discarded, so that one of two
 *   such values wins whole.
 * - What other hosts write to the old value counts as written before the open, and is discarded with it.
 * - The engine lets the write be revised before each decision, so nothing can come in between.
 *
 * Threading: all functions are called with fs->lock held.
 */
#pragma once

#include "fs/inode/inode.h"

/* Records a change by another host. */
void qfs_later_writes_note_locked(QfsInode *inode, const QfsForeignWrite *write);
/* Sets the flags of `request`, which was made to replace the value. Returns QFS_STALE if it only stores
 * a truncation that is no longer needed. */
QfsStatus qfs_later_writes_revise_locked(const QfsInode *inode, QfsRequest *request);
