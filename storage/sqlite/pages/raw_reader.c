/* raw_reader.c - decodes SQLite's WAL, B-tree pages, pointer map and records. The section numbers
 * refer to sqlite.org/fileformat2.html. Every length and page number from the file is untrusted. */
#include "storage/sqlite/pages/raw_reader.h"

#include "storage/os/activity.h"
#include "storage/os/side_file.h"
#include "storage/sqlite/pages/meta_pages.h"
#include "storage/sqlite/pages/wal_sync.h"

#include <string.h>
#include <sys/stat.h>

#define DATABASE_HEADER_BYTES 100
#define PAGE_COUNT_AT 28
#define FREE_PAGES_AT 36
#define USER_VERSION_AT 60
#define APPLICATION_ID_AT 68
/* The file id is the most frequent one among this many pages. */
#define VOTING_PAGES 64
#define VOTERS_SEARCHED_MAX 4096
/* No row of a replica is larger, and no B-tree of SQLite is deeper. */
#define ROW_BYTES_MAX (4u << 20)
#define DEPTH_MAX 20
/* Corrupt cells may overlap and share overflow pages. A walk stops decoding them when it has used
 * the bytes of a page, or the pages of the file, this many times over. */
#define REUSE_MAX 8
/* A file that is this many times larger than its disk space is sparse, and not just compressed. */
#define SPARSE_RATIO 64

/* The types of B-tree pages (section 1.6). */
enum { INDEX_INTERIOR = 2, TABLE_INTERIOR = 5, INDEX_LEAF = 10, TABLE_LEAF = 13 };
/* An entry of the pointer map is a type and a parent page (section 1.8). */
#define MAP_ENTRY_BYTES 5
#define MAP_BTREE_CHILD 5
/* SQLite never uses the page at offset 1 GiB (section 1.4). */
#define LOCK_BYTE_PAGE ((1u << 30) / QFS_PAGE_BYTES + 1)

typedef enum {
  PAGE_INTACT,
  PAGE_ALTERED,  /* The page fails its checksum, but parts of it may be right. */
  PAGE_OUTDATED, /* The page is intact, but the map is in use and rejects it. */
  PAGE_MISSING,  /* The page is unreadable, or another page has taken its place. */
} PageState;

/* A read that has failed. */
typedef struct {
  gint64 offset; /* First, for g_int64_hash. */
  sqlite3_file *file;
  int len;
} Read;

static gboolean is_same_read(gconstpointer one, gconstpointer other) {
  const Read *a = one, *b = other;
  return a->offset == b->offset && a->file == b->file;
}

struct QfsRawReader {
  char *path, *wal_path;
  sqlite3_filename name; /* The path in the form that SQLite's VFS needs for a database. */
  sqlite3_file *file, *wal;
  GHashTable *frames; /* Maps a page number to the index of its newest committed frame, plus 1. */
  GHashTable *corrupt_frames; /* Set of the indexes, plus 1, of the corrupt frames. */
  guint32 n_pages;            /* Limits the searches through the whole file. */
  gboolean has_trailers;
  guint32 file_id;
  guint usable;        /* Bytes of a page without the trailer. */
  GHashTable *corrupt; /* Set of the numbers of the corrupt pages met so far. */
  /* Maps a page number to a GArray of the numbers of its children. NULL until it is needed. */
  GHashTable *children;
  gboolean has_failed;
  GHashTable *failures; /* Set of the reads that have failed (Read). */
  gboolean has_foreign_wal;
  QfsMetaPages *spare; /* Replacements for corrupt pages of the database, or NULL. */
  QfsPageMap *map;     /* NULL if there is no valid one. */
  gboolean uses_spare, uses_map;
  guint8 wal_header[QFS_WAL_HEADER_BYTES];
};

/* ---- pages ---- */

