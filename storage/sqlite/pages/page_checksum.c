/* page_checksum.c - the SQLite VFS that writes and verifies the page trailers (page_format.c).
 *
 * The VFS wraps each file of the default VFS. A file belongs to one connection, so it needs no
 * lock.
 */
#include "storage/sqlite/pages/page_checksum.h"

#include "storage/os/activity.h"
#include "storage/os/side_file.h"
#include "storage/record/checksum.h"
#include "storage/sqlite/pages/meta_pages.h"
#include "storage/sqlite/pages/page_map.h"

#include <string.h>

/* SQLite reads this header without the rest of the first page, and later reads that whole page. */
#define DATABASE_HEADER_BYTES 100
/* The file id is taken from this many pages at the start of a database. */
#define IDENTIFYING_PAGES 8
#define INDEX_SALT_AT 32 /* See sqlite.org/walformat.html, "The WAL-Index Header". */
#define WAL_WRITE_LOCK 0 /* See sqlite.org/walformat.html, "WAL Locks". */

/* ---- reading and writing ---- */

typedef enum {
  FILE_OTHER,        /* The file is passed through. */
  FILE_UNIDENTIFIED, /* A database that has been empty so far, or has not been examined yet. */
  FILE_DATABASE,     /* A database whose pages have trailers. */
  FILE_WAL,
} FileKind;

typedef struct File {
  sqlite3_file base; /* Must be the first member. */
  sqlite3_file *inner;
  FileKind kind;

  /* These fields are used for a database. */
  const char *path; /* SQLite keeps the name until the file is closed. */
  guint32 id;
  QfsPageMap *map;
  const volatile guint8 *wal_index; /* Its first region, or NULL while the WAL is not in use. */
  guint32 written;                  /* Bit N is set if page N was written since the last sync. */
  guint pages_read;                 /* Atomic. */
  gboolean in_checkpoint;
  gboolean next_write_is_corrupt; /* The checkpoint has just read a corrupt frame. */
  /* Uncommitted frames that are still to be written to the WAL at `pending_at`, or NULL. */
  GByteArray *pending;
  sqlite3_int64 pending_at;

  /* These fields are used for a WAL. */
  struct File *database;
  /* Offset of the first frame of this connection's open transaction, or G_MAXINT64. SQLite may
   * postpone the checksums of those frames until the commit. */
  sqlite3_int64 uncommitted_from;
} File;

