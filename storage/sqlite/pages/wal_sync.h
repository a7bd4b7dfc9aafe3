/* wal_sync.h - records how much of the WAL is on stable storage. Private to storage/.
 *
 * When SQLite recovers a WAL, it assumes that the first invalid frame was torn by a power failure,
 * and drops that frame and all later ones. If the frame was synced and has decayed since, this
 * loses durable transactions. The remaining frames can also hide newer pages that a checkpoint has
 * already copied to the database.
 *
 * After each sync of the WAL, the writer therefore stores the number of synced frames, called the
 * sync point, in replica.db-synced. An invalid frame before that point is corruption, and the
 * replica is salvaged.
 *
 *   bytes 0 to 7     the salt of the WAL, as in its header
 *   bytes 8 to 11    the number of synced frames, big-endian; the last of them ends a transaction
 *   bytes 12 to 19   XXH3 of bytes 0 to 11, big-endian
 *   byte 20          1, which says that the writer never deletes its WAL; earlier writers omit it
 *
 * The file itself is synced only when it is reset. If it is missing, outdated or corrupt, fewer
 * frames or none count as synced.
 *
 * Threading: the functions keep no state, and they block on disk I/O.
 */
#pragma once

#include "storage/sqlite/pages/page_checksum.h"

/* The writer puts this in place of the header of a WAL that it has emptied without truncating
 * it. */
#define QFS_WAL_EMPTIED "this write-ahead log is emptied"
/* If the writer has reset the sync point first, it pads that text with zeros to this length. A sync point
 * that matches a frame is then a later one, and proves that the disk has lost the write of a new header.
 * Versions up to 0.11.0 neither reset nor padded. */
#define QFS_WAL_RESET_BYTES (QFS_WAL_HEADER_BYTES + QFS_FRAME_HEADER_BYTES)

/* A position in one generation of the WAL. Each restart of the WAL changes its salt. */
typedef struct {
  guint8 salt[QFS_WAL_SALT_BYTES];
  guint32 frames;
} QfsWalPosition;

/* Stores `synced` for the database at `path`. *file caches the open side file; it is NULL at first,
 * and the caller closes it with qfs_side_file_close. A failure is ignored. */
void qfs_wal_sync_store(const char *path, sqlite3_file **file, QfsWalPosition synced);

/* Durably resets the sync point of the database at `path`, and returns FALSE if that fails. Call this
 * before the WAL is emptied, or else its remaining frames could later be taken for lost writes. */
gboolean qfs_wal_sync_reset(const char *path);

/* Returns the sync point of `wal`, which is the open WAL of the database at `path`. The result has
 * 0 frames if no sync of the WAL's current generation is known. */
QfsWalPosition qfs_wal_sync_load(const char *path, sqlite3_file *wal);

/* Returns TRUE if the WAL of the database at `path` has an invalid header or frame before its sync
 * point. A read error does not count, because SQLite reports it. No writer may have the database
 * open. */
gboolean qfs_wal_has_lost_frames(const char *path);

/* Returns TRUE if the WAL of the database at `path` is missing although it had synced frames. */
gboolean qfs_wal_is_missing(const char *path);

/* Writes the frames after the sync point again. A failed sync may have left them only in the kernel's
 * cache, marked as clean, so that no later sync would store them. Errors are ignored, because a full
 * copy-on-write disk refuses the writes, and the store must open there. No writer may have the database
 * open. */
void qfs_wal_rewrite_unsynced(const char *path);