/* Reads `len` bytes. A failed read is repeated once, because the page would count as lost. */
static gboolean read_at(QfsRawReader *reader, sqlite3_file *file, guint8 *bytes, int len,
                        gint64 offset) {
  int code = file->pMethods->xRead(file, bytes, len, offset);
  if (code != SQLITE_OK && code != SQLITE_IOERR_SHORT_READ)
    code = file->pMethods->xRead(file, bytes, len, offset);
  qfs_activity_advance((guint64)len);
  if (code != SQLITE_OK && code != SQLITE_IOERR_SHORT_READ) {
    reader->has_failed = TRUE;
    g_hash_table_add(reader->failures, g_memdup2(&(Read){offset, file, len}, sizeof(Read)));
  }
  return code == SQLITE_OK;
}

static gboolean read_from_database(QfsRawReader *reader, guint32 number, guint8 *page) {
  return read_at(reader, reader->file, page, QFS_PAGE_BYTES, (gint64)(number - 1) * QFS_PAGE_BYTES);
}

static gboolean is_current(const QfsRawReader *reader, const guint8 *page) {
  return !reader->uses_map || qfs_page_map_accepts(reader->map, page);
}

static PageState fetch_page(QfsRawReader *reader, guint32 number, guint8 *page) {
  const guint frame =
      GPOINTER_TO_UINT(g_hash_table_lookup(reader->frames, GUINT_TO_POINTER(number)));
  if (frame != 0) {
    if (!read_at(reader, reader->wal, page, QFS_PAGE_BYTES,
                 qfs_frame_offset(frame - 1) + QFS_FRAME_HEADER_BYTES))
      return PAGE_MISSING;
    return g_hash_table_contains(reader->corrupt_frames, GUINT_TO_POINTER(frame)) ? PAGE_ALTERED
                                                                                  : PAGE_INTACT;
  }
  if (number == 0 || !read_from_database(reader, number, page))
    return PAGE_MISSING;
  if (!reader->has_trailers)
    return PAGE_INTACT;
  if (!qfs_page_is_sealed(page))
    return PAGE_ALTERED;
  if (qfs_page_file_id(page) != reader->file_id || qfs_page_number(page) != number)
    return PAGE_MISSING;
  return is_current(reader, page) ? PAGE_INTACT : PAGE_OUTDATED;
}

static gboolean is_in_wal(const QfsRawReader *reader, guint32 number) {
  return g_hash_table_contains(reader->frames, GUINT_TO_POINTER(number));
}

/* Reads the page from replica.db-meta. Returns FALSE if that file has no current copy of it. */
static gboolean fetch_spare(const QfsRawReader *reader, guint32 number, guint8 *page) {
  for (guint slot = 0; reader->spare != NULL && slot < QFS_META_PAGES; slot++)
    if (qfs_meta_pages_number(slot) == number && !is_in_wal(reader, number) &&
        qfs_page_is_intact(reader->spare->page[slot], reader->file_id, number) &&
        is_current(reader, reader->spare->page[slot])) {
      memcpy(page, reader->spare->page[slot], QFS_PAGE_BYTES);
      return TRUE;
    }
  return FALSE;
}

/* Reads a page and counts it if it is corrupt. A missing page reads as zeros. */
static PageState read_page(QfsRawReader *reader, guint32 number, guint8 *page) {
  if (reader->uses_spare && fetch_spare(reader, number, page))
    return PAGE_INTACT;
  const PageState state = fetch_page(reader, number, page);
  if (state == PAGE_MISSING)
    memset(page, 0, QFS_PAGE_BYTES);
  if (state != PAGE_INTACT && number <= reader->n_pages)
    g_hash_table_add(reader->corrupt, GUINT_TO_POINTER(number));
  return state;
}

/* Finds the committed frames. Beyond the sync point they end at the first invalid one, as in SQLite
 * (section 4.4). An earlier invalid frame is corrupt. If its header is destroyed, its page is
 * unknown and keeps an older version, like a page whose write was lost. */
