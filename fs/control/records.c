/* records.c - the verbs that read and write records without checking permissions, for `quorumfs copy`
 * and the history commands. Each makes one request to the engine. See call.h. */
#include "fs/control/call.h"

#include "fs/control/control_private.h"
#include "fs/fuse/fs_private.h"
#include "storage/record/xattrs.h"

#include <string.h>

static void pin(ControlCall *call, const QfsRecord *record) {
  g_autoptr(QfsRecord) previous = g_steal_pointer(&call->pinned);
  if (record != NULL) {
    call->pinned = qfs_record_ref(record);
    qfs_engine_pin(call->control->engine, record->object);
  }
  if (previous != NULL)
    qfs_engine_unpin(call->control->engine, previous->object);
}

static void close_view(ControlCall *call) {
  if (call->view != 0)
    control_close_view(call->control->engine, call->view);
  call->view = 0;
}

void control_records_release(ControlCall *call) {
  close_view(call);
  pin(call, NULL);
  control_staged_begin(call, NULL);
}

/* ---- validation (the source of a copy may be an untrusted file system) ---- */

static gboolean is_name_key(const char *key) {
  gsize dir_len;
  const char *name;
  qfs_key_split(key, &dir_len, &name);
  if (qfs_key_dir(key) == 0 || !qfs_name_is_valid(name, NULL))
    return FALSE;
  g_autofree char *canonical = qfs_key_in(qfs_key_dir(key), name);
  return strcmp(key, canonical) == 0 && strcmp(key, QFS_CONTROL_NAME) != 0;
}

static gboolean fits_its_kind(const QfsRecord *version) {
  const mode_t mode = version->attr.mode;
  const gsize len = g_bytes_get_size(version->tail);
  const QfsAttr times = {.mtime_ns = version->attr.mtime_ns, .ctime_ns = version->attr.ctime_ns};
  switch (version->kind) {
  case QFS_KIND_TOMBSTONE:
    return len == 0 && memcmp(&version->attr, &times, sizeof times) == 0 && times.mtime_ns >= 0 &&
           times.ctime_ns >= 0;
  case QFS_KIND_VALUE:
    return S_ISREG(mode) && len <= QFS_INLINE_MAX;
  case QFS_KIND_DIRECTORY:
    return S_ISDIR(mode) && len == 0;
  case QFS_KIND_SYMLINK:
    return S_ISLNK(mode) && len == version->attr.size && len <= QFS_PATH_MAX;
  case QFS_KIND_SPECIAL:
    return (S_ISFIFO(mode) || S_ISSOCK(mode) || S_ISCHR(mode) || S_ISBLK(mode)) && len == 0;
  default:
    return FALSE;
  }
}

static gboolean is_importable(const ControlCall *call, const QfsRecord *version) {
  const char *key = call->request->key;
  if (call->request->import.is_staged &&
      (qfs_object_is_none(call->staged.object) || version->kind != QFS_KIND_VALUE ||
       call->staged.size > version->attr.size))
    return FALSE;
  return (*key == '\0' ? version->kind == QFS_KIND_DIRECTORY : is_name_key(key)) &&
         fits_its_kind(version) && g_bytes_get_size(version->xattrs) <= QFS_XATTRS_MAX;
}

void control_records_check_import(ControlCall *call) {
  const QfsRpcMessage *message = call->request;
  if (message->records->len != 1 ||
      !(message->verb == QFS_VERB_LINK ? is_name_key(message->key) && is_name_key(message->key2)
                                       : is_importable(call, message->records->pdata[0]))) {
    control_call_end(call, EINVAL);
    return;
  }
  call->plan.keys = g_strdupv((char *[]){message->key, NULL});
  control_call_ready(call);
}

/* ---- replies ---- */

/* Returns bytes that are equal for two versions only if they read the same chunks. */
static GBytes *identify_chunks(const QfsRecord *record) {
  GByteArray *identity = g_byte_array_new();
  gsize len;
  const guint8 *spans = g_bytes_get_data(record->spans, &len);
  g_byte_array_append(identity, (const guint8 *)&record->object, sizeof record->object);
  g_byte_array_append(identity, spans, (guint)len);
  return g_byte_array_free_to_bytes(identity);
}

