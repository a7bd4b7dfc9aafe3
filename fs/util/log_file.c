/* log_file.c - the queue of log lines, and the thread that writes them to the log file. */
#include "fs/util/log_file.h"

#include "storage/os/plain_file.h"
#include "storage/os/process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct QfsLogFile {
  char *path;
  int fd; /* Used only by the writing thread. */
  GMutex lock;
  GCond changed;
  /* Queued lines that the writing thread has not taken yet. Protected by `lock`. */
  GString *waiting;
  guint n_waiting; /* Number of log lines in `waiting`. Protected by `lock`. */
  /* Number of dropped log lines that no "messages were dropped" note reports yet. Protected by
   * `lock`. */
  guint missed;
  guint noted;      /* Number of dropped lines that `waiting` reports. Protected by `lock`. */
  gboolean writing; /* The thread is currently writing lines. Protected by `lock`. */
};

static int open_path(const char *path) {
  return open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY | O_NONBLOCK, 0600);
}

QfsLogFile *qfs_log_file_open(const char *path, GError **error) {
  struct stat st;
  const int fd = open_path(path);
  int failure = fd < 0 ? errno : 0;
  if (fd >= 0 && (fstat(fd, &st) != 0 || !(S_ISREG(st.st_mode) || S_ISCHR(st.st_mode)))) {
    failure = EINVAL;
    close(fd);
  }
  if (failure != 0) {
    g_set_error(error, G_FILE_ERROR, g_file_error_from_errno(failure),
                "cannot open log file %s: %s", path,
                failure == EINVAL ? "not a regular file" : g_strerror(failure));
    return NULL;
  }
  QfsLogFile *file = g_new0(QfsLogFile, 1);
  file->path = g_strdup(path);
  file->fd = fd;
  file->waiting = g_string_new(NULL);
  g_mutex_init(&file->lock);
  g_cond_init(&file->changed);
  return file;
}

const char *qfs_log_file_path(const QfsLogFile *file) {
  return file->path;
}

/* Reopens the log file if it was renamed or removed. If no new file can be created, the old one
 * stays in use. */
static void follow_path(QfsLogFile *file) {
  struct stat named, own;
  if (stat(file->path, &named) == 0 && fstat(file->fd, &own) == 0 && named.st_ino == own.st_ino &&
      named.st_dev == own.st_dev)
    return;
  const int fd = open_path(file->path);
  if (fd < 0)
    return;
  close(file->fd);
  file->fd = fd;
}

/* Inserts a note into the queued log text, at byte offset `place` (-1 for the end), which says
 * that `missed` lines were dropped. The caller holds the lock. */
static void note_gap(QfsLogFile *file, gssize place, guint missed) {
  g_autofree char *gap = g_strdup_printf("(%u log messages were dropped here)\n", missed);
  g_string_insert(file->waiting, place, gap);
  file->noted += missed;
}

/* If log lines were dropped and not yet reported, appends a note with their number to the queue.
 * The caller holds the lock. */
static void note_missed(QfsLogFile *file) {
  if (file->missed > 0)
    note_gap(file, -1, file->missed);
  file->missed = 0;
}

static gpointer write_lines(gpointer data) {
  QfsLogFile *file = data;
  g_mutex_lock(&file->lock);
  for (;;) {
    while (file->waiting->len == 0)
      g_cond_wait(&file->changed, &file->lock);
    GString *lines = file->waiting;
    const guint count = file->n_waiting + file->noted;
    file->waiting = g_string_new(NULL);
    file->n_waiting = file->noted = 0;
    file->writing = TRUE;
    g_mutex_unlock(&file->lock);

    follow_path(file);
    const gboolean written = qfs_write_all(file->fd, lines->str, lines->len);
    g_string_free(lines, TRUE);

    g_mutex_lock(&file->lock);
    if (written)
      note_missed(file);
    else if (file->waiting->len > 0)
      note_gap(file, 0, count);
    else
      /* The write failed and nothing else is queued, so report the dropped lines when the next
       * line is logged. */
      file->missed += count;
    file->writing = FALSE;
    g_cond_broadcast(&file->changed);
  }
  return NULL;
}

void qfs_log_file_start(QfsLogFile *file) {
  /* The writing thread blocks all signals, so that other threads receive them. */
  sigset_t all, before;
  g_autofree char *name = g_strdup_printf(QFS_THREAD_NAME_FORMAT, "log", 0);
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  g_thread_unref(g_thread_new(name, write_lines, file));
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}

void qfs_log_file_add(QfsLogFile *file, const char *line) {
  g_mutex_lock(&file->lock);
  if (file->n_waiting < QFS_LOG_FILE_WAITING_MAX) {
    note_missed(file);
    g_string_append_printf(file->waiting, "%s\n", line);
    file->n_waiting++;
    g_cond_broadcast(&file->changed);
  } else {
    file->missed++;
  }
  g_mutex_unlock(&file->lock);
}

void qfs_log_file_flush(QfsLogFile *file, gint64 timeout_us) {
  const gint64 until_us = g_get_monotonic_time() + timeout_us;
  g_mutex_lock(&file->lock);
  while ((file->waiting->len > 0 || file->writing) &&
         g_cond_wait_until(&file->changed, &file->lock, until_us))
    ;
  g_mutex_unlock(&file->lock);
}