static void read_wal(QfsRawReader *reader) {
  guint8 header[QFS_WAL_HEADER_BYTES], frame[QFS_FRAME_BYTES], previous[QFS_WAL_CHECKSUM_BYTES];
  g_autoptr(GArray) pages = g_array_new(FALSE, FALSE, sizeof(guint32));
  guint committed = 0;
  if (!read_at(reader, reader->wal, header, sizeof header, 0))
    return;
  memcpy(reader->wal_header, header, sizeof header);
  const QfsWalPosition synced = qfs_wal_sync_load(reader->path, reader->wal);
  const guint8 *salt = synced.frames > 0 ? synced.salt : header + QFS_WAL_SALT_AT;
  gboolean had_salt = memcmp(header + QFS_WAL_SALT_AT, salt, QFS_WAL_SALT_BYTES) == 0;
  memcpy(previous, header + sizeof header - sizeof previous, sizeof previous);
  while (read_at(reader, reader->wal, frame, sizeof frame, qfs_frame_offset(pages->len))) {
    const gboolean has_salt = memcmp(frame + QFS_FRAME_SALT_AT, salt, QFS_WAL_SALT_BYTES) == 0;
    /* A valid frame with a wrong salt is from before the last restart, unless it follows a current one. */
    const gboolean is_valid = qfs_frame_is_valid(frame, previous) && (has_salt || had_salt);
    had_salt = has_salt;
    if (pages->len >= synced.frames && !(has_salt && is_valid))
      break;
    const gboolean is_foreign =
        is_valid && reader->file_id != 0 && qfs_frame_is_foreign(frame, reader->file_id);
    /* A misdirected write puts foreign frames into the WAL, but does not give them its salt. */
    if (is_foreign && has_salt) {
      reader->has_foreign_wal = TRUE;
      return;
    }
    const guint32 number = has_salt || (is_valid && !is_foreign) ? qfs_get_u32(frame) : 0;
    g_array_append_val(pages, number);
    memcpy(previous, frame + QFS_FRAME_CHECKSUM_AT, sizeof previous);
    if (!is_valid)
      g_hash_table_add(reader->corrupt_frames, GUINT_TO_POINTER(pages->len));
    if (pages->len == synced.frames || (is_valid && qfs_get_u32(frame + QFS_FRAME_COMMIT_AT) != 0))
      committed = pages->len;
  }
  for (guint i = 0; i < committed; i++)
    if (g_array_index(pages, guint32, i) != 0)
      g_hash_table_insert(reader->frames, GUINT_TO_POINTER(g_array_index(pages, guint32, i)),
                          GUINT_TO_POINTER(i + 1));
}

/* Determines whether the pages have trailers, and with which file id. Any single page may have come
 * from another file, so the pages vote. */
static void identify(QfsRawReader *reader) {
  guint8 page[QFS_PAGE_BYTES];
  guint32 ids[VOTING_PAGES];
  guint n = 0, most_votes = 0;
  /* A bad stretch of disk may cover the start of the file, so later pages vote if those cannot. */
  for (guint32 number = 1;
       number <= VOTING_PAGES || (n < 3 && number <= MIN(reader->n_pages, VOTERS_SEARCHED_MAX));
       number++) {
    if (!read_from_database(reader, number, page))
      continue;
    reader->has_trailers |= number == 1 && page[QFS_PAGE_TRAILER_SIZE_AT] != 0;
    if (qfs_page_is_sealed(page))
      ids[n++] = qfs_page_file_id(page);
  }
  for (guint i = 0; i < n; i++) {
    guint votes = 0;
    for (guint k = 0; k < n; k++)
      votes += ids[k] == ids[i];
    if (votes > most_votes) {
      most_votes = votes;
      reader->file_id = ids[i];
    }
  }
  reader->has_trailers |= n > 0;
  reader->usable = QFS_PAGE_BYTES - (reader->has_trailers ? QFS_PAGE_TRAILER_BYTES : 0);
}

/* Returns FALSE unless all of the WAL is readable, because the database would appear outdated. */
static gboolean open_wal(QfsRawReader *reader) {
  const gboolean had_failed = reader->has_failed;
  reader->wal = qfs_side_file_open(reader->wal_path, FALSE);
  if (reader->wal == NULL)
    return FALSE;
  reader->has_failed = FALSE;
  read_wal(reader);
  const gboolean is_complete = !reader->has_failed;
  reader->has_failed = had_failed;
  return is_complete;
}

