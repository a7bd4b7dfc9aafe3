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
#include "fs/inode/effects.h"
#include "fs/inode/setid.h"
#include "fs/inode/unlinked.h"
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

/* A READ or WRITE that is part of a COPY_FILE_RANGE has the Copy in call->extra. */
typedef struct Copy Copy;
static void copy_begin(QfsCall *reader);
static void copy_written(QfsCall *writer, QfsStatus status);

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

static void send_data(gpointer call) {
  qfs_call_reply_data(call);
}

/* Replies to a READ with call->data, which is NULL or empty at the end of the file. */
static void reply_data_locked(QfsCall *call) {
  if (!is_cached(call))
    qfs_reader_advance_locked(call->handle, call->offset,
                              call->data != NULL ? g_bytes_get_size(call->data) : 0);
  qfs_fs_defer_locked(call->fs, send_data, call);
}

static void read_record_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  if (request->status == QFS_OK) {
    qfs_fs_lock(fs);
    qfs_inode_learn_locked(fs, call->inode, request->record, QFS_KNOWN_ALL, call->generation);
    qfs_fs_unlock(fs);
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
    QFS_LOCK_SCOPE(fs);
    if (is_cached(call) && qfs_page_cache_fill_waits_locked(call))
      return;
    call->data = g_steal_pointer(&request->data);
    reply_data_locked(call);
    return;
  }
  if (request->status != QFS_STALE || call->attempts++ >= ATTEMPTS_MAX) {
    qfs_call_reply_status(call, "read", request->status);
    return;
  }
  /* The value was changed in place during the read, so retry with its newest version. If the value
   * has been replaced and that version is gone, the read fails rather than mix two values. */
  qfs_fs_lock(fs);
  qfs_value_updated_locked(inode, request->record->timestamp + 1);
  if (inode->record != NULL && inode->record->timestamp == request->record->timestamp)
    inode->known = QFS_KNOWN_NOTHING;
  qfs_fs_unlock(fs);
  run_read(call);
}

/* Makes a direct read wait for a truncation that it must see: that of a finished `: > f`, or, at the
 * first read, that of the thread which opened the reader, as in `filter < f > f`. A cached read sees
 * size 0 anyway. Returns TRUE if the call is waiting or has failed. */
static gboolean publish_first_locked(QfsCall *call) {
  const QfsHandle *handle = call->handle;
  if (is_cached(call) || g_atomic_int_get(&call->fs->pending_publications) == 0)
    return FALSE;
  return qfs_inode_publish_is_due_locked(
             call->inode, handle->reader == QFS_READER_UNUSED ? handle->thread : 0) &&
         qfs_call_publish_first_locked(call, call->inode, QFS_PUBLISH_ALL);
}

/* Serves a READ from call->next.record, and releases that record. */
static void read_version(gpointer data) {
  QfsCall *call = data;
  g_autoptr(QfsRecord) record = call->next.record;
  if (lacks_inline_data(record)) { /* The file has vanished before its data was fetched. */
    qfs_call_reply_errno(call, ESTALE);
  } else if (call->extra != NULL) {
    copy_begin(call);
  } else if (read_inline(record, call->offset, call->size, &call->data)) {
    QFS_LOCK_SCOPE(call->fs);
    reply_data_locked(call);
  } else {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, record->key, NULL, NULL);
    request->record = g_steal_pointer(&record);
    request->offset = call->offset;
    request->length = call->size;
    qfs_call_submit(call, request, read_done);
  }
}

/* Serves a READ from `version`, which is NULL for a file that is not stored yet. */
static void read_version_locked(QfsCall *call, QfsRecord *version) {
  if (is_cached(call))
    qfs_page_cache_fill_locked(call->inode);
  call->handle->is_opening = FALSE;
  note_reading_locked(call->fs, call->handle);
  note_version_locked(call->handle, version, call->offset);
  call->next.record = version != NULL ? qfs_record_ref(version) : NULL;
  qfs_fs_defer_locked(call->fs, read_version, call);
}

