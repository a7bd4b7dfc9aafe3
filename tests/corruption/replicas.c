/* replicas.c - compares the replicas of a closed store; see replicas.h. */
#include "tests/corruption/replicas.h"

#include "cluster/embedded/protocol/placement.h"
#include "tests/corruption/content.h"
#include "tests/corruption/damage.h"

#include <sqlite3.h>

#define WALK_ROWS 1000

static void check_integrity(const char *dir, guint node) {
  g_autofree char *path = g_build_filename(dir, "replica.db", NULL);
  sqlite3 *db = NULL;
  sqlite3_stmt *statement = NULL;
  if (sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL) != SQLITE_OK ||
      sqlite3_prepare_v2(db, "PRAGMA integrity_check", -1, &statement, NULL) != SQLITE_OK ||
      sqlite3_step(statement) != SQLITE_ROW)
    fail("the integrity check cannot run: node %u, %s", node, sqlite3_errmsg(db));
  if (g_strcmp0((const char *)sqlite3_column_text(statement, 0), "ok") != 0)
    fail("the integrity check fails: node %u, %s", node, sqlite3_column_text(statement, 0));
  sqlite3_finalize(statement);
  sqlite3_close(db);
}

typedef struct {
  QfsNodeSet nodes;
  guint replicas;
  GPtrArray *large_values; /* The records (QfsRecord) that have chunks. */
  /* Maps the description of each row to the set of its replicas that have not shown it yet. */
  GHashTable *lacking;
} Tally;

/* Notes that `node` has a row, unless the node is not one of its replicas. Takes `row`. */
static gboolean note_row(Tally *tally, guint node, guint64 hash, char *row) {
  const QfsNodeSet replicas = qfs_placement_replica_set(hash, tally->nodes, tally->replicas);
  gpointer lacking = GUINT_TO_POINTER(replicas);
  if (!qfs_node_set_has(replicas, node)) {
    g_free(row);
    return FALSE;
  }
  g_hash_table_lookup_extended(tally->lacking, row, NULL, &lacking);
  g_hash_table_insert(tally->lacking, row,
                      GUINT_TO_POINTER(GPOINTER_TO_UINT(lacking) & ~QFS_NODE_BIT(node)));
  return TRUE;
}

static void note_records(Tally *tally, QfsReplica *replica, guint node) {
  g_autoptr(GPtrArray) records = g_ptr_array_new(), bad = g_ptr_array_new();
  g_autoptr(GError) error = NULL;
  char *after = NULL;
  for (gboolean more = TRUE; more;)
    if (!replica->ops->record_walk(replica, after, NULL, TRUE, WALK_ROWS, records, bad, &after,
                                   &more, &error))
      fail("a replica is unreadable after the scrub: %s", error->message);
  if (bad->len > 0)
    fail("a record is corrupt after the scrub: node %u", node);
  for (guint i = 0; i < records->len; i++) {
    QfsRecord *record = records->pdata[i];
    if (note_row(tally, node, qfs_key_hash(record->key),
                 g_strdup_printf("record %.24s of kind %d, version %" G_GUINT64_FORMAT, record->key,
                                 record->kind, qfs_record_version_digest(record))) &&
        !qfs_object_is_none(record->object))
      g_ptr_array_add(tally->large_values, record);
  }
}

static gboolean is_referenced(const Tally *tally, const QfsChunk *chunk) {
  for (guint i = 0; i < tally->large_values->len; i++) {
    const QfsRecord *record = tally->large_values->pdata[i];
    if (qfs_object_equal(record->object, chunk->object) && qfs_record_owns(record, chunk->version))
      return TRUE;
  }
  return FALSE;
}

static void note_chunks(Tally *tally, QfsReplica *replica, guint node) {
  g_autoptr(GPtrArray) chunks = g_ptr_array_new(), bad = g_ptr_array_new();
  g_autoptr(GError) error = NULL;
  for (gboolean more = TRUE; more && bad->len == 0;)
    if (!replica->ops->chunk_walk(replica, chunks->len > 0 ? chunks->pdata[chunks->len - 1] : NULL,
                                  NULL, TRUE, WALK_ROWS, chunks, bad, &more, &error))
      fail("a replica is unreadable after the scrub: %s", error->message);
  if (bad->len > 0)
    fail("a chunk is corrupt after the scrub: node %u", node);
  for (guint i = 0; i < chunks->len; i++) {
    const QfsChunk *chunk = chunks->pdata[i];
    if (is_referenced(tally, chunk))
      note_row(tally, node, chunk->object.placement,
               g_strdup_printf("chunk %" G_GUINT64_FORMAT " of object %" G_GUINT64_FORMAT
                               ", version %" G_GUINT64_FORMAT,
                               chunk->index, chunk->object.unique, chunk->version));
  }
}

void check_replicas(const char *store, guint nodes, guint replicas) {
  Tally tally = {qfs_node_set_all(nodes), replicas, g_ptr_array_new(),
                 g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL)};
  QfsReplica *readers[QFS_NODES_MAX + 1];
  for (guint node = 1; node <= nodes; node++) {
    g_autofree char *dir = node_dir(store, node);
    g_autoptr(GError) error = NULL;
    check_integrity(dir, node);
    readers[node] = qfs_sqlite_replica_open_reader(dir, &error);
    if (readers[node] == NULL)
      fail("a replica is unreadable after the scrub: %s", error->message);
    note_records(&tally, readers[node], node);
  }
  for (guint node = 1; node <= nodes; node++) {
    note_chunks(&tally, readers[node], node);
    qfs_replica_close(readers[node]);
  }
  GHashTableIter iter;
  gpointer row, lacking;
  for (g_hash_table_iter_init(&iter, tally.lacking); g_hash_table_iter_next(&iter, &row, &lacking);)
    if (lacking != NULL)
      fail("a replica lacks a row after the scrub: node %d, %s",
           g_bit_nth_lsf(GPOINTER_TO_UINT(lacking), -1) + 1, (const char *)row);
  g_hash_table_unref(tally.lacking);
  g_ptr_array_unref(tally.large_values);
}
