/* open.c - create, open, release: how a file's handle comes to be and what it owes (fs/file/handle.h).
 */
#include "fs/file/page_cache.h"
#include "fs/file/readers_and_truncation.h"
#include "fs/inode/access.h"
#include "fs/inode/atime.h"
#include "fs/inode/links.h"
#include "fs/inode/unlinked.h"
#include "fs/multihost/validity.h"
#include "fs/ops/control.h"
#include "fs/ops/lock.h"

#include <fcntl.h>
#include <string.h>

/* So long the kernel keeps the attributes of a file that is not published yet. open(2) looks at
 * them once more after CREATE, and would ask by a request of its own. */
#define WHILE_OPENING_S 0.001

/* --- answers --- */

void qfs_reply_open(QfsCall *call, QfsHandle *handle) {
  QfsFs *fs = call->fs;
  call->fi.fh = (guint64)(gsize)handle;
  if (!qfs_call_claim(call)) {
    qfs_handle_close(fs, handle, TRUE);
    qfs_call_end_late(call);
    return;
  }
  /* Once the kernel has it, its RELEASE may free it: not touched after a success. */
  if (fuse_reply_open(call->req, &call->fi) != 0)
    qfs_handle_close(fs, handle, TRUE);
  qfs_call_end(call);
}

static void reply_create(QfsCall *call, QfsHandle *handle, const struct fuse_entry_param *entry) {
  QfsFs *fs = call->fs;
  call->fi.fh = (guint64)(gsize)handle;
  gboolean claimed = qfs_call_claim(call);
  if (!claimed || fuse_reply_create(call->req, entry, &call->fi) != 0) {
    qfs_handle_close(fs, handle, TRUE);
    qfs_inode_forget(fs, entry->ino, 1);
  }
  if (claimed)
    qfs_call_end(call);
  else
    qfs_call_end_late(call);
}

/* OPEN and CREATE of an existing file end alike. Lock held, released. */
static void answer_unlock(QfsCall *call, QfsHandle *handle) {
  QfsFs *fs = call->fs;
  handle->thread = call->thread;
  if (fs->is_shared) /* flush.c; a hot get has no time for it */
    call->fi.noflush = handle->cached;
  struct fuse_entry_param entry;
  gboolean create = call->dir != NULL;
  gboolean ok = !create || qfs_inode_entry_locked(fs, call->inode, &entry);
  if (create && ok && call->inode->pending && !fs->is_shared)
    entry.attr_timeout = WHILE_OPENING_S;
  /* The kernel sets the size to 0 a moment before it takes it for outdated: others' stat(2) would
   * find an empty file. */
  const gboolean empties = !create && handle->truncates && call->inode->told != 0;
  if (empties)
    call->inode->told = 0;
  g_mutex_unlock(&fs->lock);
  if (empties)
    qfs_notify_void_size(fs->notify, call->inode->ino);
  if (!ok) {
    qfs_handle_close(fs, handle, TRUE);
    qfs_call_reply_errno(call, ESTALE);
  } else if (create) {
    reply_create(call, handle, &entry);
  } else {
    qfs_reply_open(call, handle);
  }
}

/* --- open --- */

static void run_open(QfsCall *call);

static void open_record_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  if (request->status == QFS_OK) {
    g_mutex_lock(&fs->lock);
    qfs_inode_learn_locked(fs, inode, request->record, QFS_KNOWN_ALL, call->generation);
    qfs_inode_trust_locked(inode, call->validity);
    g_mutex_unlock(&fs->lock);
    run_open(call);
    return;
  }
  if (request->status != QFS_NOT_FOUND) {
    qfs_call_reply_status(call, "open", request->status);
    return;
  }
  g_mutex_lock(&fs->lock);
  gboolean moved =
      inode->blocked > 0 || inode->key == NULL || strcmp(inode->key, request->key) != 0;
  g_mutex_unlock(&fs->lock);
  if (moved && call->attempts++ < 8) {
    call->got = FALSE;
    run_open(call);
  } else {
    qfs_call_reply_errno(call, ESTALE); /* the kernel looks the name up again */
  }
}

/* The engine's answer makes the record current; asked once, and again if it became doubtful. */
static gboolean get_first_unlock(QfsCall *call) {
  QfsInode *inode = call->inode;
  if (inode->pending || inode->key == NULL || (call->got && inode->known == QFS_KNOWN_ALL))
    return FALSE;
  if (call->got && call->attempts++ >= 8)
    return FALSE;
  call->got = TRUE;
  call->validity = qfs_engine_validity(call->fs->engine);
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, inode->key, NULL, NULL);
  g_mutex_unlock(&call->fs->lock);
  qfs_call_submit(call, request, open_record_done);
  return TRUE;
}

