/* disk_corrupt.c - corrupts, changes or removes single rows on a node's disk without notifying the
 * node. */
#include "disk_private.h"

#include "cluster/embedded/membership/undecided.h"
#include "storage/sqlite/pages/page_checksum.h"
#include "tests/sim/sim.h"

#include <sqlite3.h>

/* Opens a separate connection whose changes leave the checksums of the pages valid. The row sums
 * or the page map may still show them. */
static gboolean open_file(SimDisk *disk, sqlite3 **out_db) {
  g_autofree char *path = g_build_filename(disk->dir, "replica.db", NULL);
  disk->was_damaged = TRUE;
  return sqlite3_open_v2(path, out_db, SQLITE_OPEN_READWRITE, qfs_page_checksum_vfs()) == SQLITE_OK;
}

void sim_disk_note_bad_row(SimDisk *disk, const QfsBadRow *bad) {
  if (bad->is_chunk)
    g_ptr_array_add(disk->bad_chunks, qfs_chunk_copy(&bad->chunk));
  else if (!g_hash_table_contains(disk->bad_rows, bad->key))
    g_hash_table_insert(disk->bad_rows, g_strdup(bad->key), NULL);
  disk->lost = disk->ever_lost = TRUE;
}

/* Runs `sql` on the row of `key` through a separate SQLite connection. The node must not be in a
 * transaction. The connection never syncs, so it makes none of the node's writes durable. */
