/* log_file.h - a file that the log is appended to.
 *
 * Owns: the file, and the thread that writes to it, so that a disk that hangs delays no one who
 * logs. Leaves to others: what a line says (log.h).
 *
 * Invariants
 *   G1. A file that was renamed or removed is made again before the next line: logrotate(8) needs
 *       no signal.
 *   G2. Lines wait for the disk, up to QFS_LOG_FILE_WAITING_MAX of them. Of what came beyond that,
 *       or could not be written, the file tells the number, in its place.
 *
 * Threading: any thread may call add and flush.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_LOG_FILE_WAITING_MAX 10000

typedef struct QfsLogFile QfsLogFile;

/* Opens, or makes, the file at the absolute `path`; NULL: an error of one line. Names of keys may
 * be told there: what is made is for its owner only. It stays open until the process ends. */
QfsLogFile *qfs_log_file_open(const char *path, GError **error);
const char *qfs_log_file_path(const QfsLogFile *file);
/* Once, in the process that logs, before the first line: the thread that writes. */
void qfs_log_file_start(QfsLogFile *file);
/* `line` without its end; copied. */
void qfs_log_file_add(QfsLogFile *file, const char *line);
/* Waits until all is written, for `patience_us` at most. */
void qfs_log_file_flush(QfsLogFile *file, gint64 patience_us);

G_END_DECLS
