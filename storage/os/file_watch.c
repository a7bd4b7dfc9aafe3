/* file_watch.c - compares the database file's identity, size and modification time with their
 * last known values.
 *
 * The counter `turn` works like a sequence lock. It is odd while the writer is changing the
 * file, and a checking thread reads it before and after it examines the file.
 */
#include "storage/os/file_watch.h"
#include "storage/os/replica_error.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

typedef struct {
  guint64 device, inode;
  gint64 size; /* -1 if the writer could not examine the file after its last change. */
  gint64 changed_s, changed_ns;
} Stamp;

struct QfsFileWatch {
  gatomicrefcount refs;
  char *path;
  /* O_PATH descriptor of the database file, or -1 if it could not be opened. Closing such a
   * descriptor does not release SQLite's locks. Constant. */
  int fd;
  gboolean is_there;   /* The file existed when the watch was created. Constant. */
  int index_fd;        /* O_PATH descriptor of the WAL index, or -1. Constant. */
  int log_fd;          /* O_PATH descriptor of the WAL, or -1. Constant. */
  gint64 index_size;   /* Greatest size of the WAL index seen so far. Atomic. */
  gint64 path_us;      /* Time at which the path was last resolved. Atomic. */
  guint turn;          /* Odd while the writer is changing the file. Atomic. */
  gboolean has_failed; /* The writer has failed. Atomic. */
  gboolean has_read;   /* The writer has used the WAL index since its last check. Writer only. */
  pthread_mutex_t lock;
  Stamp stamp; /* Last known state of the file. Protected by `lock`. */
};

static Stamp stamp_of(const struct stat *st) {
  return (Stamp){.device = st->st_dev,
                 .inode = st->st_ino,
                 .size = st->st_size,
                 .changed_s = st->st_mtim.tv_sec,
                 .changed_ns = st->st_mtim.tv_nsec};
}

static gboolean take_stamp(const char *path, Stamp *out) {
  struct stat st;
  if (stat(path, &st) != 0)
    return FALSE;
  *out = stamp_of(&st);
  return TRUE;
}

/* Returns the monotonic time from a very cheap clock that may lag by a few milliseconds. */
static gint64 coarse_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  return now.tv_sec * G_USEC_PER_SEC + now.tv_nsec / 1000;
}

QfsFileWatch *qfs_file_watch_new(const char *path) {
  QfsFileWatch *watch = g_new0(QfsFileWatch, 1);
  g_atomic_ref_count_init(&watch->refs);
  watch->path = g_strdup(path);
  watch->fd = open(path, O_PATH | O_CLOEXEC);
  g_autofree char *index = g_strconcat(path, "-shm", NULL);
  watch->index_fd = open(index, O_PATH | O_CLOEXEC);
  g_autofree char *log = g_strconcat(path, "-wal", NULL);
  watch->log_fd = open(log, O_PATH | O_CLOEXEC);
  pthread_mutex_init(&watch->lock, NULL);
  watch->is_there = take_stamp(path, &watch->stamp);
  qfs_file_watch_is_index_truncated(watch); /* Records the initial size of the WAL index. */
  return watch;
}

QfsFileWatch *qfs_file_watch_ref(QfsFileWatch *watch) {
  g_atomic_ref_count_inc(&watch->refs);
  return watch;
}

void qfs_file_watch_unref(QfsFileWatch *watch) {
  if (watch == NULL || !g_atomic_ref_count_dec(&watch->refs))
    return;
  pthread_mutex_destroy(&watch->lock);
  if (watch->fd >= 0)
    close(watch->fd);
  if (watch->index_fd >= 0)
    close(watch->index_fd);
  if (watch->log_fd >= 0)
    close(watch->log_fd);
  g_free(watch->path);
  g_free(watch);
}

void qfs_file_watch_begin(QfsFileWatch *watch) {
  __atomic_add_fetch(&watch->turn, 1, __ATOMIC_SEQ_CST);
}

void qfs_file_watch_end(QfsFileWatch *watch) {
  Stamp stamp;
  const gboolean is_known = watch->is_there && take_stamp(watch->path, &stamp);
  pthread_mutex_lock(&watch->lock);
  /* If another file has taken over the path, keep the old state so that the replacement is
   * detected. */
  if (!is_known)
    watch->stamp.size = -1;
  else if (stamp.device == watch->stamp.device && stamp.inode == watch->stamp.inode)
    watch->stamp = stamp;
  pthread_mutex_unlock(&watch->lock);
  __atomic_add_fetch(&watch->turn, 1, __ATOMIC_SEQ_CST);
}

/* Reports what another program has done to the files. That damages the replica, unless the database
 * was only moved, or its disk has failed and was unmounted, which leaves no usable descriptor. */
static gboolean fail(const QfsFileWatch *watch, QfsCause cause, const char *message,
                     GError **error) {
  struct stat st;
  const gboolean may_be_intact =
      (watch->fd >= 0 && fstat(watch->fd, &st) != 0) || qfs_file_watch_is_moved(watch, NULL);
  return qfs_replica_fail(error, may_be_intact ? QFS_REPLICA_ERROR_IO : QFS_REPLICA_ERROR_CORRUPT,
                          cause, "%s", message);
}

/* Compares the file state `found` with the last known state, and fails if another program made a
 * change. The caller must have read the counter `turn` before it obtained `found`. */
