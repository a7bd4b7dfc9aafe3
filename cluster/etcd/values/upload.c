/* upload.c - merges a write with the existing chunks, packs the result into blobs, and stores
 * them. */
#include "cluster/etcd/values/upload.h"
#include "cluster/etcd/protocol/codec.h"

/* Maximum size of a blob. A blob of this size holds all chunks that a 1 MiB write(2) touches,
 * and stays below etcd's request size limit. */
#define BLOB_BYTES_MAX (20 * QFS_CHUNK_SIZE)

typedef struct {
  QfsObjectId id;
  guint64 region;
  /* The content of the blob while it is being built, and NULL once it was sent. */
  GByteArray *filling;
  GBytes *data;
  EtcdFuture *future;
} Blob;

struct EtcdUpload {
  EtcdSession *session;
  EtcdIo *io;
  EtcdCache *cache;
  const QfsRecord *record;
  QfsLayout *plan;
  EtcdDownload *base;
  guint64 base_chunks; /* Number of chunks in the previous version of the value. */
  enum { LOADING, READING, STORING } phase;
  GPtrArray *regions; /* The changed regions of the chunk map (EtcdRegion), in ascending order. */
  GArray *blobs;
  guint gaps; /* EtcdMirror.gaps when the upload began. */
};

void etcd_name_write(EtcdSession *session, QfsRecord *record) {
  const QfsObjectId write = etcd_session_unique(session);
  if (qfs_object_is_none(record->object))
    record->object = write;
  qfs_set_bytes(&record->spans, qfs_spans_new(write.placement, write.unique));
}

EtcdUpload *etcd_upload_new(EtcdSession *session, EtcdCache *cache, const QfsRecord *base,
                            const QfsRecord *record, QfsLayout *plan) {
  const gboolean has_base = base != NULL && qfs_object_equal(base->object, record->object);
  EtcdUpload *upload = g_new(EtcdUpload, 1);
  *upload = (EtcdUpload){session, session->mirror->io, cache, record, plan, .phase = LOADING};
  upload->base = etcd_download_new(upload->io, cache, has_base ? base : record);
  upload->base_chunks = has_base ? (base->tail_offset + QFS_CHUNK_SIZE - 1) / QFS_CHUNK_SIZE : 0;
  upload->gaps = session->mirror->gaps;
  upload->regions = g_ptr_array_new_with_free_func(g_free);
  upload->blobs = g_array_new(FALSE, TRUE, sizeof(Blob));
  return upload;
}

static EtcdKey name_of(const EtcdUpload *upload, const Blob *blob) {
  return etcd_blob_name(blob->id, upload->record->object, blob->region);
}

/* Returns TRUE if the host may have returned to a snapshot, which it learns by the end of its session
 * or cannot rule out after missed commits. A commit that it has forgotten can then use the same blob. */
static gboolean may_be_shared(const EtcdUpload *upload, const Blob *blob) {
  const EtcdSession *session = upload->session;
  return blob->id.placement != session->id || session->valid_until_us == 0 ||
         upload->gaps != session->mirror->gaps;
}

void etcd_upload_free(EtcdUpload *upload, gboolean is_unused) {
  for (guint i = 0; i < upload->blobs->len; i++) {
    Blob *blob = &g_array_index(upload->blobs, Blob, i);
    etcd_drop(&blob->future);
    /* If the deletion fails, the blob is garbage collected after the session ends. */
    if (is_unused && blob->data != NULL && !may_be_shared(upload, blob))
      blob->future = etcd_blob_withdraw(upload->io, name_of(upload, blob).text);
    etcd_drop(&blob->future);
    g_clear_pointer(&blob->filling, g_byte_array_unref);
    g_bytes_unref(blob->data);
  }
  g_array_unref(upload->blobs);
  g_ptr_array_unref(upload->regions);
  etcd_download_free(upload->base);
  g_free(upload);
}

static const QfsLayoutChunk *planned(const EtcdUpload *upload, guint i) {
  return &g_array_index(upload->plan->chunks, QfsLayoutChunk, i);
}

/* ---- Reading the previous version ---- */

static gboolean load_regions(EtcdUpload *upload) {
  const guint n = upload->plan->chunks->len;
  if (n == 0 || upload->base_chunks == 0)
    return TRUE;
  const guint64 first = planned(upload, 0)->index;
  const guint64 last = MIN(planned(upload, n - 1)->index, upload->base_chunks - 1);
  return first / ETCD_REGION_CHUNKS > last / ETCD_REGION_CHUNKS ||
         etcd_download_regions(upload->base, first, last, 0);
}

