/* side_file.h - a file of ours beside a replica's: reached through SQLite's default VFS, as the
 * replica's own files are, so that whatever stands there for a test or a simulation has it, too.
 *
 * Threading: none of its own.
 */
#pragma once

#include "storage/files/plain_file.h"

#include <sqlite3.h>

G_BEGIN_DECLS

/* A regular file. To be asked before opening for reading: opening what is not there is an error
 * that SQLite logs, and opening what is no file may wait for ever. */
gboolean qfs_side_file_is_there(const char *path);
/* For writing it is made when there is none, and its first sync syncs its directory, too. NULL: it
 * can't be opened. */
sqlite3_file *qfs_side_file_open(const char *path, gboolean writes);
void qfs_side_file_close(sqlite3_file *file); /* accepts NULL */

G_END_DECLS
