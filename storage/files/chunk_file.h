/* chunk_file.h - replica.db-data: the bytes of chunks, written once.
 *
 * What SQLite is given it writes twice, to its log and to its file, page by page. So the bytes of a
 * chunk go to a block of a file beside it, and its row, or its entry in the redo log, has only
 * their *place*.
 *
 * Format: blocks of QFS_CHUNK_SIZE bytes, and nothing else. A block has the bytes of one chunk from
 * its start, or is *shared* by patches: each begins at one of its 16 *slots* of 4 KiB. A place is
 * (slot + 1) << 48 | block << 17 | length, with 0 for no slot, and never 0. What is in a block is
 * verified by who reads it: the chunk's checksum covers its bytes.
 *
 * Invariants
 *  B1. A block that a row names, or an entry of the redo log that may yet count, is not written
 *      again. So the block of a row that is removed is free once that is on stable storage: before,
 *      a loss of power could bring the row back.
 *  B2. When SQLite is told of a place its bytes are on stable storage, for nobody knows which of
 *      its transactions survive a loss of power. (An entry of the redo log ends it there when the
 *      bytes that it names are not what they were: redo.h.)
 *  B3. Who only reads may find the block of a row that went meanwhile with other bytes in it; the
 *      next look at the row tells.
 *  B4. Blocks that nobody names, as a process that dies leaves them, are found by looking at all
 *      rows, some in each idle time. Until then the file grows.
 *  B5. Free blocks give their space back to the disk, but for QFS_BLOCKS_KEPT: small records may
 *      need it. Where the file system can't take it back, they are space for chunks, whatever the
 *      disk has left. While chunks keep coming, free blocks wait for them, up to a 64th of the
 *      disk's free space: to punch a hole and to fill it again costs more than the write.
 *  B6. A row that was damaged, or that somebody brought back, may name a block of another one. So a
 *      block is free only when the chunk goes that it was written for, as far as that is known.
 *  B7. Patches fill one shared block after another, so that the disk writes them in one piece. No
 *      slot is used twice: the block is free when its last patch has gone.
 *
 * Goes through SQLite's default VFS, as the file itself does. Takes four bytes of memory for each
 * block, and a hundred for a shared one.
 * Threading: one thread at a time per object; a writer and its readers each have their own.
 */
#pragma once

#include "storage/replica.h"

G_BEGIN_DECLS

/* Fewer bytes than these stay in the row, unless they are a patch: that soon goes again. */
#define QFS_BLOCKS_MIN_BYTES 4096
/* 16 MiB. */
#define QFS_BLOCKS_KEPT 256

/* A chunk whose bytes are in a block. */
typedef struct {
  QfsChunk chunk; /* without data */
  guint64 place;
  guint64 checksum; /* qfs_chunk_checksum, with its bytes */
} QfsPlaced;

static inline guint64 qfs_place_block(guint64 place) {
  return place >> 17 & G_MAXINT32;
}
static inline guint64 qfs_place_length(guint64 place) {
  return place & ((1u << 17) - 1);
}

typedef struct QfsBlocks QfsBlocks;

/* Of the replica in `dir`. Touches no file. */
QfsBlocks *qfs_blocks_new(const char *dir);
void qfs_blocks_free(QfsBlocks *blocks); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsBlocks, qfs_blocks_free)

/* NULL: the file is not there, ends before, or can't be read; with *out_failed (may be NULL) in the
 * last case. */
GBytes *qfs_blocks_read(QfsBlocks *blocks, guint64 place, gboolean *out_failed);
/* The same of what the redo log names, verified: NULL also if they are not the bytes that were
 * written. A copy stands in for them. */
GBytes *qfs_blocks_read_placed(QfsBlocks *blocks, const QfsPlaced *placed, gboolean *out_failed);
/* The redo log has a copy of the bytes of `place` (redo.h R6). Takes `bytes`. */
void qfs_blocks_keep_copy(QfsBlocks *blocks, guint64 place, GBytes *bytes);
void qfs_blocks_forget_copies(QfsBlocks *blocks);

/* From here on it is a writer's. FALSE: what is there can't be opened. *out_damage: `named` blocks
 * at least have to be there, and are not; else NULL. */
gboolean qfs_blocks_open(QfsBlocks *blocks, guint64 named, const char **out_damage);
/* NULL: nobody deleted or cut the file that was opened, or put another one in its place. For next to
 * nothing. */
const char *qfs_blocks_objection(QfsBlocks *blocks);

/* Writes the chunk's bytes; the place, or 0: they can't be written. */
guint64 qfs_blocks_write(QfsBlocks *blocks, const QfsChunk *chunk);
/* An entry that an earlier process left in the redo log names it: writes the bytes once more, for
 * what that process failed to sync may be in the kernel's cache only, as if it were on the disk.
 * Or a loss of power has left only their copy. FALSE: it can't be done. */
gboolean qfs_blocks_inherit(QfsBlocks *blocks, const QfsPlaced *placed);
/* The transaction that would have named it was not committed. */
void qfs_blocks_take_back(QfsBlocks *blocks, guint64 place);
/* All that was written is on stable storage. FALSE: unknown. */
gboolean qfs_blocks_sync(QfsBlocks *blocks);

/* The open transaction of SQLite removes what named the place for `chunk` (its data is not looked
 * at), or every row ... */
void qfs_blocks_remove(QfsBlocks *blocks, const QfsChunk *chunk, guint64 place);
void qfs_blocks_remove_all(QfsBlocks *blocks);
/* ... and ends. */
void qfs_blocks_committed(QfsBlocks *blocks);
void qfs_blocks_rolled_back(QfsBlocks *blocks);
/* Blocks that wait for it to be on stable storage (B1) ... */
guint qfs_blocks_leaving(const QfsBlocks *blocks);
/* ... as every transaction that was committed is now. */
void qfs_blocks_settled(QfsBlocks *blocks);

/* B4. While it is searching, every row, and every entry of the redo log from before, is to be told
 * by `found`, in any order; then end_search. Others may be written and removed meanwhile. */
gboolean qfs_blocks_is_searching(const QfsBlocks *blocks);
void qfs_blocks_found(QfsBlocks *blocks, const QfsChunk *chunk, guint64 place);
void qfs_blocks_end_search(QfsBlocks *blocks);

/* B5; with `all` also of those that would be kept. */
void qfs_blocks_give_space(QfsBlocks *blocks, gboolean all);
/* Bytes that can be written to free blocks, and to nothing else, for the disk doesn't take them
 * back. */
guint64 qfs_blocks_spare(const QfsBlocks *blocks);
/* Bytes that the file takes on the disk. */
guint64 qfs_blocks_size(const QfsBlocks *blocks);

G_END_DECLS
