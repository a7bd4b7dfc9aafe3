/* snapshots.c - lookups in .quorumfs/at and .quorumfs/snapshots, and the creation and deletion
 * of named snapshots.
 *
 * at/ has one directory for each automatic snapshot, named after its time. Any other time
 * resolves to a symbolic link to the newest snapshot at or before that time, which may be a
 * named snapshot. The kernel is not allowed to cache any of these names.
 */
#include "fs/file/handle.h"
#include "fs/history/history_private.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

static void ask(QfsCall *call, QfsMomentAction action, QfsCallDone done) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_MOMENTS, call->name, NULL, NULL);
  request->flags = action;
  qfs_call_submit(call, request, done);
}

/* ---- the root directory of a snapshot ---- */

QfsRecord *past_bare_root(const QfsFs *fs, const char *key) {
  QfsRecord *root = qfs_record_new(key);
  root->kind = QFS_KIND_DIRECTORY;
  root->number = QFS_ROOT_NUMBER;
  root->attr = (QfsAttr){.mode = S_IFDIR | 0755, .uid = fs->uid, .gid = fs->gid};
  return root;
}

static void got_root(QfsCall *call, QfsRequest *request) {
  g_autoptr(QfsRecord) bare = past_bare_root(call->fs, "");
  if (request->status == QFS_OK || request->status == QFS_NOT_FOUND)
    past_reply_entry(call, request->moment, request->status == QFS_OK ? request->record : bare,
                     FALSE);
  else if (request->status == QFS_STALE)
    qfs_call_reply_errno(call, ENOENT);
  else
    past_reply_failure(call, request);
}

static void reply_root(QfsCall *call, guint64 moment) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, "", NULL, NULL);
  request->moment = moment;
  call->run = NULL;
  qfs_call_submit(call, request, got_root);
}

/* ---- lookup ---- */

char *past_moment_name(fuse_ino_t dir, const QfsMoment *moment) {
  if (dir == PAST_SNAPSHOTS)
    return g_strdup(moment->name);
  return moment->name == NULL ? qfs_moment_time_text(moment->time_s) : NULL;
}

static void reply_link(QfsCall *call, const QfsMoment *moment) {
  char *target = moment->name != NULL
                     ? g_strconcat("../" QFS_SNAPSHOTS_NAME "/", moment->name, NULL)
                     : qfs_moment_time_text(moment->time_s);
  g_autoptr(QfsRecord) link = qfs_record_new(call->name);
  link->kind = QFS_KIND_SYMLINK;
  link->number = qfs_digest(target, strlen(target));
  link->attr = (QfsAttr){.mode = S_IFLNK | 0777,
                         .uid = geteuid(),
                         .gid = getegid(),
                         .size = strlen(target),
                         .mtime_ns = moment->time_s * G_GINT64_CONSTANT(1000000000)};
  link->attr.ctime_ns = link->attr.mtime_ns;
  qfs_set_bytes(&link->tail, g_bytes_new_take(target, strlen(target)));
  past_reply_entry(call, 0, link, FALSE);
}

static const QfsMoment *automatic_of_time(const GArray *moments, const char *name, gint64 time_s) {
  g_autofree char *exact = qfs_moment_time_text(time_s);
  for (guint i = 0; i < moments->len && strcmp(exact, name) == 0; i++) {
    const QfsMoment *moment = &g_array_index(moments, QfsMoment, i);
    if (moment->name == NULL && moment->time_s == time_s)
      return moment;
  }
  return NULL;
}

static void found_in_at(QfsCall *call, QfsRequest *request) {
  gint64 time_s;
  const QfsMoment *moment;
  if (request->status != QFS_OK)
    past_reply_failure(call, request);
  else if (!qfs_moment_time_parse(call->name, g_get_real_time() / G_USEC_PER_SEC, &time_s))
    qfs_call_reply_errno(call, ENOENT);
  else if ((moment = automatic_of_time(request->moments, call->name, time_s)) != NULL)
    reply_root(call, moment->position);
  else if ((moment = qfs_moments_at(request->moments, time_s)) != NULL)
    reply_link(call, moment);
  else
    qfs_call_reply_errno(call, ENOENT);
}

static void found_in_snapshots(QfsCall *call, QfsRequest *request) {
  const QfsMoment *moment;
  if (request->status != QFS_OK)
    past_reply_failure(call, request);
  else if ((moment = qfs_moments_named(request->moments, call->name)) != NULL)
    reply_root(call, moment->position);
  else
    qfs_call_reply_errno(call, ENOENT);
}

