/* fault_vfs.h - a SQLite VFS for tests that counts I/O, injects failures and simulates power
 * failures.
 *
 * fault_vfs_install() registers the VFS once, and tests control it through the global `fault`.
 * Calls that do not fail are forwarded to the real VFS.
 *
 * Each write, truncation and sync is one step. When `fault.countdown` reaches 0, that step and
 * all later ones fail until fault_vfs_reset() is called, as on a broken disk. If
 * `fault.image_dir` is set, each sync copies the file to that directory, which then represents
 * the contents of stable storage. The VFS is not thread-safe.
 */
#pragma once

#include <glib.h>
#include <glib/gstdio.h>
#include <sqlite3.h>
#include <string.h>

static struct {
  sqlite3_vfs vfs;
  sqlite3_vfs *real;
  int countdown; /* Number of steps before the first failure, or -1 for no failure. */
  /* The error that a failing write returns. A failing sync always returns SQLITE_IOERR_FSYNC,
   * and syncs do not fail if this code is SQLITE_FULL. */
  int code;
  gboolean syncs_only;
  gboolean lies; /* If TRUE, a write that reports failure still writes its data. */
  gboolean once; /* If TRUE, only one step fails instead of all later ones. */
  /* If TRUE, the last write of the next commit to the WAL is performed but returns SQLITE_FULL. */
  gboolean fails_commit;
  gssize space; /* Number of bytes by which files may grow, or -1 for no limit. */
  /* Reads fail on files whose names end in this suffix, unless it is NULL. */
  const char *unreadable;
  /* Opening fails for files whose names end in this suffix, unless it is NULL. */
  const char *unopenable;
  guint syncs, reads, writes;
  guint database_writes; /* The writes to replica.db itself, as by a checkpoint. */
  gsize early_wal_bytes; /* The bytes that were written to the WAL before the first of those. */
  const char *image_dir;
  /* A callback that runs once, before the next read of a file whose name ends in
   * `before_read_of`. */
  void (*before_read)(gpointer data);
  const char *before_read_of;
  gpointer before_read_data;
} fault;

typedef struct {
  sqlite3_file base;
  char *name;
  /* TRUE if the previous write was the header of a WAL commit frame, so that the next write
   * completes the commit. */
  gboolean is_last;
  sqlite3_file *real; /* The real VFS's file object, stored directly after this struct. */
} FaultFile;

static inline sqlite3_file *fault_real(sqlite3_file *file) {
  return ((FaultFile *)file)->real;
}

static inline void fault_vfs_reset(void) {
  fault.countdown = -1;
  fault.code = SQLITE_IOERR_WRITE;
  fault.syncs_only = fault.lies = fault.once = fault.fails_commit = FALSE;
  fault.unreadable = fault.unopenable = NULL;
  fault.space = -1;
  fault.syncs = fault.reads = fault.writes = fault.database_writes = 0;
  fault.early_wal_bytes = 0;
  fault.image_dir = NULL;
  fault.before_read = NULL;
}

static gboolean fault_is_due(gboolean is_sync) {
  if (fault.countdown < 0 || (fault.syncs_only && !is_sync))
    return FALSE;
  if (is_sync && fault.code == SQLITE_FULL) /* A sync succeeds even on a full disk. */
    return FALSE;
  if (fault.countdown > 0) {
    fault.countdown--;
    return FALSE;
  }
  if (fault.once)
    fault.countdown = -1;
  return TRUE;
}

static gssize fault_length(sqlite3_file *file) {
  sqlite3_int64 size = 0;
  g_assert_cmpint(fault_real(file)->pMethods->xFileSize(fault_real(file), &size), ==, SQLITE_OK);
  return (gssize)size;
}

/* Reserves simulated disk space for the file to grow to `end` bytes. Returns FALSE if too little
 * is left. */
static gboolean fault_has_space(sqlite3_file *file, gssize end) {
  if (fault.space < 0)
    return TRUE;
  const gssize more = MAX(end - fault_length(file), 0);
  if (more > fault.space)
    return FALSE;
  fault.space -= more;
  return TRUE;
}

static int fault_close(sqlite3_file *file) {
  int code = fault_real(file)->pMethods->xClose(fault_real(file));
  g_free(((FaultFile *)file)->name);
  return code;
}
static int fault_read(sqlite3_file *file, void *to, int n, sqlite3_int64 at) {
  void (*before)(gpointer) = fault.before_read;
  fault.reads++;
  if (before != NULL && g_str_has_suffix(((FaultFile *)file)->name, fault.before_read_of)) {
    fault.before_read = NULL;
    before(fault.before_read_data);
  }
  if (fault.unreadable != NULL && g_str_has_suffix(((FaultFile *)file)->name, fault.unreadable))
    return SQLITE_IOERR_READ;
  return fault_real(file)->pMethods->xRead(fault_real(file), to, n, at);
}
/* Returns TRUE if this write completes a commit in the WAL. That write is the page that follows
 * a frame header with a nonzero database size. */
static gboolean fault_ends_commit(sqlite3_file *file, const void *from, int n) {
  FaultFile *self = (FaultFile *)file;
  const guint8 *head = from;
  const gboolean is_last = self->is_last;
  self->is_last = g_str_has_suffix(self->name, "-wal") && n == 24 &&
                  (head[4] | head[5] | head[6] | head[7]) != 0;
  return is_last;
}