static void run_read(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  const gboolean is_direct_reader = !is_cached(call) && qfs_handle_is_direct_reader(call->handle);
  QFS_LOCK_SCOPE(fs);
  if (publish_first_locked(call))
    return;
  if (is_cached(call) && qfs_page_cache_fill_waits_locked(call))
    return;
  if (is_direct_reader && qfs_reader_keeps_version_locked(call->handle, call->offset)) {
    read_version_locked(call, call->handle->version);
  } else if (inode->known != QFS_KNOWN_ALL && inode->key == NULL) {
    /* This inode has lost its name, and its data was not preserved (fs/inode/unlinked.h). */
    qfs_call_reply_errno_locked(call, ESTALE);
  } else if (inode->known != QFS_KNOWN_ALL && !inode->pending && !call->got) {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, inode->key, NULL, NULL);
    request->flags = call->attempts > 0 ? QFS_GET_CONFIRMED : 0;
    qfs_call_submit_locked(call, request, read_record_done);
  } else if (!is_direct_reader || !qfs_reader_take_version_locked(call)) {
    read_version_locked(call, inode->record);
  }
}

/* Fast path for reading a small value that is cached and current, through a handle that is not
 * tied to one version. Replies without a QfsCall or an engine request, or returns FALSE if the
 * fast path does not apply. */
static gboolean read_fast(fuse_req_t req, QfsHandle *handle, size_t size, off_t offset,
                          gboolean fill) {
  QfsFs *fs = fuse_req_userdata(req);
  QfsInode *inode = handle->inode;
  qfs_fs_lock(fs);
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
      qfs_page_cache_fill_locked(inode);
    note_reading_locked(fs, handle);
    note_version_locked(handle, record, (guint64)offset);
  }
  qfs_fs_unlock(fs);
  if (!fast)
    return FALSE;
  gsize len;
  const char *bytes = g_bytes_get_data(record->tail, &len);
  gsize from = MIN((guint64)offset, len);
  fuse_reply_buf(req, bytes != NULL ? bytes + from : NULL, MIN(size, len - from));
  qfs_record_unref(record);
  qfs_operations_record(fs->operations, QFS_OPERATION_READ, qfs_session_request(NULL));
  return TRUE;
}

static void op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
                    struct fuse_file_info *fi) {
  QfsHandle *handle = qfs_handle_of(fi);
  const QfsFs *fs = fuse_req_userdata(req);
  if (handle->kind != QFS_HANDLE_CONTROL && fs->sharing->knows_records &&
      read_fast(req, handle, size, offset, fi->lock_owner == 0))
    return;
  QfsCall *call = qfs_call_new_on_handle(req, run_read, fi);
  call->size = size;
  call->offset = (guint64)offset;
  if (handle->kind != QFS_HANDLE_CONTROL)
    fs->sharing->start_read(call);
  else if (fi->lock_owner == 0 && !handle->inode->replica)
    /* Each descriptor has its own contents, so they must not enter the shared page cache. After this
     * error, a caller of sendfile(2) falls back to read(2). */
    qfs_call_reply_errno(call, EINVAL);
  else
    qfs_control_read_call(call);
}

/* --- WRITE --- */

static void write_answer(gpointer data) {
  QfsCall *call = data;
  if (call->extra != NULL) {
    copy_written(call, QFS_OK);
    return;
  }
  if (!qfs_call_claim_or_end(call))
    return;
  fuse_reply_write(call->req, call->size);
  qfs_call_end(call);
}

/* Updates the daemon's state after a successful WRITE: the count of small writes awaiting
 * compaction, any deferred creation or truncation, and the versions that readers see. */
static void written_locked(QfsCall *call, const QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QfsHandle *handle = call->handle;
  if (call->data != NULL)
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
    qfs_page_cache_drop_locked(fs, inode, NULL, NULL);
}

