/* store_guard.c - implements the thread that recreates a store's lock file and store.conf. Each
 * shared field names the lock that guards it. */
#include "cluster/embedded/runtime/store_guard.h"

#include "cluster/embedded/runtime/thread_exit.h"
#include "storage/os/lock_file.h"
#include "storage/os/plain_file.h"
#include "storage/os/replica_error.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHECK_MS 1000
#define STOP_TIMEOUT_US (2 * G_USEC_PER_SEC)

struct QfsStoreGuard {
  char *dir;
  GThread *thread;
  QfsThreadExit ended;
  GMutex lock;
  GCond wake;
  gboolean quit; /* Guarded by `lock`. */
  char *conf;    /* Text of store.conf. Guarded by `lock`. */
  GError *fault; /* Reason why the missing files cannot be recreated, or NULL. Guarded by `lock`. */
  /* Descriptor of the lock file that replaced a lost one, or -1. Guarded by `lock`. */
  int own_lock;
  /* Device and inode of the lock file that the store holds. Only the thread that checks the
   * files uses these fields. */
  dev_t device;
  ino_t inode;
};

static gboolean never_take_over_lock(int pid, gconstpointer data) {
  (void)pid, (void)data;
  return FALSE;
}

static gboolean has_lock(const QfsStoreGuard *self, const char *path) {
  struct stat st;
  return stat(path, &st) == 0 && st.st_dev == self->device && st.st_ino == self->inode;
}

/* Creates and locks a new lock file. */
static gboolean take_lock(QfsStoreGuard *self, const char *path, GError **error) {
  QfsLockFile file;
  struct stat st;
  if (!qfs_lock_file_take(&file, path, never_take_over_lock, NULL))
    return errno == EWOULDBLOCK
               ? qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, QFS_CAUSE(IN_USE),
                                  "another process has created a store in the same directory")
               : qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                                  "cannot lock %s: %s", path, g_strerror(errno));
  if (!qfs_lock_file_sign(&file) || fstat(file.fd, &st) != 0) {
    const int code = errno;
    close(file.fd);
    return qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(code),
                            "cannot write %s: %s", path, g_strerror(code));
  }
  self->device = st.st_dev;
  self->inode = st.st_ino;
  g_mutex_lock(&self->lock);
  const int previous = self->own_lock;
  self->own_lock = file.fd;
  g_mutex_unlock(&self->lock);
  if (previous >= 0)
    close(previous);
  return TRUE;
}

static gboolean write_conf(QfsStoreGuard *self, GError **error) {
  QfsStoreConf conf = {0};
  g_mutex_lock(&self->lock);
  g_autofree char *text = g_strdup(self->conf);
  g_mutex_unlock(&self->lock);
  g_autoptr(GError) failure = NULL;
  const gboolean ok = qfs_store_conf_from_text(self->dir, text, &conf, &failure) &&
                      qfs_store_conf_write_file(self->dir, &conf, &failure);
  /* GLib has no code for an exceeded quota, but leaves errno. */
  if (g_error_matches(failure, G_FILE_ERROR, G_FILE_ERROR_FAILED) && errno == EDQUOT)
    qfs_replica_fail(error, QFS_REPLICA_ERROR_NO_SPACE, QFS_CAUSE(QUOTA), "%s", failure->message);
  else if (!ok)
    g_propagate_error(error, g_steal_pointer(&failure));
  qfs_store_conf_clear(&conf);
  return ok;
}

/* Recreates the lock file and store.conf if they are missing. Returns NULL if both exist
 * afterwards, or a newly allocated error. */
static GError *restore_files(QfsStoreGuard *self) {
  g_autofree char *conf = g_build_filename(self->dir, "store.conf", NULL),
                  *lock = g_build_filename(self->dir, "lock", NULL);
  const gboolean is_locked = has_lock(self, lock);
  struct stat st;
  if (is_locked && lstat(conf, &st) == 0)
    return NULL;
  GError *fault = NULL;
  if (qfs_directory_check(self->dir, &fault) && (is_locked || take_lock(self, lock, &fault)) &&
      write_conf(self, &fault))
    g_message("store %s: recreated the missing store.conf or lock file", self->dir);
  return fault;
}

static void set_fault(QfsStoreGuard *self, GError *fault) {
  g_mutex_lock(&self->lock);
  const gboolean is_new =
      fault != NULL &&
      (self->fault == NULL || qfs_cause_of(fault).kind != qfs_cause_of(self->fault).kind);
  g_clear_error(&self->fault);
  self->fault = fault;
  g_mutex_unlock(&self->lock);
  if (is_new)
    g_warning("the files in the store's directory are unavailable and cannot be recreated: %s",
              fault->message);
}

static gboolean sleep_until_due(QfsStoreGuard *self) {
  const gint64 until_us = g_get_monotonic_time() + CHECK_MS * 1000;
  g_mutex_lock(&self->lock);
  while (!self->quit && g_cond_wait_until(&self->wake, &self->lock, until_us))
    ;
  const gboolean quit = self->quit;
  g_mutex_unlock(&self->lock);
  return !quit;
}

static gpointer run(gpointer data) {
  QfsStoreGuard *self = data;
  while (sleep_until_due(self))
    set_fault(self, restore_files(self));
  qfs_thread_exit_signal(&self->ended);
  return NULL;
}

QfsStoreGuard *qfs_store_guard_new(const char *dir, int lock_fd, const QfsStoreConf *conf) {
  QfsStoreGuard *self = g_new0(QfsStoreGuard, 1);
  struct stat st = {0};
  fstat(lock_fd, &st);
  self->dir = g_strdup(dir);
  self->own_lock = -1;
  self->device = st.st_dev;
  self->inode = st.st_ino;
  qfs_thread_exit_init(&self->ended);
  g_mutex_init(&self->lock);
  g_cond_init(&self->wake);
  qfs_store_guard_set_conf(self, conf);
  self->thread = g_thread_new("qfs-keeper", run, self);
  return self;
}

void qfs_store_guard_set_conf(QfsStoreGuard *self, const QfsStoreConf *conf) {
  char *text = qfs_store_conf_to_text(self->dir, conf);
  g_mutex_lock(&self->lock);
  g_free(self->conf);
  self->conf = text;
  g_mutex_unlock(&self->lock);
}

GError *qfs_store_guard_fault(QfsStoreGuard *self) {
  g_mutex_lock(&self->lock);
  GError *fault = self->fault != NULL ? g_error_copy(self->fault) : NULL;
  g_mutex_unlock(&self->lock);
  return fault;
}

void qfs_store_guard_free(QfsStoreGuard *self) {
  if (self == NULL)
    return;
  g_mutex_lock(&self->lock);
  self->quit = TRUE;
  const int fd = self->own_lock;
  self->own_lock = -1;
  g_mutex_unlock(&self->lock);
  g_cond_signal(&self->wake);
  const gboolean has_ended =
      qfs_thread_exit_wait(&self->ended, g_get_monotonic_time() + STOP_TIMEOUT_US);
  if (fd >= 0)
    close(fd);
  if (!has_ended) /* The thread is blocked on the disk and will use this memory when it resumes. */
    return;
  g_thread_join(self->thread);
  if (self->own_lock >= 0) /* The thread may have taken a new lock just before it exited. */
    close(self->own_lock);
  qfs_thread_exit_clear(&self->ended);
  g_mutex_clear(&self->lock);
  g_cond_clear(&self->wake);
  g_free(self->conf);
  g_clear_error(&self->fault);
  g_free(self->dir);
  g_free(self);
}
