/* closing_length.h - gives the files of a replica new lengths when the replica closes.
 *
 * rsync skips a file whose length and second of modification equal those of its earlier copy. A
 * replica overwrites its files in place, so a second rsync could leave an old database beside the
 * emptied WAL. Closing therefore appends a hole of at most a page, which every reader ignores. The
 * length modulo the page size differs from the previous one, even if the file has shrunk in between. It
 * is otherwise random, because a copy that was mounted for a check has been closed just as often.
 *
 * The WAL has its own rule, because it is shortened to its reserve (checkpoint.c).
 *
 * Threading: the functions keep no state, and block on disk I/O. Errors are ignored.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

#define QFS_CLOSING_FILES 5

/* The lengths of a replica's files before it was opened. */
typedef struct {
  off_t of_file[QFS_CLOSING_FILES]; /* 0 if a file was missing. */
} QfsOpeningLengths;

/* Examines the files of the replica in `dir`, before its writer opens them. */
void qfs_closing_length_prepare(const char *dir, QfsOpeningLengths *out);
/* Extends the files of that replica. The database must be closed. */
void qfs_closing_length_set(const char *dir, const QfsOpeningLengths *opening);
