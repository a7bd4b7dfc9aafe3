/* value_layout.h - turns a change of a value's bytes into a new layout: which chunks, which tail.
 *
 * Owns: the rules of where bytes of a value lie (record.h R4). Pure: no I/O; the bytes of chunks
 * that are only partly overwritten are asked for by need_base and merged by qfs_plan_chunk_data.
 */
#pragma once

#include "storage/record/record.h"
#include "storage/replica.h"

G_BEGIN_DECLS

typedef struct {
  guint64 index;
  gboolean need_base; /* keeps some of the bytes that it has now */
  gboolean had_base;  /* a row may exist: the older one becomes garbage */
  guint base_max;     /* so many bytes it has, if there is no hole in it */
  guint cut;          /* base bytes beyond this are dropped (QFS_CHUNK_SIZE: none) */
  guint n_parts;      /* bytes put over the base, in order */
  struct {
    guint offset; /* within the chunk */
    GBytes *bytes;
  } part[3]; /* at most: end of the chunked bytes, old tail, new bytes */
} QfsPlanChunk;

typedef struct {
  guint64 size;
  guint64 tail_offset;
  GBytes *tail;
  gboolean needs_object; /* there are chunks */
  gboolean drops_object; /* no chunk of the base is used any more */
  gboolean sparse; /* the base has holes: how many bytes a row has is known only by looking at it */
  gboolean is_uncounted; /* QFS_HOLES_UNCOUNTED: set by who wanted a row and could not read it */
  /* bytes in chunks: the base's, and the new version's once each of `chunks` was counted */
  guint64 stored;
  GArray *chunks; /* QfsPlanChunk, ascending index */
} QfsPlan;

/* `base` NULL or with `replace`: the value is built from nothing. Inline up to QFS_INLINE_MAX when
 * built from nothing, else up to QFS_TAIL_MAX of tail. */
QfsPlan *qfs_plan_write(const QfsRecord *base, gboolean replace, guint64 offset, GBytes *data);
/* All of `data` in chunks, for a staged object that has `stored` bytes before `offset`. */
QfsPlan *qfs_plan_stage(guint64 offset, GBytes *data, guint64 stored);
/* Each chunk that a change cuts off takes an entry of its plan and a row at each holder, also where
 * there was a hole. With more of them than this no plan is made. Truncating to nothing cuts off
 * none. */
#define QFS_PLAN_CUTS_MAX (1 << 18)
/* Are the chunks of `base` from `from` to `to`, in bytes, not too many to be cut off? */
gboolean qfs_plan_may_cut(const QfsRecord *base, guint64 from, guint64 to);

/* Sets the size: cuts, or extends by a hole. */
QfsPlan *qfs_plan_truncate(const QfsRecord *base, guint64 size);
/* The bytes [offset, offset + length) become zeros, holes where whole chunks do; beyond the end,
 * unless `keep_size`, the value is extended by a hole. */
QfsPlan *qfs_plan_zero(const QfsRecord *base, guint64 offset, guint64 length, gboolean keep_size);
/* The chunks that the `length` bytes at `offset` touch are stored anew, as they are. */
QfsPlan *qfs_plan_join(const QfsRecord *base, guint64 offset, guint64 length);
/* The plan of a change of `base` becomes one for a new object: what it left alone is copied. */
void qfs_plan_relayout(QfsPlan *plan, const QfsRecord *base);
/* Bytes of the chunk after the change; `base` (NULL: no row) is the data it has now. */
GBytes *qfs_plan_chunk_data(const QfsPlanChunk *chunk, GBytes *base);
/* Does part[0] alone change, and lie within the `stored` bytes that the chunk has now? */
gboolean qfs_plan_is_patch(const QfsPlanChunk *chunk, gsize stored);
/* Must the row that the chunk has now be read, be it only for its length? */
gboolean qfs_plan_wants_row(const QfsPlan *plan, const QfsPlanChunk *chunk);
/* `data` takes the place of `base` (NULL: there is no row, or it was not wanted). */
void qfs_plan_count(QfsPlan *plan, const QfsPlanChunk *chunk, GBytes *base, GBytes *data);
/* Bytes of the new version that are not stored (QfsAttr); all chunks were counted. */
guint64 qfs_plan_holes(const QfsPlan *plan);
void qfs_plan_free(QfsPlan *plan);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsPlan, qfs_plan_free)

/* The `length` bytes at `offset` of a version, which lie within its size. `chunks` are the `n` rows
 * that they touch, from the one of `offset` on; NULL is a hole. */
GBytes *qfs_value_join(const QfsRecord *record, guint64 offset, guint64 length,
                       QfsChunk *const *chunks, guint n);
/* `data` as staged chunks (QfsChunk, of version 0). `offset` is a multiple of QFS_CHUNK_SIZE. */
GPtrArray *qfs_value_split(QfsObjectId object, guint64 offset, GBytes *data);

G_END_DECLS
