/* read_write.c - the FUSE operations read, write, copy_file_range, fsync and poll.
 *
 * The embedded engine needs no FLUSH handler, because each WRITE stores its data before
 * replying. libfuse replies ENOSYS to the first FLUSH, and the kernel then stops sending it. A
 * multi-host store handles FLUSH in flush.c.
 */
#include "fs/file/page_cache.h"
#include "fs/file/patches.h"
#include "fs/file/value.h"
#include "fs/inode/atime.h"
#include "fs/inode/setid.h"
#include "fs/inode/unlinked.h"
#include "fs/multihost/validity.h"
#include "fs/ops/control.h"
#include "fs/ops/xattr_stored.h"

#include <fcntl.h>
#include <string.h>

#define ATTEMPTS_MAX 16

/* Returns TRUE if the request goes through the page cache. The kernel sets a lock owner only for
 * direct I/O (fs/file/page_cache.h). */
static gboolean is_cached(const QfsCall *call) {
  return call->fi.lock_owner == 0;
}

/* --- READ --- */

static void run_read(QfsCall *call);

/* Returns TRUE if `record`, which may be NULL, has only the attributes of a file whose last bytes
 * are stored inline (QFS_KNOWN_ATTRS). Those bytes would read as zeros. */
static gboolean lacks_inline_data(const QfsRecord *record) {
  return record != NULL && qfs_record_is_dense(record) && g_bytes_get_size(record->tail) == 0 &&
         record->tail_offset < record->attr.size;
}

/* Serves a read from the record alone. This works if the range lies in the file's tail (the last
 * part, which is stored in the record), in the zeros after the tail, or beyond the end of the
 * file. Returns FALSE if part of the range is stored in chunks. *out_data is shorter than `size`
 * only at the end of the file, and is NULL if it would be empty. */
static gboolean read_inline(const QfsRecord *record, guint64 offset, gsize size,
                            GBytes **out_data) {
  guint64 end = record != NULL ? record->attr.size : 0;
  if (offset >= end || size == 0) {
    *out_data = NULL;
    return TRUE;
  }
  if (offset < record->tail_offset)
    return FALSE;
  gsize want = MIN(size, end - offset);
  guint64 have = g_bytes_get_size(record->tail);
  guint64 from = offset - record->tail_offset;
  if (from + want <= have) {
    *out_data = g_bytes_new_from_bytes(record->tail, from, want);
    return TRUE;
  }
  guint8 *bytes = g_malloc0(want);
  if (from < have)
    memcpy(bytes, (const guint8 *)g_bytes_get_data(record->tail, NULL) + from, have - from);
  *out_data = g_bytes_new_take(bytes, want);
  return TRUE;
}

/* Updates the atime when an O_RDWR handle reads. A read-only handle has already done so at its
 * open, but an O_RDWR handle might never read. */
static void note_reading_locked(QfsFs *fs, QfsHandle *handle) {
  if (handle->kind == QFS_HANDLE_BOTH)
    qfs_atime_note_locked(fs, handle->inode, handle->flags);
}

/* Records which version an O_DIRECT read has used, for the ioctl in read_version.h. `record` may
 * be NULL. */
static void note_version_locked(QfsHandle *handle, QfsRecord *record, guint64 offset) {
  if ((handle->flags & O_DIRECT) == 0)
    return;
  if (offset > 0) {
    handle->seen_other_version = handle->seen_other_version || record != handle->seen;
    return;
  }
  qfs_record_unref(handle->seen);
  handle->seen = record != NULL ? qfs_record_ref(record) : NULL;
  handle->seen_other_version = FALSE;
}

/* Replies to a READ with `data`, which is NULL or empty at the end of the file. Releases fs->lock. */
static void reply_data_unlock(QfsCall *call, GBytes *data) {
  gsize len = 0;
  gconstpointer bytes = data != NULL ? g_bytes_get_data(data, &len) : NULL;
  if (!is_cached(call))
    qfs_reader_advance_locked(call->handle, call->offset, len);
  g_mutex_unlock(&call->fs->lock);
  if (!qfs_call_claim(call)) {
    qfs_call_end_late(call);
    return;
  }
  fuse_reply_buf(call->req, bytes, len);
  qfs_call_end(call);
}