static gboolean compare(QfsFileWatch *watch, guint turn, const Stamp *found, GError **error) {
  pthread_mutex_lock(&watch->lock);
  const Stamp known = watch->stamp;
  pthread_mutex_unlock(&watch->lock);
  if (found->device != known.device || found->inode != known.inode)
    return fail(watch, QFS_CAUSE(REPLACED), "the database file was replaced by another file",
                error);
  if (known.size < 0)
    return qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, QFS_CAUSE(OTHER),
                            "cannot examine the database file after a change");
  const gboolean moving = turn % 2 != 0 || turn != __atomic_load_n(&watch->turn, __ATOMIC_SEQ_CST);
  if (!moving && (found->size != known.size || found->changed_s != known.changed_s ||
                  found->changed_ns != known.changed_ns))
    return fail(watch, QFS_CAUSE(MODIFIED), "another program modified the database file", error);
  return TRUE;
}

gboolean qfs_file_watch_is_index_truncated(QfsFileWatch *watch) {
  /* Load the known size before calling fstat, because the WAL index may grow concurrently. */
  gint64 known = __atomic_load_n(&watch->index_size, __ATOMIC_SEQ_CST);
  struct stat st;
  if (watch->index_fd < 0 || fstat(watch->index_fd, &st) != 0)
    return FALSE;
  if (st.st_size < known)
    return TRUE;
  while (st.st_size > known &&
         !__atomic_compare_exchange_n(&watch->index_size, &known, st.st_size, FALSE,
                                      __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST))
    ;
  return FALSE;
}

gboolean qfs_file_watch_is_log_truncated(const QfsFileWatch *watch, gint64 bytes) {
  struct stat st;
  return watch->log_fd >= 0 && fstat(watch->log_fd, &st) == 0 && st.st_size < bytes;
}

/* A deleted WAL is no damage: it is still open, so closing the replica saves its content. */
static gboolean check_log(const QfsFileWatch *watch, GError **error) {
  struct stat st;
  return watch->log_fd < 0 || fstat(watch->log_fd, &st) != 0 || st.st_nlink != 0 ||
         qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, QFS_CAUSE(OTHER),
                          "another program deleted the write-ahead log");
}

static gboolean check_index(QfsFileWatch *watch, GError **error) {
  return !qfs_file_watch_is_index_truncated(watch) ||
         fail(watch, QFS_CAUSE(MODIFIED), QFS_FILE_WATCH_INDEX_TRUNCATED, error);
}

gboolean qfs_file_watch_check(QfsFileWatch *watch, GError **error) {
  if (watch == NULL || !watch->is_there)
    return TRUE;
  if (!check_index(watch, error))
    return FALSE;
  __atomic_store_n(&watch->path_us, coarse_us(), __ATOMIC_RELAXED);
  const guint turn = __atomic_load_n(&watch->turn, __ATOMIC_SEQ_CST);
  Stamp now;
  if (take_stamp(watch->path, &now))
    return compare(watch, turn, &now, error) && check_log(watch, error);
  if (errno == ENOENT)
    return fail(watch, QFS_CAUSE(DELETED), "the database file was deleted", error);
  return qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                          "cannot examine the database file: %s", g_strerror(errno));
}

gboolean qfs_file_is_at(const QfsFileId *file, const char *path) {
  struct stat st;
  return stat(path, &st) == 0 && st.st_dev == file->device && st.st_ino == file->inode;
}

gboolean qfs_file_watch_is_moved(const QfsFileWatch *watch, QfsFileId *out_file) {
  struct stat st;
  if (watch == NULL || watch->fd < 0 || fstat(watch->fd, &st) != 0 || st.st_nlink == 0)
    return FALSE;
  const QfsFileId file = {.device = st.st_dev, .inode = st.st_ino};
  if (qfs_file_is_at(&file, watch->path))
    return FALSE;
  if (out_file != NULL)
    *out_file = file;
  return TRUE;
}

static gboolean quick_check(QfsFileWatch *watch, gboolean at_index, GError **error) {
  if (!watch->is_there)
    return TRUE;
  const gint64 since_us = coarse_us() - __atomic_load_n(&watch->path_us, __ATOMIC_RELAXED);
  const guint turn = __atomic_load_n(&watch->turn, __ATOMIC_SEQ_CST);
  struct stat st;
  if (watch->fd < 0 || since_us >= QFS_FILE_WATCH_PATH_US || fstat(watch->fd, &st) != 0 ||
      st.st_nlink == 0)
    return qfs_file_watch_check(watch, error);
  const Stamp now = stamp_of(&st);
  return (!at_index || check_index(watch, error)) && compare(watch, turn, &now, error);
}

gboolean qfs_file_watch_quick_check(QfsFileWatch *watch, GError **error) {
  return watch == NULL || quick_check(watch, TRUE, error);
}

void qfs_file_watch_note_read(QfsFileWatch *watch) {
  watch->has_read = TRUE;
}

gboolean qfs_file_watch_quick_check_as_writer(QfsFileWatch *watch, GError **error) {
  if (watch == NULL)
    return TRUE;
  watch->has_read = !quick_check(watch, watch->has_read, error);
  return !watch->has_read;
}

void qfs_file_watch_note_failure(QfsFileWatch *watch) {
  g_atomic_int_set(&watch->has_failed, TRUE);
}

gboolean qfs_file_watch_has_failed(const QfsFileWatch *watch) {
  return watch != NULL && g_atomic_int_get(&watch->has_failed);
}
