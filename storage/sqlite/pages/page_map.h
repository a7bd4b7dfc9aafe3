/* page_map.h - the checksum that each page of a database must have. Private to storage/.
 *
 * A lost write leaves an old page with a valid trailer. The map makes such a page a corrupt one. The
 * connections of a process share it in memory (1 MiB for each GiB of database), and each complete
 * checkpoint saves it in replica.db-pages before the WAL restarts. All numbers are big-endian:
 *
 *   bytes 0 to 7     XXH3 of the rest of the header and of all entries
 *   bytes 8 to 15    the number of the last commit that the checkpoint covered
 *   bytes 16 to 23   the database's file id, and the number of entries
 *   then             for each page, the last 4 bytes of its trailer, or zeros if they are unknown
 *
 * Invariants
 * - Fitting maps: Each commit stores a QfsCommitRange in the node's metadata. A saved map *fits*
 *   the database if its number lies in that range, and if it accepts the page from which the
 *   range was read. The WAL then has every page that may rightly differ from the map.
 * - Unusable maps: A map that is missing, torn or does not fit proves nothing. It is replaced
 *   once the database has passed a full check (verify.h). A failure to save the map is therefore
 *   ignored.
 * - Lost commits: A map is saved only after its commit is on stable storage. A valid map whose
 *   number is above the range is therefore an exception to the previous rule: it proves that the
 *   database has lost commits. Until the store has acted on that, the saved map and the range
 *   stay as they are.
 *
 * Threading: any thread may get, release and query a map. Only the database's writer changes a shared
 * one. Loading and saving block on disk I/O.
 */
#pragma once

#include "storage/sqlite/pages/page_checksum.h"

typedef struct QfsPageMap QfsPageMap;

/* The commits that may be only in the WAL. A database numbers its commits from 1. */
typedef struct {
  guint64 covered; /* The last commit that a complete checkpoint had copied. */
  guint64 last;
} QfsCommitRange;

/* Returns the shared map of the database at `path`, or a private map if `path` is NULL. A map is empty
 * at first, and then accepts every page. */
QfsPageMap *qfs_page_map_get(const char *path);
/* Returns the shared map to the database's writer, whose claim lasts until qfs_page_map_stop. Returns
 * NULL if the file has a writer already, which may have opened it under another name. */
QfsPageMap *qfs_page_map_claim(const char *path);
void qfs_page_map_release(QfsPageMap *map); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsPageMap, qfs_page_map_release)

/* Loads the saved map of the database at `path`. Returns FALSE and leaves the map empty if there is no
 * valid one for this file id. */
gboolean qfs_page_map_load(QfsPageMap *map, const char *path, guint32 file_id);
/* Returns TRUE if the number of the loaded map lies in `range` (the rule on fitting maps). */
gboolean qfs_page_map_is_in(const QfsPageMap *map, QfsCommitRange range);
/* Returns the number of the map that has just been loaded. */
guint64 qfs_page_map_covered(const QfsPageMap *map);
/* Removes all entries. The saved map stays as it is. */
void qfs_page_map_clear(QfsPageMap *map);
/* Makes checkpoints save the map next to the database at `path`, whose last commit has this number.
 * If the map has been cleared, the next commit makes sure that the saved one never fits again. */
void qfs_page_map_start(QfsPageMap *map, const char *path, guint64 last_commit);
/* Saves the entries of a partial checkpoint, stops saving, clears the map and ends a claim. */
void qfs_page_map_stop(QfsPageMap *map);

/* Returns FALSE if the sealed `page` is not the version that was written last. Accepts a NULL map. */
gboolean qfs_page_map_accepts(QfsPageMap *map, const guint8 *page);
/* Makes the sealed `page` the version that the map accepts. */
void qfs_page_map_set(QfsPageMap *map, const guint8 *page);
/* Returns the range that the next commit must store. */
QfsCommitRange qfs_page_map_next_commit(const QfsPageMap *map);
/* Must be called when that commit has succeeded. */
void qfs_page_map_note_commit(QfsPageMap *map);
/* Must be called when a checkpoint has copied the whole WAL into a database of `n_pages` pages. If the
 * map has been started, writes its changed blocks and syncs them. */
void qfs_page_map_note_checkpoint(QfsPageMap *map, guint32 n_pages);