static void truncated(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  g_mutex_lock(&fs->lock);
  qfs_inode_mutated_locked(fs, inode, request, call->generation);
  GSList *pins = qfs_inode_renew_pins_locked(fs, inode, 0, NULL);
  GSList *woken = qfs_inode_wake_locked(inode);
  g_mutex_unlock(&fs->lock);
  qfs_fs_drop_pins(fs, pins);
  qfs_calls_run(woken);
  if (request->status != QFS_OK) {
    qfs_call_reply_status(call, "truncation", request->status);
    return;
  }
  call->fi.flags &= ~O_TRUNC;
  call->has_truncated = TRUE;
  run_open(call);
}

/* Who may read by the same descriptor truncates at once. */
static gboolean truncate_first_unlock(QfsCall *call) {
  QfsInode *inode = call->inode;
  if ((call->fi.flags & O_TRUNC) == 0 || inode->key == NULL)
    return FALSE;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, inode->key, NULL, NULL);
  request->data = g_bytes_new_static("", 0);
  request->flags = QFS_WRITE_REPLACE;
  if (call->uid == 0)
    request->flags |= QFS_WRITE_KEEP_SETID;
  qfs_pages_cut_begins_locked(call, 0);
  qfs_call_submit_mutation_unlock(call, inode, request, truncated);
  return TRUE;
}

static void park_open_unlock(QfsCall *call) {
  qfs_call_park_locked(call, call->inode, QFS_OPEN_WAIT_US);
  g_mutex_unlock(&call->fs->lock);
}

/* There is nothing to cache, and who waits for what will be appended reads that better past the
 * cache. */
static gboolean is_empty_locked(const QfsInode *inode) {
  return inode->record != NULL && inode->record->attr.size == 0;
}

/* Past the page cache where that is wished, or somebody writes past it, or the inode is a former
 * one, as its writers are handles of another (fs/inode/unlinked.h O2): if the kernel interrupts a read(2)
 * between its look at the page and that at the size, the write may fall in between (fs/file/page_cache.h). No
 * `>` waits for such a reader: its version is pinned. */
static void open_reader_unlock(QfsCall *call) {
  QfsInode *inode = call->inode;
  if (qfs_meeting_waits_locked(call)) {
    park_open_unlock(call);
    return;
  }
  gboolean direct = qfs_inode_is_contended_locked(inode) || (call->fi.flags & O_DIRECT) != 0 ||
                    qfs_inode_has_direct_writer_locked(inode) || is_empty_locked(inode) ||
                    inode->key == NULL ||
                    (call->fs->is_shared && !qfs_coherence_may_cache_locked(call->fs, inode));
  /* Who gets a version pinned needs its bytes. */
  if ((direct || !qfs_inode_is_trusted_locked(call->fs, inode)) && get_first_unlock(call))
    return;
  QfsRecord *whole;
  qfs_meeting_whole_locked(inode, &whole);
  if (direct && qfs_call_pin_first_unlock(call, whole))
    return;
  QfsHandle *handle = qfs_handle_new_locked(call->fs, inode, QFS_HANDLE_READER, call->fi.flags);
  handle->cached = !direct;
  call->fi.direct_io = direct;
  call->fi.keep_cache = 1;
  call->fi.noflush = 1;
  if (direct) {
    handle->pinned = TRUE;
    handle->pin = g_steal_pointer(&call->pin);
    handle->pin_until_us = handle->active_us + QFS_PIN_US;
  }
  /* A READ makes the kernel ask for attributes again by itself. Nobody tells it to: that would void
   * an answer about the size that is on its way, and a reader that needs it, for another one is
   * truncating, would find nothing. */
  qfs_atime_note_locked(call->fs, inode, call->fi.flags);
  answer_unlock(call, handle);
}

/* Where the kernel would put an append into its pages may not be where it goes. A shared
 * store: fs/multihost/validity.h K5. */
static gboolean bypasses_cache(const QfsCall *call) {
  return call->fs->is_shared ||
         ((call->fi.flags & O_APPEND) != 0 && (call->fi.flags & O_ACCMODE) != O_RDONLY);
}

