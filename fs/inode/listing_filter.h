/* listing_filter.h - hides from a listing the names that this mount has added since it began.
 *
 * A listing proceeds in the order of the names. A program that adds a later name for each name that
 * it reads, for example by renaming, would never reach the end. A listing therefore leaves out the
 * names that were absent at its first read, as POSIX allows. The first change of a name tells whether
 * it was, so a name that is removed and added again is listed.
 *
 * Memory is limited to 32 MiB for a listing and 128 MiB for a mount. A name that does not fit is
 * listed. A listing that has reached a limit forgets the names that it has passed.
 *
 * Threading: all functions require fs->lock. None can fail.
 */
#pragma once

#include "fs/inode/inode.h"

typedef struct QfsListingFilter QfsListingFilter;

/* Starts recording the names that are added to `dir`, which must outlive the result. */
QfsListingFilter *qfs_listing_filter_new_locked(QfsFs *fs, QfsInode *dir);
/* Stops recording and frees `filter`. */
void qfs_listing_filter_free_locked(QfsListingFilter *filter);
/* Tells all listings of the directory of `key` that this key has changed. Set `was_absent` only if it
 * certainly did not exist before. */
void qfs_listing_filters_note_locked(QfsFs *fs, const char *key, gboolean was_absent);
/* Removes the hidden names from `page`, an array that owns its QfsRecords and is sorted by
 * key. */
void qfs_listing_filter_apply_locked(QfsListingFilter *filter, GPtrArray *page);
