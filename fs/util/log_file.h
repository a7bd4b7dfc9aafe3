/* log_file.h - appends log lines to a file from a background thread.
 *
 * A separate thread writes the file, so that a hung disk does not delay the threads that log.
 * log.h defines the content of the lines.
 *
 * Invariants
 * - If the file was renamed or removed, it is created again before the next write.
 *   logrotate(8) therefore needs to send no signal.
 * - Up to QFS_LOG_FILE_WAITING_MAX lines are queued. If lines exceed this limit or cannot be
 *   written, the file gets a note with their number in their place.
 *
 * Threading: any thread may call qfs_log_file_add and qfs_log_file_flush.
 * Errors: only qfs_log_file_open reports errors.
 */
#pragma once

#include <glib.h>

#define QFS_LOG_FILE_WAITING_MAX 10000

typedef struct QfsLogFile QfsLogFile;

/* Opens or creates the log file at the absolute `path`. A new file is accessible only to its
 * owner, because the log may contain key names. The file stays open until the process exits. On
 * failure returns NULL and sets a one-line error. */
QfsLogFile *qfs_log_file_open(const char *path, GError **error);
/* Returns the path of the log file. The string belongs to `file`. */
const char *qfs_log_file_path(const QfsLogFile *file);
/* Starts the thread that writes the file. Call this once, in the process that will log, before
 * the first line is added. */
void qfs_log_file_start(QfsLogFile *file);
/* Queues a copy of `line`, which must not end in a newline. Does not wait for the disk. */
void qfs_log_file_add(QfsLogFile *file, const char *line);
/* Waits until all queued lines are written, but no longer than timeout_us microseconds. */
void qfs_log_file_flush(QfsLogFile *file, gint64 timeout_us);