/* The database is opened through SQLite's VFS and as a database. The VFS then delays the close
 * while other connections of this process hold locks on the file. */
QfsRawReader *qfs_raw_reader_open(const char *dir) {
  sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
  g_autoptr(QfsRawReader) reader = g_new0(QfsRawReader, 1);
  int flags = SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_READONLY;
  sqlite3_int64 size = 0;
  reader->path = g_build_filename(dir, "replica.db", NULL);
  reader->wal_path = g_strconcat(reader->path, "-wal", NULL);
  reader->name = sqlite3_create_filename(reader->path, "", "", 0, NULL);
  reader->frames = g_hash_table_new(NULL, NULL);
  reader->corrupt_frames = g_hash_table_new(NULL, NULL);
  reader->corrupt = g_hash_table_new(NULL, NULL);
  reader->failures = g_hash_table_new_full(g_int64_hash, is_same_read, g_free, NULL);
  reader->file = g_malloc0((gsize)vfs->szOsFile);
  if (reader->name == NULL ||
      vfs->xOpen(vfs, reader->name, reader->file, flags, &flags) != SQLITE_OK ||
      reader->file->pMethods->xFileSize(reader->file, &size) != SQLITE_OK)
    return NULL;
  struct stat st;
  if (stat(reader->path, &st) == 0) /* Delayed allocation may hide the space of a small file. */
    size = MIN(size, ((gint64)st.st_blocks * 512 + (1 << 20)) * SPARSE_RATIO);
  reader->n_pages = (guint32)MIN(size / QFS_PAGE_BYTES, G_MAXINT32);
  identify(reader);
  if (qfs_side_file_may_exist(reader->wal_path) && !open_wal(reader))
    return NULL;
  reader->n_pages = MIN(reader->n_pages + g_hash_table_size(reader->frames), G_MAXINT32);
  /* A database that ends before its metadata has nothing to salvage, and is rebuilt. */
  if (size / QFS_PAGE_BYTES >= qfs_meta_pages_number(QFS_META_PAGES - 1))
    reader->spare = qfs_meta_pages_load(reader->path);
  reader->map = qfs_page_map_get(NULL);
  if (!qfs_page_map_load(reader->map, reader->path, reader->file_id))
    g_clear_pointer(&reader->map, qfs_page_map_release);
  return g_steal_pointer(&reader);
}

void qfs_raw_reader_close(QfsRawReader *reader) {
  if (reader == NULL)
    return;
  qfs_side_file_close(reader->file);
  qfs_side_file_close(reader->wal);
  sqlite3_free_filename(reader->name);
  g_hash_table_unref(reader->frames);
  g_hash_table_unref(reader->corrupt_frames);
  g_hash_table_unref(reader->corrupt);
  g_hash_table_unref(reader->failures);
  qfs_page_map_release(reader->map);
  g_clear_pointer(&reader->children, g_hash_table_unref);
  g_free(reader->spare);
  g_free(reader->path);
  g_free(reader->wal_path);
  g_free(reader);
}

const QfsPageMap *qfs_raw_reader_map(const QfsRawReader *reader) {
  return reader->map;
}

void qfs_raw_reader_use_map(QfsRawReader *reader, gboolean uses) {
  reader->uses_map = uses;
  g_clear_pointer(&reader->children, g_hash_table_unref);
}

void qfs_raw_reader_use_spare(QfsRawReader *reader, gboolean uses) {
  reader->uses_spare = uses;
}

void qfs_raw_reader_drop_spare(QfsRawReader *reader) {
  g_clear_pointer(&reader->spare, g_free);
  g_clear_pointer(&reader->children, g_hash_table_unref);
}

guint qfs_raw_reader_schema(QfsRawReader *reader) {
  guint8 page[QFS_PAGE_BYTES];
  return read_page(reader, 1, page) == PAGE_INTACT &&
                 qfs_get_u32(page + APPLICATION_ID_AT) == QFS_SCHEMA_APPLICATION_ID
             ? qfs_get_u32(page + USER_VERSION_AT)
             : 0;
}

