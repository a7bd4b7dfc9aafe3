/* chunk_file.c - see chunk_file.h.
 *
 *   written -> named by an entry or a row -> removed, by the open transaction -> leaving, until
 *   that is on stable storage -> free
 *
 * Free blocks are taken from the end of their list, where the lowest of those that came together
 * lie last: what is written in one go lies in one piece, too.
 */
#include "storage/files/chunk_file.h"

#include "storage/broken.h"
#include "storage/files/plain_file.h"
#include "storage/files/side_file.h"
#include "storage/record/checksum.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* After so many bytes the kernel begins to write them. */
#define SEND_BYTES (2u << 20)
/* A file up to this length is believed. */
#define SIZE_USUAL (G_GUINT64_CONSTANT(1) << 34)

struct QfsBlocks {
  char *path;
  sqlite3_file *file; /* NULL: not open */
  gboolean is_writer;

  /* writer */
  /* the same file, for what SQLite's VFS can't do; -1: behind another file system layer there is
   * none */
  int fd;
  gsize unsent;              /* bytes written since the kernel was last told to begin with them */
  GArray *owners;            /* guint32 of each block of the file: B6 */
  gboolean is_synced;        /* all that was written is on stable storage */
  GArray *free, *holes;      /* guint64 blocks: free ones, with space on the disk and without */
  GArray *leaving, *removed; /* guint64 blocks */
  gboolean knows_no_holes;   /* the file system */
  gboolean removes_all;
  gboolean is_searching;
};

/* Owners. What is greater stands for a chunk. */
enum {
  UNKNOWN,
  NOBODY /* free, or on its way there */,
  DISPUTED /* stays as it is until the next opening */,
  FIRST_OWNER
};

static guint32 owner_of(const QfsChunk *chunk) {
  const guint64 id[] = {chunk->object.placement, chunk->object.unique, chunk->index,
                        chunk->version};
  return MAX((guint32)qfs_digest(id, sizeof id), FIRST_OWNER);
}

static guint32 *owner_at(QfsBlocks *blocks, guint64 block) {
  return &g_array_index(blocks->owners, guint32, block);
}

QfsBlocks *qfs_blocks_new(const char *dir) {
  QfsBlocks *blocks = g_new0(QfsBlocks, 1);
  blocks->path = g_build_filename(dir, "replica.db-data", NULL);
  blocks->is_synced = TRUE;
  blocks->fd = -1;
  blocks->free = g_array_new(FALSE, FALSE, sizeof(guint64));
  blocks->holes = g_array_new(FALSE, FALSE, sizeof(guint64));
  blocks->leaving = g_array_new(FALSE, FALSE, sizeof(guint64));
  blocks->removed = g_array_new(FALSE, FALSE, sizeof(guint64));
  blocks->owners = g_array_new(FALSE, TRUE, sizeof(guint32));
  return blocks;
}

static void close_file(QfsBlocks *blocks) {
  if (blocks->fd >= 0)
    close(blocks->fd);
  blocks->fd = -1;
  qfs_side_file_close(blocks->file);
  blocks->file = NULL;
}

void qfs_blocks_free(QfsBlocks *blocks) {
  if (blocks == NULL)
    return;
  close_file(blocks);
  g_array_unref(blocks->free);
  g_array_unref(blocks->holes);
  g_array_unref(blocks->leaving);
  g_array_unref(blocks->removed);
  g_array_unref(blocks->owners);
  g_free(blocks->path);
  g_free(blocks);
}

static gboolean open_file(QfsBlocks *blocks) {
  if (blocks->file != NULL)
    return TRUE;
  if (!blocks->is_writer && !qfs_side_file_is_there(blocks->path))
    return FALSE;
  blocks->file = qfs_side_file_open(blocks->path, blocks->is_writer);
  if (blocks->file != NULL && blocks->is_writer)
    blocks->fd = qfs_plain_open(blocks->path, O_WRONLY);
  return blocks->file != NULL;
}

/* ---- bytes ---- */

GBytes *qfs_blocks_read(QfsBlocks *blocks, guint64 place, gboolean *out_failed) {
  const guint64 len = qfs_place_length(place);
  if (len == 0 || len > QFS_CHUNK_SIZE || qfs_place_block(place) > G_MAXINT32 || !open_file(blocks))
    return NULL;
  g_autofree guint8 *bytes = g_malloc(len);
  const int code = blocks->file->pMethods->xRead(
      blocks->file, bytes, (int)len, (sqlite3_int64)(qfs_place_block(place) * QFS_CHUNK_SIZE));
  if (code == SQLITE_OK)
    return g_bytes_new_take(g_steal_pointer(&bytes), len);
  if (code != SQLITE_IOERR_SHORT_READ && out_failed != NULL)
    *out_failed = TRUE;
  return NULL;
}