static gboolean change_in_file(SimDisk *disk, const char *key, const char *sql) {
  gsize dir_len;
  const char *name;
  sqlite3 *db = NULL;
  sqlite3_stmt *statement = NULL;
  qfs_key_split(key, &dir_len, &name);
  sim_vfs_set_quiet(TRUE);
  gboolean ok = open_file(disk, &db) &&
                sqlite3_exec(db, "PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 0", NULL,
                             NULL, NULL) == SQLITE_OK &&
                sqlite3_prepare_v2(db, sql, -1, &statement, NULL) == SQLITE_OK &&
                sqlite3_bind_text(statement, 1, key, (int)dir_len, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_bind_text(statement, 2, name, -1, SQLITE_STATIC) == SQLITE_OK &&
                sqlite3_step(statement) == SQLITE_DONE && sqlite3_changes(db) == 1;
  sqlite3_finalize(statement);
  sqlite3_close(db);
  sim_vfs_set_quiet(FALSE);
  return ok;
}

static gboolean corrupt_in_file(SimDisk *disk, const char *key) {
  return change_in_file(
      disk, key,
      sim_random_percent(&disk->sim->random, 50)
          ? "UPDATE record SET digest = digest + 1 WHERE dir = ?1 AND name = ?2"
          : "UPDATE record SET data = data || x'00' WHERE dir = ?1 AND name = ?2");
}

gboolean sim_disk_plant(SimDisk *disk, const char *key, const QfsRecord *record) {
  if (!disk->writer_open || disk->corrupt ||
      (record == NULL && disk->mem != NULL && mem_disk_row(disk->mem, key) == NULL))
    return FALSE;
  if (disk->mem != NULL) {
    mem_disk_begin(disk->mem);
    mem_disk_set_row(disk->mem, key, record);
    mem_disk_commit(disk->mem, FALSE);
  } else if (record != NULL ||
             !change_in_file(disk, key, "DELETE FROM record WHERE dir = ?1 AND name = ?2")) {
    return FALSE;
  }
  SIM_TRACE(disk->sim, "disk %u: the row of %s silently becomes @%" G_GUINT64_FORMAT, disk->node,
            key, record != NULL ? record->timestamp : 0);
  g_hash_table_add(disk->planted, g_strdup(key));
  disk->lost = disk->ever_lost = disk->rolled_back = TRUE;
  return TRUE;
}

gboolean sim_disk_corrupt_row(SimDisk *disk, const char *key) {
  g_autoptr(QfsRecord) record = sim_disk_record(disk, key);
  if (!disk->writer_open || record == NULL || disk->corrupt)
    return FALSE;
  if (disk->mem != NULL)
    mem_disk_corrupt_row(disk->mem, key);
  else if (!corrupt_in_file(disk, key))
    return FALSE;
  SIM_TRACE(disk->sim, "disk %u: the row of %s is corrupted", disk->node, key);
  g_hash_table_insert(disk->bad_rows, g_strdup(key), g_steal_pointer(&record));
  disk->lost = disk->ever_lost = TRUE;
  return TRUE;
}

void sim_disk_corrupt_page_of(SimDisk *disk, const QfsBadRow *row) {
  SIM_TRACE(disk->sim, "disk %u: the page of %s is corrupted", disk->node,
            row->is_chunk ? "a chunk" : row->key);
  if (row->is_chunk)
    mem_disk_corrupt_chunk_page(disk->mem, &row->chunk);
  else
    mem_disk_corrupt_page(disk->mem, row->key);
  sim_disk_note_bad_row(disk, row);
  disk->mem->is_unsalvageable = FALSE;
  disk->was_damaged = TRUE;
}

gboolean sim_disk_damage_page(SimDisk *disk, SimPageDamage damage) {
  const guint page = sim_volume_damage_page(disk->volume, damage);
  if (page == 0)
    return FALSE;
  SIM_TRACE(disk->sim, "disk %u: page %u gets damage %d", disk->node, page, damage);
  sim_disk_close_peeks(disk);
  disk->corrupt = disk->was_damaged = disk->lost = disk->ever_lost = TRUE;
  /* One corrupt page never justifies a rebuild, but an outdated one may. */
  disk->rolled_back |= damage == SIM_PAGE_OUTDATED;
  disk->had_outdated_page |= damage == SIM_PAGE_OUTDATED;
  return TRUE;
}

/* Returns a reader that bypasses fault injection, or NULL if the replica is unreadable. The
 * caller closes *out_own if it is not NULL. */
static QfsReplica *looker(SimDisk *disk, QfsReplica **out_own) {
  *out_own = disk->mem != NULL ? mem_replica_open_reader(disk->mem) : NULL;
  return disk->mem != NULL ? *out_own : sim_disk_peek(disk);
}

/* Applies the SQL statement `change` to one chunk row through a separate SQLite connection. */
static gboolean change_chunk_in_file(SimDisk *disk, const QfsChunk *id, const char *change) {
  const guint64 sign = G_GUINT64_CONSTANT(1) << 63;
  sqlite3 *db = NULL;
  g_autofree char *sql = g_strdup_printf(
      "PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 0; %s"
      " WHERE object_placement = %" G_GINT64_FORMAT " AND object_unique = %" G_GINT64_FORMAT
      " AND idx = %" G_GUINT64_FORMAT " AND version = %" G_GINT64_FORMAT,
      change, (gint64)(id->object.placement ^ sign), (gint64)(id->object.unique ^ sign), id->index,
      (gint64)(id->version ^ sign));
  gboolean ok = open_file(disk, &db) && sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK &&
                sqlite3_changes(db) == 1;
  sqlite3_close(db);
  return ok;
}

gboolean sim_disk_corrupt_chunk(SimDisk *disk) {
  g_autoptr(QfsReplica) own = NULL;
  g_autoptr(GPtrArray) rows = qfs_chunks_new();
  g_autoptr(GPtrArray) bad = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_bad_row_free);
  gboolean more;
  if (!disk->writer_open || disk->corrupt)
    return FALSE;
  sim_vfs_set_quiet(TRUE);
  QfsReplica *from = looker(disk, &own);
  const gboolean has_rows =
      from != NULL && from->ops->chunk_walk(from, NULL, NULL, TRUE, 1000, rows, bad, &more, NULL) &&
      rows->len > 0;
  sim_vfs_set_quiet(FALSE);
  if (!has_rows)
    return FALSE;
  const QfsChunk *row = rows->pdata[sim_random_below(&disk->sim->random, rows->len)];
  QfsChunk *id = g_memdup2(row, sizeof *id);
  id->data = NULL;
  if (disk->mem != NULL)
    mem_disk_corrupt_chunk(disk->mem, id);
  sim_vfs_set_quiet(TRUE);
  const gboolean ok =
      disk->mem != NULL || change_chunk_in_file(disk, id, "UPDATE chunk SET data = data || x'00'");
  sim_vfs_set_quiet(FALSE);
  SIM_TRACE(disk->sim,
            "disk %u: chunk %" G_GUINT64_FORMAT "@%" G_GUINT64_FORMAT
            " of object %08x is corrupted",
            disk->node, id->index, id->version, (guint)id->object.unique);
  g_ptr_array_add(disk->bad_chunks, id);
  disk->lost = disk->ever_lost = TRUE;
  return ok;
}

