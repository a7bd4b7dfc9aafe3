/* transfer.c - transfers one version of a file to the target store. The data is first staged,
 * which means stored without being visible. The record that makes the data visible is imported
 * last. */
#include "fs/cli/copy/copy_private.h"

#include <string.h>

/* Minimum number of consecutive zero bytes to treat as a hole. Skipping fewer is not worth an
 * extra request. */
#define HOLE_MIN 4096

/* ---- Sending records to the target ---- */

static QfsRpcMessage *send_record(CopyWorker *worker, const CopyEntry *entry, QfsRpcMessage request,
                                  QfsRecord *version, GError **error) {
  g_autofree char *path = copy_entry_path(entry);
  g_autoptr(GPtrArray) records = g_ptr_array_new();
  g_ptr_array_add(records, version);
  request.key = entry->key;
  request.path = strlen(path) <= QFS_PATH_MAX ? path : NULL;
  request.records = records;
  return copy_channel_call(worker->target, request, error);
}

/* Recreates the ancestor directories of `entry` that are deleted in the target. A file that is
 * copied needs its ancestors, even if the target deleted them after their last change in the
 * source. Several workers may do this concurrently, which is safe because they send identical
 * records. */
static gboolean revive_parents(CopyWorker *worker, const CopyEntry *entry, GError **error) {
  g_autoptr(GSList) deleted = NULL;
  for (CopyEntry *dir = entry->parent; dir != NULL && g_atomic_int_get(&dir->is_deleted);
       dir = dir->parent)
    deleted = g_slist_prepend(deleted, dir);
  for (const GSList *link = deleted; link != NULL; link = link->next) {
    CopyEntry *dir = link->data;
    g_autoptr(QfsRecord) version = qfs_record_copy(dir->source);
    version->timestamp = MAX(version->timestamp, dir->target->timestamp + 1);
    version->digest = dir->target->digest;
    if (!worker->copy->config->is_dry_run) {
      g_autoptr(QfsRpcMessage) answer =
          send_record(worker, dir, (QfsRpcMessage){.verb = QFS_VERB_IMPORT}, version, error);
      if (answer == NULL)
        return FALSE;
    }
    g_atomic_int_set(&dir->is_deleted, FALSE);
  }
  return TRUE;
}

/* Updates `entry` as if the target had accepted `version`. */
static void simulate_transfer(CopyEntry *entry, const QfsRecord *version, QfsCopyCount *out_count) {
  g_autoptr(QfsRecord) stored = qfs_record_copy(version);
  /* The target keeps the number of its directory, under which the walk lists the entries. */
  if (qfs_has_entries(entry->target) && qfs_has_entries(version))
    stored->number = entry->target->number;
  copy_entry_set_target(entry, stored);
  if (out_count != NULL)
    *out_count = qfs_record_exists(version) ? QFS_COPY_COPIED : QFS_COPY_TOMBSTONES;
}

static gboolean change(CopyWorker *worker, CopyEntry *entry, QfsRpcMessage request,
                       QfsRecord *version, QfsCopyCount *out_count, GError **error) {
  if (qfs_record_exists(version) && !revive_parents(worker, entry, error))
    return FALSE;
  if (worker->copy->config->is_dry_run) {
    simulate_transfer(entry, version, out_count);
    return TRUE;
  }
  g_autoptr(QfsRpcMessage) answer = send_record(worker, entry, request, version, error);
  if (answer == NULL)
    return FALSE;
  copy_entry_set_target(entry, answer->records->pdata[0]);
  if (out_count != NULL)
    *out_count = answer->import.is_superseded ? copy_entry_skip_reason(entry, version)
                 : qfs_record_exists(version) ? QFS_COPY_COPIED
                                              : QFS_COPY_TOMBSTONES;
  return TRUE;
}

gboolean copy_import(CopyWorker *worker, CopyEntry *entry, QfsRecord *version,
                     QfsCopyCount *out_count, GError **error) {
  /* Version 0.8 noted the deleting process in this field, which means nothing to another store. */
  if (!qfs_record_exists(version))
    version->attr.btime_ns = 0;
  return change(worker, entry, (QfsRpcMessage){.verb = QFS_VERB_IMPORT}, version, out_count, error);
}

gboolean copy_delete_older(CopyWorker *worker, CopyEntry *entry, const QfsRecord *version,
                           GError **error) {
  g_autoptr(QfsRecord) tombstone = qfs_record_new_tombstone(entry->key, version->timestamp - 1);
  return copy_import(worker, entry, tombstone, NULL, error);
}

gboolean copy_link(CopyWorker *worker, CopyEntry *entry, const CopyEntry *first,
                   const QfsRecord *source, QfsCopyCount *out_count, GError **error) {
  g_autoptr(QfsRecord) version = copy_entry_winner(entry, source);
  *out_count = copy_entry_skip_reason(entry, source);
  if (version == NULL)
    return TRUE;
  version->number = first->target->number;
  return change(worker, entry, (QfsRpcMessage){.verb = QFS_VERB_LINK, .key2 = first->key}, version,
                out_count, error);
}

gboolean copy_follow_target(CopyWorker *worker, CopyEntry *entry, GError **error) {
  g_autoptr(QfsRecord) file = NULL;
  if (qfs_record_is_link(entry->target) &&
      !copy_channel_get(worker->target, QFS_VERB_LOOK, entry->key, &file, error))
    return FALSE;
  if (file != NULL)
    copy_entry_set_target(entry, file);
  return TRUE;
}

/* ---- Sending file data to the target ---- */