static void read_record_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  if (request->status == QFS_OK) {
    g_mutex_lock(&fs->lock);
    qfs_inode_learn_locked(fs, call->inode, request->record, QFS_KNOWN_ALL, call->generation);
    g_mutex_unlock(&fs->lock);
  }
  if (call->attempts++ < ATTEMPTS_MAX &&
      (request->status == QFS_OK || request->status == QFS_NOT_FOUND)) {
    call->got =
        request->status == QFS_NOT_FOUND; /* If the file was deleted, use the cached record. */
    run_read(call);
  } else {
    qfs_call_reply_status(call, "read", request->status == QFS_OK ? QFS_STALE : request->status);
  }
}

static void read_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  if (request->status == QFS_OK) {
    g_mutex_lock(&fs->lock);
    if (!is_cached(call) || !qfs_pages_fill_waits_unlock(call))
      reply_data_unlock(call, request->data);
    return;
  }
  if (request->status != QFS_STALE || call->attempts++ >= ATTEMPTS_MAX) {
    qfs_call_reply_status(call, "read", request->status);
    return;
  }
  /* The value was changed in place during the read, so retry with its newest version. If the value
   * has been replaced and that version is gone, the read fails rather than mix two values. */
  g_mutex_lock(&fs->lock);
  qfs_value_updated_locked(inode, request->record->timestamp + 1);
  if (inode->record != NULL && inode->record->timestamp == request->record->timestamp)
    inode->known = QFS_KNOWN_NOTHING;
  g_mutex_unlock(&fs->lock);
  run_read(call);
}

/* Makes a direct read wait for a truncation that it must see: that of a finished `: > f`, or, at the
 * first read, that of the thread which opened the reader, as in `filter < f > f`. A cached read sees
 * size 0 anyway. Returns TRUE if the call is waiting or has failed. */
static gboolean publish_first(QfsCall *call) {
  const QfsHandle *handle = call->handle;
  if (is_cached(call) || g_atomic_int_get(&call->fs->pending_publications) == 0)
    return FALSE;
  g_mutex_lock(&call->fs->lock);
  if (qfs_inode_publish_is_due_locked(call->inode,
                                      handle->reader == QFS_READER_UNUSED ? handle->thread : 0) &&
      qfs_call_publish_first_unlock(call, call->inode, QFS_PUBLISH_ALL))
    return TRUE;
  g_mutex_unlock(&call->fs->lock);
  return FALSE;
}

/* Serves a READ from `version`, which is NULL for a file that is not stored yet. Releases fs->lock. */
static void read_version_unlock(QfsCall *call, QfsRecord *version) {
  QfsFs *fs = call->fs;
  g_autoptr(QfsRecord) record = version != NULL ? qfs_record_ref(version) : NULL;
  g_autoptr(GBytes) data = NULL;
  if (is_cached(call))
    qfs_pages_fill_locked(call->inode);
  call->handle->is_opening = FALSE;
  note_reading_locked(fs, call->handle);
  note_version_locked(call->handle, record, call->offset);
  g_mutex_unlock(&fs->lock);
  if (lacks_inline_data(record)) { /* The file has vanished before its data was fetched. */
    qfs_call_reply_errno(call, ESTALE);
  } else if (read_inline(record, call->offset, call->size, &data)) {
    g_mutex_lock(&fs->lock);
    reply_data_unlock(call, data);
  } else {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, record->key, NULL, NULL);
    request->record = g_steal_pointer(&record);
    request->offset = call->offset;
    request->length = call->size;
    qfs_call_submit(call, request, read_done);
  }
}

static void run_read(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  const gboolean is_direct_reader = !is_cached(call) && qfs_handle_is_direct_reader(call->handle);
  if (publish_first(call))
    return;
  g_mutex_lock(&fs->lock);
  if (is_cached(call) && qfs_pages_fill_waits_unlock(call))
    return;
  if (is_direct_reader && qfs_reader_keeps_version_locked(call->handle, call->offset)) {
    read_version_unlock(call, call->handle->version);
  } else if (inode->known != QFS_KNOWN_ALL && inode->key == NULL) {
    /* This inode has lost its name, and its data was not preserved (fs/inode/unlinked.h). */
    g_mutex_unlock(&fs->lock);
    qfs_call_reply_errno(call, ESTALE);
  } else if (inode->known != QFS_KNOWN_ALL && !inode->pending && !call->got) {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, inode->key, NULL, NULL);
    request->flags = call->attempts > 0 ? QFS_GET_CONFIRMED : 0;
    g_mutex_unlock(&fs->lock);
    qfs_call_submit(call, request, read_record_done);
  } else if (!is_direct_reader || !qfs_reader_take_version_unlock(call)) {
    read_version_unlock(call, inode->record);
  }
}