gboolean sim_disk_lose_chunk(SimDisk *disk) {
  g_autoptr(GPtrArray) rows = sim_disk_chunks(disk);
  if (!disk->writer_open || disk->corrupt || rows->len == 0)
    return FALSE;
  guint at = sim_random_below(&disk->sim->random, rows->len);
  const QfsChunk *before = at > 0 ? rows->pdata[at - 1] : NULL;
  QfsChunk *id = qfs_chunk_copy(rows->pdata[at]);
  if (before != NULL && qfs_object_equal(before->object, id->object) &&
      before->index == id->index) {
    qfs_chunk_free(id);
    return FALSE;
  }
  g_ptr_array_add(disk->lost_chunks, id);
  if (disk->mem != NULL) {
    mem_disk_begin(disk->mem);
    mem_disk_unset_chunk(disk->mem, id);
    mem_disk_commit(disk->mem, FALSE);
  } else {
    sim_vfs_set_quiet(TRUE);
    gboolean ok = change_chunk_in_file(disk, id, "DELETE FROM chunk");
    sim_vfs_set_quiet(FALSE);
    if (!ok)
      return FALSE;
  }
  SIM_TRACE(disk->sim,
            "disk %u: chunk %" G_GUINT64_FORMAT "@%" G_GUINT64_FORMAT
            " of object %08x is silently removed",
            disk->node, id->index, id->version, (guint)id->object.unique);
  disk->lost = disk->ever_lost = disk->rolled_back = TRUE;
  return TRUE;
}

static gboolean is_bad_chunk(SimDisk *disk, const QfsChunk *id) {
  g_autoptr(QfsReplica) own = NULL;
  g_autoptr(QfsChunk) chunk = NULL;
  g_autoptr(GError) error = NULL;
  sim_vfs_set_quiet(TRUE);
  QfsReplica *from = looker(disk, &own);
  if (from != NULL)
    from->ops->chunk_exact(from, id, &chunk, &error);
  sim_vfs_set_quiet(FALSE);
  return g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW) ||
         (disk->mem != NULL && error != NULL);
}

static gboolean is_bad(SimDisk *disk, const char *key) {
  g_autoptr(GError) error = NULL;
  QfsRecord *record = NULL;
  if (disk->mem != NULL)
    return mem_disk_row(disk->mem, key) != NULL &&
           mem_disk_row(disk->mem, key)->placeholder != NULL;
  sim_vfs_set_quiet(TRUE);
  QfsReplica *from = sim_disk_peek(disk);
  if (from != NULL)
    from->ops->record_get(from, key, &record, &error);
  sim_vfs_set_quiet(FALSE);
  qfs_record_unref(record);
  return g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
}

gboolean sim_disk_has_bad_rows(SimDisk *disk) {
  /* A row counts as bad until its key has been decided, and only a started store knows that. */
  const QfsCoordinator *coordinator = disk->sim->coordinator;
  GHashTableIter iter;
  gpointer key;
  g_hash_table_iter_init(&iter, disk->bad_rows);
  while (g_hash_table_iter_next(&iter, &key, NULL))
    if (is_bad(disk, key) || (coordinator != NULL && (!qfs_coordinator_is_serving(coordinator) ||
                                                      qfs_is_undecided(coordinator, key))))
      return TRUE;
  /* The repair of a chunk that was corrupted on another node may have given this node a
   * placeholder. */
  for (guint node = 1; node <= disk->sim->nodes_all; node++) {
    const GPtrArray *corrupted = disk->sim->disk[node].bad_chunks;
    for (guint i = 0; i < corrupted->len; i++)
      if (is_bad_chunk(disk, corrupted->pdata[i]))
        return TRUE;
  }
  return FALSE;
}