static gboolean read_base(EtcdUpload *upload) {
  if (upload->phase == LOADING && !load_regions(upload))
    return FALSE;
  for (guint i = 0; upload->phase == LOADING && i < upload->plan->chunks->len; i++)
    if (planned(upload, i)->need_base)
      etcd_download_want(upload->base, planned(upload, i)->index);
  upload->phase = READING;
  return etcd_download_chunks(upload->base);
}

/* Returns a chunk of the previous version. If the chunk was not downloaded because only its
 * length matters, returns zeros of that length. */
static GBytes *base_of(const EtcdUpload *upload, guint64 index) {
  static const guint8 zeros[QFS_CHUNK_SIZE];
  GBytes *data = etcd_download_chunk(upload->base, index);
  return data != NULL ? g_bytes_ref(data)
                      : g_bytes_new_static(zeros, etcd_download_place(upload->base, index)->length);
}

/* ---- Building and storing the new blobs ---- */

static EtcdRegion *changed_region(EtcdUpload *upload, guint64 number) {
  GPtrArray *regions = upload->regions;
  EtcdRegion *region = regions->len > 0 ? regions->pdata[regions->len - 1] : NULL;
  if (region == NULL || region->number != number) {
    const EtcdRegion *previous = etcd_download_region(upload->base, number);
    region =
        previous != NULL ? g_memdup2(previous, sizeof *previous) : etcd_region_decode(number, NULL);
    g_ptr_array_add(regions, region);
  }
  return region;
}

static Blob *blob_for(EtcdUpload *upload, guint64 region) {
  GArray *blobs = upload->blobs;
  const Blob *last = blobs->len > 0 ? &g_array_index(blobs, Blob, blobs->len - 1) : NULL;
  if (last == NULL || last->region != region ||
      last->filling->len + QFS_CHUNK_SIZE > BLOB_BYTES_MAX) {
    Blob blob = {etcd_session_unique(upload->session), region, g_byte_array_new(), NULL, NULL};
    /* A host whose virtual machine has returned to a snapshot repeats its serial numbers, and uploads
     * before it can notice that. The name therefore also depends on the content. */
    const guint64 name[] = {blob.id.unique, upload->record->digest};
    guint64 digest = qfs_digest(name, sizeof name);
    if (upload->io->env->conceal != NULL) /* The name must not confirm a guess of the content. */
      digest = upload->io->env->conceal(upload->io->env, digest);
    blob.id.unique = 2 * digest + (guint64)etcd_has_bucket(upload->io);
    g_array_append_val(blobs, blob);
  }
  return &g_array_index(blobs, Blob, blobs->len - 1);
}

static EtcdPlace pack(EtcdUpload *upload, guint64 index, GBytes *data) {
  if (g_bytes_get_size(data) == 0)
    return (EtcdPlace){0};
  Blob *blob = blob_for(upload, index / ETCD_REGION_CHUNKS);
  const EtcdPlace place = {blob->id, blob->filling->len, (guint32)g_bytes_get_size(data)};
  const guint64 sum = etcd_chunk_checksum(upload->record->object, index, blob->id, data);
  g_byte_array_append(blob->filling, (const guint8 *)&sum, sizeof sum);
  g_byte_array_append(blob->filling, g_bytes_get_data(data, NULL), place.length);
  return place;
}

/* The plan may clear a range of chunks. Adds each chunk in that range that has data to the plan.
 * Returns FALSE if there are too many such chunks. */
static gboolean complete_plan(EtcdUpload *upload) {
  QfsLayout *plan = upload->plan;
  while (plan->clear_from < plan->clear_end) {
    const guint64 index = etcd_download_next_data(upload->base, plan->clear_from);
    if (index >= plan->clear_end)
      break;
    if (!qfs_layout_clear(plan, index))
      return FALSE;
  }
  return TRUE;
}

static QfsStatus make_blobs(EtcdUpload *upload) {
  QfsLayout *plan = upload->plan;
  if (!complete_plan(upload))
    return QFS_TOO_BIG;
  const guint64 stored_before = plan->stored;
  for (guint i = 0; i < plan->chunks->len; i++) {
    const QfsLayoutChunk *chunk = planned(upload, i);
    g_autoptr(GBytes) base = base_of(upload, chunk->index);
    g_autoptr(GBytes) data = qfs_layout_chunk_data(chunk, base);
    const EtcdPlace place = pack(upload, chunk->index, data);
    EtcdRegion *region = changed_region(upload, chunk->index / ETCD_REGION_CHUNKS);
    region->place[chunk->index % ETCD_REGION_CHUNKS] = place;
    qfs_layout_count(plan, chunk, base, data);
    /* Cache the last chunk, because the next write usually continues in it. */
    if (i + 1 == plan->chunks->len && place.length > 0)
      etcd_remember_chunk(upload->cache, &place, data);
  }
  upload->phase = STORING;
  const gboolean is_too_big = plan->stored > MAX(stored_before, QFS_ETCD_VALUE_MAX);
  return is_too_big && !etcd_has_bucket(upload->io) ? QFS_TOO_BIG : QFS_OK;
}