/* Fast path for reading a small value that is cached and current, through a handle that is not
 * tied to one version. Replies without a QfsCall or an engine request, or returns FALSE if the
 * fast path does not apply. */
static gboolean read_fast(fuse_req_t req, QfsHandle *handle, size_t size, off_t offset,
                          gboolean fill) {
  QfsFs *fs = fuse_req_userdata(req);
  QfsInode *inode = handle->inode;
  g_mutex_lock(&fs->lock);
  QfsRecord *record = inode->record;
  gboolean fast = (fill || (!qfs_handle_is_direct_reader(handle) &&
                            !qfs_inode_publish_pending_locked(inode))) &&
                  inode->key != NULL && inode->shrinks == NULL && inode->cached_write == NULL &&
                  inode->known == QFS_KNOWN_ALL && record != NULL && record->tail_offset == 0 &&
                  g_bytes_get_size(record->tail) == record->attr.size;
  if (fast) {
    qfs_record_ref(record);
    handle->is_opening = FALSE;
    if (fill)
      qfs_pages_fill_locked(inode);
    note_reading_locked(fs, handle);
    note_version_locked(handle, record, (guint64)offset);
  }
  g_mutex_unlock(&fs->lock);
  if (!fast)
    return FALSE;
  gsize len;
  const char *bytes = g_bytes_get_data(record->tail, &len);
  gsize from = MIN((guint64)offset, len);
  fuse_reply_buf(req, bytes != NULL ? bytes + from : NULL, MIN(size, len - from));
  qfs_record_unref(record);
  qfs_operations_record(qfs_control_operations(fs->control), QFS_OPERATION_READ,
                        qfs_session_request(NULL));
  return TRUE;
}

static void run_multihost_read(QfsCall *call) {
  QfsFs *fs = call->fs;
  g_mutex_lock(&fs->lock);
  const gboolean is_lost = call->inode->multihost.was_locked &&
                           fs->engine->ops->has_lost_lock(fs->engine, call->inode->st_ino);
  g_mutex_unlock(&fs->lock);
  call->run = run_read;
  if (is_lost)
    qfs_call_reply_status(call, "read after the loss of a file lock", QFS_IO);
  else
    run_read(call);
}

/* Starts a READ on a multi-host store. A READ into the page cache need not be confirmed with the
 * store, because the daemon drops stale pages when it learns of another host's change. The pages
 * are recorded as cached beforehand, so that such a change also drops the pages of this READ. */
static void read_multihost(QfsCall *call) {
  if (is_cached(call)) {
    g_mutex_lock(&call->fs->lock);
    qfs_pages_fill_locked(call->inode);
    g_mutex_unlock(&call->fs->lock);
    call->since_us = QFS_SINCE_ANY;
  }
  call->run = run_multihost_read;
  qfs_coherence_run(call);
}

static void op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
                    struct fuse_file_info *fi) {
  QfsHandle *handle = qfs_handle_of(fi);
  const QfsFs *fs = fuse_req_userdata(req);
  if (handle->kind != QFS_HANDLE_CONTROL && !fs->is_multihost &&
      read_fast(req, handle, size, offset, fi->lock_owner == 0))
    return;
  QfsCall *call = qfs_call_new_on_handle(req, run_read, fi);
  call->size = size;
  call->offset = (guint64)offset;
  if (handle->kind == QFS_HANDLE_CONTROL)
    qfs_control_read_call(call);
  else if (fs->is_multihost)
    read_multihost(call);
  else
    run_read(call);
}

/* --- WRITE --- */

