/* daemon.h - moves the daemon into the background and reports the outcome of its startup to
 * the waiting parent.
 *
 * qfs_daemon_start forks, so it must be called before any thread exists. The child continues as
 * the daemon. The parent waits until the child reports or dies, prints the report, and exits
 * with the reported status. In foreground mode there is no fork, reports are printed directly,
 * and systemd is notified if it is waiting (Type=notify).
 *
 * Errors: failures are printed to standard error as one line.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include <glib.h>

typedef struct {
  int pipe_fd;   /* Pipe to the waiting parent; -1 in foreground mode. */
  pid_t process; /* In the parent process, the PID of the daemon. */
  gboolean foreground;
  /* The command's output functions, which it sets before qfs_daemon_start. `print` writes to standard
 * output and returns FALSE on failure. */
  gboolean (*print)(const char *text);
  void (*print_error)(const char *format, ...) G_GNUC_PRINTF(1, 2);
  /* Writes to standard error, which the daemon shares with the command until it is ready. */
  void (*print_warning)(const char *format, ...) G_GNUC_PRINTF(1, 2);
  /* Called in the parent when it starts and stops waiting for the report. May be NULL. */
  void (*set_waiting)(gboolean waits);
  /* Called in the parent with each line of qfs_daemon_progress. May be NULL. */
  void (*print_progress)(const char *format, ...) G_GNUC_PRINTF(1, 2);
} QfsDaemon;

/* Forks the daemon unless `foreground` is set. Returns TRUE in the process that must serve the
 * mount. In the parent, blocks until the daemon has reported the outcome of its startup, then
 * returns FALSE with the exit status in *out_status. A failed fork also returns FALSE. */
gboolean qfs_daemon_start(QfsDaemon *daemon, gboolean foreground, int *out_status);

/* Makes the calling child process receive the signal `number` when `parent` exits. If the parent has
 * already exited, the child exits immediately. */
void qfs_end_with_parent(pid_t parent, int number);

/* Reports that the startup continues, so that systemd waits for another 90 seconds. Unless `line` is
 * NULL, it is logged and a waiting parent prints it. It must not contain a newline. */
void qfs_daemon_progress(QfsDaemon *daemon, const char *line);

/* Reports a successful startup and has `text` printed to standard output. In the background, it
 * also redirects standard input, output and error to /dev/null and sends the log to the system
 * log. Returns FALSE if the parent has gone, which means that nobody is waiting for the mount. */
gboolean qfs_daemon_ready(QfsDaemon *daemon, const char *text);

/* Notifies systemd that the daemon has stopped serving and is closing the store. */
void qfs_daemon_ending(const QfsDaemon *daemon);

/* Reports a failed startup. "quorumfs: LINE" is printed to standard error, and a waiting parent
 * exits with `status`. */
void qfs_daemon_failed(QfsDaemon *daemon, int status, const char *line);

/* Returns TRUE if process `pid` is stopped, for example by job control or a debugger. */
gboolean qfs_process_is_stopped(int pid);
