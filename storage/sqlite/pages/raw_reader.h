/* raw_reader.h - reads the rows of a damaged database without SQLite. Private to storage/.
 *
 * SQLite stops at the first corrupt page. This reader continues, and reports every row that it
 * can still decode, including the rows on corrupt pages. The caller must therefore verify each row.
 * The format is described in sqlite.org/fileformat2.html.
 *
 * The reader sees the committed transactions in the WAL. Unlike SQLite, it continues past a corrupt
 * frame that precedes the sync point (wal_sync.h). If an interior page of a B-tree is corrupt, the
 * reader finds the page's children in the pointer map that auto-vacuum maintains.
 *
 * The reader takes no locks and changes nothing. It accepts any file content, and it may be used
 * on a file that is being written, in which case it may miss rows or report outdated ones. Its time
 * and memory are proportional to the disk space of the file.
 *
 * Threading: one thread at a time may use an object. Calls block on disk I/O.
 */
#pragma once

#include "storage/sqlite/pages/page_map.h"

/* A row with more columns than this cannot be decoded and is not reported. */
#define QFS_RAW_COLUMNS_MAX 32

typedef struct {
  int type;            /* SQLITE_NULL, SQLITE_INTEGER, SQLITE_TEXT or SQLITE_BLOB. */
  gint64 number;       /* The value of an integer, otherwise 0. */
  const guint8 *bytes; /* The bytes of a text or blob, without a terminator. */
  gsize len;
} QfsRawValue;

/* Returns the bytes of `value` as a newly allocated string. */
static inline char *qfs_raw_text(const QfsRawValue *value) {
  return g_strndup(value->len > 0 ? (const char *)value->bytes : "", value->len);
}

/* A row of a table, or an entry of an index. The last column of an entry identifies its row. */
typedef struct {
  gint64 rowid;       /* The rowid of a table row, otherwise 0. */
  gboolean is_intact; /* All pages that hold the row match their checksums. */
  guint n_columns;
  QfsRawValue columns[QFS_RAW_COLUMNS_MAX];
} QfsRawRow;

/* Receives a row, which is valid only during the call. */
typedef void (*QfsRawVisit)(const QfsRawRow *row, gpointer data);

typedef struct QfsRawReader QfsRawReader;

/* Opens `dir`/replica.db. Returns NULL if the file cannot be opened. */
QfsRawReader *qfs_raw_reader_open(const char *dir);
void qfs_raw_reader_close(QfsRawReader *reader); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRawReader, qfs_raw_reader_close)

/* Returns the database's saved map of pages (borrowed), or NULL if it has no valid one. */
const QfsPageMap *qfs_raw_reader_map(const QfsRawReader *reader);
/* Says whether later walks treat the pages of B-trees that this map rejects as missing. At first they do
 * not. */
void qfs_raw_reader_use_map(QfsRawReader *reader, gboolean uses);
/* Says whether later walks take pages from replica.db-meta (meta_pages.h) if it has them. At first they
 * do so only for a corrupt page of the pointer map. */
void qfs_raw_reader_use_spare(QfsRawReader *reader, gboolean uses);
/* Ignores replica.db-meta from now on, because it is outdated. */
void qfs_raw_reader_drop_spare(QfsRawReader *reader);

/* Returns the schema version in the database header, or 0 if the header is corrupt or does not
 * belong to a replica. */
guint qfs_raw_reader_schema(QfsRawReader *reader);

/* Returns the size of the pages that are in use. If the header is corrupt, all pages count. */
guint64 qfs_raw_reader_used_bytes(QfsRawReader *reader);

/* Calls `visit` for each row of the B-tree whose root is the page `root`, in the order of the tree
 * as far as its interior pages are intact. Calls `gap`, which may be NULL, with a NULL row at each
 * corrupt page. Returns TRUE if no page of the tree was corrupt. */
gboolean qfs_raw_reader_walk(QfsRawReader *reader, guint32 root, QfsRawVisit visit, QfsRawVisit gap,
                             gpointer data);

/* Calls `visit` for each row on every intact leaf page of any table. This finds the rows below a lost
 * interior page. It also reports outdated rows on free pages, which the caller must filter out. */
void qfs_raw_reader_walk_all_leaves(QfsRawReader *reader, QfsRawVisit visit, gpointer data);

/* Returns TRUE if the WAL was written for another database. The reader ignores such a WAL. */
gboolean qfs_raw_reader_has_foreign_wal(const QfsRawReader *reader);
/* Returns TRUE if the WAL has corrupt frames, so that even a page that the map accepts may be outdated. */
gboolean qfs_raw_reader_has_corrupt_wal(const QfsRawReader *reader);
/* Returns TRUE if the WAL has been restarted or emptied since the reader found its frames. */
gboolean qfs_raw_reader_is_outdated(QfsRawReader *reader);
/* Returns the number of distinct corrupt pages that the reader has met so far. */
guint qfs_raw_reader_corrupt_pages(const QfsRawReader *reader);
/* Returns TRUE if the operating system has failed to read some page. Such a page counts as
 * corrupt. */
gboolean qfs_raw_reader_has_failed(const QfsRawReader *reader);
/* Returns the number of pages that the operating system has failed to read. */
guint qfs_raw_reader_unreadable_pages(const QfsRawReader *reader);
/* Repeats every read that has failed. Returns TRUE if all of them fail again. */
gboolean qfs_raw_reader_failures_persist(const QfsRawReader *reader);