static void write_answer(gpointer data) {
  QfsCall *call = data;
  if (!qfs_call_claim(call)) {
    qfs_call_end_late(call);
    return;
  }
  fuse_reply_write(call->req, call->size);
  qfs_call_end(call);
}

/* Updates the daemon's state after a successful WRITE: the count of small writes awaiting
 * compaction, any deferred creation or truncation, and the versions that readers see. */
static void written_locked(QfsCall *call, const QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QfsHandle *handle = call->handle;
  qfs_patches_written_locked(fs->patches, inode, request);
  if (request->flags & QFS_WRITE_REPLACE)
    /* This write has replaced the whole value, so all truncations deferred so far are complete. */
    qfs_inode_clear_publish_pending_locked(fs, inode);
  if (request->flags & QFS_WRITE_CREATE) {
    qfs_inode_clear_publish_pending_locked(fs, inode);
    qfs_inode_end_pending_locked(fs, inode);
  }
  qfs_inode_end_replacing_locked(fs, inode, handle);
  if (handle->lease == QFS_LEASE_NONE && qfs_record_exists(request->record))
    qfs_value_logged_locked(inode, request->record->timestamp);
  if (!handle->truncates && !is_cached(call))
    /* More direct writes are likely, so new readers should bypass the page cache. */
    inode->contended_until_us = g_get_monotonic_time() + QFS_CONTENDED_US;
  if (is_cached(call) && (request->flags & QFS_WRITE_APPEND) && request->offset != call->offset)
    /* The kernel cached the appended data at the wrong offset. */
    qfs_pages_drop_locked(fs, inode, NULL, NULL);
}

static void write_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QfsHandle *handle = call->handle;
  gboolean drop = FALSE;
  g_mutex_lock(&fs->lock);
  mode_t mode = inode->record != NULL ? inode->record->attr.mode : 0;
  qfs_inode_mutated_locked(fs, inode, request, call->generation);
  handle->is_opening = FALSE;
  if (is_cached(call))
    qfs_pages_cached_write_ended_locked(call);
  else
    inode->direct_writes--;
  if (request->status == QFS_OK) {
    written_locked(call, request);
    if (inode->record != NULL && mode != 0 && mode != inode->record->attr.mode)
      qfs_notify_attr(fs->notify, inode->ino); /* The write has cleared the set-id bits. */
  }
  if (call->replacing)
    qfs_handle_set_writer_locked(
        fs, handle, request->status == QFS_OK ? QFS_WRITER_WRITING : QFS_WRITER_FAILED);
  char *orphan = qfs_inode_abandoned_locked(fs, inode);
  GSList *woken = qfs_inode_wake_locked(inode);
  drop = request->status == QFS_OK && !is_cached(call) &&
         qfs_pages_outdated_locked(fs, inode, write_answer, call);
  g_mutex_unlock(&fs->lock);
  qfs_handle_remove_orphan(fs, orphan);
  if (request->status != QFS_OK)
    qfs_call_reply_status(call, "write", request->status);
  else if (!drop)
    write_answer(call);
  qfs_calls_run(woken);
}

/* Builds the engine request for a WRITE from the current state of the handle and the inode. */
static QfsRequest *write_request_locked(QfsCall *call) {
  QfsInode *inode = call->inode;
  QfsHandle *handle = call->handle;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, inode->key, NULL, NULL);
  request->data = g_bytes_ref(call->data);
  request->offset = call->offset;
  gboolean append = (call->fi.flags & O_APPEND) != 0 && !call->fi.writepage;
  if (append)
    /* Append at the end of the stored value, regardless of the kernel's cached size. */
    request->flags |= QFS_WRITE_APPEND;
  if (call->fi.writepage)
    /* Writeback of a mapped page must never extend the file. */
    request->flags |= QFS_WRITE_KEEP_SIZE;
  else if (call->replacing || qfs_inode_publish_pending_locked(inode))
    request->flags |= QFS_WRITE_REPLACE; /* This write also carries out the deferred truncation. */
  if (inode->pending)
    qfs_creation_describe_locked(call->fs, inode, request);
  if (call->fi.writepage || call->uid == 0)
    request->flags |= QFS_WRITE_KEEP_SETID;
  if (handle->flags & (O_SYNC | O_DSYNC))
    request->flags |= QFS_WRITE_DURABLE;
  qfs_patches_allow_locked(call->fs->patches, inode, request);
  return request;
}

