/* side_file.h - access to the auxiliary files of a replica, such as the redo log and the chunk
 * file.
 *
 * These files are opened through SQLite's default VFS, like the database. A VFS that a test or
 * the simulator installs therefore covers them too.
 *
 * The functions keep no state and may be called from any thread. They report failure only
 * through their return values.
 */
#pragma once

#include "storage/os/plain_file.h"

#include <sqlite3.h>

/* Works like qfs_presence, but a special file counts as absent, because opening it may block
 * forever. So does an empty file, so the two must mean the same to the caller. */
QfsPresence qfs_side_file_presence(const char *path);
/* Returns FALSE only if the file is absent in that sense. Call this before opening a file for
 * reading, because SQLite logs an error for a missing file. After an error, the open decides. */
gboolean qfs_side_file_may_exist(const char *path);
/* Opens the file through SQLite's VFS, or returns NULL on failure. With `writes`, a missing file
 * is created, and the first sync also syncs its directory. The file gets the mode and owner of the
 * database. If it cannot be written, the VFS opens it read-only, and each write fails. */
sqlite3_file *qfs_side_file_open(const char *path, gboolean writes);
/* Stores the file's size in bytes. Use this instead of xFileSize, which reports one byte as none. */
gboolean qfs_side_file_size(sqlite3_file *file, sqlite3_int64 *out_size);
/* SQLite's Unix VFS reports a full disk for a write of more bytes than this. */
#define QFS_VFS_WRITE_MAX 0x1ffff
/* Writes any number of bytes at `offset`. After a failure, some of them may have been written. */
gboolean qfs_side_file_write(sqlite3_file *file, const guint8 *bytes, gsize len, gsize offset);
/* Calls xSync of any file of the default VFS, and returns its code. A successful sync counts as
 * progress (activity.h), so that a series of slow ones is not taken for a disk that hangs. */
int qfs_side_file_sync(sqlite3_file *file, int flags);
void qfs_side_file_close(sqlite3_file *file); /* Closes and frees the file. Accepts NULL. */
