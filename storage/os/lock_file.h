/* lock_file.h - a lock file that gives one process exclusive use of a directory and records its
 * PID.
 *
 * A process that is killed while a disk hangs keeps its locks until the disk responds
 * (process.h). If the caller determines that such a process can no longer touch the
 * protected files, a new lock file replaces the locked one. Apart from this case, only the
 * process that holds the lock may delete the file.
 *
 * Threading: any thread may call these functions.
 * Errors: functions return FALSE and set errno.
 */
#pragma once

#include <glib.h>

/* Callback that returns TRUE if process `pid`, which holds the lock, can no longer access the
 * protected files. */
typedef gboolean (*QfsLockIsAbandoned)(int pid, gconstpointer data);

typedef struct {
  int fd; /* The open, locked file. Closing it releases the lock. */
  /* The lock was taken over from an exiting process, which still holds its other locks. */
  gboolean was_abandoned;
  gboolean is_new; /* The lock file did not exist before. */
  int holder;      /* If the lock was not acquired, the result of qfs_lock_file_holder. */
} QfsLockFile;

/* Acquires the lock file at `path`, creating it if necessary. A file with other hard links is
 * replaced. Does not wait for the holder, except briefly for that of such a file. On failure returns
 * FALSE and sets errno, which is EWOULDBLOCK if another process holds the lock. */
gboolean qfs_lock_file_take(QfsLockFile *out, const char *path, QfsLockIsAbandoned is_abandoned,
                            gconstpointer data);
/* Writes this process's PID into the lock file. On failure returns FALSE and sets errno. */
gboolean qfs_lock_file_sign(const QfsLockFile *file);
/* Returns the PID of the process that holds the lock file at `path`. Returns 0 if there is none, or if
 * the recorded PID belongs to another PID namespace or machine, and so means nothing here. */
int qfs_lock_file_holder(const char *path);