/* Returns TRUE if a WRITE must modify the value in place rather than replace it, because the
 * handle's truncation is already stored and the write appends, starts at a nonzero offset or comes
 * after the lease. */
static gboolean adds_to_value_locked(const QfsCall *call) {
  return call->handle->writer == QFS_WRITER_TRUNCATED && !call->fi.writepage &&
         (call->offset != 0 || (call->fi.flags & O_APPEND) ||
          call->handle->lease == QFS_LEASE_NONE);
}

static void run_write(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QfsHandle *handle = call->handle;
  g_mutex_lock(&fs->lock);
  /* Wait for a write that is replacing the whole value, because the next write
   * depends on its outcome. */
  if (handle->writer == QFS_WRITER_COMMITTING ||
      (!call->fi.writepage && qfs_inode_is_committing_locked(inode))) {
    qfs_call_park_locked(call, inode, 0);
    g_mutex_unlock(&fs->lock);
    return;
  }
  if (adds_to_value_locked(call))
    qfs_handle_set_writer_locked(fs, handle, QFS_WRITER_WRITING);
  /* Writeback of a mapped page never replaces the value. */
  const gboolean replaces =
      handle->truncates && handle->writer != QFS_WRITER_WRITING && !call->fi.writepage;
  const gboolean is_in_place = handle->kind == QFS_HANDLE_BOTH && !replaces && !call->fi.writepage;
  if (qfs_call_publish_first_unlock(call, inode,
                                    is_in_place ? QFS_PUBLISH_ALL : QFS_PUBLISH_NOTHING))
    return;
  if (qfs_detached_store_first_unlock(call))
    return;
  if (inode->key == NULL) {
    g_mutex_unlock(&fs->lock);
    qfs_call_reply_errno(call, ESTALE);
    return;
  }
  if (!call->fi.writepage && qfs_setid_clear_first_unlock(call))
    return;
  if ((handle->kind == QFS_HANDLE_WRITER || (fs->is_multihost && !is_cached(call))) &&
      qfs_stored_drop_capability_unlock(call))
    return;
  if (is_cached(call)) {
    qfs_pages_fill_locked(inode);
    qfs_pages_cached_write_locked(call);
  } else {
    inode->direct_writes++;
  }
  if (replaces) {
    qfs_handle_set_writer_locked(fs, handle, QFS_WRITER_COMMITTING);
    call->replacing = TRUE;
    qfs_pages_write_begins_locked(handle);
  }
  qfs_call_submit_mutation_unlock(call, inode, write_request_locked(call), write_done);
}

/* Starts a WRITE of `data`, and takes ownership of it. */
static void start_write(fuse_req_t req, const struct fuse_file_info *fi, guint64 offset,
                        GBytes *data) {
  QfsCall *call = qfs_call_new_on_handle(req, run_write, fi);
  call->size = g_bytes_get_size(data);
  call->offset = offset;
  call->data = data;
  call->from_pages = is_cached(call);
  if (call->handle->kind == QFS_HANDLE_CONTROL)
    qfs_call_start_change(call, qfs_control_write_call);
  else if (call->offset + call->size > QFS_VALUE_MAX)
    qfs_call_reply_errno(call, EFBIG);
  else
    qfs_call_start_change(call, run_write);
}

static void op_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size, off_t offset,
                     struct fuse_file_info *fi) {
  QfsFs *fs = fuse_req_userdata(req);
  if (fi->writepage)
    g_atomic_int_inc(&fs->page_writes);
  start_write(req, fi, (guint64)offset, qfs_session_take_bytes(buf, size));
}

/* --- COPY_FILE_RANGE ---
 *
 * The kernel's own copy moves 128 KiB or less at a time, and on a multi-host store each piece
 * costs a commit and requests to the object store. For the chunks of a large value, the daemon
 * therefore reads up to QFS_MAX_WRITE bytes and serves the rest of the request as a WRITE. In all
 * other cases it replies EOPNOTSUPP, which makes the kernel do the copy.
 */

typedef struct {
  struct fuse_file_info fi;
  guint64 offset;
} CopyTarget;