guint64 qfs_raw_reader_used_bytes(QfsRawReader *reader) {
  guint8 page[QFS_PAGE_BYTES];
  guint64 pages = reader->n_pages;
  if (fetch_page(reader, 1, page) == PAGE_INTACT)
    pages = MIN(pages, qfs_get_u32(page + PAGE_COUNT_AT) - qfs_get_u32(page + FREE_PAGES_AT));
  return pages * QFS_PAGE_BYTES;
}

gboolean qfs_raw_reader_has_foreign_wal(const QfsRawReader *reader) {
  return reader->has_foreign_wal;
}

gboolean qfs_raw_reader_has_corrupt_wal(const QfsRawReader *reader) {
  return g_hash_table_size(reader->corrupt_frames) > 0;
}

gboolean qfs_raw_reader_is_outdated(QfsRawReader *reader) {
  guint8 header[QFS_WAL_HEADER_BYTES] = {0};
  if (reader->wal != NULL)
    read_at(reader, reader->wal, header, sizeof header, 0);
  return qfs_get_u32(reader->wal_header) != 0 &&
         memcmp(header, reader->wal_header, sizeof header) != 0;
}

guint qfs_raw_reader_corrupt_pages(const QfsRawReader *reader) {
  return g_hash_table_size(reader->corrupt);
}

guint qfs_raw_reader_unreadable_pages(const QfsRawReader *reader) {
  return g_hash_table_size(reader->failures);
}

gboolean qfs_raw_reader_failures_persist(const QfsRawReader *reader) {
  guint8 bytes[QFS_FRAME_BYTES];
  g_autoptr(GList) failures = g_hash_table_get_keys(reader->failures);
  for (const GList *link = failures; link != NULL; link = link->next) {
    const Read *read = link->data;
    const int code = read->file->pMethods->xRead(read->file, bytes, read->len, read->offset);
    qfs_activity_advance(0);
    if (code == SQLITE_OK || code == SQLITE_IOERR_SHORT_READ)
      return FALSE;
  }
  return TRUE;
}

gboolean qfs_raw_reader_has_failed(const QfsRawReader *reader) {
  return reader->has_failed;
}

/* ---- records (section 2.1) ---- */

/* A range of bytes that is consumed from its start. */
typedef struct {
  const guint8 *at, *end;
} Input;

static gboolean take_varint(Input *input, guint64 *out) {
  guint64 value = 0;
  for (guint i = 0; input->at < input->end; i++) {
    const guint8 byte = *input->at++;
    value = i == 8 ? value << 8 | byte : value << 7 | (byte & 0x7f);
    if (i == 8 || byte < 0x80) {
      *out = value;
      return TRUE;
    }
  }
  return FALSE;
}

static gboolean take_value(Input *body, guint64 serial_type, QfsRawValue *out) {
  static const guint8 number_bytes[12] = {0, 1, 2, 3, 4, 6, 8, 8};
  const guint64 len = serial_type < 12 ? number_bytes[serial_type] : (serial_type - 12) / 2;
  if (len > (guint64)(body->end - body->at))
    return FALSE;
  *out = (QfsRawValue){.type = SQLITE_NULL};
  if (serial_type >= 12) {
    *out = (QfsRawValue){serial_type % 2 ? SQLITE_TEXT : SQLITE_BLOB, 0, body->at, len};
  } else if (serial_type == 8 || serial_type == 9) {
    *out = (QfsRawValue){.type = SQLITE_INTEGER, .number = (gint64)serial_type - 8};
  } else if (serial_type >= 1 && serial_type <= 6) {
    guint64 number = body->at[0] & 0x80 ? G_MAXUINT64 : 0;
    for (guint i = 0; i < len; i++)
      number = number << 8 | body->at[i];
    *out = (QfsRawValue){.type = SQLITE_INTEGER, .number = (gint64)number};
  }
  body->at += len;
  return TRUE;
}