static void open_writer_unlock(QfsCall *call) {
  QfsInode *inode = call->inode;
  gboolean truncates = (call->fi.flags & O_TRUNC) != 0;
  if (truncates && qfs_meeting_waits_locked(call)) {
    park_open_unlock(call);
    return;
  }
  if (truncates && inode->known == QFS_KNOWN_NOTHING && get_first_unlock(call))
    return;
  if (truncates && inode->record != NULL && inode->record->timestamp == G_MAXUINT64) {
    g_mutex_unlock(&call->fs->lock); /* without a write nobody would be told */
    qfs_call_reply_status(call, "truncation", QFS_OVERFLOW);
    return;
  }
  QfsHandle *handle = qfs_handle_new_locked(call->fs, inode, QFS_HANDLE_WRITER, call->fi.flags);
  handle->truncates = handle->replacing = truncates;
  qfs_handle_set_owes_locked(call->fs, handle, truncates);
  handle->emptied_ns = truncates ? qfs_fs_now_ns() : 0;
  handle->keeps_setid = call->uid == 0;
  handle->follows = call->follows;
  if (truncates && inode->pending)
    inode->attr.mtime_ns = inode->attr.ctime_ns = qfs_fs_now_ns();
  if (truncates && !call->follows) /* else the kernel empties the former inode */
    qfs_pages_truncating_open_locked(handle);
  call->fi.direct_io = 1;
  call->fi.keep_cache = 1;
  call->fi.noflush = 1;
  answer_unlock(call, handle);
}

static void open_both_unlock(QfsCall *call) {
  if (truncate_first_unlock(call) || get_first_unlock(call))
    return;
  QfsHandle *handle = qfs_handle_new_locked(
      call->fs, call->inode,
      (call->fi.flags & O_ACCMODE) == O_RDONLY ? QFS_HANDLE_READER : QFS_HANDLE_BOTH,
      call->fi.flags);
  handle->is_opening = call->has_truncated;
  handle->cached = !bypasses_cache(call);
  call->fi.direct_io = !handle->cached;
  call->fi.keep_cache = 1;
  answer_unlock(call, handle);
}

static void run_open(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  int access = call->fi.flags & O_ACCMODE;
  gboolean truncates = (call->fi.flags & O_TRUNC) != 0;
  if ((access != O_RDONLY || truncates) && !qfs_fs_may_write(fs)) {
    qfs_call_reply_status(call, "open for writing", QFS_NO_QUORUM);
    return;
  }
  g_mutex_lock(&fs->lock);
  if (call->waited) {
    g_mutex_unlock(&fs->lock);
    qfs_meeting_look(call);
    g_mutex_lock(&fs->lock);
  }
  /* for a value instead of none */
  if (access == O_RDWR && !truncates && !call->cuts && qfs_meeting_waits_locked(call)) {
    park_open_unlock(call);
    return;
  }
  const QfsPublish publish = truncates ? QFS_PUBLISH_ALL : QFS_PUBLISH_CREATION;
  const gboolean is_both = access != O_WRONLY && (access != O_RDONLY || truncates);
  if (qfs_call_settle_first_unlock(call, inode, is_both ? publish : QFS_PUBLISH_NOTHING))
    return;
  /* the answer to CREATE tells the size */
  if (call->dir != NULL && qfs_pages_call_waits_locked(call, inode)) {
    g_mutex_unlock(&fs->lock);
    return;
  }
  /* fs/inode/unlinked.h O2 */
  if (access == O_WRONLY && truncates && inode->key == NULL && qfs_meeting_waits_locked(call)) {
    park_open_unlock(call);
    return;
  }
  if (access == O_WRONLY && qfs_former_follow_unlock(call))
    return;
  if (inode->key == NULL &&
      (access != O_RDONLY || inode->known != QFS_KNOWN_ALL)) { /* fs/inode/unlinked.h */
    qfs_former_missed_locked(fs, inode);
    g_mutex_unlock(&fs->lock);
    qfs_call_reply_errno(call, ESTALE);
  } else if (access == O_WRONLY) {
    open_writer_unlock(call);
  } else if (is_both) {
    open_both_unlock(call);
  } else {
    open_reader_unlock(call);
  }
}