static void write_done(QfsCall *call, QfsRequest *request) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QfsHandle *handle = call->handle;
  gboolean drop = FALSE;
  qfs_fs_lock(fs);
  mode_t mode = inode->record != NULL ? inode->record->attr.mode : 0;
  qfs_inode_mutated_locked(fs, inode, request, call->generation);
  handle->is_opening = FALSE;
  if (is_cached(call))
    qfs_page_cache_cached_write_ended_locked(call);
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
         qfs_page_cache_outdated_locked(fs, inode, write_answer, call);
  qfs_fs_unlock(fs);
  qfs_handle_remove_orphan(fs, orphan);
  if (request->status != QFS_OK && call->extra != NULL)
    copy_written(call, request->status);
  else if (request->status != QFS_OK)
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
  if (call->data != NULL) {
    request->data = g_bytes_ref(call->data);
  } else {
    request->flags = QFS_WRITE_ZERO;
    request->length = call->size;
  }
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
  if (call->data != NULL)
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
  QFS_LOCK_SCOPE(fs);
  /* Wait for a write that is replacing the whole value, because the next write
   * depends on its outcome. */
  if (handle->writer == QFS_WRITER_COMMITTING ||
      (!call->fi.writepage && qfs_inode_is_committing_locked(inode))) {
    qfs_call_park_locked(call, inode, 0);
    return;
  }
  if (adds_to_value_locked(call))
    qfs_handle_set_writer_locked(fs, handle, QFS_WRITER_WRITING);
  /* Writeback of a mapped page never replaces the value. */
  const gboolean replaces =
      handle->truncates && handle->writer != QFS_WRITER_WRITING && !call->fi.writepage;
  const gboolean is_in_place =
      (handle->kind == QFS_HANDLE_BOTH || call->data == NULL) && !replaces && !call->fi.writepage;
  if (qfs_call_publish_first_locked(call, inode,
                                    is_in_place ? QFS_PUBLISH_ALL : QFS_PUBLISH_NOTHING))
    return;
  if (qfs_unlinked_store_first_locked(call))
    return;
  if (inode->key == NULL) {
    qfs_call_reply_errno_locked(call, ESTALE);
    return;
  }
  if (!call->fi.writepage && qfs_setid_clear_first_locked(call))
    return;
  if ((handle->kind == QFS_HANDLE_WRITER || (!fs->sharing->knows_records && !is_cached(call))) &&
      qfs_xattr_stored_drop_capability_locked(call))
    return;
  if (is_cached(call)) {
    qfs_page_cache_fill_locked(inode);
    qfs_page_cache_cached_write_locked(call);
  } else {
    inode->direct_writes++;
  }
  if (replaces) {
    qfs_handle_set_writer_locked(fs, handle, QFS_WRITER_COMMITTING);
    call->replacing = TRUE;
    qfs_page_cache_write_begins_locked(handle);
  }
  qfs_call_submit_mutation_locked(call, inode, write_request_locked(call), write_done);
}

/* Starts a WRITE of `size` bytes. Takes ownership of `data`, which is NULL to write a hole. */
static void start_write(QfsCall *call, guint64 offset, gsize size, GBytes *data) {
  call->size = size;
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
  start_write(qfs_call_new_on_handle(req, run_write, fi), (guint64)offset, size,
              qfs_session_take_bytes(buf, size));
}

/* --- COPY_FILE_RANGE ---
 *
 * The kernel's own copy moves 128 KiB or less at a time and fills holes. The daemon copies in
 * larger pieces, each of which is data or a hole, and fetches one piece while it writes the
 * previous one. The copy begins as a direct READ, which selects the source's version, and each
 * piece is a direct WRITE with a call of its own, so all rules of those operations apply. The duty
 * to reply passes from each call to the next.
 *
 * A copy that cannot continue returns a short count. If it has copied nothing, it returns the
 * error, or EOPNOTSUPP, which makes the kernel do the copy.
 */

/* Maximum length of one hole piece in bytes, which bounds the data that it removes in the target. */
#define COPY_HOLE_MAX (256 << 20)

struct Copy {
  gint running; /* Atomic: how many of the fetch and the write have not finished. */
  struct fuse_file_info target;
  guint64 from, to, length; /* The source offset, target offset and length that were requested. */

  /* The fetch owns these fields. The piece is in reader->offset, reader->size and reader->data. */
  QfsCall *reader;
  QfsStatus fetch_status;
  guint64 data_end; /* Up to this offset, the source is copied without a search for holes. */

