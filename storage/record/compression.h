/* compression.h - compresses inline values and chunks with Zstandard (RFC 8878).
 *
 * Compression is a property of a stored row and of nothing else. Records, chunks, messages and
 * checksums always have the plain bytes, so replicas may differ in which rows they compress.
 *
 * The replicas of a write compress the same bytes. The frames of the last few megabytes are therefore
 * cached, and only the first replica does the work. The cache keeps no reference to its input, which
 * may be a slice of a much larger buffer.
 *
 * Threading: any thread may call these functions. qfs_compress may wait for another thread that is
 * compressing the same bytes. Errors: a result of NULL, as described below.
 */
#pragma once

#include <glib.h>

/* Returns a new reference to one Zstandard frame of `plain`, with its content size. Returns NULL if
 * `plain` is short or larger than 64 KiB, if a sample of it looks random, or if the frame would not be
 * an eighth smaller. */
GBytes *qfs_compress(GBytes *plain);
/* Returns the content of the `len` bytes at `frame`, which may be corrupt or forged. Returns NULL
 * unless they are exactly one valid frame with a content size from 1 to `size_max` and at most
 * 64 KiB. Allocates no more than that size. */
GBytes *qfs_decompress(gconstpointer frame, gsize len, guint64 size_max);
/* Returns by how many bytes a frame of `len` bytes is shorter than the content that its header
 * states, or 0 if the header is invalid. */
guint64 qfs_frame_saved_bytes(gconstpointer frame, gsize len);
