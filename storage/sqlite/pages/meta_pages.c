/* meta_pages.c - loads and updates replica.db-meta; see meta_pages.h. */
#include "storage/sqlite/pages/meta_pages.h"

#include "storage/os/side_file.h"

#include <string.h>

#define SUFFIX "-meta"

static void read_or_clear(sqlite3_file *file, guint8 *page, guint index) {
  if (file->pMethods->xRead(file, page, QFS_PAGE_BYTES, (gint64)index * QFS_PAGE_BYTES) !=
      SQLITE_OK)
    memset(page, 0, QFS_PAGE_BYTES);
}

QfsMetaPages *qfs_meta_pages_load(const char *path) {
  g_autofree char *name = g_strconcat(path, SUFFIX, NULL);
  QfsMetaPages *copy = g_new0(QfsMetaPages, 1);
  sqlite3_file *file = qfs_side_file_may_exist(name) ? qfs_side_file_open(name, FALSE) : NULL;
  for (guint slot = 0; file != NULL && slot < QFS_META_PAGES; slot++)
    read_or_clear(file, copy->page[slot], slot);
  qfs_side_file_close(file);
  return copy;
}

static int store(const char *path, const QfsMetaPages *copy) {
  g_autofree char *name = g_strconcat(path, SUFFIX, NULL);
  sqlite3_file *file = qfs_side_file_open(name, TRUE);
  /* A disk without free inodes cannot create the file. */
  int code = file != NULL ? file->pMethods->xWrite(file, copy, sizeof *copy, 0) : SQLITE_FULL;
  if (code == SQLITE_OK)
    code = qfs_side_file_sync(file, SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY);
  qfs_side_file_close(file);
  if (code == SQLITE_OK)
    return code;
  /* After a failed sync, the page cache would make the copy look up to date. */
  sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
  const gboolean is_gone =
      !qfs_side_file_may_exist(name) || vfs->xDelete(vfs, name, TRUE) == SQLITE_OK;
  return code == SQLITE_FULL && is_gone ? SQLITE_OK : code;
}

int qfs_meta_pages_update(const char *path, sqlite3_file *database, guint32 file_id,
                          guint32 written) {
  g_autofree QfsMetaPages *copy = qfs_meta_pages_load(path);
  gboolean is_changed = FALSE;
  for (guint slot = 0; slot < QFS_META_PAGES; slot++) {
    const guint32 number = qfs_meta_pages_number(slot);
    guint8 page[QFS_PAGE_BYTES];
    read_or_clear(database, page, number - 1);
    if ((written >> number & 1) != 0 || (qfs_page_is_intact(page, file_id, number) &&
                                         memcmp(page, copy->page[slot], sizeof page) != 0)) {
      memcpy(copy->page[slot], page, sizeof page);
      is_changed = TRUE;
    }
  }
  return is_changed ? store(path, copy) : SQLITE_OK;
}
