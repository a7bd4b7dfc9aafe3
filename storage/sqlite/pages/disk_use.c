/* disk_use.c - measures the disk space of a replica's files, and estimates that of single rows.
 *
 * The estimates follow SQLite's file format (sqlite.org/fileformat2.html, 1.6) and the tables in
 * schema.c.
 */
#include "storage/sqlite/pages/disk_use.h"

#include "storage/record/author.h"
#include "storage/sqlite/pages/page_checksum.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

/* Typical sizes of a row's fixed columns, and of its entries in all indexes apart from the key. */
#define RECORD_ROW_BYTES 130
#define RECORD_INDEX_BYTES 50
#define CHUNK_ROW_BYTES 70
#define CHUNK_INDEX_BYTES 90
/* A record's key is stored in its row and in two indexes. */
#define KEY_INDEXES 2
#define MIB (G_GUINT64_CONSTANT(1) << 20)

/* Returns the share of the table's pages that a row of `bytes` takes. Overflow pages are full. The
 * rest of the row shares a page with as many rows of its size as fit. */
static guint64 row_disk_bytes(guint64 bytes) {
  const guint64 rest = bytes % QFS_PAGE_BYTES;
  return bytes - rest + (rest != 0 ? QFS_PAGE_BYTES / (QFS_PAGE_BYTES / rest) : 0);
}

guint64 qfs_disk_use_of_record(const QfsRecord *record) {
  const guint64 key = strlen(record->key);
  const guint64 tail = record->compressed_bytes != 0
                           ? record->compressed_bytes
                           : record->attr.size - MIN(record->attr.size, record->tail_offset);
  return RECORD_INDEX_BYTES + KEY_INDEXES * key +
         row_disk_bytes(RECORD_ROW_BYTES + key + qfs_stored_xattrs_size(record) +
                        g_bytes_get_size(record->spans) + MIN(tail, qfs_record_stored(record)));
}

guint64 qfs_disk_use_of_chunk(const QfsChunk *chunk) {
  const guint64 bytes = chunk->listed_bytes;
  return CHUNK_INDEX_BYTES + CHUNK_ROW_BYTES +
         (bytes + QFS_PAGE_BYTES - 1) / QFS_PAGE_BYTES * QFS_PAGE_BYTES;
}

guint64 qfs_disk_use_of_replica(const char *dir) {
  DIR *entries = opendir(dir);
  guint64 bytes = 0;
  struct stat st;
  if (entries == NULL)
    return 0;
  for (const struct dirent *entry; (entry = readdir(entries)) != NULL;)
    if ((g_str_has_prefix(entry->d_name, "replica.") || strcmp(entry->d_name, ".") == 0) &&
        fstatat(dirfd(entries), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0)
      bytes += (guint64)st.st_blocks * 512;
  closedir(entries);
  return bytes;
}

guint64 qfs_salvage_bytes(guint64 used_bytes) {
  const guint64 bytes = used_bytes + used_bytes / QFS_SALVAGE_GROWTH_PARTS +
                        MIN(used_bytes, QFS_SALVAGE_WAL_BYTES_MAX) + QFS_SALVAGE_SPARE_BYTES;
  return (bytes + MIB - 1) / MIB * MIB;
}
