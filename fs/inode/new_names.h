/* new_names.h - the names that this mount has added to a directory since a listing began.
 *
 * A listing proceeds in the order of the names. A program that adds a later name for each name that
 * it reads, for example by renaming, would never reach the end. A listing therefore leaves out the
 * names that went from absent to present, as POSIX allows.
 *
 * Memory is limited to 32 MiB for a listing and 128 MiB for a mount. A name that does not fit is
 * listed. A listing that has reached a limit forgets the names that it has passed.
 *
 * Threading: all functions require fs->lock. None can fail.
 */
#pragma once

#include "fs/inode/inode.h"

typedef struct QfsNewNames QfsNewNames;

/* Starts recording the new names in `dir`, which must outlive the result. */
QfsNewNames *qfs_new_names_begin_locked(QfsFs *fs, QfsInode *dir);
/* Stops recording and frees `names`. */
void qfs_new_names_end_locked(QfsNewNames *names);
/* Tells all listings of the directory of `key` that this key, which did not exist, exists now. */
void qfs_new_names_add_locked(QfsFs *fs, const char *key);
/* Removes the new names from `page`, an array that owns its QfsRecords and is sorted by key. */
void qfs_new_names_filter_locked(QfsNewNames *names, GPtrArray *page);
