/* read.c - serves READ and SEEK, which return the bytes and locate the holes of a given version
 * of a value. */
#include "cluster/etcd/requests/call.h"
#include "cluster/etcd/values/download.h"
#include "cluster/seek.h"

#define SEEK_REGIONS 64

typedef struct {
  EtcdCall call;
  EtcdDownload *download;
  gboolean has_asked;
} Read;

static EtcdDownload *download_of(Read *read) {
  EtcdHost *host = read->call.host;
  if (read->download == NULL)
    read->download = etcd_download_new(&host->io, &host->chunks, read->call.request->read.version);
  return read->download;
}

static void clear(EtcdCall *call) {
  g_clear_pointer(&((Read *)call)->download, etcd_download_free);
}

/* ---- READ requests ---- */

static gboolean download_chunks(Read *read, guint64 first, guint n) {
  if (!etcd_download_regions(download_of(read), first, first + n - 1, 0))
    return FALSE;
  for (guint i = 0; i < n && !read->has_asked; i++)
    etcd_download_want(read->download, first + i);
  read->has_asked = TRUE;
  return etcd_download_chunks(read->download);
}

static GBytes *join(const Read *read, guint64 offset, guint64 length, guint n) {
  g_autofree QfsChunk *chunks = g_new0(QfsChunk, n);
  g_autofree QfsChunk **stored = g_new0(QfsChunk *, n);
  for (guint i = 0; i < n; i++) {
    chunks[i].data = etcd_download_chunk(read->download, offset / QFS_CHUNK_SIZE + i);
    stored[i] = chunks[i].data != NULL ? &chunks[i] : NULL;
  }
  return qfs_layout_assemble(read->call.request->read.version, offset, length, stored, n);
}

static void step_read(EtcdCall *call) {
  Read *read = (Read *)call;
  QfsRequest *request = call->request;
  const QfsRecord *record = request->read.version;
  const guint64 offset = MIN(request->read.offset, record->attr.size);
  const guint64 length = MIN(request->read.length, record->attr.size - offset);
  const guint64 first = offset / QFS_CHUNK_SIZE, end = MIN(offset + length, record->tail_offset);
  const guint n = offset < end ? (guint)((end - 1) / QFS_CHUNK_SIZE - first + 1) : 0;
  if (n > 0 && !download_chunks(read, first, n)) {
    call->awaits_bucket = etcd_download_awaits_bucket(read->download);
    return;
  }
  const QfsStatus status = n > 0 ? read->download->status : QFS_OK;
  if (status == QFS_OK)
    request->read.data = join(read, offset, length, n);
  etcd_call_answer(call, status);
}

const EtcdCallKind etcd_call_read = {sizeof(Read), step_read, clear};

/* ---- SEEK requests ---- */

/* Advances request->read.offset through the loaded regions of the chunk map. Returns TRUE if it has
 * found the requested hole or data. */
static gboolean seek_in_chunks(const EtcdDownload *download, QfsRequest *request,
                               gboolean to_hole) {
  const guint64 end = download->end * ETCD_REGION_CHUNKS;
  for (guint64 index = request->read.offset / QFS_CHUNK_SIZE, at;; index++) {
    if (!to_hole)
      index = etcd_download_next_data(download, index);
    if (index >= end)
      break;
    if (qfs_seek_in_chunk(request, index, etcd_download_place(download, index)->length, &at)) {
      request->read.offset = at;
      return TRUE;
    }
  }
  request->read.offset = MIN(end * QFS_CHUNK_SIZE, request->read.version->tail_offset);
  return FALSE;
}

static void step_seek(EtcdCall *call) {
  QfsRequest *request = call->request;
  const QfsRecord *record = request->read.version;
  const gboolean to_hole = (request->flags.seek & QFS_SEEK_HOLE) != 0;
  while (request->read.offset < record->tail_offset && record->attr.holes > 0) {
    EtcdDownload *download = download_of((Read *)call);
    if (!etcd_download_regions(download, request->read.offset / QFS_CHUNK_SIZE,
                               (record->tail_offset - 1) / QFS_CHUNK_SIZE, SEEK_REGIONS))
      return;
    if (download->status != QFS_OK || seek_in_chunks(download, request, to_hole)) {
      etcd_call_answer(call, download->status);
      return;
    }
    clear(call);
    etcd_call_progress(call);
  }
  if (record->attr.holes > 0)
    request->read.offset = qfs_seek_in_tail(request);
  else if (to_hole || request->read.offset > record->attr.size)
    request->read.offset = record->attr.size;
  etcd_call_answer(call, QFS_OK);
}

const EtcdCallKind etcd_call_seek = {sizeof(Read), step_seek, clear};
