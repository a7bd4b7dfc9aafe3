/* stage.c - serves QFS_WRITE_STAGE, which uploads chunks of a large value before any record
 * refers to them.
 *
 * Such chunks form a staged object. A staged object is listed as garbage from the start, and
 * this host pins it so that it is not collected. The write that makes it the content of a file
 * removes it from the garbage list. If the host dies before that write, the object is collected.
 *
 * Without an object store, unfinished uploads could fill etcd so that none of them can finish. A
 * new upload therefore waits for the running ones unless there is space for all of them.
 */
#include "cluster/etcd/requests/call.h"
#include "cluster/etcd/values/blobs.h"
#include "cluster/etcd/values/upload.h"

/* Uploads whose clients have sent nothing for this long do not delay a new one. */
#define IDLE_US G_USEC_PER_SEC

typedef struct {
  EtcdCall call;
  guint64 session;
  /* Records that describe the chunks uploaded so far, before (`base`) and after (`record`) this
   * request. In these records `attr.size` is not a file size but the number of bytes in the
   * chunks, excluding holes. */
  QfsRecord *base, *record;
  QfsLayout *plan;
  EtcdUpload *upload;
  /* Verifies that the chunks uploaded earlier were not garbage collected while this host was
   * unavailable. */
  EtcdDownload *check;
  gboolean is_admitted; /* The request belongs to an upload that is allowed to run. */
  gboolean may_be_done;
} Stage;

const QfsRecord *etcd_staged_find(const EtcdHost *host, QfsObjectId object) {
  const QfsRecord *record = g_hash_table_lookup(host->staged, &object.unique);
  return record != NULL && qfs_object_equal(record->object, object) ? record : NULL;
}

void etcd_staged_forget(EtcdHost *host, QfsObjectId object) {
  if (etcd_staged_find(host, object) != NULL && g_hash_table_remove(host->staged, &object.unique))
    etcd_pins_count(&host->pins, object, -1);
}

static void clear(EtcdCall *call) {
  Stage *stage = (Stage *)call;
  if (stage->upload != NULL)
    etcd_upload_free(g_steal_pointer(&stage->upload),
                     !stage->may_be_done && !call->host->is_closed);
  g_clear_pointer(&stage->check, etcd_download_free);
  g_clear_pointer(&stage->plan, qfs_layout_free);
  g_clear_pointer(&stage->base, qfs_record_unref);
  g_clear_pointer(&stage->record, qfs_record_unref);
  g_clear_pointer(&call->commit, etcd_commit_free);
}

static void begin(Stage *stage, const QfsRecord *base) {
  EtcdHost *host = stage->call.host;
  const QfsRequest *request = stage->call.request;
  QfsRecord *record = stage->record = base != NULL ? qfs_record_copy(base) : qfs_record_new("");
  record->tail_offset =
      MAX(record->tail_offset, request->write.offset + g_bytes_get_size(request->write.data));
  record->digest = qfs_digest(g_bytes_get_data(request->write.data, NULL),
                              g_bytes_get_size(request->write.data));
  etcd_name_write(&host->session, record);
  stage->session = host->session.id;
  stage->plan = qfs_layout_stage(request->write.offset, request->write.data, record->attr.size);
  etcd_call_charge(&stage->call, 0, stage->plan);
  stage->upload = etcd_upload_new(&host->session, &host->chunks, base, record, stage->plan);
  if (base != NULL) {
    stage->base = qfs_record_ref(base);
    stage->check = etcd_download_new(&host->io, &host->chunks, base);
  }
}

static void send_commit(Stage *stage) {
  g_assert(stage->record != NULL);
  const QfsObjectId object = stage->record->object;
  EtcdTxn *txn = etcd_txn_new();
  if (stage->base != NULL)
    etcd_if_value(txn, ETCD_VALUE_IS, etcd_object_key(ETCD_OBJECTS, object).text,
                  g_bytes_ref(stage->base->spans));
  etcd_put(txn->then, etcd_object_key(ETCD_GARBAGE_OBJECTS, object).text, qfs_bytes_none());
  etcd_upload_add_to(stage->upload, txn);
  stage->call.commit = etcd_commit_send(&stage->call.host->commits, txn, NULL);
  stage->may_be_done = TRUE;
}

