/* seek.h - locates the result of a SEEK request within one chunk or within the inline data, so that both
 * engines report the same holes. The functions are pure. */
#pragma once

#include "cluster/request.h"

/* Granularity in bytes at which SEEK distinguishes data from holes, as in other filesystems. */
#define QFS_SEEK_GRAIN 4096

static inline guint64 qfs_seek_round_up(guint64 at) {
  return (at + QFS_SEEK_GRAIN - 1) / QFS_SEEK_GRAIN * QFS_SEEK_GRAIN;
}

/* Computes the offset of the requested data or hole within chunk `index`, which stores `length` bytes.
 * Returns FALSE if the chunk has none at or after the requested offset. */
static inline gboolean qfs_seek_in_chunk(const QfsRequest *request, guint64 index, guint length,
                                         guint64 *out) {
  const guint64 start = index * QFS_CHUNK_SIZE,
                end = start + MIN(qfs_seek_round_up(length), QFS_CHUNK_SIZE);
  const gboolean hole = (request->flags.seek & QFS_SEEK_HOLE) != 0;
  *out = MAX(request->read.offset, hole ? end : start);
  return *out < MIN(hole ? start + QFS_CHUNK_SIZE : end, request->read.version->tail_offset);
}

/* Returns the offset of the requested data or hole after the chunks, or the size of the value. */
static inline guint64 qfs_seek_in_tail(const QfsRequest *request) {
  const QfsRecord *record = request->read.version;
  const gboolean hole = (request->flags.seek & QFS_SEEK_HOLE) != 0;
  const gsize len = g_bytes_get_size(record->tail);
  const guint64 end = len > 0 ? qfs_seek_round_up(record->tail_offset + len) : record->tail_offset;
  const guint64 at = MAX(request->read.offset, hole ? end : record->tail_offset);
  return hole || at < end ? MIN(at, record->attr.size) : record->attr.size;
}