void past_lookup_moment(fuse_req_t req, fuse_ino_t parent, const char *name) {
  QfsCall *call = past_call_new(req, NULL);
  call->name = g_strdup(name);
  ask(call, QFS_MOMENTS_LIST, parent == PAST_AT ? found_in_at : found_in_snapshots);
}

/* ---- creating a named snapshot ---- */

/* The pending changes that a new snapshot must wait for. Some changes are stored after their
 * system call has returned: the truncation of a file that was closed, and the update of a
 * directory's times. A snapshot must include those that are pending when it is requested. */
typedef struct {
  QfsFs *fs;
  GPtrArray *inodes; /* References to the QfsInode objects that still have a pending change. */
} Owed;

static void owed_free(gpointer data) {
  Owed *owed = data;
  for (guint i = 0; i < owed->inodes->len; i++)
    qfs_inode_unref(owed->fs, owed->inodes->pdata[i]);
  g_ptr_array_unref(owed->inodes);
  g_free(owed);
}

static gboolean is_storing(const QfsInode *inode) {
  return inode->blocked > 0 || inode->times_storing;
}

static void find_owed(Owed *owed) {
  GHashTableIter iter;
  gpointer inode;
  qfs_fs_store_dir_times(owed->fs);
  g_mutex_lock(&owed->fs->lock);
  g_hash_table_iter_init(&iter, owed->fs->by_ino);
  while (g_hash_table_iter_next(&iter, NULL, &inode))
    if (is_storing(inode))
      g_ptr_array_add(owed->inodes, qfs_inode_ref_locked(inode));
  g_mutex_unlock(&owed->fs->lock);
}

/* Returns TRUE if all pending changes have been stored. Otherwise, parks the call on an inode
 * that is still being stored and returns FALSE. */
static gboolean has_waited(QfsCall *call, Owed *owed) {
  g_mutex_lock(&call->fs->lock);
  while (owed->inodes->len > 0 && !is_storing(owed->inodes->pdata[owed->inodes->len - 1]))
    qfs_inode_unref_locked(call->fs, g_ptr_array_steal_index(owed->inodes, owed->inodes->len - 1));
  const gboolean is_over = owed->inodes->len == 0;
  if (!is_over)
    qfs_call_park_locked(call, owed->inodes->pdata[owed->inodes->len - 1], 0);
  g_mutex_unlock(&call->fs->lock);
  return is_over;
}

static void made(QfsCall *call, QfsRequest *request) {
  if (request->status == QFS_OK)
    reply_root(call, request->moment);
  else
    past_reply_failure(call, request);
}

/* Waits for pending changes and then creates the snapshot. It waits in two rounds, because
 * storing a file changes the times of its directory. */
static void run_mkdir(QfsCall *call) {
  while (has_waited(call, call->extra)) {
    if (call->attempts++ == 2) {
      ask(call, QFS_MOMENTS_SNAPSHOT, made);
      return;
    }
    find_owed(call->extra);
  }
}

void past_op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode) {
  if (parent != PAST_SNAPSHOTS || !qfs_name_is_valid(name, NULL)) {
    fuse_reply_err(req, parent != PAST_SNAPSHOTS ? EROFS : ENAMETOOLONG);
    return;
  }
  if (!g_utf8_validate(name, -1, NULL)) { /* The name must be representable in status.json. */
    fuse_reply_err(req, EILSEQ);
    return;
  }
  QfsCall *call = past_call_new(req, run_mkdir);
  Owed *owed = call->extra = g_new(Owed, 1);
  *owed = (Owed){call->fs, g_ptr_array_new()};
  call->extra_free = owed_free;
  call->name = g_strdup(name);
  run_mkdir(call);
}

/* ---- deleting a named snapshot ---- */

static void ended(QfsCall *call, QfsRequest *request) {
  if (request->status == QFS_OK)
    qfs_call_reply_errno(call, 0);
  else
    past_reply_failure(call, request);
}

void past_op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name) {
  if (parent != PAST_SNAPSHOTS) {
    fuse_reply_err(req, EROFS);
    return;
  }
  QfsCall *call = past_call_new(req, NULL);
  call->name = g_strdup(name);
  ask(call, QFS_MOMENTS_END_SNAPSHOT, ended);
}