static void op_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi) {
  QfsCall *call = qfs_call_new(req, run_open);
  call->inode = qfs_inode_get(call->fs, ino);
  call->fi = *fi;
  call->got = call->fs->is_shared;         /* fs/multihost/validity.h K1 */
  if ((fi->flags & O_ACCMODE) == O_WRONLY) /* its writes are puts */
    call->operation = QFS_OPERATION_NONE;
  if (call->inode == NULL)
    qfs_call_reply_errno(call, ESTALE);
  else if (call->inode->control)
    qfs_control_open_call(call);
  else if (fi->flags & O_TRUNC)
    qfs_call_start_change(call, qfs_coherence_run);
  else
    qfs_coherence_run(call);
}

/* --- create --- */

static void run_create(QfsCall *call);

/* A new file by a write-only handle without O_EXCL: it is published with its first write, so that
 * nobody reads it empty. Lock held, released. */
static void create_pending_unlock(QfsCall *call, const char *key, guint64 number) {
  QfsFs *fs = call->fs;
  if (number == 0) {
    g_mutex_unlock(&fs->lock);
    qfs_call_reply_status(call, "create", QFS_NO_QUORUM);
    return;
  }
  QfsInode *inode = qfs_inode_new_pending_locked(fs, call->dir, key, number, &call->attr);
  qfs_creation_publish_later_locked(fs);
  inode->shared.creator_gid = call->gid;
  inode->xattrs = g_steal_pointer(&call->xattrs);
  QfsHandle *handle = qfs_handle_new_locked(fs, inode, QFS_HANDLE_WRITER, call->fi.flags);
  qfs_handle_set_owes_locked(fs, handle, TRUE);
  handle->truncates = handle->replacing = (call->fi.flags & O_TRUNC) != 0;
  handle->emptied_ns = handle->truncates ? qfs_fs_now_ns() : 0;
  call->inode = inode; /* the call has the first reference */
  call->fi.direct_io = 1;
  call->fi.keep_cache = 1;
  call->fi.noflush = 1;
  /* Now, not when it is published: after this answer the kernel asks for the directory's times
   * again. */
  qfs_inode_touch_dir_locked(fs, call->dir, call->attr.btime_ns);
  answer_unlock(call, handle);
}

/* Other hosts may make and remove the name any number of times between two requests. */
static gboolean may_create_again(QfsCall *call) {
  return call->fs->is_shared ? !g_atomic_int_get(&call->answered) : call->attempts++ < 8;
}

static void create_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  if (request->status == QFS_EXISTS && (call->fi.flags & O_EXCL) == 0 && may_create_again(call)) {
    call->got = TRUE; /* somebody was faster: open that */
    run_create(call);
    return;
  }
  if (request->status != QFS_OK) {
    qfs_call_reply_status(call, "create", request->status);
    return;
  }
  g_mutex_lock(&fs->lock);
  qfs_inode_touch_dir_locked(fs, call->dir, request->now_ns);
  call->inode =
      qfs_inode_of_record_locked(fs, request->record, QFS_KNOWN_ALL, call->generation, TRUE);
  int access = call->fi.flags & O_ACCMODE;
  QfsHandleKind kind = access == O_RDONLY   ? QFS_HANDLE_READER
                       : access == O_WRONLY ? QFS_HANDLE_WRITER
                                            : QFS_HANDLE_BOTH;
  QfsHandle *handle = qfs_handle_new_locked(fs, call->inode, kind, call->fi.flags);
  handle->cached = kind != QFS_HANDLE_WRITER && !bypasses_cache(call);
  call->fi.direct_io = !handle->cached;
  call->fi.keep_cache = 1;
  call->fi.noflush = kind != QFS_HANDLE_BOTH;
  answer_unlock(call, handle);
}

/* The kernel checks no permission of a file that it takes for new. After ESTALE it finds the file
 * that another host has made, and checks. */
static gboolean needs_check(const QfsCall *call, const QfsRecord *found) {
  const QfsCaller caller = {.uid = call->uid, .gid = call->gid};
  return call->fs->is_shared && call->uid != 0 &&
         (call->uid != found->attr.uid || !qfs_permits(found, &caller, R_OK | W_OK));
}

static void create_found(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  if (request->status == QFS_NOT_FOUND && may_create_again(call)) {
    call->got = FALSE; /* gone again */
    run_create(call);
    return;
  }
  if (request->status != QFS_OK) {
    qfs_call_reply_status(call, "create", request->status);
    return;
  }
  g_mutex_lock(&fs->lock);
  if (qfs_names_outran_locked(fs, request->key, request->record) && call->attempts++ < 8) {
    g_mutex_unlock(&fs->lock);
    run_create(call);
    return;
  }
  call->inode = qfs_names_inode_locked(fs, request, call->generation, TRUE);
  gboolean file = S_ISREG(call->inode->mode) && !needs_check(call, request->record);
  g_mutex_unlock(&fs->lock);
  call->run = run_open;
  if (file)
    run_open(call);
  else
    qfs_call_reply_errno(call, qfs_inode_is_dir(call->inode) ? EISDIR : ESTALE);
}