static gboolean decode_record(const guint8 *payload, gsize len, QfsRawRow *row) {
  Input header = {payload, payload + len};
  guint64 header_bytes, serial_type;
  if (!take_varint(&header, &header_bytes) || header_bytes > len)
    return FALSE;
  Input body = {payload + header_bytes, payload + len};
  for (header.end = body.at; header.at < header.end; row->n_columns++)
    if (row->n_columns == QFS_RAW_COLUMNS_MAX || !take_varint(&header, &serial_type) ||
        !take_value(&body, serial_type, &row->columns[row->n_columns]))
      return FALSE;
  return TRUE;
}

/* ---- B-trees (section 1.6) ---- */

typedef struct {
  QfsRawReader *reader;
  QfsRawVisit visit, gap;
  gpointer data;
  GHashTable *visited; /* Set of page numbers. It keeps a cycle of pages from being followed. */
  guint64 overflow_reads;
  gboolean is_intact;
} Walk;

/* Returns how many bytes of a payload are stored in its cell. The rest is in overflow pages. */
static guint local_bytes(guint usable, gboolean is_table, guint payload) {
  const guint most = is_table ? usable - 35 : (usable - 12) * 64 / 255 - 23;
  const guint least = (usable - 12) * 32 / 255 - 23;
  if (payload <= most)
    return payload;
  const guint fitted = least + (payload - least) % (usable - 4);
  return fitted <= most ? fitted : least;
}

/* Copies the overflow chain that starts at page `number` into `out`. Returns TRUE if all of its
 * pages are intact. */
static gboolean read_overflow(Walk *walk, guint32 number, guint8 *out, gsize len) {
  QfsRawReader *reader = walk->reader;
  guint8 page[QFS_PAGE_BYTES];
  gboolean is_intact = TRUE;
  for (gsize done = 0; done < len; done += reader->usable - 4) {
    if (number == 0 || ++walk->overflow_reads > (guint64)reader->n_pages * REUSE_MAX)
      return FALSE;
    is_intact &= read_page(reader, number, page) == PAGE_INTACT;
    memcpy(out + done, page + 4, MIN(len - done, reader->usable - 4));
    number = qfs_get_u32(page);
  }
  return is_intact;
}

/* Returns the number of bytes of the payload that are in the cell. */
static guint visit_cell(Walk *walk, Input cell, gboolean is_table, gboolean is_page_intact) {
  guint64 len, rowid = 0;
  if (!take_varint(&cell, &len) || len == 0 || len > ROW_BYTES_MAX ||
      (is_table && !take_varint(&cell, &rowid)))
    return 0;
  const guint local = local_bytes(walk->reader->usable, is_table, (guint)len);
  if (local + (local < len ? 4 : 0) > cell.end - cell.at)
    return 0;
  g_autofree guint8 *payload = g_malloc0(len);
  QfsRawRow row = {.rowid = (gint64)rowid, .is_intact = is_page_intact};
  memcpy(payload, cell.at, local);
  if (local < len)
    row.is_intact &=
        read_overflow(walk, qfs_get_u32(cell.at + local), payload + local, len - local);
  walk->is_intact &= row.is_intact;
  if (decode_record(payload, len, &row))
    walk->visit(&row, walk->data);
  return local;
}

/* Inverts the pointer map. A map page describes the pages that follow it, up to the next one. */
static GHashTable *read_pointer_map(QfsRawReader *reader) {
  GHashTable *children = g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_array_unref);
  const guint32 step = reader->usable / MAP_ENTRY_BYTES + 1;
  guint8 page[QFS_PAGE_BYTES];
  for (guint32 place = 2; place < reader->n_pages; place += step) {
    const guint32 map = place + (place == LOCK_BYTE_PAGE);
    const PageState state = fetch_page(reader, map, page);
    if (state != PAGE_INTACT && !fetch_spare(reader, map, page) && state != PAGE_ALTERED)
      continue;
    for (guint32 child = map + 1; child < place + step; child++) {
      const guint8 *entry = page + (gsize)(child - map - 1) * MAP_ENTRY_BYTES;
      gpointer parent = GUINT_TO_POINTER(qfs_get_u32(entry + 1));
      if (entry[0] != MAP_BTREE_CHILD)
        continue;
      if (!g_hash_table_contains(children, parent))
        g_hash_table_insert(children, parent, g_array_new(FALSE, FALSE, sizeof(guint32)));
      g_array_append_val(g_hash_table_lookup(children, parent), child);
    }
  }
  return children;
}