  /* The write owns these fields. */
  QfsCall *replier; /* The call that must reply, or NULL if it has ended with an error. */
  guint64 copied;
  gboolean write_failed;
};

static void copy_advance(Copy *copy);
static void copy_fetch(QfsCall *reader);

static void copy_resume(gpointer data) {
  Copy *copy = data;
  QfsFs *fs = copy->reader->fs;
  copy_advance(copy);
  g_atomic_int_add(&fs->in_flight, -1);
}

/* Records that the fetch or the write has finished, and continues once both have. */
static void copy_join(Copy *copy) {
  if (!g_atomic_int_dec_and_test(&copy->running))
    return;
  QfsFs *fs = copy->reader->fs;
  if (copy->copied == 0 || copy->reader->size == 0) {
    copy_advance(copy);
    return;
  }
  /* A FUSE thread would run the requests inline, one after the other and on a growing stack. */
  g_atomic_int_inc(&fs->in_flight);
  qfs_timer_add(fs->timer, g_get_monotonic_time(), copy_resume, copy);
}

/* Ends a fetch with a piece of `size` bytes. A size of 0 ends the copy. */
static void copy_fetched(QfsCall *reader, QfsStatus status, gsize size) {
  Copy *copy = reader->extra;
  copy->fetch_status = status;
  reader->size = size;
  copy_join(copy);
}

static void copy_read_done(QfsCall *reader, QfsRequest *request) {
  if (request->status == QFS_OK)
    reader->data = g_steal_pointer(&request->data);
  copy_fetched(reader, request->status, reader->data != NULL ? g_bytes_get_size(reader->data) : 0);
}

static void copy_seek_done(QfsCall *reader, QfsRequest *request) {
  Copy *copy = reader->extra;
  const guint64 end = MIN(copy->from + copy->length, request->record->attr.size);
  const guint64 found = MIN(request->offset, end);
  if (request->status != QFS_OK) {
    copy_fetched(reader, request->status, 0);
  } else if (request->flags & QFS_SEEK_HOLE) {
    copy->data_end = found;
    reader->flags = 0;
    copy_fetch(reader);
  } else if (found > reader->offset) {
    copy_fetched(reader, QFS_OK, MIN(found - reader->offset, COPY_HOLE_MAX));
  } else {
    reader->flags = QFS_SEEK_HOLE;
    copy_fetch(reader);
  }
}

/* Returns a reference to the version that `reader` sees, or NULL if it takes a new READ to tell. */
static QfsRecord *copy_source_version(const QfsCall *reader) {
  QfsInode *source = reader->inode;
  QfsRecord *record = NULL;
  QFS_LOCK_SCOPE(reader->fs);
  if (qfs_handle_is_direct_reader(reader->handle))
    record = reader->handle->version;
  else if (source->known == QFS_KNOWN_ALL && !qfs_inode_publish_pending_locked(source))
    record = source->record;
  if (record != NULL)
    qfs_record_ref(record);
  return record;
}

/* Fetches the piece at reader->offset. reader->flags selects the next search in a sparse source. */
static void copy_fetch(QfsCall *reader) {
  const Copy *copy = reader->extra;
  g_autoptr(QfsRecord) record = copy_source_version(reader);
  if (record == NULL || lacks_inline_data(record)) {
    copy_fetched(reader, QFS_STALE, 0);
    return;
  }
  const guint64 end = MIN(copy->from + copy->length, record->attr.size);
  if (reader->offset >= end) {
    copy_fetched(reader, QFS_OK, 0);
    return;
  }
  const guint64 data_end = qfs_record_is_dense(record) ? end : MIN(end, copy->data_end);
  const gboolean seeks = reader->offset >= data_end;
  const gsize size = seeks ? 0 : MIN(data_end - reader->offset, QFS_MAX_WRITE);
  if (!seeks && read_inline(record, reader->offset, size, &reader->data)) {
    copy_fetched(reader, QFS_OK, size);
    return;
  }
  QfsRequest *request =
      qfs_request_new(seeks ? QFS_REQUEST_SEEK : QFS_REQUEST_READ, record->key, NULL, NULL);
  request->record = g_steal_pointer(&record);
  request->offset = reader->offset;
  request->length = size;
  request->flags = seeks ? reader->flags : 0;
  qfs_call_submit(reader, request, seeks ? copy_seek_done : copy_read_done);
}