static void create_in_engine(QfsCall *call, char *key) {
  QfsRequest *request =
      qfs_request_new(call->got ? QFS_REQUEST_GET : QFS_REQUEST_CREATE, NULL, NULL, NULL);
  request->key = key;
  if (call->got) {
    qfs_call_submit(call, request, create_found);
    return;
  }
  request->kind = QFS_KIND_VALUE;
  request->attr = call->attr;
  request->xattrs = call->xattrs != NULL ? g_bytes_ref(call->xattrs) : NULL;
  g_mutex_lock(&call->fs->lock);
  qfs_call_submit_mutation_unlock(call, NULL, request, create_done);
}

/* May the first write create the file? It replaces what another host has made meanwhile, which is
 * right only for O_TRUNC. */
static gboolean may_defer(const QfsCall *call) {
  return !call->got && (call->fi.flags & (O_ACCMODE | O_EXCL)) == O_WRONLY &&
         !qfs_fs_is_tight(call->fs) && (!call->fs->is_shared || (call->fi.flags & O_TRUNC) != 0);
}

static void run_create(QfsCall *call) {
  QfsFs *fs = call->fs;
  if (!qfs_fs_may_write(fs)) {
    qfs_call_reply_status(call, "create", QFS_NO_QUORUM);
    return;
  }
  char *key = NULL;
  g_mutex_lock(&fs->lock);
  int error = qfs_inode_child_key_locked(call->dir, call->name, &key);
  QfsInode *inode = error == 0 ? qfs_inode_by_key_locked(fs, key) : NULL;
  if (inode != NULL && inode->blocked > 0) {
    qfs_call_park_locked(call, inode, 0);
    g_mutex_unlock(&fs->lock);
    g_free(key);
    return;
  }
  if (error == 0 && inode != NULL && inode->pending) {
    gboolean exclusive = (call->fi.flags & O_EXCL) != 0;
    if (!exclusive)
      call->inode = qfs_inode_ref_locked(inode);
    g_mutex_unlock(&fs->lock);
    g_free(key);
    call->run = run_open;
    if (exclusive)
      qfs_call_reply_errno(call, EEXIST);
    else
      run_open(call);
    return;
  }
  if (error != 0) {
    g_mutex_unlock(&fs->lock);
    qfs_call_reply_errno(call, error);
    return;
  }
  if (call->attr.btime_ns == 0) {
    mode_t mode = call->attr.mode;
    call->xattrs = qfs_inode_child_xattrs_locked(call->dir, call->umask, &mode);
    qfs_inode_child_attr_locked(fs, call->dir, mode, call->uid, call->gid, &call->attr);
  }
  const gboolean defers = inode == NULL && may_defer(call);
  const guint64 number = defers ? qfs_engine_number(fs->engine) : 0;
  if (defers && (number != 0 || !fs->is_shared)) {
    create_pending_unlock(call, key, number);
    g_free(key);
    return;
  }
  g_mutex_unlock(&fs->lock);
  if (inode != NULL && !fs->is_shared && (call->fi.flags & O_EXCL) == 0)
    call->got = TRUE; /* known to exist */
  create_in_engine(call, key);
}

static void op_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                      struct fuse_file_info *fi) {
  QfsCall *call = qfs_call_new(req, run_create);
  call->dir = qfs_inode_get(call->fs, parent);
  call->name = g_strdup(name);
  call->fi = *fi;
  call->attr.mode = S_IFREG | (mode & 07777);
  if (call->dir == NULL)
    qfs_call_reply_errno(call, ESTALE);
  else
    qfs_call_start_change(call, run_create);
}

/* --- release --- */

static void op_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi) {
  QfsFs *fs = fuse_req_userdata(req);
  if (fs->is_shared)
    qfs_locks_release(fs, qfs_handle_of(fi));
  qfs_handle_close(fs, qfs_handle_of(fi), FALSE);
  fuse_reply_err(req, 0);
}

void qfs_ops_open_init(struct fuse_lowlevel_ops *ops) {
  ops->create = op_create;
  ops->open = op_open;
  ops->release = op_release;
}