static void answer(QfsRequest *request, gpointer user_data) {
  ControlCall *call = user_data;
  g_autoptr(GBytes) chunks = NULL;
  g_autoptr(GPtrArray) one = g_ptr_array_new();
  if (request->record != NULL)
    g_ptr_array_add(one, request->record);
  QfsRpcMessage reply = {.error = (guint32)qfs_status_to_errno(request->status), .records = one};
  switch (request->status == QFS_OK ? call->request->verb : QFS_VERBS) {
  case QFS_VERB_READ:
  case QFS_VERB_SEEK:
    reply.seek.offset = request->read.offset;
    reply.data = request->read.data;
    break;
  case QFS_VERB_LIST:
    reply.records = request->list.entries;
    reply.find.has_more = request->list.more;
    /* A placeholder has only a name, and the command would act on its other fields. */
    for (guint i = 0; i < reply.records->len; i++)
      if (((const QfsRecord *)reply.records->pdata[i])->is_placeholder)
        reply.error = EIO;
    break;
  case QFS_VERB_LOOK:
    reply.data = chunks = request->record != NULL ? identify_chunks(request->record) : NULL;
    break;
  case QFS_VERB_VIEW:
    reply.view.id = call->view = request->snapshots.id;
    break;
  case QFS_VERB_CHANGES:
    reply.data = request->snapshots.report;
    reply.changes.is_incomplete = request->snapshots.is_incomplete;
    reply.changes.truncations = (guint)g_atomic_int_get(&call->truncations);
    break;
  default:
    reply.import.is_superseded = request->change.superseded;
  }
  control_call_reply(call, &reply);
  qfs_request_free(request);
}

static void submit(ControlCall *call, QfsRequest *request) {
  control_submit(call->control, request, call->is_interrupted);
}

/* ---- reading ---- */

static void selected(QfsRequest *request, gpointer user_data) {
  ControlCall *call = user_data;
  pin(call, request->status == QFS_OK ? request->record : NULL);
  call->pinned_in = call->request->find.snapshot;
  answer(request, call);
}

void control_records_find(ControlCall *call) {
  const QfsRpcMessage *message = call->request;
  const gboolean is_by_number = message->find.number != 0 && message->find.snapshot == 0;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, is_by_number ? NULL : message->key,
                                        message->verb == QFS_VERB_GET ? selected : answer, call);
  request->snapshot = message->find.snapshot;
  request->get.number = message->find.number;
  submit(call, request);
}

void control_records_list(ControlCall *call) {
  const QfsRpcMessage *message = call->request;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, message->key, answer, call);
  request->snapshot = message->find.snapshot;
  request->flags.list = QFS_LIST_TOMBSTONES;
  request->list.after = *message->key2 != '\0' ? g_strdup(message->key2) : NULL;
  request->list.limit = QFS_COPY_PAGE;
  submit(call, request);
}

void control_records_read(ControlCall *call) {
  const QfsRpcMessage *message = call->request;
  const gboolean seeks = message->verb == QFS_VERB_SEEK;
  if (call->pinned == NULL || call->pinned->kind != QFS_KIND_VALUE ||
      (!seeks && message->read.length > QFS_COPY_PIECE)) {
    control_call_end(call, EINVAL);
    return;
  }
  QfsRequest *request =
      qfs_request_new(seeks ? QFS_REQUEST_SEEK : QFS_REQUEST_READ, call->pinned->key, answer, call);
  request->flags.seek = seeks && message->seek.finds_hole ? QFS_SEEK_HOLE : 0;
  request->snapshot = call->pinned_in;
  request->read.version = qfs_record_ref(call->pinned);
  request->read.offset = seeks ? message->seek.offset : message->read.offset;
  request->read.length = seeks ? 0 : message->read.length;
  submit(call, request);
}

/* ---- snapshots and read views ---- */

static void submit_for_snapshots(ControlCall *call, const char *name, QfsSnapshotsRequest action) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, name, answer, call);
  request->snapshots = action;
  submit(call, request);
}

void control_records_view(ControlCall *call) {
  close_view(call);
  submit_for_snapshots(call, NULL, (QfsSnapshotsRequest){.action = QFS_SNAPSHOTS_OPEN_VIEW});
}

void control_records_changes(ControlCall *call) {
  submit_for_snapshots(call, NULL,
                       (QfsSnapshotsRequest){.action = QFS_SNAPSHOTS_CHANGES,
                                             .id = call->request->changes.from,
                                             .until = call->request->changes.until,
                                             .is_quick = call->request->changes.is_quick});
}

void control_records_set_undo(ControlCall *call) {
  const guint32 undo = call->request->set_undo.undo;
  if (undo > QFS_UNDO_EXPIRING)
    control_call_end(call, EINVAL);
  else
    submit_for_snapshots(call, call->request->key,
                         (QfsSnapshotsRequest){.action = QFS_SNAPSHOTS_SET_UNDO, .undo = undo});
}

/* ---- large values ---- */

