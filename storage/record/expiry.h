/* expiry.h - how the deadline of a file that expires is stored, and how such files are listed.
 *
 * A deadline is a time by the store's clock in milliseconds since 1970, where 0 means none. It is stored in
 * the file's record as the hidden extended attribute QFS_XATTR_DEADLINE, in 16 decimal digits. It
 * therefore changes and moves atomically with the file, and takes no space in other records.
 *
 * Every store indexes its records by deadline, as it does by file number. The index is listed like
 * a directory, whose entries sort by deadline and have only a key and a timestamp:
 *
 *   /expiry/DEADLINE DIRECTORY:NAME      (without the space)
 *
 * An entry is a hint, which may come from an outdated replica. Only the file's record decides
 * whether it is due (cluster/rules/expiry.c).
 *
 * The functions are pure and may be called from any thread.
 */
#pragma once

#include "storage/record/record.h"
#include "storage/record/xattrs.h"

#define QFS_EXPIRY_DIR "/expiry"

/* Returns the deadline of a regular file, or 0. A record under an internal key, such as a
 * historical version or a file that was removed while open, never has one. Accepts NULL. */
gint64 qfs_expiry_of(const QfsRecord *record);
/* Returns TRUE if a file with this deadline, or with none if that is 0, is due at the store's time
 * `now_ms`. No other function decides this. */
gboolean qfs_expiry_is_due(gint64 deadline_ms, gint64 now_ms);
/* Returns the new value of QFS_XATTR_DEADLINE for a deadline from 1 to 10^16 - 1. */
GBytes *qfs_expiry_encode(gint64 deadline_ms);

/* Returns TRUE if `dir` is the directory that lists the index. */
gboolean qfs_expiry_is_index(const char *dir);
/* Returns a newly allocated name that sorts directly before the entries with this deadline. */
char *qfs_expiry_name_before(gint64 deadline_ms);
/* Returns a new index entry for `file`, or NULL if that is NULL or has no deadline. */
QfsRecord *qfs_expiry_entry(const QfsRecord *file);
/* Returns the deadline of an index entry, or 0 if the entry is malformed. */
gint64 qfs_expiry_entry_deadline(const QfsRecord *entry);
/* Returns the newly allocated key of an entry's file, or NULL if the entry is malformed. */
char *qfs_expiry_entry_file(const QfsRecord *entry);