static void copy_read_done(QfsCall *call, QfsRequest *request) {
  const CopyTarget *target = call->extra;
  if (request->status == QFS_STALE) {
    qfs_call_reply_errno(call, EOPNOTSUPP); /* The kernel's READs will use the newer version. */
  } else if (request->status != QFS_OK) {
    qfs_call_reply_status(call, "read", request->status);
  } else {
    /* The call for the WRITE takes over the duty to reply. */
    if (qfs_call_claim(call))
      start_write(call->req, &target->fi, target->offset, g_steal_pointer(&request->data));
    qfs_call_end(call);
  }
}

static void run_copy(QfsCall *call) {
  const QfsInode *source = call->inode;
  QfsRequest *request = NULL;
  g_mutex_lock(&call->fs->lock);
  /* A file with locks is left to READ, which checks whether a lock was lost. */
  if (source->known == QFS_KNOWN_ALL && source->record != NULL && !source->multihost.was_locked &&
      call->offset < source->record->tail_offset) {
    request = qfs_request_new(QFS_REQUEST_READ, source->record->key, NULL, NULL);
    request->record = qfs_record_ref(source->record);
    request->offset = call->offset;
    request->length = call->size;
    call->handle->is_opening = FALSE;
  }
  g_mutex_unlock(&call->fs->lock);
  if (request != NULL)
    qfs_call_submit(call, request, copy_read_done);
  else
    qfs_call_reply_errno(call, EOPNOTSUPP);
}

static void op_copy_file_range(fuse_req_t req, fuse_ino_t ino, off_t offset,
                               struct fuse_file_info *fi, fuse_ino_t target_ino,
                               off_t target_offset, struct fuse_file_info *target_fi, size_t size,
                               int flags) {
  if (!((const QfsFs *)fuse_req_userdata(req))->is_multihost) {
    fuse_reply_err(req, ENOSYS); /* The kernel does not ask again. */
    return;
  }
  QfsCall *call = qfs_call_new_on_handle(req, run_copy, fi);
  CopyTarget *target = g_new(CopyTarget, 1);
  /* A lock owner marks a WRITE that bypasses the page cache. */
  *target = (CopyTarget){{.fh = target_fi->fh, .lock_owner = 1}, (guint64)target_offset};
  call->extra = target;
  call->extra_free = g_free;
  call->offset = (guint64)offset;
  call->size = MIN(size, QFS_MAX_WRITE);
  if (call->handle->kind == QFS_HANDLE_CONTROL ||
      qfs_handle_of(target_fi)->kind == QFS_HANDLE_CONTROL)
    qfs_call_reply_errno(call, EOPNOTSUPP);
  else
    qfs_coherence_run(call);
}

/* --- FSYNC --- */

static void fsync_done(QfsCall *call, QfsRequest *request) {
  qfs_call_reply_status(call, "fsync", request->status);
}

static void run_fsync(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  g_mutex_lock(&fs->lock);
  if (call->failure == QFS_OK)
    call->failure = call->handle->expiry_failure;
  if (qfs_call_publish_first_unlock(call, inode, QFS_PUBLISH_ALL))
    return;
  if (inode->key == NULL || inode->control) {
    g_mutex_unlock(&fs->lock);
    qfs_call_reply_errno(call, 0);
    return;
  }
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SYNC, inode->key, NULL, NULL);
  g_mutex_unlock(&fs->lock);
  qfs_call_submit(call, request, fsync_done);
}

static void op_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi) {
  QfsCall *call = qfs_call_new_on_handle(req, run_fsync, fi);
  g_mutex_lock(&call->fs->lock);
  if (!datasync)
    qfs_atime_store_locked(call->fs, call->inode);
  g_mutex_unlock(&call->fs->lock);
  qfs_call_start_change(call, run_fsync);
}

/* --- POLL --- */

static void op_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
                    struct fuse_pollhandle *ph) {
  qfs_control_poll_call(req, qfs_handle_of(fi), ph);
}

void qfs_ops_file_init(struct fuse_lowlevel_ops *ops) {
  qfs_ops_open_init(ops);
  ops->read = op_read;
  ops->write = op_write;
  ops->copy_file_range = op_copy_file_range;
  ops->fsync = op_fsync;
  ops->poll = op_poll;
}
