/* vacuum.c - removes the free pages of the database in steps.
 *
 * A replica is created with auto_vacuum = INCREMENTAL. SQLite then records the parent of each page
 * in pointer map pages, so that it can move the last page of the database into a free page and
 * shorten the database. This is an ordinary transaction, and the file shrinks at the next complete
 * checkpoint. storage/buffer/shrink.c decides when to do it.
 *
 * Threading: only the writer's thread calls these functions.
 */
#include "storage/sqlite/connection/connection.h"

/* Maximum number of pages that one step removes. */
#define STEP_PAGES 256
/* SQLite may search the whole list of free pages for each page that it removes. A step is limited
 * to this many comparisons, which take some tens of milliseconds. */
#define STEP_COMPARISONS (1 << 25)
/* Moving a page writes about four pages to the WAL. The space that the WAL reserves (checkpoint.c)
 * is normally enough for RESERVED_PAGES. Each further page requires DISK_BYTES_PER_PAGE of free
 * disk space, most of which is left for other nodes on the same disk. */
#define RESERVED_PAGES 8
#define DISK_BYTES_PER_PAGE (256 * 1024)

QfsSpace qfs_connection_page_space(QfsConnection *connection) {
  qfs_connection_count_pages(connection);
  return (QfsSpace){.spare = (guint64)connection->pages.free * QFS_PAGE_BYTES,
                    .consumed = (guint64)connection->pages.consumed * QFS_PAGE_BYTES};
}

static gboolean remove_pages(QfsConnection *connection, guint64 pages, GError **error) {
  g_autofree char *sql = g_strdup_printf("PRAGMA incremental_vacuum(%" G_GUINT64_FORMAT ")", pages);
  return qfs_connection_change(connection, sql, error);
}

gboolean qfs_connection_vacuum(QfsConnection *connection, guint64 disk_free, GError **error) {
  if (qfs_connection_is_log_long(connection))
    return TRUE;
  const guint64 by_time = 1 + STEP_COMPARISONS / (guint64)MAX(connection->pages.free, 1);
  const guint64 by_space = RESERVED_PAGES + disk_free / DISK_BYTES_PER_PAGE;
  g_autoptr(GError) local = NULL;
  if (remove_pages(connection, MIN(STEP_PAGES, MIN(by_time, by_space)), &local))
    return TRUE;
  /* An interior page costs more, because the pointer map entries of all its children change. */
  if (g_error_matches(local, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE))
    return remove_pages(connection, 1, error);
  g_propagate_error(error, g_steal_pointer(&local));
  return FALSE;
}
