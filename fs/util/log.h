/* log.h - where the daemon's messages go, and what it keeps of them.
 *
 * They go to standard error in the foreground and while the daemon starts, and to the system log
 * once it serves in the background; with a file (`-o log=FILE`) all of them go there in place of
 * the system log, and only warnings to standard error.
 * The latest QFS_LOG_KEPT are kept in memory for .quorumfs/log, wherever they went. systemd's
 * journal gets them with fields: QUORUMFS_MOUNT, QUORUMFS_NODE of messages that begin with "node
 * N", QUORUMFS_KEY of those by qfs_log_key.
 * What is kept, and written to the file, are lines "TIME LEVEL: MESSAGE" without control
 * characters, TIME by ISO 8601.
 *
 * Threading: any thread may log and ask; the other functions are for the main thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

#define QFS_LOG_KEPT 100
/* The level, for g_log, of a command that was refused: last-error tells why, but it is no warning
 * about the store. */
#define QFS_LOG_REFUSAL (1 << G_LOG_LEVEL_USER_SHIFT)

/* The file at the absolute `path` is the log's from now on; NULL: none is wanted. To be called
 * before the fork that leads to the background, so that a wrong path is told. FALSE: an error of
 * one line. */
gboolean qfs_log_open(const char *path, GError **error);
/* Messages of g_log and of libfuse go through here from now on. Those below a warning are shown on
 * standard error only if `verbose`; all go to the journal instead where that is what reads it, as
 * in a unit of systemd. `mountpoint` (may be NULL) is what they are about. */
void qfs_log_init(gboolean verbose, const char *mountpoint);
/* A warning about a key. */
void qfs_log_key(const char *key, const char *format, ...) G_GNUC_PRINTF(2, 3);
void qfs_log_to_system(void);
/* Before the process ends: waits a moment until the file has everything. */
void qfs_log_flush(void);

/* The kept lines, each with its end, the oldest first; newly allocated. */
char *qfs_log_recent(void);
/* The latest line of level warning or worse, or refusal; newly allocated; NULL: none so far.
 * *out_at_us: when the latest came that was no refusal (wall clock); 0: there was none. */
char *qfs_log_last_fault(gint64 *out_at_us);
/* A command for a shell that shows the log; `control_file` is where qfs_log_recent can be read.
 * Newly allocated. */
char *qfs_log_command(const char *control_file);

G_END_DECLS