void control_staged_begin(ControlCall *call, const char *key) {
  if (!qfs_object_is_none(call->staged.object))
    qfs_engine_discard(call->control->engine, call->staged.object);
  g_free(call->staged.key);
  call->staged = (ControlStaged){.key = g_strdup(key)};
}

static void staged(QfsRequest *request, gpointer user_data) {
  ControlCall *call = user_data;
  if (request->status == QFS_OK) {
    call->staged.object = request->write.object;
  } else { /* The value would have a gap. */
    g_autofree char *path = control_path_of(call->control, request->key);
    control_explain_failure(call->control->engine, "put", path, request->status);
    control_staged_begin(call, NULL);
  }
  answer(request, call);
}

void control_staged_add(ControlCall *call, guint64 offset, GBytes *data) {
  if (call->staged.key == NULL || offset % QFS_CHUNK_SIZE != 0 || offset >= QFS_VALUE_MAX ||
      offset < call->staged.size || g_bytes_get_size(data) == 0) {
    control_call_end(call, EINVAL);
    return;
  }
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, call->staged.key, staged, call);
  request->now_ns = g_get_real_time() * 1000;
  request->flags.write = QFS_WRITE_STAGE;
  request->write.object = call->staged.object;
  request->write.offset = offset;
  request->write.staged_holes = call->staged.holes += offset - call->staged.size;
  request->write.data = g_bytes_ref(data);
  call->staged.size = offset + g_bytes_get_size(data);
  qfs_engine_submit(call->control->engine, request);
}

void control_staged_use(const ControlCall *call, QfsRequest *request) {
  request->flags.write |= QFS_WRITE_STAGED;
  request->write.object = call->staged.object;
  request->write.staged_size = call->staged.size;
  request->write.staged_holes = call->staged.holes;
  request->write.staged_digest = call->staged.digest;
}

gboolean control_staged_settle(ControlCall *call, const QfsRequest *request) {
  const gboolean is_perhaps_applied =
      (request->status == QFS_OK || request->status == QFS_UNKNOWN) && !request->change.superseded;
  if (is_perhaps_applied && request->type == QFS_REQUEST_WRITE &&
      (request->flags.write & QFS_WRITE_STAGED)) {
    g_free(call->staged.key);
    call->staged = (ControlStaged){0};
  }
  return is_perhaps_applied;
}

void control_records_stage(ControlCall *call) {
  const QfsRpcMessage *message = call->request;
  if (message->stage.is_first)
    control_staged_begin(call, is_name_key(message->key) ? message->key : NULL);
  control_staged_add(call, message->stage.offset, message->data);
}

/* ---- changing ---- */

/* Invalidates the changed names in the kernel's caches. For a name that is a hard link, the
 * linked file is invalidated too. */
static void notify_changed(const QfsControl *control, const QfsRequest *request) {
  if (request->type == QFS_REQUEST_LINK)
    control->changed(request->link.key2, request, control->user_data);
  control->changed(request->key, request, control->user_data);
  const QfsRecord *const files[] = {request->change.replaced, request->record};
  for (guint i = 0; i < G_N_ELEMENTS(files); i++)
    if (files[i] != NULL && qfs_key_is_in(files[i]->key, QFS_LINK_DIR))
      control->changed(files[i]->key, request, control->user_data);
}

static void changed(QfsRequest *request, gpointer user_data) {
  ControlCall *call = user_data;
  control_sent_end(call->control, &call->sent);
  if (control_staged_settle(call, request) && call->control->changed != NULL)
    notify_changed(call->control, request);
  answer(request, call);
}

static QfsRequest *change_request(ControlCall *call, QfsRequestType type, const char *key) {
  const QfsRpcMessage *message = call->request;
  control_sent_begin(call->control, &call->sent, message->key,
                     *message->path != '\0' ? message->path : NULL);
  return qfs_request_new(type, key, changed, call);
}

void control_records_import(ControlCall *call) {
  QfsRequest *request = change_request(call, QFS_REQUEST_WRITE, call->request->key);
  request->flags.write = QFS_WRITE_IMPORT | QFS_WRITE_PUT;
  request->write.imported = qfs_record_ref(call->request->records->pdata[0]);
  if (call->request->import.is_staged)
    control_staged_use(call, request);
  submit(call, request);
}

void control_records_link(ControlCall *call) {
  QfsRequest *request = change_request(call, QFS_REQUEST_LINK, call->request->key2);
  request->flags.link = QFS_LINK_IMPORT;
  request->link.imported = qfs_record_ref(call->request->records->pdata[0]);
  request->link.key2 = g_strdup(call->request->key);
  submit(call, request);
}

void control_records_sync(ControlCall *call) {
  submit(call, qfs_request_new(QFS_REQUEST_SYNC, NULL, answer, call));
}