/* Calls a method of the file that `file` wraps. */
#define INNER(file, method, ...)                                                                   \
  ((File *)(file))->inner->pMethods->method(((File *)(file))->inner, ##__VA_ARGS__)

/* Determines whether a database has trailers, and which file id they must contain. Any single page
 * may have come from another file, so the first id that occurs on two valid pages is used. If there
 * is none, the first valid page decides. */
static int identify(File *file) {
  guint8 page[QFS_PAGE_BYTES];
  guint32 ids[IDENTIFYING_PAGES];
  guint n_ids = 0;
  gboolean is_confirmed = FALSE;
  FileKind kind = FILE_UNIDENTIFIED;
  if (file->kind != FILE_UNIDENTIFIED)
    return SQLITE_OK;
  for (guint32 number = 1; !is_confirmed && number <= IDENTIFYING_PAGES; number++) {
    const int code = INNER(file, xRead, page, sizeof page, (number - 1) * sizeof page);
    if (code == SQLITE_IOERR_SHORT_READ)
      break;
    if (code != SQLITE_OK)
      return code;
    const guint32 id = qfs_page_file_id(page);
    if (qfs_page_is_sealed(page)) {
      kind = FILE_DATABASE;
      for (guint i = 0; i < n_ids; i++)
        is_confirmed |= ids[i] == id;
      if (n_ids == 0 || is_confirmed)
        file->id = id;
      ids[n_ids++] = id;
    } else if (number == 1) {
      kind = page[QFS_PAGE_TRAILER_SIZE_AT] == QFS_PAGE_TRAILER_BYTES ? FILE_DATABASE : FILE_OTHER;
      file->id = id;
    }
  }
  file->kind = kind;
  return SQLITE_OK;
}

static guint32 page_at(sqlite3_int64 offset) {
  return (guint32)(offset / QFS_PAGE_BYTES + 1);
}

static int read_page(File *file, guint8 *page, sqlite3_int64 offset) {
  const int code = INNER(file, xRead, page, QFS_PAGE_BYTES, offset);
  /* While SQLite creates a table, it reads a new page beyond the end of the file. If the file was
   * truncated instead, SQLite rejects the zeros that it gets. */
  if (code != SQLITE_OK)
    return code;
  g_atomic_int_inc(&file->pages_read);
  /* A connection that does not use the WAL cannot keep a checkpoint from replacing the page. */
  const gboolean is_current = file->wal_index == NULL || qfs_page_map_accepts(file->map, page);
  return qfs_page_is_intact(page, file->id, page_at(offset)) && is_current ? SQLITE_OK
                                                                           : SQLITE_IOERR_DATA;
}

/* Since version 3.45, SQLite also reads parts of overflow pages. The whole page is then read, so
 * that it can be verified. A read of more than one page results from a corrupt page size. */
static int read_database(File *file, guint8 *bytes, int len, sqlite3_int64 offset) {
  guint8 page[QFS_PAGE_BYTES];
  const int start = (int)(offset % QFS_PAGE_BYTES);
  int code = identify(file);
  if (code != SQLITE_OK)
    return code;
  if (file->kind != FILE_DATABASE)
    return INNER(file, xRead, bytes, len, offset);
  if (start + len > QFS_PAGE_BYTES)
    return SQLITE_IOERR_DATA;
  if (len == QFS_PAGE_BYTES)
    return read_page(file, bytes, offset);
  code = read_page(file, page, offset - start);
  memcpy(bytes, page + start, (gsize)len);
  return code;
}

static int write_database(File *file, const guint8 *bytes, sqlite3_int64 offset) {
  guint8 page[QFS_PAGE_BYTES];
  const int code = identify(file);
  if (code != SQLITE_OK)
    return code;
  if (file->kind == FILE_UNIDENTIFIED && offset == 0 &&
      bytes[QFS_PAGE_TRAILER_SIZE_AT] == QFS_PAGE_TRAILER_BYTES) {
    file->kind = FILE_DATABASE;
    sqlite3_randomness(sizeof file->id, &file->id);
  }
  memcpy(page, bytes, sizeof page);
  if (file->kind == FILE_DATABASE) {
    qfs_page_seal(page, file->id, page_at(offset));
    qfs_page_map_set(file->map, page);
    file->written |= page_at(offset) < 32 ? 1u << page_at(offset) : 0;
    page[QFS_PAGE_CHECKSUM_AT] ^= (guint8)file->next_write_is_corrupt;
  }
  file->next_write_is_corrupt = FALSE;
  return INNER(file, xWrite, page, sizeof page, offset);
}

static gboolean is_frame_start(sqlite3_int64 offset) {
  return offset >= QFS_WAL_HEADER_BYTES && (offset - QFS_WAL_HEADER_BYTES) % QFS_FRAME_BYTES == 0;
}

/* The WAL cannot restart while a connection reads its frames, so the salt in its index is stable. */
static gboolean has_current_salt(const File *database, const guint8 *frame) {
  for (guint i = 0; database->wal_index != NULL && i < QFS_WAL_SALT_BYTES; i++)
    if (frame[QFS_FRAME_SALT_AT + i] != database->wal_index[INDEX_SALT_AT + i])
      return FALSE;
  return TRUE;
}

/* Reads and verifies the page of the frame at `frame_at`. A single read also fetches the frame's
 * header and the preceding checksum. */
static int read_frame(File *file, guint8 *page, sqlite3_int64 frame_at) {
  guint8 bytes[2 * QFS_FRAME_BYTES];
  const int before =
      QFS_WAL_CHECKSUM_BYTES + (frame_at > QFS_WAL_HEADER_BYTES ? QFS_PAGE_BYTES : 0);
  const int code = INNER(file, xRead, bytes, before + QFS_FRAME_BYTES, frame_at - before);
  if (code != SQLITE_OK && code != SQLITE_IOERR_SHORT_READ)
    return code;
  memcpy(page, bytes + before + QFS_FRAME_HEADER_BYTES, QFS_PAGE_BYTES);
  const gboolean is_foreign = identify(file->database) == SQLITE_OK &&
                              file->database->kind == FILE_DATABASE &&
                              qfs_frame_is_foreign(bytes + before, file->database->id);
  if (qfs_frame_is_valid(bytes + before, bytes) && !is_foreign) {
    if (has_current_salt(file->database, bytes + before))
      return code;
    memset(page, 0, QFS_PAGE_BYTES); /* A salvage would take its rows for current ones. */
  }
  file->database->next_write_is_corrupt = file->database->in_checkpoint;
  return file->database->in_checkpoint ? SQLITE_OK : SQLITE_IOERR_DATA;
}

/* Writes the frames that write_wal has collected. They are kept after a failure, so that the
 * transaction cannot commit without them. */
static int write_pending(File *file) {
  GByteArray *pending = file->kind == FILE_WAL ? file->database->pending : NULL;
  if (pending == NULL || pending->len == 0)
    return SQLITE_OK;
  const int code =
      INNER(file, xWrite, pending->data, (int)pending->len, file->database->pending_at);
  if (code == SQLITE_OK)
    g_byte_array_set_size(pending, 0);
  return code;
}

/* SQLite writes each frame with two calls. No other connection reads a frame before its commit, so
 * consecutive frames are collected and written together, at the latest before the commit frame. */
static int write_wal(File *file, const guint8 *bytes, int len, sqlite3_int64 offset) {
  File *database = file->database;
  if (len == QFS_FRAME_HEADER_BYTES && is_frame_start(offset))
    file->uncommitted_from = qfs_get_u32(bytes + QFS_FRAME_COMMIT_AT) != 0
                                 ? G_MAXINT64
                                 : MIN(file->uncommitted_from, offset);
  if (database->pending == NULL)
    database->pending = g_byte_array_new();
  const gboolean may_wait = offset >= file->uncommitted_from;
  if (!may_wait || offset != database->pending_at + database->pending->len ||
      database->pending->len + (guint)len > QFS_VFS_WRITE_MAX) {
    const int code = write_pending(file);
    if (code != SQLITE_OK)
      return code;
  }
  if (!may_wait)
    return INNER(file, xWrite, bytes, len, offset);
  if (database->pending->len == 0)
    database->pending_at = offset;
  g_byte_array_append(database->pending, bytes, (guint)len);
  return SQLITE_OK;
}

static int file_read(sqlite3_file *base, void *bytes, int len, sqlite3_int64 offset) {
  qfs_activity_advance(0);
  File *file = (File *)base;
  const sqlite3_int64 frame_at = offset - QFS_FRAME_HEADER_BYTES;
  const int code = write_pending(file);
  if (code != SQLITE_OK)
    return code;
  if (file->kind == FILE_WAL && len == QFS_PAGE_BYTES && is_frame_start(frame_at) &&
      (frame_at < file->uncommitted_from || file->database->in_checkpoint))
    return read_frame(file, bytes, frame_at);
  if (file->kind != FILE_WAL && offset + len > DATABASE_HEADER_BYTES)
    return read_database(file, bytes, len, offset);
  return INNER(file, xRead, bytes, len, offset);
}

static int file_write(sqlite3_file *base, const void *bytes, int len, sqlite3_int64 offset) {
  File *file = (File *)base;
  if (file->kind == FILE_WAL)
    return write_wal(file, bytes, len, offset);
  if (len == QFS_PAGE_BYTES)
    return write_database(file, bytes, offset);
  return INNER(file, xWrite, bytes, len, offset);
}

static int file_sync(sqlite3_file *base, int flags) {
  File *file = (File *)base;
  int code = qfs_side_file_sync(file->inner, flags);
  if (code == SQLITE_OK && file->kind == FILE_DATABASE)
    code = qfs_meta_pages_update(file->path, file->inner, file->id, file->written);
  if (code == SQLITE_OK)
    file->written = 0;
  return code;
}

/* SQLite truncates the database at the end of every complete checkpoint, even if it syncs nothing. */
static int file_truncate(sqlite3_file *base, sqlite3_int64 size) {
  File *file = (File *)base;
  if (file->kind == FILE_DATABASE)
    qfs_page_map_note_checkpoint(file->map, (guint32)(size / QFS_PAGE_BYTES));
  return INNER(file, xTruncate, size);
}

static int file_control(sqlite3_file *base, int operation, void *argument) {
  File *file = (File *)base;
  if (operation == SQLITE_FCNTL_CKPT_START || operation == SQLITE_FCNTL_CKPT_DONE) {
    file->in_checkpoint = operation == SQLITE_FCNTL_CKPT_START;
    file->next_write_is_corrupt = FALSE;
  }
  return INNER(file, xFileControl, operation, argument);
}

static int shm_map(sqlite3_file *file, int region, int size, int extend, volatile void **out) {
  const int code = INNER(file, xShmMap, region, size, extend, out);
  if (region == 0 && code == SQLITE_OK)
    ((File *)file)->wal_index = *out;
  return code;
}

static int shm_unmap(sqlite3_file *file, int deletes) {
  ((File *)file)->wal_index = NULL;
  return INNER(file, xShmUnmap, deletes);
}

static int shm_lock(sqlite3_file *base, int offset, int n, int flags) {
  File *file = (File *)base;
  /* Frames that are pending when a transaction ends were rolled back. */
  if (offset == WAL_WRITE_LOCK && (flags & SQLITE_SHM_UNLOCK) && file->pending != NULL)
    g_byte_array_set_size(file->pending, 0);
  return INNER(file, xShmLock, offset, n, flags);
}

static int file_close(sqlite3_file *file) {
  qfs_page_map_release(((File *)file)->map);
  const int code = INNER(file, xClose);
  g_free(((File *)file)->inner);
  g_clear_pointer(&((File *)file)->pending, g_byte_array_unref);
  return code;
}

guint32 qfs_database_file_id(sqlite3_file *database) {
  return ((File *)database)->id;
}

guint qfs_pages_read(sqlite3_file *database) {
  return g_atomic_int_get(&((File *)database)->pages_read);
}

gboolean qfs_page_checksums_are_used(sqlite3_file *database) {
  File *file = (File *)database;
  return identify(file) != SQLITE_OK || file->kind == FILE_DATABASE;
}

/* ---- methods that are only forwarded ---- */

static int file_size(sqlite3_file *file, sqlite3_int64 *out_size) {
  return INNER(file, xFileSize, out_size);
}
static int file_lock(sqlite3_file *file, int level) {
  return INNER(file, xLock, level);
}
static int file_unlock(sqlite3_file *file, int level) {
  return INNER(file, xUnlock, level);
}
static int file_is_reserved(sqlite3_file *file, int *out_reserved) {
  return INNER(file, xCheckReservedLock, out_reserved);
}
static int file_sector_size(sqlite3_file *file) {
  return INNER(file, xSectorSize);
}
static int file_characteristics(sqlite3_file *file) {
  return INNER(file, xDeviceCharacteristics);
}
static void shm_barrier(sqlite3_file *file) {
  INNER(file, xShmBarrier);
}

/* Version 2 has no memory-mapped reads, which would bypass the verification. */
static const sqlite3_io_methods file_methods = {
    .iVersion = 2,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_unlock,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = file_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
    .xShmMap = shm_map,
    .xShmLock = shm_lock,
    .xShmBarrier = shm_barrier,
    .xShmUnmap = shm_unmap,
};

/* ---- the VFS ---- */

/* Calls a method of the default VFS. It is looked up at each call, because tests replace it. */
#define DEFAULT_VFS(method, ...) sqlite3_vfs_find(NULL)->method(sqlite3_vfs_find(NULL), __VA_ARGS__)

static int vfs_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *base, int flags,
                    int *out_flags) {
  File *file = (File *)base;
  *file = (File){.inner = g_malloc0((gsize)sqlite3_vfs_find(NULL)->szOsFile),
                 .kind = flags & SQLITE_OPEN_MAIN_DB ? FILE_UNIDENTIFIED
                         : flags & SQLITE_OPEN_WAL   ? FILE_WAL
                                                     : FILE_OTHER,
                 .path = name,
                 .uncommitted_from = G_MAXINT64};
  if (file->kind == FILE_WAL)
    file->database = (File *)sqlite3_database_file_object(name);
  const int code = DEFAULT_VFS(xOpen, name, file->inner, flags, out_flags);
  if (code == SQLITE_OK && file->kind == FILE_UNIDENTIFIED)
    file->map = qfs_page_map_get(name);
  if (file->inner->pMethods != NULL)
    base->pMethods = &file_methods; /* SQLite now closes the file, even after a failure. */
  else
    g_free(file->inner);
  return code;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *name, int syncs_directory) {
  return DEFAULT_VFS(xDelete, name, syncs_directory);
}
static int vfs_access(sqlite3_vfs *vfs, const char *name, int flags, int *out_result) {
  return DEFAULT_VFS(xAccess, name, flags, out_result);
}
static int vfs_full_path(sqlite3_vfs *vfs, const char *name, int len, char *out_path) {
  return DEFAULT_VFS(xFullPathname, name, len, out_path);
}
static int vfs_randomness(sqlite3_vfs *vfs, int len, char *out_bytes) {
  return DEFAULT_VFS(xRandomness, len, out_bytes);
}
static int vfs_sleep(sqlite3_vfs *vfs, int microseconds) {
  return DEFAULT_VFS(xSleep, microseconds);
}
static int vfs_time(sqlite3_vfs *vfs, double *out_days) {
  return DEFAULT_VFS(xCurrentTime, out_days);
}
static int vfs_last_error(sqlite3_vfs *vfs, int len, char *out_message) {
  sqlite3_vfs *inner = sqlite3_vfs_find(NULL);
  return inner->xGetLastError != NULL ? inner->xGetLastError(inner, len, out_message) : 0;
}

const char *qfs_page_checksum_vfs(void) {
  static sqlite3_vfs vfs = {.iVersion = 1,
                            .szOsFile = sizeof(File),
                            .zName = "quorumfs-checksums",
                            .xOpen = vfs_open,
                            .xDelete = vfs_delete,
                            .xAccess = vfs_access,
                            .xFullPathname = vfs_full_path,
                            .xRandomness = vfs_randomness,
                            .xSleep = vfs_sleep,
                            .xCurrentTime = vfs_time,
                            .xGetLastError = vfs_last_error};
  static gsize is_registered = 0;
  if (g_once_init_enter(&is_registered)) {
    vfs.mxPathname = sqlite3_vfs_find(NULL)->mxPathname;
    sqlite3_vfs_register(&vfs, FALSE);
    g_once_init_leave(&is_registered, 1);
  }
  return vfs.zName;
}
