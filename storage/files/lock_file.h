/* lock_file.h - one process at a time: a file that is locked by who uses what lies beside it, and
 * tells which process that is.
 *
 * A process that was killed while a disk hangs keeps its locks until that disk answers (exiting_process.h).
 * Where the caller finds that this is no matter here, a new file takes the place of the locked one.
 *
 * Any thread. The file is never deleted but by who has it, or to give way.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* that process, which has it, does nothing here any more */
typedef gboolean (*QfsLockIsLeft)(int pid, gconstpointer data);

typedef struct {
  int fd;            /* open and locked; closing it gives the lock back */
  gboolean was_left; /* a process that is dying had it, and still has what else it locked */
  gboolean is_new;   /* there was no file */
  int holder;        /* not taken: who has it; 0: it is not known */
} QfsLockFile;

/* FALSE: errno, which is EWOULDBLOCK where somebody has it. */
gboolean qfs_lock_file_take(QfsLockFile *out, const char *path, QfsLockIsLeft is_left,
                            gconstpointer data);
/* Writes down that it is this process's. FALSE: errno. */
gboolean qfs_lock_file_sign(const QfsLockFile *file);

G_END_DECLS
