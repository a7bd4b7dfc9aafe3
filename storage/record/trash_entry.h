/* trash_entry.h - how a deleted file or a replaced value is stored in the trash.
 *
 * A trash entry is a historical version (history_key.h) whose UNTIL is the sequence number of the
 * write that stored it, directly before the deletion. It therefore also serves the snapshots that
 * contain the file. Two fields that snapshots do not use describe the deletion:
 *
 *   mode, high 16 bits   the remover, a nonzero hash of the ID of the deleting process
 *   atime                the time of the deletion
 *
 * The tombstone of the deleted name has that time as its ctime, and the remover in place of a birth
 * time. This shows that an entry is missing, so that an older one is not mistaken for it.
 *
 * An entry is of one of two kinds: a deleted file, or a value that was replaced while its file kept
 * its name. A replaced value has a reserved remover, and the time of the replacement as its atime.
 * Its entry is under the key that was written. For a file with hard links, that is the key in
 * QFS_LINK_DIR to which the records of its names refer (qfs_link_key). Such an entry is read under
 * any name, with the file's number in place of a directory's (QFS_SNAPSHOT_TRASH).
 *
 * The functions are pure and may be called from any thread.
 */
#pragma once

#include "storage/record/record.h"

/* The number of entries of each kind that a name keeps. It may have twice as many in total. */
#define QFS_TRASH_PER_NAME 3
#define QFS_TRASH_RANKS 128

/* Marks a historical version or a tombstone as deleted by `process` (0 if unknown) at `time_ns`. A
 * tombstone keeps its own time. */
void qfs_trash_entry_mark(QfsRecord *record, guint32 process, gint64 time_ns);
/* Marks a historical version as a value that was replaced at `time_ns`. */
void qfs_trash_entry_mark_replaced(QfsRecord *record, gint64 time_ns);
/* Removes the remover from a historical version or a tombstone. */
void qfs_trash_entry_unmark(QfsRecord *record);
/* Returns the remover of a historical version or a tombstone, or 0 if it is not marked. */
guint qfs_trash_entry_remover(const QfsRecord *record);
/* Returns the time of a marked record's deletion or replacement, in nanoseconds since 1970. */
gint64 qfs_trash_entry_time(const QfsRecord *record);
/* Returns TRUE if the record, which may have any key, is a trash entry. */
gboolean qfs_record_is_trash_entry(const QfsRecord *record);
/* Returns TRUE if the entry is a replaced value, and FALSE for a deleted file or a tombstone. */
gboolean qfs_trash_entry_is_replaced(const QfsRecord *entry);

/* Returns a number from 1 to QFS_TRASH_RANKS - 2 that grows with the logarithm of the lifetime of
 * the deleted file or the replaced value. Entries of a lower rank are discarded first. Lifetimes
 * under 0.1 s have rank 1. */
guint qfs_trash_entry_rank(const QfsRecord *entry);
/* Takes the entries of one name, oldest first. If those of one kind exceed QFS_TRASH_PER_NAME,
 * removes their oldest one of the lowest rank, but never their newest, and returns its reference. It
 * prefers the newest one's owner, and then any owner who has a newer entry. Otherwise returns NULL. */
QfsRecord *qfs_trash_entry_take_surplus(GPtrArray *entries);
