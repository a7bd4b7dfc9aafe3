/* page_format.c - the trailer of a page and the checksums of the WAL; see page_checksum.h. */
#include "storage/record/checksum.h"
#include "storage/sqlite/pages/page_checksum.h"

#include <string.h>

#define FILE_ID_AT (QFS_PAGE_BYTES - QFS_PAGE_TRAILER_BYTES)
#define NUMBER_AT (FILE_ID_AT + 4)

void qfs_page_seal(guint8 *page, guint32 file_id, guint32 number) {
  qfs_put_u32(qfs_put_u32(page + FILE_ID_AT, file_id), number);
  qfs_put_u64(page + QFS_PAGE_CHECKSUM_AT, qfs_digest(page, QFS_PAGE_CHECKSUM_AT));
}

gboolean qfs_page_is_sealed(const guint8 *page) {
  guint8 checksum[8];
  qfs_put_u64(checksum, qfs_digest(page, QFS_PAGE_CHECKSUM_AT));
  return memcmp(checksum, page + QFS_PAGE_CHECKSUM_AT, sizeof checksum) == 0;
}

guint32 qfs_page_file_id(const guint8 *page) {
  return qfs_get_u32(page + FILE_ID_AT);
}

guint32 qfs_page_number(const guint8 *page) {
  return qfs_get_u32(page + NUMBER_AT);
}

gboolean qfs_page_is_intact(const guint8 *page, guint32 file_id, guint32 number) {
  return qfs_page_is_sealed(page) && qfs_page_file_id(page) == file_id &&
         qfs_page_number(page) == number;
}

gboolean qfs_frame_is_foreign(const guint8 *frame, guint32 file_id) {
  const guint32 id = qfs_page_file_id(frame + QFS_FRAME_HEADER_BYTES);
  return id != 0 && id != file_id;
}

static inline void add_to_sum(guint32 *sum, const guint8 *bytes, gsize len, gboolean swapped) {
  guint32 a = sum[0], b = sum[1];
  for (gsize at = 0; at < len; at += 8) {
    guint32 words[2];
    memcpy(words, bytes + at, sizeof words);
    a += (swapped ? GUINT32_SWAP_LE_BE(words[0]) : words[0]) + b;
    b += (swapped ? GUINT32_SWAP_LE_BE(words[1]) : words[1]) + a;
  }
  sum[0] = a;
  sum[1] = b;
}

static inline gboolean has_sum(const guint8 *frame, const guint8 *previous, gboolean swapped) {
  guint32 sum[] = {qfs_get_u32(previous), qfs_get_u32(previous + 4)};
  add_to_sum(sum, frame, 8, swapped);
  add_to_sum(sum, frame + QFS_FRAME_HEADER_BYTES, QFS_PAGE_BYTES, swapped);
  return sum[0] == qfs_get_u32(frame + QFS_FRAME_CHECKSUM_AT) &&
         sum[1] == qfs_get_u32(frame + QFS_FRAME_CHECKSUM_AT + 4);
}

/* The checksum uses the byte order of the machine that started the WAL. A zeroed region has a valid
 * checksum, but no frame has page number 0. */
gboolean qfs_frame_is_valid(const guint8 *frame, const guint8 *previous) {
  return qfs_get_u32(frame) != 0 &&
         (has_sum(frame, previous, FALSE) || has_sum(frame, previous, TRUE));
}

gboolean qfs_wal_header_is_valid(const guint8 *header) {
  const gsize len = QFS_WAL_HEADER_BYTES - QFS_WAL_CHECKSUM_BYTES;
  const guint32 magic = qfs_get_u32(header); /* Its lowest bit is set for big-endian checksums. */
  guint32 sum[] = {0, 0};
  add_to_sum(sum, header, len, (magic & 1) != (G_BYTE_ORDER == G_BIG_ENDIAN));
  return magic != 0 && sum[0] == qfs_get_u32(header + len) &&
         sum[1] == qfs_get_u32(header + len + 4);
}
