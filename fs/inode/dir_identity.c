/* dir_identity.c - detects that a request has met the successor of its directory. */
#include "fs/inode/dir_identity.h"
#include "fs/fuse/notify.h"
#include "fs/inode/path.h"

static gboolean is_replaceable(const QfsInode *inode) {
  return inode != NULL && qfs_inode_is_dir(inode) && !inode->control && inode->ino != FUSE_ROOT_ID;
}

static gboolean is_successor_locked(const QfsInode *dir, const QfsRecord *record) {
  return record->number == dir->st_ino &&
         qfs_reported_ino(record) != qfs_inode_reported_ino_locked(dir);
}

static void forget_locked(QfsFs *fs, QfsInode *dir) {
  if (dir->key == NULL)
    return;
  qfs_paths_forget_name_locked(fs, dir->key, TRUE);
  qfs_notify_attr(fs->notify, dir->ino);
  qfs_inode_unname_locked(fs, dir, NULL);
}

/* --- Changes --- */

void qfs_dir_identity_expect_locked(const QfsCall *call, QfsRequest *request) {
  const QfsInode *const inodes[] = {call->dir, call->dir2, call->inode, call->target};
  for (guint i = 0; i < G_N_ELEMENTS(inodes); i++)
    if (is_replaceable(inodes[i]))
      request->change.directories[request->change.n_directories++] =
          (QfsDirectoryId){inodes[i]->st_ino, qfs_inode_reported_ino_locked(inodes[i])};
}

static void forget_replaced(const QfsCall *call, guint64 identity) {
  QFS_LOCK_SCOPE(call->fs);
  QfsInode *const inodes[] = {call->dir, call->dir2, call->inode, call->target};
  for (guint i = 0; i < G_N_ELEMENTS(inodes); i++)
    if (is_replaceable(inodes[i]) && qfs_inode_reported_ino_locked(inodes[i]) == identity)
      forget_locked(call->fs, inodes[i]);
}

/* --- Reads --- */

gboolean qfs_dir_identity_is_certain_locked(const QfsFs *fs, const QfsInode *dir) {
  return !is_replaceable(dir) || (dir->named && !fs->sharing->may_have_changed_locked(fs, dir));
}

/* A GET of the directory, for which the result of `read` waits. */
typedef struct {
  QfsCall *call;
  QfsInode *dir;
  QfsRequest *read;
  QfsRequestDone done;
  guint64 generation;
} Confirmation;

static void confirmed(QfsRequest *get, gpointer data) {
  g_autofree Confirmation *self = data;
  QfsFs *fs = self->call->fs;
  qfs_fs_lock(fs);
  self->read->status = get->status;
  if (get->status == QFS_NOT_FOUND ||
      (get->status == QFS_OK && is_successor_locked(self->dir, get->record))) {
    forget_locked(fs, self->dir);
    self->read->status = QFS_STALE;
  } else if (get->status == QFS_OK && g_strcmp0(get->record->key, self->dir->key) == 0) {
    qfs_inode_learn_locked(fs, self->dir, get->record, QFS_KNOWN_ALL, self->generation);
  }
  qfs_fs_unlock(fs);
  self->done(self->read, self->call);
  qfs_fs_request_end(fs, get);
}

/* Checks the successful `read`. Returns the GET that must confirm it, or NULL. */
static QfsRequest *check_read(QfsCall *call, QfsRequest *read, QfsRequestDone done) {
  QfsFs *fs = call->fs;
  QfsInode *dir = call->inode != NULL ? call->inode : call->dir;
  if (!is_replaceable(dir))
    return NULL;
  QFS_LOCK_SCOPE(fs);
  if (read->type == QFS_REQUEST_GET && dir == call->inode) { /* It has read the directory itself. */
    if (is_successor_locked(dir, read->record)) {
      forget_locked(fs, dir);
      read->status = QFS_STALE;
    }
    return NULL;
  }
  if (qfs_dir_identity_is_certain_locked(fs, dir))
    return NULL;
  const Confirmation self = {call, dir, read, done, fs->generation};
  QfsRequest *get =
      qfs_request_new(QFS_REQUEST_GET, NULL, confirmed, g_memdup2(&self, sizeof self));
  get->get.number = dir->st_ino;
  get->since_us = call->since_us;
  return get;
}

void qfs_dir_identity_check(QfsCall *call, QfsRequest *request, QfsRequestDone done) {
  const gboolean reads = request->type == QFS_REQUEST_GET || request->type == QFS_REQUEST_LIST;
  QfsRequest *get = reads && request->status == QFS_OK ? check_read(call, request, done) : NULL;
  if (request->change.stale_directory != 0)
    forget_replaced(call, request->change.stale_directory);
  if (get != NULL)
    qfs_fs_submit(call->fs, get);
  else
    done(request, call);
}