static void refuse_collected(EtcdCall *call) {
  etcd_note_fault(&call->host->io, "this host was disconnected until the chunks that it had "
                                   "uploaded were garbage-collected; write the file again");
  etcd_call_answer(call, QFS_IO);
}

static void store(Stage *stage) {
  EtcdCall *call = &stage->call;
  const QfsRecord *base = etcd_staged_find(call->host, call->request->write.object);
  if (base == NULL && !qfs_object_is_none(call->request->write.object)) {
    etcd_call_answer(call, QFS_INVALID);
    return;
  }
  /* Start again if the session has changed, because the blobs of an ended session are garbage. */
  if (stage->session != call->host->session.id)
    clear(call);
  if (stage->upload == NULL && !etcd_call_require_space(call))
    return;
  if (stage->upload == NULL)
    begin(stage, base);
  QfsStatus status;
  const gboolean is_checked = stage->check == NULL || etcd_download_verify(stage->check);
  if (!etcd_upload_step(stage->upload, &status)) {
    call->awaits_bucket = etcd_upload_awaits_bucket(stage->upload);
    return;
  }
  if (status == QFS_STALE || (stage->check != NULL && stage->check->status != QFS_OK))
    refuse_collected(call);
  else if (status != QFS_OK)
    etcd_call_answer(call, status);
  else if (is_checked)
    send_commit(stage);
}

static void remember(Stage *stage) {
  EtcdHost *host = stage->call.host;
  QfsRecord *record = stage->record;
  record->attr.size = stage->plan->stored;
  stage->call.request->write.object = record->object;
  if (stage->base == NULL)
    etcd_pins_count(&host->pins, record->object, 1);
  if (stage->base == NULL || etcd_staged_find(host, record->object) != NULL)
    g_hash_table_replace(host->staged, &record->object.unique, qfs_record_ref(record));
  etcd_call_progress(&stage->call);
}

/* Returns the number of this host's uploads that have begun and are not yet part of a file. */
static guint count_uploads(const EtcdHost *host) {
  guint uploads = g_hash_table_size(host->staged);
  for (const GList *link = host->calls.head; link != NULL; link = link->next) {
    const EtcdCall *call = link->data;
    uploads += call->kind == &etcd_call_stage && ((const Stage *)call)->is_admitted &&
               call->request != NULL && qfs_object_is_none(call->request->write.object);
  }
  return uploads;
}

static gboolean may_begin_upload(const EtcdHost *host) {
  if (etcd_has_bucket(&host->io) || etcd_space_is_exhausted(&host->space) ||
      host->stepped_us >= host->staging_us + IDLE_US)
    return TRUE;
  const guint64 uploads = count_uploads(host);
  return uploads == 0 || etcd_space_fits(&host->space, (uploads + 1) * QFS_ETCD_VALUE_MAX);
}

/* Returns TRUE if the request continues an upload, or may begin one. */
static gboolean admit(Stage *stage) {
  EtcdCall *call = &stage->call;
  stage->is_admitted = stage->is_admitted || !qfs_object_is_none(call->request->write.object) ||
                       may_begin_upload(call->host);
  if (stage->is_admitted)
    call->host->staging_us = call->host->stepped_us;
  else
    etcd_call_progress_while_in_touch(call);
  return stage->is_admitted;
}

static void step(EtcdCall *call) {
  Stage *stage = (Stage *)call;
  QfsStatus status;
  if (call->request != NULL && !admit(stage))
    return;
  if (call->commit != NULL) {
    if (!etcd_commit_await(call->commit, &status))
      return;
    stage->may_be_done = status == QFS_OK || status == QFS_UNKNOWN;
    if (status == QFS_OK && call->request != NULL)
      remember(stage);
    clear(call);
    if (status != QFS_STALE)
      etcd_call_answer(call, status);
  }
  if (call->request != NULL && etcd_call_require_turn(call) && etcd_call_require_committable(call))
    store(stage);
}

const EtcdCallKind etcd_call_stage = {sizeof(Stage), step, clear};
