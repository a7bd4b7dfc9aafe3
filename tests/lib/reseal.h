/* reseal.h - makes an edit of a closed replica look like data that quorumfs wrote. */
#pragma once

#include "storage/os/side_file.h"
#include "storage/sqlite/pages/page_map.h"

/* Gives every page of the database at `path` a valid checksum, and enters it into the saved map of the
 * pages if there is one. Returns FALSE if the database cannot be written. */
static inline gboolean reseal(const char *path) {
  g_autoptr(QfsPageMap) map = qfs_page_map_get(NULL);
  sqlite3_file *file = qfs_side_file_may_exist(path) ? qfs_side_file_open(path, TRUE) : NULL;
  guint8 page[QFS_PAGE_BYTES];
  guint32 file_id = 0, n = 0;
  gboolean ok = file != NULL;
  for (; ok && file->pMethods->xRead(file, page, sizeof page, n * sizeof page) == SQLITE_OK; n++) {
    if (n == 0) /* SQLite preserves the trailer of a page that it changes. */
      file_id = qfs_page_file_id(page);
    if (n == 0 && qfs_page_map_load(map, path, file_id))
      qfs_page_map_start(map, path, 0);
    qfs_page_seal(page, file_id, n + 1);
    qfs_page_map_set(map, page);
    ok = qfs_side_file_write(file, page, sizeof page, n * sizeof page);
  }
  qfs_page_map_note_checkpoint(map, n);
  qfs_page_map_stop(map);
  qfs_side_file_close(file);
  return ok;
}
