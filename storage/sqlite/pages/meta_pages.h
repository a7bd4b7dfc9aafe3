/* meta_pages.h - a copy of the pages with the node's metadata, in a file of its own. Private to
 * storage/.
 *
 * No other node can supply the metadata, and its two copies in the database are neighbours, which
 * one bad stretch of disk can destroy together. The file replica.db-meta therefore holds those six
 * pages once more, and the first page of the pointer map, which leads to the rows below a lost root.
 * The pages keep their trailers (page_checksum.h), so a copy from another database is never used.
 *
 * Invariant: the copy is updated or deleted whenever the database is synced, and therefore before
 * the WAL is reused. A page in the copy is thus current unless the WAL has a newer one.
 *
 * Threading: only the writer updates the copy. The functions block on disk I/O.
 */
#pragma once

#include "storage/sqlite/pages/page_checksum.h"

#define QFS_META_PAGES 7

typedef struct {
  guint8 page[QFS_META_PAGES][QFS_PAGE_BYTES];
} QfsMetaPages;

/* Returns the number in the database of the page that is copied to `slot`, which counts from 0. The
 * roots of the metadata are pages 15 to 20, because schema.c creates them last. */
static inline guint32 qfs_meta_pages_number(guint slot) {
  return slot == 0 ? 2 : 14 + slot;
}

/* Returns the newly allocated copy for the database at `path`. Missing and unreadable pages are
 * zeros. The caller verifies each page. */
QfsMetaPages *qfs_meta_pages_load(const char *path);

/* Brings the copy up to date with `database`, the file at `path` in the default VFS, and syncs it. A
 * page that is corrupt in the database keeps its copy, unless it was written since the last update,
 * which bit N of `written` says for page N. Returns an SQLite result code. A full disk is not an
 * error; the copy is then deleted. */
int qfs_meta_pages_update(const char *path, sqlite3_file *database, guint32 file_id,
                          guint32 written);