gboolean qfs_blocks_has(QfsBlocks *blocks, const QfsPlaced *placed, gboolean *out_failed) {
  const QfsChunk *chunk = &placed->chunk;
  g_autoptr(GBytes) bytes = qfs_blocks_read(blocks, placed->place, out_failed);
  return bytes != NULL && placed->checksum == qfs_chunk_checksum(chunk->object, chunk->index,
                                                                 chunk->version, chunk->seq, bytes);
}

/* Each block takes memory, and a length costs nothing to who writes it. Twice, for the file may
 * come from a larger disk. */
static gboolean is_beyond_disk(const QfsBlocks *blocks, guint64 size) {
  struct statvfs disk;
  return size > SIZE_USUAL && statvfs(blocks->path, &disk) == 0 && disk.f_blocks != 0 &&
         size / 2 > (guint64)disk.f_blocks * disk.f_frsize;
}

gboolean qfs_blocks_open(QfsBlocks *blocks, guint64 named, const char **out_damage) {
  sqlite3_int64 size = 0;
  blocks->is_writer = TRUE;
  if (qfs_side_file_is_there(blocks->path) &&
      (!open_file(blocks) || blocks->file->pMethods->xFileSize(blocks->file, &size) != SQLITE_OK))
    return FALSE;
  const guint64 n = ((guint64)size + QFS_CHUNK_SIZE - 1) / QFS_CHUNK_SIZE;
  if (is_beyond_disk(blocks, (guint64)size)) {
    *out_damage = "the file with the bytes of its chunks is longer than any can be";
    return TRUE;
  }
  *out_damage = n >= named ? NULL
                : n == 0   ? "the file with the bytes of its chunks is gone"
                           : "the file with the bytes of its chunks was cut";
  g_array_set_size(blocks->owners, (guint)n);
  blocks->is_searching = n > 0;
  return TRUE;
}

const char *qfs_blocks_objection(QfsBlocks *blocks) {
  struct stat st;
  if (blocks->fd < 0 || fstat(blocks->fd, &st) != 0 || st.st_nlink > 0)
    return NULL;
  return "the file with the bytes of its chunks was deleted, or another one is in its place";
}

static guint64 take_block(QfsBlocks *blocks) {
  GArray *from = blocks->free->len > 0 ? blocks->free : blocks->holes;
  if (from->len == 0) {
    g_array_set_size(blocks->owners, blocks->owners->len + 1);
    return blocks->owners->len - 1;
  }
  const guint64 block = g_array_index(from, guint64, from->len - 1);
  g_array_set_size(from, from->len - 1);
  return block;
}

/* A sync would else have to wait for all of it, and with it everybody who waits for the node. */
static void send_early(QfsBlocks *blocks, gsize written) {
  blocks->unsent += written;
  if (blocks->unsent < SEND_BYTES || blocks->fd < 0 || !qfs_sqlite_replica_syncs())
    return;
  /* only a hint: a failure is the sync's to tell */
  sync_file_range(blocks->fd, 0, 0, SYNC_FILE_RANGE_WRITE);
  blocks->unsent = 0;
}

static gboolean write_at(QfsBlocks *blocks, guint64 block, GBytes *bytes) {
  gsize len;
  gconstpointer data = g_bytes_get_data(bytes, &len);
  g_assert(blocks->is_writer && len > 0 && len <= QFS_CHUNK_SIZE);
  blocks->is_synced = FALSE;
  if (blocks->file->pMethods->xWrite(blocks->file, data, (int)len,
                                     (sqlite3_int64)(block * QFS_CHUNK_SIZE)) != SQLITE_OK)
    return FALSE;
  send_early(blocks, len);
  return TRUE;
}

gboolean qfs_blocks_inherit(QfsBlocks *blocks, const QfsPlaced *placed) {
  g_autoptr(GBytes) bytes = qfs_blocks_read(blocks, placed->place, NULL);
  qfs_blocks_found(blocks, &placed->chunk, placed->place);
  return bytes != NULL && (BROKEN(storage_bytes_not_inherited) ||
                           write_at(blocks, qfs_place_block(placed->place), bytes));
}

guint64 qfs_blocks_write(QfsBlocks *blocks, const QfsChunk *chunk) {
  if (!open_file(blocks))
    return 0;
  const guint64 block = take_block(blocks), place = block << 17 | g_bytes_get_size(chunk->data);
  *owner_at(blocks, block) = owner_of(chunk);
  if (write_at(blocks, block, chunk->data))
    return place;
  qfs_blocks_take_back(blocks, place);
  return 0;
}

gboolean qfs_blocks_sync(QfsBlocks *blocks) {
  const int flags = SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY;
  if (!blocks->is_synced)
    blocks->is_synced = blocks->file->pMethods->xSync(blocks->file, flags) == SQLITE_OK;
  return blocks->is_synced;
}