static void walk_page(Walk *walk, guint32 number, guint depth);

/* Visits the children that the pointer map gives for a corrupt page. Returns FALSE if it has
 * none. */
static gboolean walk_mapped_children(Walk *walk, guint32 number, guint depth) {
  QfsRawReader *reader = walk->reader;
  if (reader->children == NULL)
    reader->children = read_pointer_map(reader);
  const GArray *children = g_hash_table_lookup(reader->children, GUINT_TO_POINTER(number));
  for (guint i = 0; children != NULL && i < children->len; i++)
    walk_page(walk, g_array_index(children, guint32, i), depth + 1);
  return children != NULL;
}

static void note_gap(Walk *walk) {
  walk->is_intact = FALSE;
  if (walk->gap != NULL)
    walk->gap(NULL, walk->data);
}

static void walk_page(Walk *walk, guint32 number, guint depth) {
  guint8 page[QFS_PAGE_BYTES];
  if (depth > DEPTH_MAX || !g_hash_table_add(walk->visited, GUINT_TO_POINTER(number)))
    return;
  const PageState state = read_page(walk->reader, number, page);
  const gboolean is_intact = state == PAGE_INTACT;
  if (!is_intact)
    note_gap(walk);
  const gboolean follows_pointers = is_intact || !walk_mapped_children(walk, number, depth);
  if (state == PAGE_OUTDATED)
    return;

  const guint8 *header = page + (number == 1 ? DATABASE_HEADER_BYTES : 0);
  const guint8 *end = page + walk->reader->usable;
  const gboolean is_interior = header[0] == INDEX_INTERIOR || header[0] == TABLE_INTERIOR;
  if (!is_interior && header[0] != INDEX_LEAF && header[0] != TABLE_LEAF) {
    if (is_intact && !walk->reader->has_trailers) /* No checksum has reported this page. */
      note_gap(walk);
    return;
  }
  guint used = 0;
  const guint8 *pointer = header + (is_interior ? 12 : 8);
  for (guint left = (guint)header[3] << 8 | header[4]; left > 0 && pointer + 2 <= end;
       left--, pointer += 2) {
    const guint offset = (guint)pointer[0] << 8 | pointer[1];
    if (offset + 4 > walk->reader->usable)
      continue;
    if (is_interior && follows_pointers)
      walk_page(walk, qfs_get_u32(page + offset), depth + 1);
    if (header[0] != TABLE_INTERIOR && used < REUSE_MAX * QFS_PAGE_BYTES)
      used += visit_cell(walk, (Input){page + offset + (is_interior ? 4 : 0), end},
                         header[0] == TABLE_LEAF, is_intact);
  }
  if (is_interior && follows_pointers)
    walk_page(walk, qfs_get_u32(header + 8), depth + 1);
}

gboolean qfs_raw_reader_walk(QfsRawReader *reader, guint32 root, QfsRawVisit visit, QfsRawVisit gap,
                             gpointer data) {
  Walk walk = {reader, visit, gap, data, g_hash_table_new(NULL, NULL), 0, TRUE};
  walk_page(&walk, root, 0);
  g_hash_table_unref(walk.visited);
  return walk.is_intact;
}

void qfs_raw_reader_walk_all_leaves(QfsRawReader *reader, QfsRawVisit visit, gpointer data) {
  Walk walk = {reader, visit, NULL, data, g_hash_table_new(NULL, NULL), 0, TRUE};
  guint8 page[QFS_PAGE_BYTES];
  for (guint32 number = 2; number <= reader->n_pages; number++)
    if (fetch_page(reader, number, page) == PAGE_INTACT && page[0] == TABLE_LEAF)
      walk_page(&walk, number, 0);
  g_hash_table_unref(walk.visited);
}