static void copy_begin(QfsCall *reader) {
  Copy *copy = reader->extra;
  copy->reader = copy->replier = reader;
  copy->running = 1;
  copy_fetch(reader);
}

/* Runs when the call of a WRITE ends by itself, after an error reply. */
static void copy_writer_ended(gpointer data) {
  Copy *copy = data;
  if (copy->copied > 0) /* The kernel believes that the target has not changed. */
    qfs_notify_attr(copy->replier->fs->notify, copy->replier->inode->ino);
  copy->replier = NULL;
  copy_join(copy);
}

static void copy_written(QfsCall *writer, QfsStatus status) {
  Copy *copy = writer->extra;
  /* A short count would claim that a piece whose outcome is unknown was not written. */
  if (status != QFS_OK && (copy->copied == 0 || status != QFS_NO_SPACE)) {
    qfs_call_reply_status(writer, "write", status);
    return;
  }
  writer->extra = NULL;
  if (status == QFS_OK)
    copy->copied += writer->size;
  else
    copy->write_failed = TRUE;
  copy_join(copy);
}

/* Writes the fetched piece and fetches the next one. The caller has claimed the reply. */
static void copy_next_piece(Copy *copy) {
  QfsCall *reader = copy->reader, *previous = copy->replier;
  QfsCall *writer = qfs_call_new_on_handle(reader->req, run_write, &copy->target);
  /* Each fetch counts as a new READ, or a long copy would keep the source's lease from expiring. */
  g_mutex_lock(&reader->fs->calls_lock);
  reader->arrived_us = writer->arrived_us;
  g_mutex_unlock(&reader->fs->calls_lock);
  writer->operation = QFS_OPERATION_PUT;
  writer->extra = copy;
  writer->extra_free = copy_writer_ended;
  copy->replier = writer;
  if (previous != reader)
    qfs_call_end(previous);
  GBytes *data = g_steal_pointer(&reader->data);
  const gsize size = reader->size;
  reader->offset += size;
  g_atomic_int_set(&copy->running, 2);
  copy_fetch(reader);
  start_write(writer, copy->to + copy->copied, size, data);
}

/* Returns TRUE after a signal or during the unmount. The caller has claimed the reply. */
static gboolean must_stop(const QfsCall *reader) {
  return fuse_req_interrupted(reader->req) || g_atomic_int_get(&reader->fs->closing);
}

/* Starts the next piece or ends the copy. Neither a fetch nor a write is running. */
static void copy_advance(Copy *copy) {
  QfsCall *reader = copy->reader, *replier = copy->replier;
  if (replier == reader && copy->fetch_status == QFS_STALE) {
    qfs_call_reply_errno(reader, EOPNOTSUPP); /* The kernel's READs will use the newer version. */
  } else if (replier == reader && copy->fetch_status != QFS_OK) {
    qfs_call_reply_status(reader, "read", copy->fetch_status);
  } else if (replier == NULL || !qfs_call_claim(replier)) {
    if (replier != NULL && replier != reader)
      qfs_call_end_late(replier);
    qfs_call_end(reader);
  } else if (reader->size > 0 && !copy->write_failed && (copy->copied == 0 || !must_stop(reader))) {
    copy_next_piece(copy);
  } else {
    qfs_fs_lock(reader->fs);
    qfs_reader_advance_locked(reader->handle, copy->from, copy->copied);
    qfs_effects_of_silent_read_locked(reader->fs, reader->handle);
    qfs_fs_unlock(reader->fs);
    fuse_reply_write(reader->req, copy->copied);
    if (replier != reader)
      qfs_call_end(replier);
    qfs_call_end(reader);
  }
}

