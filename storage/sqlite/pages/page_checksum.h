/* page_checksum.h - a checksum on every page of a replica's database. Private to storage/.
 *
 * Row checksums cannot reveal a row that a corrupt B-tree page hides. Every page therefore ends
 * with a trailer, in the space that SQLite reserves for extensions. This is the method of SQLite's
 * cksumvfs (sqlite.org/cksumvfs.html). The sqlite3 shell ignores the trailer, so it can read a
 * replica, but every page that it writes is corrupt afterwards.
 *
 *   bytes 4080 to 4083   file id, a random number that is chosen when the database is created
 *   bytes 4084 to 4087   page number, from 1
 *   bytes 4088 to 4095   XXH3 of bytes 0 to 4087
 *
 * All numbers are big-endian. The file id and the page number reveal a misdirected write. A lost
 * write leaves a valid old page, which the map of the pages reveals (page_map.h).
 *
 * A page in the WAL has no valid trailer, because SQLite computes the checksum of a WAL frame
 * before the VFS sees the page. SQLite checks that checksum only when it recovers the WAL. The VFS
 * of this module checks it at every read. SQLite preserves the trailer with which it read a page, so a
 * frame has the file id of its database, or 0 for a new page. That reveals another node's WAL. The
 * salt in its header reveals a frame from before the WAL's last restart, which a lost write has left.
 *
 * Invariants
 * - Reading a corrupt page or any part of it through the VFS fails with SQLITE_IOERR_DATA.
 * - A checkpoint copies a corrupt frame to the database with an invalid checksum. The
 *   checkpoint thus completes, and the page stays recognizable as corrupt.
 * - A database without trailers, such as one of an earlier version, is passed through
 *   unchanged.
 *
 * Threading: any thread may call these functions.
 */
#pragma once

#include <glib.h>
#include <sqlite3.h>

#define QFS_PAGE_BYTES 4096
#define QFS_PAGE_TRAILER_BYTES 16
#define QFS_PAGE_CHECKSUM_AT (QFS_PAGE_BYTES - 8)
/* Offset of the byte in SQLite's database header that gives the size of the trailer. */
#define QFS_PAGE_TRAILER_SIZE_AT 20
/* The bytes "QFSr" in the database header, by which file(1) and this program recognise a
 * replica. */
#define QFS_SCHEMA_APPLICATION_ID 0x51465372

/* The WAL is a header followed by frames. A frame is a header followed by a page. */
#define QFS_WAL_HEADER_BYTES 32
#define QFS_FRAME_HEADER_BYTES 24
#define QFS_FRAME_BYTES (QFS_FRAME_HEADER_BYTES + QFS_PAGE_BYTES)
/* Both headers end with a salt and a checksum. A frame header begins with the page number and the
 * size of the database, which is nonzero only in the last frame of a transaction. */
#define QFS_WAL_SALT_AT 16
#define QFS_WAL_SALT_BYTES 8
#define QFS_WAL_CHECKSUM_BYTES 8
#define QFS_FRAME_COMMIT_AT 4
#define QFS_FRAME_SALT_AT 8
#define QFS_FRAME_CHECKSUM_AT 16

/* Returns the offset in the WAL of the frame with this index, which counts from 0. */
static inline gint64 qfs_frame_offset(guint32 index) {
  return QFS_WAL_HEADER_BYTES + (gint64)index * QFS_FRAME_BYTES;
}

/* Writes the trailer of `page`, which has QFS_PAGE_BYTES bytes. */
void qfs_page_seal(guint8 *page, guint32 file_id, guint32 number);
/* Returns TRUE if `page` matches the checksum in its trailer. */
gboolean qfs_page_is_sealed(const guint8 *page);
/* Returns TRUE if `page` is sealed as the page `number` of the database with this file id. */
gboolean qfs_page_is_intact(const guint8 *page, guint32 file_id, guint32 number);
/* These two functions return a field of the trailer, without verifying it. */
guint32 qfs_page_file_id(const guint8 *page);
guint32 qfs_page_number(const guint8 *page);

/* Returns TRUE if `frame`, which has QFS_FRAME_BYTES bytes, matches its checksum. `previous` points
 * to the 8 bytes of the preceding checksum, in the preceding frame's header or in the WAL header.
 * The algorithm is in sqlite.org/fileformat2.html, section 4.2. */
gboolean qfs_frame_is_valid(const guint8 *frame, const guint8 *previous);
/* Returns TRUE if the valid `frame` was written for a database with another file id. */
gboolean qfs_frame_is_foreign(const guint8 *frame, guint32 file_id);
/* Returns TRUE if `header`, which has QFS_WAL_HEADER_BYTES bytes, matches its checksum. */
gboolean qfs_wal_header_is_valid(const guint8 *header);

/* Returns the name of the VFS that writes and verifies the checksums, and registers it at the first
 * call. The VFS stores its files through the default VFS. SQLite must be configured already. */
const char *qfs_page_checksum_vfs(void);
/* Returns TRUE if the pages of `database`, a file of that VFS, have trailers. */
gboolean qfs_page_checksums_are_used(sqlite3_file *database);
/* Returns the file id of `database`, from which a page must have been read. */
guint32 qfs_database_file_id(sqlite3_file *database);
/* Returns the number of verified reads from `database`, modulo 2^32. Another thread may be using it. */
guint qfs_pages_read(sqlite3_file *database);

/* Returns the big-endian number at `bytes`. */
static inline guint32 qfs_get_u32(const guint8 *bytes) {
  return (guint32)bytes[0] << 24 | (guint32)bytes[1] << 16 | (guint32)bytes[2] << 8 | bytes[3];
}
static inline guint64 qfs_get_u64(const guint8 *bytes) {
  return (guint64)qfs_get_u32(bytes) << 32 | qfs_get_u32(bytes + 4);
}