typedef struct {
  CopyWorker *worker;
  char *key;
  const QfsRecord *value;
  gboolean has_pieces;
} Stream;

static gboolean seek(const Stream *stream, guint64 from, gboolean hole, guint64 *out,
                     GError **error) {
  *out = hole ? stream->value->attr.size : from;
  if (stream->value->attr.holes == 0 || from >= stream->value->attr.size)
    return TRUE;
  g_autoptr(QfsRpcMessage) answer = copy_channel_call(
      stream->worker->source, (QfsRpcMessage){.verb = QFS_VERB_SEEK, .seek = {from, hole}}, error);
  if (answer != NULL)
    *out = answer->seek.offset;
  return answer != NULL;
}

static gboolean stage(Stream *stream, guint64 offset, GBytes *data, GError **error) {
  CopyWorker *worker = stream->worker;
  const QfsRpcMessage request = {.verb = QFS_VERB_STAGE,
                                 .key = stream->key,
                                 .stage.offset = offset,
                                 .data = data,
                                 .stage.is_first = !stream->has_pieces};
  g_autoptr(QfsRpcMessage) staged = copy_channel_call(worker->target, request, error);
  if (staged == NULL)
    return FALSE;
  stream->has_pieces = TRUE;
  copy_count(worker->copy, QFS_COPY_BYTES, g_bytes_get_size(data));
  return TRUE;
}

static gsize trailing_zeros(const guint8 *bytes, gsize len) {
  gsize n = 0;
  while (n < len && bytes[len - 1 - n] == 0)
    n++;
  return n;
}

/* Reads a byte range of a file from the source and sends it to the target, where it stays
 * invisible until the file's record is imported. QFS_VERB_SEEK can miss a hole at the end of a
 * chunk, so in a sparse file the trailing zeros of a chunk are treated as a hole. */
static gboolean stage_piece(Stream *stream, guint64 offset, gsize len, GError **error) {
  g_autoptr(QfsRpcMessage) read = copy_channel_call(
      stream->worker->source, (QfsRpcMessage){.verb = QFS_VERB_READ, .read = {offset, len}}, error);
  if (read == NULL)
    return FALSE;
  const guint8 *bytes = g_bytes_get_data(read->data, NULL);
  for (gsize from = 0, chunk = 0; chunk < len; chunk += QFS_CHUNK_SIZE) {
    const gsize end = MIN(len, chunk + QFS_CHUNK_SIZE);
    const gsize zeros =
        stream->value->attr.holes > 0 ? trailing_zeros(bytes + chunk, end - chunk) : 0;
    if (zeros < HOLE_MIN && end < len)
      continue;
    g_autoptr(GBytes) data = g_bytes_new_from_bytes(read->data, from, end - zeros - from);
    if (g_bytes_get_size(data) > 0 && !stage(stream, offset + from, data, error))
      return FALSE;
    from = end;
  }
  return TRUE;
}

/* Sends the data of a file to the target, skipping the chunks that consist only of holes. */
static gboolean stage_value(Stream *stream, GError **error) {
  const guint64 size = stream->value->attr.size;
  for (guint64 end = 0; end < size;) {
    guint64 data, hole;
    if (!seek(stream, end, FALSE, &data, error) || !seek(stream, data, TRUE, &hole, error))
      return FALSE;
    if (data >= size)
      break;
    const guint64 last = MAX(hole, data + 1) - 1;
    end = MIN(size, last - last % QFS_CHUNK_SIZE + QFS_CHUNK_SIZE);
    for (guint64 at = data - data % QFS_CHUNK_SIZE; at < end; at += QFS_COPY_PIECE)
      if (!stage_piece(stream, at, MIN(end - at, QFS_COPY_PIECE), error))
        return FALSE;
  }
  return TRUE;
}

static gboolean import_value(CopyWorker *worker, CopyEntry *entry, QfsRecord *version,
                             QfsCopyCount *out_count, GError **error) {
  if (worker->copy->config->is_dry_run) {
    copy_count(worker->copy, QFS_COPY_BYTES, qfs_attr_stored(&version->attr));
    return copy_import(worker, entry, version, out_count, error);
  }
  Stream stream = {.worker = worker, .key = entry->key, .value = version};
  if (version->tail_offset > 0 || g_bytes_get_size(version->tail) > QFS_INLINE_MAX) {
    if (!stage_value(&stream, error))
      return FALSE;
    g_bytes_unref(version->tail);
    version->tail = qfs_bytes_none();
  }
  copy_count(worker->copy, QFS_COPY_BYTES, g_bytes_get_size(version->tail));
  const QfsRpcMessage request = {.verb = QFS_VERB_IMPORT, .import.is_staged = stream.has_pieces};
  if (change(worker, entry, request, version, out_count, error))
    return TRUE;
  if ((*error)->code != EEXIST)
    return FALSE;
  /* In the target, the name is a hard link to an older file. That link must be deleted first. */
  g_clear_error(error);
  return copy_delete_older(worker, entry, version, error) &&
         change(worker, entry, request, version, out_count, error);
}

gboolean copy_transfer(CopyWorker *worker, CopyEntry *entry, const QfsRecord *source,
                       QfsCopyCount *out_count, GError **error) {
  g_autoptr(QfsRecord) version = copy_entry_winner(entry, source);
  if (version == NULL || qfs_is_directory(entry->target)) {
    *out_count = copy_entry_skip_reason(entry, source);
    return TRUE;
  }
  return version->kind == QFS_KIND_VALUE ? import_value(worker, entry, version, out_count, error)
                                         : copy_import(worker, entry, version, out_count, error);
}
