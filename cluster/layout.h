/* layout.h - computes which chunks and which inline data change when a value is modified.
 *
 * The bytes of a value before `tail_offset` are stored in chunks. The remaining bytes, called
 * the tail, are stored inline in the record (see record.h). A plan describes the layout after a
 * change, relative to the previous version, which is called the base.
 *
 * These functions do no I/O. If a chunk is only partly overwritten, its plan entry has
 * `need_base` set. The engine then reads the old chunk and merges it with qfs_layout_chunk_data.
 *
 * Ownership: the caller frees a returned plan with qfs_layout_free, and owns returned bytes and
 * arrays.
 *
 * Threading: the functions have no shared state.
 */
#pragma once

#include "storage/record/record.h"
#include "storage/replica.h"

typedef struct {
  guint64 index;
  gboolean need_base; /* The new chunk keeps some of its old bytes, so these must be read. */
  /* TRUE if the previous version may have a row for this chunk. The change makes that row
   * obsolete. */
  gboolean had_base;
  guint base_max; /* Length of the old chunk, assuming that it contains no hole. */
  guint cut; /* Offset from which the chunk's old bytes are dropped. QFS_CHUNK_SIZE drops none. */
  /* TRUE if the only part is zeros that replace old bytes. It then never lengthens the chunk. */
  gboolean is_erased;
  guint n_parts; /* Number of entries in `part`, which are written over the old bytes in order. */
  /* The byte ranges to write into the chunk. There are at most three: new bytes in the area that
   * was already chunked, the value's old inline data, and new bytes after that area. */
  struct {
    guint offset; /* Offset within the chunk. */
    GBytes *bytes;
  } part[3];
} QfsLayoutChunk;

typedef struct {
  guint64 size;
  guint64 tail_offset;
  GBytes *tail;
  gboolean needs_object; /* The new version has chunks. */
  gboolean drops_object; /* The new version uses none of the previous version's chunks. */
  /* The previous version has holes, so the length of a chunk is known only after reading it. */
  gboolean sparse;
  /* TRUE if the total size of the value's holes is not exact (QFS_HOLES_UNCOUNTED). An engine
   * sets this if it needed an old chunk's length and could not read the chunk. */
  gboolean is_uncounted;
  /* Number of bytes stored in chunks. This starts as the count for the previous version, and
   * becomes the count for the new version once qfs_layout_count was called for every planned
   * chunk. */
  guint64 stored;
  GArray *chunks; /* The chunks to write (QfsLayoutChunk), sorted by index. */
  /* The change also removes the chunks [clear_from, clear_end) of a sparse value, which lie between
   * two entries of `chunks`. Holes need no entry, so the engine must first find the chunks in this
   * range that may hold data, and pass each to qfs_layout_clear. */
  guint64 clear_from, clear_end;
} QfsLayout;

/* Plans a write of `data` at `offset`. If `base` is NULL or `replace` is set, the write starts
 * from an empty value and stays inline up to QFS_INLINE_MAX bytes. Otherwise the inline tail may
 * grow to QFS_TAIL_MAX bytes before it moves into chunks. */
QfsLayout *qfs_layout_write(const QfsRecord *base, gboolean replace, guint64 offset, GBytes *data);
/* Like qfs_layout_write, but appends of 4 KiB or more collect in the tail until they fill a chunk,
 * once the value has chunks. The tail never exceeds QFS_INLINE_MAX bytes. */
QfsLayout *qfs_layout_write_collecting(const QfsRecord *base, gboolean replace, guint64 offset,
                                       GBytes *data);
/* Plans one step of an upload (QFS_WRITE_STAGE), which stores all of `data` as chunks at
 * `offset`. `stored` is the number of bytes that were uploaded before this step. */
QfsLayout *qfs_layout_stage(guint64 offset, GBytes *data, guint64 stored);
/* Maximum number of chunks that one change may truncate away or zero. Each such chunk costs
 * memory and a row on every replica. Holes do not count. Truncating to size 0 drops all chunks at
 * once and is not limited. */
#define QFS_LAYOUT_CUTS_MAX (1 << 18)
/* Adds the removal of chunk `index`, which must be in [clear_from, clear_end), and advances
 * clear_from past it. Returns FALSE, without a change, if that would exceed QFS_LAYOUT_CUTS_MAX. */
gboolean qfs_layout_clear(QfsLayout *plan, guint64 index);
/* Returns FALSE if the byte range from `from` to `to` of `base` is known to hold more than
 * QFS_LAYOUT_CUTS_MAX chunks. For a sparse value, only qfs_layout_clear can tell. */
gboolean qfs_layout_may_cut(const QfsRecord *base, guint64 from, guint64 to);

/* Plans setting the size of a value, by truncating it or by extending it with a hole. */
QfsLayout *qfs_layout_truncate(const QfsRecord *base, guint64 size);
/* Plans zeroing the bytes [offset, offset + length). Chunks that are zeroed completely become
 * holes. If the range extends past the end of the value and `keep_size` is FALSE, the value is
 * extended with a hole. */
QfsLayout *qfs_layout_zero(const QfsRecord *base, guint64 offset, guint64 length,
                           gboolean keep_size);
/* Plans a compaction, which rewrites the chunks that overlap `length` bytes at `offset` without
 * changing their content. */
QfsLayout *qfs_layout_compaction(const QfsRecord *base, guint64 offset, guint64 length);
/* Extends a plan so that it also copies the unchanged chunks of the previous version `base`. The
 * new version then shares no chunks with the previous one. */
void qfs_layout_relayout(QfsLayout *plan, const QfsRecord *base);
/* Returns the content of a chunk after the planned change. `base` is the chunk's current
 * content, or NULL if it has no row. */
GBytes *qfs_layout_chunk_data(const QfsLayoutChunk *chunk, GBytes *base);
/* Returns TRUE if the change to a chunk can be stored as a patch, without rewriting the chunk.
 * The change must be a single byte range within the chunk's current length, which is given in
 * `stored`. */
gboolean qfs_layout_is_patch(const QfsLayoutChunk *chunk, gsize stored);
/* Returns TRUE if the chunk's current row must be read, for its content or only for its length. */
gboolean qfs_layout_wants_row(const QfsLayout *plan, const QfsLayoutChunk *chunk);
/* Updates plan->stored for one chunk whose content changes from `base` to `data`. `base` is NULL
 * if the chunk has no row or the row did not have to be read. */
void qfs_layout_count(QfsLayout *plan, const QfsLayoutChunk *chunk, GBytes *base, GBytes *data);
/* Returns the number of hole bytes in the new version, for QfsAttr.holes. qfs_layout_count must
 * have been called for every planned chunk. */
guint64 qfs_layout_holes(const QfsLayout *plan);
/* Frees a plan. Accepts NULL. */
void qfs_layout_free(QfsLayout *plan);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsLayout, qfs_layout_free)

/* Assembles `length` bytes at `offset` of a version from its chunks and its inline data. The
 * range must lie within the value. `chunks` holds the `n` chunks that overlap the range, in
 * order, with NULL for a hole. */
GBytes *qfs_layout_assemble(const QfsRecord *record, guint64 offset, guint64 length,
                            QfsChunk *const *chunks, guint n);
/* Splits uploaded `data` into an array of chunks (QfsChunk). The chunks have version 0, because
 * no record refers to them yet. `offset` must be a multiple of QFS_CHUNK_SIZE. */
GPtrArray *qfs_layout_split(QfsObjectId object, guint64 offset, GBytes *data);