/* Returns TRUE if the copy must be left to the kernel. */
static gboolean needs_kernel_copy_locked(const QfsHandle *source, const QfsHandle *target) {
  const QfsInode *inode = target->inode;
  /* Within one file, each write would make the overlapping fetch stale. For a file with locks,
   * each READ checks whether a lock was lost. */
  if (source->kind == QFS_HANDLE_CONTROL || target->kind == QFS_HANDLE_CONTROL ||
      source->inode == inode || source->inode->multihost.was_locked)
    return TRUE;
  /* After the reply, the kernel discards whole pages of the target, together with any changes that
   * a mapping has made next to the range. */
  for (const GList *at = inode->handles.head; at != NULL; at = at->next)
    if (((const QfsHandle *)at->data)->kind == QFS_HANDLE_BOTH)
      return inode->fills != inode->clean_fills;
  return FALSE;
}

/* Returns how many bytes at the start of a copy of `size` bytes are written even if they are holes.
 * A short copy is one put, and only a write of data can create or replace a value atomically. */
static gsize copy_dense_prefix_locked(const QfsHandle *target, gsize size) {
  if (size <= QFS_MAX_WRITE)
    return size;
  const gboolean replaces = (target->truncates && target->writer != QFS_WRITER_WRITING) ||
                            qfs_inode_publish_pending_locked(target->inode);
  return replaces ? QFS_CHUNK_SIZE : 0;
}

static void op_copy_file_range(fuse_req_t req, fuse_ino_t ino, off_t offset,
                               struct fuse_file_info *fi, fuse_ino_t target_ino,
                               off_t target_offset, struct fuse_file_info *target_fi, size_t size,
                               int flags) {
  QfsFs *fs = fuse_req_userdata(req);
  qfs_fs_lock(fs);
  const gboolean declines = needs_kernel_copy_locked(qfs_handle_of(fi), qfs_handle_of(target_fi));
  const gsize prefix = declines ? 0 : copy_dense_prefix_locked(qfs_handle_of(target_fi), size);
  qfs_fs_unlock(fs);
  if (declines) {
    fuse_reply_err(req, EOPNOTSUPP);
    return;
  }
  Copy *copy = g_new(Copy, 1);
  /* A lock owner marks a READ or WRITE that bypasses the page cache. */
  *copy = (Copy){.target = {.fh = target_fi->fh, .lock_owner = 1},
                 .from = (guint64)offset,
                 .to = (guint64)target_offset,
                 .length = size,
                 .data_end = (guint64)offset + prefix};
  QfsCall *call = qfs_call_new_on_handle(req, run_read, fi);
  call->fi.lock_owner = 1;
  call->operation = QFS_OPERATION_READ;
  call->extra = copy;
  call->extra_free = g_free;
  call->offset = copy->from;
  call->fs->sharing->run_current(call);
}

/* --- FSYNC --- */

static void fsync_done(QfsCall *call, QfsRequest *request) {
  qfs_call_reply_status(call, "fsync", request->status);
}

static void run_fsync(QfsCall *call) {
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  QFS_LOCK_SCOPE(fs);
  if (call->failure == QFS_OK)
    call->failure = call->handle->expiry_failure;
  if (qfs_call_publish_first_locked(call, inode, QFS_PUBLISH_ALL))
    return;
  if (inode->key == NULL || inode->control) {
    qfs_call_reply_errno_locked(call, 0);
    return;
  }
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SYNC, inode->key, NULL, NULL);
  qfs_call_submit_locked(call, request, fsync_done);
}

static void op_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi) {
  QfsCall *call = qfs_call_new_on_handle(req, run_fsync, fi);
  qfs_fs_lock(call->fs);
  if (!datasync)
    qfs_atime_store_locked(call->fs, call->inode);
  qfs_fs_unlock(call->fs);
  qfs_call_start_change(call, run_fsync);
}

/* --- POLL --- */

static void op_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
                    struct fuse_pollhandle *ph) {
  qfs_control_poll_call(req, qfs_handle_of(fi), ph);
}

void qfs_ops_read_write_init(struct fuse_lowlevel_ops *ops) {
  qfs_ops_open_init(ops);
  ops->read = op_read;
  ops->write = op_write;
  ops->copy_file_range = op_copy_file_range;
  ops->fsync = op_fsync;
  ops->poll = op_poll;
}