static int fault_write(sqlite3_file *file, const void *from, int n, sqlite3_int64 at) {
  if (fault_ends_commit(file, from, n) && fault.fails_commit) {
    fault.fails_commit = FALSE;
    fault_real(file)->pMethods->xWrite(fault_real(file), from, n, at);
    return SQLITE_FULL;
  }
  if (fault_is_due(FALSE)) {
    if (fault.lies)
      fault_real(file)->pMethods->xWrite(fault_real(file), from, n, at);
    return fault.code;
  }
  if (!fault_has_space(file, (gssize)at + n))
    return SQLITE_FULL;
  fault.writes++;
  const char *name = ((FaultFile *)file)->name;
  fault.database_writes += g_str_has_suffix(name, "/replica.db");
  if (fault.database_writes == 0 && g_str_has_suffix(name, "-wal"))
    fault.early_wal_bytes += (gsize)n;
  return fault_real(file)->pMethods->xWrite(fault_real(file), from, n, at);
}
static int fault_truncate(sqlite3_file *file, sqlite3_int64 size) {
  if (fault_is_due(FALSE))
    return SQLITE_IOERR_TRUNCATE;
  if (fault.space >= 0)
    fault.space += MAX(fault_length(file) - (gssize)size, 0);
  return fault_real(file)->pMethods->xTruncate(fault_real(file), size);
}
static void fault_copy_to_image(const char *name) {
  g_autofree char *base = g_path_get_basename(name);
  g_autofree char *path = g_build_filename(fault.image_dir, base, NULL);
  g_autofree char *bytes = NULL;
  gsize len;
  /* Opening and closing a second descriptor releases SQLite's locks on the file. That is
   * harmless here, because no other process uses the database or its log. */
  g_assert_true(g_file_get_contents(name, &bytes, &len, NULL));
  g_assert_true(g_file_set_contents(path, bytes, (gssize)len, NULL));
}
static int fault_sync(sqlite3_file *file, int flags) {
  if (fault_is_due(TRUE))
    return SQLITE_IOERR_FSYNC;
  fault.syncs++;
  if (fault.image_dir != NULL)
    fault_copy_to_image(((FaultFile *)file)->name);
  return fault_real(file)->pMethods->xSync(fault_real(file), flags);
}
static int fault_size(sqlite3_file *file, sqlite3_int64 *out) {
  return fault_real(file)->pMethods->xFileSize(fault_real(file), out);
}
static int fault_lock(sqlite3_file *file, int level) {
  return fault_real(file)->pMethods->xLock(fault_real(file), level);
}
static int fault_unlock(sqlite3_file *file, int level) {
  return fault_real(file)->pMethods->xUnlock(fault_real(file), level);
}
static int fault_check(sqlite3_file *file, int *out) {
  return fault_real(file)->pMethods->xCheckReservedLock(fault_real(file), out);
}
static int fault_control(sqlite3_file *file, int op, void *argument) {
  return fault_real(file)->pMethods->xFileControl(fault_real(file), op, argument);
}
static int fault_sector(sqlite3_file *file) {
  return fault_real(file)->pMethods->xSectorSize(fault_real(file));
}
static int fault_traits(sqlite3_file *file) {
  return fault_real(file)->pMethods->xDeviceCharacteristics(fault_real(file));
}
static int fault_shm_map(sqlite3_file *file, int page, int size, int extend, void volatile **out) {
  return fault_real(file)->pMethods->xShmMap(fault_real(file), page, size, extend, out);
}
static int fault_shm_lock(sqlite3_file *file, int offset, int n, int flags) {
  return fault_real(file)->pMethods->xShmLock(fault_real(file), offset, n, flags);
}
static void fault_shm_barrier(sqlite3_file *file) {
  fault_real(file)->pMethods->xShmBarrier(fault_real(file));
}
static int fault_shm_unmap(sqlite3_file *file, int del) {
  return fault_real(file)->pMethods->xShmUnmap(fault_real(file), del);
}

static const sqlite3_io_methods fault_methods = {
    .iVersion = 2,
    .xClose = fault_close,
    .xRead = fault_read,
    .xWrite = fault_write,
    .xTruncate = fault_truncate,
    .xSync = fault_sync,
    .xFileSize = fault_size,
    .xLock = fault_lock,
    .xUnlock = fault_unlock,
    .xCheckReservedLock = fault_check,
    .xFileControl = fault_control,
    .xSectorSize = fault_sector,
    .xDeviceCharacteristics = fault_traits,
    .xShmMap = fault_shm_map,
    .xShmLock = fault_shm_lock,
    .xShmBarrier = fault_shm_barrier,
    .xShmUnmap = fault_shm_unmap,
};

static int fault_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                      int *out_flags) {
  FaultFile *self = (FaultFile *)file;

  file->pMethods = NULL;
  if (fault.unopenable != NULL && name != NULL && g_str_has_suffix(name, fault.unopenable))
    return SQLITE_CANTOPEN;
  self->real = (sqlite3_file *)(self + 1);
  int code = fault.real->xOpen(fault.real, name, self->real, flags, out_flags);
  file->pMethods = NULL;
  if (self->real->pMethods == NULL)
    return code;
  self->name = g_strdup(name);
  self->is_last = FALSE;
  file->pMethods = &fault_methods;
  return code;
}

/* Registers this VFS as the default for all SQLite connections that are opened later. */
static inline void fault_vfs_install(void) {
  fault.real = sqlite3_vfs_find(NULL);
  fault.vfs = *fault.real;
  fault.vfs.zName = "fault";
  fault.vfs.xOpen = fault_open;
  fault.vfs.szOsFile = (int)sizeof(FaultFile) + fault.real->szOsFile;
  fault_vfs_reset();
  g_assert_cmpint(sqlite3_vfs_register(&fault.vfs, 1), ==, SQLITE_OK);
}