/* Returns TRUE while the session's lease is certainly valid. A blob that is stored after the
 * session was cleaned up would never be garbage collected. */
static gboolean may_store(const EtcdUpload *upload) {
  return etcd_now_us(upload->io) < upload->session->valid_until_us;
}

static const EtcdReply *store(EtcdUpload *upload, Blob *blob) {
  if (blob->future == NULL && !may_store(upload))
    return NULL;
  if (blob->data == NULL)
    blob->data = g_byte_array_free_to_bytes(g_steal_pointer(&blob->filling));
  if (blob->future == NULL)
    blob->future = etcd_blob_put(upload->io, name_of(upload, blob).text, blob->data);
  return etcd_await(&blob->future);
}

gboolean etcd_upload_step(EtcdUpload *upload, QfsStatus *out) {
  *out = QFS_OK;
  if (upload->phase != STORING) {
    if (!read_base(upload))
      return FALSE;
    *out = upload->base->status == QFS_OK ? make_blobs(upload) : upload->base->status;
  }
  gboolean are_stored = TRUE;
  for (guint i = 0; *out == QFS_OK && i < upload->blobs->len; i++) {
    const EtcdReply *reply = store(upload, &g_array_index(upload->blobs, Blob, i));
    if (reply == NULL)
      are_stored = FALSE;
    else if (reply->outcome != ETCD_OK)
      *out = reply->outcome == ETCD_NO_SPACE  ? QFS_NO_SPACE
             : reply->outcome == ETCD_TOO_BIG ? QFS_TOO_BIG
                                              : QFS_IO;
  }
  return are_stored || *out != QFS_OK;
}

gboolean etcd_upload_awaits_bucket(const EtcdUpload *upload) {
  return upload->phase == STORING ? etcd_has_bucket(upload->io) && may_store(upload)
                                  : etcd_download_awaits_bucket(upload->base);
}

/* ---- Updating the chunk map in the commit ---- */

/* Adds the deletion of one region of the chunk map to `ops`. Adjacent deletions are merged into
 * one range, because a truncation could otherwise exceed etcd's limit on the operations in a
 * transaction. `follows_holes` means that no region exists between the previous changed region and
 * this one, so that they count as adjacent. */
static void delete_region(GArray *ops, QfsObjectId object, guint64 number, gboolean follows_holes) {
  const EtcdKey key = etcd_region_key(object, number), end = etcd_region_key(object, number + 1);
  EtcdOp *last = &g_array_index(ops, EtcdOp, ops->len - 1);
  if (last->kind == ETCD_DELETE && (follows_holes || g_strcmp0(last->end, key.text) == 0)) {
    g_free(last->end);
    last->end = g_strdup(end.text);
  } else {
    etcd_delete(ops, key.text, end.text);
  }
}

void etcd_upload_add_to(const EtcdUpload *upload, EtcdTxn *txn) {
  const QfsRecord *record = upload->record;
  g_autoptr(GByteArray) garbage = g_byte_array_new();
  /* A host that has returned to a snapshot may have used the ID of a new object already. */
  g_autoptr(GBytes) first_write = qfs_spans_new(record->object.placement, record->object.unique);
  if (g_bytes_equal(record->spans, first_write))
    etcd_if_revision(txn, ETCD_REVISION_IS, etcd_object_key(ETCD_OBJECTS, record->object).text,
                     NULL, 0);
  etcd_put(txn->then, etcd_object_key(ETCD_OBJECTS, record->object).text,
           g_bytes_ref(record->spans));
  for (guint i = 0; i < upload->regions->len; i++) {
    const EtcdRegion *region = upload->regions->pdata[i];
    const EtcdRegion *previous = etcd_download_region(upload->base, region->number);
    GBytes *value = etcd_region_encode(region);
    etcd_remember_region(upload->cache, record, region->number, value);
    if (value != NULL)
      etcd_put(txn->then, etcd_region_key(record->object, region->number).text, value);
    else
      delete_region(txn->then, record->object, region->number,
                    region->number * ETCD_REGION_CHUNKS <= upload->plan->clear_end);
    if (previous != NULL)
      etcd_blob_list_add(garbage, previous, region);
  }
  if (garbage->len == 0)
    return;
  const EtcdKey table = etcd_object_table(ETCD_GARBAGE_BLOBS, record->object);
  etcd_put(txn->then, etcd_object_key(table.text, etcd_session_unique(upload->session)).text,
           etcd_seal(g_steal_pointer(&garbage)));
}
