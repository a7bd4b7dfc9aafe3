/* compression.h - compresses inline values and chunks with Zstandard (RFC 8878).
 *
 * Compression is a property of a stored row and of nothing else. Records, chunks, messages and
 * checksums always have the plain bytes, so replicas may differ in which rows they compress.
 *
 * The replicas of a write compress the same bytes. The frames of the last few megabytes are therefore
 * cached, and only the first replica does the work. The cache keeps no reference to its input, which
 * may be a slice of a much larger buffer.
 * Likewise, the replicas in a listing decompress the same frames, so the last short ones are cached.
 *
 * Threading: any thread may call these functions. Compression may wait for another thread that is
 * compressing the same bytes. Errors: a result of NULL, as described below.
 */
#pragma once

#include "storage/record/record.h"

/* The latest attempts to compress the chunks of one value, none of which has produced a frame. */
typedef struct {
  QfsObjectId object;
  guint64 attempts;
  guint redundancy; /* The highest number of equal pairs of bytes in their samples. */
} QfsFutileRun;

/* The state of qfs_compress_chunk, for one thread at a time. It starts as zeros and owns no memory. */
typedef struct {
  QfsFutileRun runs[64]; /* The most recently written value is first. */
} QfsCompressionHistory;

/* Returns a new reference to one Zstandard frame of `plain`, with its content size. Returns NULL if
 * `plain` is short or larger than 64 KiB, if a sample of it looks random, or if the frame would not be
 * an eighth smaller. */
GBytes *qfs_compress(GBytes *plain);
/* Like qfs_compress, for chunk `index` of the value `object`. Data such as floating-point numbers does
 * not look random, yet shrinks too little, and finding that out costs more than storing it. After 32
 * such chunks of a value in a row, this function therefore tries only every 17th chunk, and those whose
 * sample looks more redundant than any of them. It returns NULL for the others, until a chunk has
 * shrunk. A value starts afresh once 64 others have been tried since its last chunk. */
GBytes *qfs_compress_chunk(QfsCompressionHistory *history, QfsObjectId object, guint64 index,
                           GBytes *plain);
/* Returns the content of the `len` bytes at `frame`, which may be corrupt or forged. Returns NULL
 * unless they are exactly one valid frame with a content size from 1 to `size_max` and at most
 * 64 KiB. Allocates no more than that size and a copy of a short frame. */
GBytes *qfs_decompress(gconstpointer frame, gsize len, guint64 size_max);
/* Returns by how many bytes a frame of `len` bytes is shorter than the content that its header
 * states, or 0 if the header is invalid. */
guint64 qfs_frame_saved_bytes(gconstpointer frame, gsize len);