/* ---- which are free ---- */

void qfs_blocks_take_back(QfsBlocks *blocks, guint64 place) {
  const guint64 block = qfs_place_block(place);
  *owner_at(blocks, block) = NOBODY;
  g_array_append_val(blocks->free, block);
}

/* While its owner is unknown the search will tell. */
void qfs_blocks_remove(QfsBlocks *blocks, const QfsChunk *chunk, guint64 place) {
  const guint64 block = qfs_place_block(place);
  if (block < blocks->owners->len && *owner_at(blocks, block) == owner_of(chunk))
    g_array_append_val(blocks->removed, block);
}

void qfs_blocks_remove_all(QfsBlocks *blocks) {
  blocks->removes_all = TRUE;
}

static void leave(QfsBlocks *blocks, guint64 block) {
  if (*owner_at(blocks, block) == NOBODY)
    return;
  *owner_at(blocks, block) = NOBODY;
  g_array_append_vals(BROKEN(storage_block_free_at_once) ? blocks->free : blocks->leaving, &block,
                      1);
}

void qfs_blocks_committed(QfsBlocks *blocks) {
  for (guint i = 0; i < blocks->removed->len; i++)
    leave(blocks, g_array_index(blocks->removed, guint64, i));
  for (guint64 block = 0; blocks->removes_all && block < blocks->owners->len; block++)
    leave(blocks, block);
  blocks->is_searching = blocks->is_searching && !blocks->removes_all;
  qfs_blocks_rolled_back(blocks);
}

void qfs_blocks_rolled_back(QfsBlocks *blocks) {
  blocks->removes_all = FALSE;
  g_array_set_size(blocks->removed, 0);
}

static int falling(gconstpointer a, gconstpointer b) {
  const guint64 left = *(const guint64 *)a, right = *(const guint64 *)b;
  return left > right ? -1 : left < right;
}

guint qfs_blocks_leaving(const QfsBlocks *blocks) {
  return blocks->leaving->len;
}

void qfs_blocks_settled(QfsBlocks *blocks) {
  g_array_sort(blocks->leaving, falling);
  g_array_append_vals(blocks->free, blocks->leaving->data, blocks->leaving->len);
  g_array_set_size(blocks->leaving, 0);
}

/* ---- looking for those that nobody names ---- */

gboolean qfs_blocks_is_searching(const QfsBlocks *blocks) {
  return blocks->is_searching;
}

void qfs_blocks_found(QfsBlocks *blocks, const QfsChunk *chunk, guint64 place) {
  const guint64 block = qfs_place_block(place);
  if (block >= blocks->owners->len)
    return;
  guint32 *owner = owner_at(blocks, block);
  if (*owner == UNKNOWN)
    *owner = owner_of(chunk);
  else if (*owner >= FIRST_OWNER && *owner != owner_of(chunk))
    *owner = DISPUTED;
}

/* What removed them may still come undone by a loss of power. */
void qfs_blocks_end_search(QfsBlocks *blocks) {
  for (guint64 block = 0; block < blocks->owners->len; block++)
    if (*owner_at(blocks, block) == UNKNOWN)
      leave(blocks, block);
  blocks->is_searching = FALSE;
}

/* ---- space ---- */

/* `n` blocks from `first` on. */
static gboolean make_hole(QfsBlocks *blocks, guint64 first, guint64 n) {
  if (fallocate(blocks->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                (off_t)(first * QFS_CHUNK_SIZE), (off_t)(n * QFS_CHUNK_SIZE)) == 0)
    return TRUE;
  blocks->knows_no_holes = errno == EOPNOTSUPP;
  return FALSE;
}

void qfs_blocks_give_space(QfsBlocks *blocks, gboolean all) {
  if (blocks->fd < 0 || blocks->knows_no_holes || blocks->free->len <= (all ? 0 : QFS_BLOCKS_KEPT))
    return;
  g_array_sort(blocks->free, falling);
  while (blocks->free->len > 0) { /* the lowest, and what lies behind it */
    const guint64 *block = (const guint64 *)(gpointer)blocks->free->data;
    const guint end = blocks->free->len;
    guint from = end - 1;
    while (from > 0 && block[from - 1] == block[from] + 1)
      from--;
    if (!make_hole(blocks, block[end - 1], end - from))
      return;
    g_array_append_vals(blocks->holes, block + from, end - from);
    g_array_set_size(blocks->free, from);
  }
}

guint64 qfs_blocks_spare(const QfsBlocks *blocks) {
  return blocks->knows_no_holes ? (guint64)blocks->free->len * QFS_CHUNK_SIZE : 0;
}

guint64 qfs_blocks_size(const QfsBlocks *blocks) {
  struct stat st;
  return stat(blocks->path, &st) == 0 ? (guint64)st.st_blocks * 512 : 0;
}
