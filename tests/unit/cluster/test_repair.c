/* Tests the corruption of replicas in a running store. Requests must be answered from a good
 * copy, and the corrupt data must be repaired. */
#include "cluster/engine_status.h"
#include "engine_fixture.h"
#include "storage/sqlite/pages/page_checksum.h"

#include <sqlite3.h>

#define KEYS 60

static sqlite3 *open_replica(Fixture *f, guint node) {
  g_autofree char *path = g_strdup_printf("%s/node-%u/replica.db", f->config.store, node);
  sqlite3 *db = NULL;
  g_assert_cmpint(sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, qfs_page_checksum_vfs()), ==,
                  SQLITE_OK);
  sqlite3_busy_timeout(db, 5000);
  /* Disable checkpoints, because the node would treat a checkpoint by this connection as
   * corruption of its file. */
  sqlite3_exec(db, "PRAGMA wal_autocheckpoint = 0", NULL, NULL, NULL);
  return db;
}

/* Runs `sql` on a node's replica and returns the number of changed rows. The changed pages get
 * valid checksums, so only the checks of rows can notice the change. */
static int run_sql(Fixture *f, guint node, const char *sql) {
  sqlite3 *db = open_replica(f, node);
  g_assert_cmpint(sqlite3_exec(db, sql, NULL, NULL, NULL), ==, SQLITE_OK);
  const int changed = sqlite3_changes(db);
  sqlite3_close(db);
  return changed;
}

/* Runs a query on a node's replica and returns the first column of all rows, each followed by
 * ';'. */
static char *query(Fixture *f, guint node, const char *sql) {
  sqlite3 *db = open_replica(f, node);
  sqlite3_stmt *statement = NULL;
  GString *text = g_string_new(NULL);
  g_assert_cmpint(sqlite3_prepare_v2(db, sql, -1, &statement, NULL), ==, SQLITE_OK);
  while (sqlite3_step(statement) == SQLITE_ROW)
    g_string_append_printf(text, "%s;", (const char *)sqlite3_column_text(statement, 0));
  sqlite3_finalize(statement);
  sqlite3_close(db);
  return g_string_free(text, FALSE);
}

static void put_keys(Fixture *f) {
  for (guint i = 0; i < KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    g_assert_cmpint(put(f, key, key), ==, QFS_OK);
  }
}

static void assert_keys(Fixture *f) {
  for (guint i = 0; i < KEYS; i++) {
    g_autofree char *key = g_strdup_printf("key%u", i);
    QfsStatus status = QFS_OK;
    g_autofree char *value = get(f, key, &status);
    g_assert_cmpint(status, ==, QFS_OK);
    g_assert_cmpstr(value, ==, key);
  }
}

/* Restarts the engine, so that the next gets read from the nodes. */
static void empty_record_cache(Fixture *f) {
  close_engine(f);
  open_engine(f);
}

typedef gboolean (*Holds)(Fixture *f, const QfsEngineStatus *status);

static void wait_until(Fixture *f, Holds holds) {
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_S * G_USEC_PER_SEC;
  for (gboolean done = FALSE; !done;) {
    QfsEngineStatus *status = qfs_engine_status(f->engine);
    done = holds(f, status);
    if (!done && g_get_monotonic_time() > until_us)
      g_error("timed out: quorum %d, non-durable %" G_GUINT64_FORMAT ", bad %" G_GUINT64_FORMAT
              "+%" G_GUINT64_FORMAT ", repaired %" G_GUINT64_FORMAT,
              status->quorum, status->non_durable, status->count.bad_records,
              status->count.bad_chunks, status->count.repaired_records);
    qfs_engine_status_free(status);
    g_usleep(2000);
  }
}

static gboolean is_durable(Fixture *f, const QfsEngineStatus *status) {
  guint in_sync = 0;
  for (guint i = 0; i < status->nodes; i++)
    in_sync += status->node[i].in_sync ? 1 : 0;
  return in_sync == status->nodes && !status->sync_running && status->quorum;
}

#define DUMP                                                                                       \
  "SELECT dir || '/' || name || ' ' || timestamp || ' ' || digest || ' ' || checksum"              \
  " FROM record WHERE name <> 'pushes' ORDER BY dir, name"

static gboolean no_repair_is_pending(Fixture *f, const QfsEngineStatus *status) {
  return status->count.repaired_records == status->count.bad_records;
}

static gboolean all_repaired(Fixture *f, const QfsEngineStatus *status) {
  return status->count.bad_records > 0 && no_repair_is_pending(f, status);
}

static gboolean all_read_rows_repaired(Fixture *f, const QfsEngineStatus *status) {
  if (status->count.bad_records == 0) {
    empty_record_cache(f);
    assert_keys(f);
  }
  return all_repaired(f, status);
}

static void test_gets_succeed_and_repair_corrupt_records(Fixture *f, gconstpointer data) {
  /* Corrupts every value on one node. Gets must still succeed, and the corrupt records that they
   * encounter must be repaired. */
  put_keys(f);
  empty_record_cache(f);
  wait_until(f, is_durable);
  g_autofree char *before = query(f, 2, DUMP);
  const int n = run_sql(f, 2, "UPDATE record SET data = data || x'00' WHERE kind = 1");
  g_assert_cmpint(n, >, 10);
  assert_keys(f);
  /* Repeat the gets until one reaches the corrupt node, because reads avoid a node for a while
   * after it has answered late. */
  wait_until(f, all_read_rows_repaired);
  wait_until(f, is_durable);
  /* The gets may not have encountered every corrupt record. The timestamps and checksums must be
   * unchanged, and each record must be either repaired or still corrupt. */
  g_autofree char *after = query(f, 2, DUMP);
  g_assert_cmpstr(after, ==, before);
  g_autofree char *left =
      query(f, 2, "SELECT count(*) FROM record WHERE kind = 1 AND hex(data) LIKE '%00'");
  g_assert_cmpint(atoi(left), <, n);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.repaired_records, ==, (guint)(n - atoi(left)));
  g_assert_cmpuint(status->count.rebuilt, ==, 0);
  qfs_engine_status_free(status);
}

static void test_puts_succeed_and_reach_the_corrupt_node(Fixture *f, gconstpointer data) {
  /* Corrupts every value on one node, so that new versions cannot be compared with the stored
   * ones. Puts must still succeed and must reach that node too. */
  put_keys(f);
  wait_until(f, is_durable);
  close_engine(f); /* Restarting clears the nodes' caches of the rows that they wrote. */
  g_assert_cmpint(run_sql(f, 3, "UPDATE record SET mode = mode + 1 WHERE kind = 1"), >, 10);
  open_engine(f);
  put_keys(f);
  assert_keys(f);
  /* Reads avoid a node that has answered late, so the puts may replace every row unread. */
  wait_until(f, no_repair_is_pending);
  wait_until(f, is_durable);
  g_autofree char *left =
      query(f, 3, "SELECT count(*) FROM record WHERE kind = 1 AND mode <> 33188");
  g_assert_cmpstr(left, ==, "0;");
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.rebuilt, ==, 0);
  qfs_engine_status_free(status);
}

static void test_put_and_repair_of_the_same_row_do_not_deadlock(Fixture *f, gconstpointer data) {
  /* With two replicas a put needs both, and one of them has a corrupt row for the key. The put
   * waits for the repair, so the repair must not wait for the put. The same applies to a rename,
   * which keeps its keys locked. */
  close_engine(f);
  remove_tree(f->config.store);
  f->config.nodes = f->config.replicas = 2;
  open_engine(f);
  put_keys(f);
  wait_until(f, is_durable);
  g_assert_cmpint(run_sql(f, 2, "UPDATE record SET mode = mode + 1 WHERE kind = 1"), ==, KEYS);
  for (guint i = 0; i < KEYS; i += 2) {
    g_autofree char *key = g_strdup_printf("key%u", i), *to = g_strdup_printf("key%u", i + 1);
    QfsRequest *request = qfs_request_new(QFS_REQUEST_RENAME, key, NULL, NULL);
    request->rename.key2 = g_strdup(to);
    g_assert_cmpint(run_request(f, request), ==, QFS_OK);
    qfs_request_free(request);
    g_assert_cmpint(put(f, key, key), ==, QFS_OK);
    g_assert_cmpint(put(f, to, to), ==, QFS_OK);
  }
  assert_keys(f);
  wait_until(f, is_durable);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.rebuilt, ==, 0);
  g_assert_cmpuint(status->count.timed_out, ==, 0);
  qfs_engine_status_free(status);
}

/* Tests of scrubbing. */

static void scrub(Fixture *f, guint flags) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SCRUB, NULL, NULL, NULL);
  request->flags.scrub = flags;
  g_assert_cmpint(run_request(f, request), ==, QFS_OK);
  qfs_request_free(request);
}

static gboolean scrub_is_done(Fixture *f, const QfsEngineStatus *status) {
  return status->scrub_runs > 0 && !status->scrub_wanted;
}

static void assert_scrub_result(Fixture *f, guint bad, guint repaired, guint lost) {
  wait_until(f, scrub_is_done);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->scrub_last_bad, ==, bad);
  g_assert_cmpuint(status->scrub_last_repaired, ==, repaired);
  g_assert_cmpuint(status->scrub_last_lost, ==, lost);
  qfs_engine_status_free(status);
}

static void assert_scrubbed(Fixture *f, guint bad, guint repaired) {
  assert_scrub_result(f, bad, repaired, 0);
}

/* A verifying scrub notices missing rows by the row sums. Those count as one more piece of damage, and the
 * salvage turns the missing rows into corrupt ones. */
static void assert_salvaged(Fixture *f, guint rows) {
  assert_scrubbed(f, rows + 1, rows + 1);
}

/* Flushes the nodes' write buffers into their tables, by making a new write and waiting for the
 * sync round. */
static void move_into_tables(Fixture *f) {
  g_assert_cmpint(put(f, "pushes", "x"), ==, QFS_OK);
  wait_until(f, is_durable);
}

static void test_scrub_repairs_every_row(Fixture *f, gconstpointer data) {
  /* A scrub finds every corrupt or missing row and restores each replica to its original state. */
  put_keys(f);
  wait_until(f, is_durable);
  g_autofree char *before1 = query(f, 1, DUMP), *before2 = query(f, 2, DUMP),
                  *before3 = query(f, 3, DUMP);
  const int corrupt = run_sql(f, 2, "UPDATE record SET data = data || x'00' WHERE kind = 1");
  const int gone = run_sql(f, 1, "DELETE FROM record WHERE kind = 1 AND rowid % 2 = 0");
  g_assert_cmpint(corrupt, >, 5);
  g_assert_cmpint(gone, >, 2);
  scrub(f, QFS_SCRUB_VERIFY);
  wait_until(f, scrub_is_done);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  /* The repair of a key on one node also restores it on the other, before it is found there. */
  g_assert_cmpuint(status->scrub_last_bad, >, (guint)corrupt);
  g_assert_cmpuint(status->scrub_last_repaired, ==, (guint)(corrupt + gone) + 1);
  g_assert_cmpuint(status->scrub_last_lost, ==, 0);
  qfs_engine_status_free(status);
  move_into_tables(f);
  g_autofree char *after1 = query(f, 1, DUMP), *after2 = query(f, 2, DUMP),
                  *after3 = query(f, 3, DUMP);
  g_assert_cmpstr(after1, ==, before1);
  g_assert_cmpstr(after2, ==, before2);
  g_assert_cmpstr(after3, ==, before3);
  assert_keys(f);
}

static void test_scrub_without_verify_only_compares_replicas(Fixture *f, gconstpointer data) {
  /* Without QFS_SCRUB_VERIFY, a scrub only compares the replicas. It restores missing rows but
   * does not notice corrupt data. A verifying scrub then repairs that data too. */
  put_keys(f);
  wait_until(f, is_durable);
  g_autofree char *before = query(f, 2, DUMP);
  const int gone = run_sql(f, 2, "DELETE FROM record WHERE kind = 1 AND rowid % 2 = 0");
  const int corrupt = run_sql(f, 2, "UPDATE record SET data = data || x'00' WHERE kind = 1");
  scrub(f, 0);
  assert_scrubbed(f, 0, (guint)gone);
  scrub(f, QFS_SCRUB_VERIFY);
  assert_salvaged(f, (guint)corrupt);
  g_autofree char *after = query(f, 2, DUMP);
  g_assert_cmpstr(after, ==, before);
}

static void test_resurrected_row_does_not_spread(Fixture *f, gconstpointer data) {
  /* A scrub removes a row that exists on only one of the key's replicas, instead of copying it
   * to the others. */
  g_assert_cmpint(put(f, "kept", "x"), ==, QFS_OK);
  g_assert_cmpint(put(f, "ghost", "x"), ==, QFS_OK);
  wait_until(f, is_durable);
  guint node = 0, replica_set = 0;
  for (guint i = 1; i <= 5; i++) {
    g_autofree char *n = query(f, i, "SELECT count(*) FROM record WHERE name = 'ghost'");
    if (atoi(n) == 0)
      continue;
    replica_set++;
    if (node == 0)
      node = i;
    else
      run_sql(f, i, "DELETE FROM record WHERE name = 'ghost'");
  }
  g_assert_cmpuint(replica_set, ==, 3);
  scrub(f, 0);
  assert_scrubbed(f, 0, 1);
  g_autofree char *left = query(f, node, "SELECT count(*) FROM record WHERE name = 'ghost'");
  g_assert_cmpstr(left, ==, "0;");
  QfsStatus status;
  g_autofree char *kept = get(f, "kept", &status);
  g_assert_cmpstr(kept, ==, "x");
  g_assert_null(get(f, "ghost", &status));
  g_assert_cmpint(status, ==, QFS_NOT_FOUND);
}

/* A query that lists all chunk rows. Each checksum covers the chunk's data, whether that is in
 * SQLite or in the chunk file. */
#define CHUNK_DUMP                                                                                 \
  "SELECT object_unique || ' ' || idx || ' ' || version || ' ' || checksum"                        \
  " FROM chunk ORDER BY object_placement, object_unique, idx, version"

static QfsStatus read_all(Fixture *f, const char *key, char **out) {
  QfsRequest *found = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  g_assert_cmpint(run_request(f, found), ==, QFS_OK);
  QfsRequest *read = qfs_request_new(QFS_REQUEST_READ, NULL, NULL, NULL);
  read->read.version = qfs_record_ref(found->record);
  read->read.length = found->record->attr.size;
  const QfsStatus status = run_request(f, read);
  if (status == QFS_OK)
    *out = g_strndup(g_bytes_get_data(read->read.data, NULL), g_bytes_get_size(read->read.data));
  qfs_request_free(read);
  qfs_request_free(found);
  return status;
}

#define BIG_KEYS 8

static void put_big(Fixture *f, const char *value) {
  for (guint i = 0; i < BIG_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("big%u", i);
    g_assert_cmpint(put(f, key, value), ==, QFS_OK);
  }
  wait_until(f, is_durable);
}

static void assert_big(Fixture *f, const char *value) {
  for (guint i = 0; i < BIG_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("big%u", i);
    g_autofree char *got = NULL;
    g_assert_cmpint(read_all(f, key, &got), ==, QFS_OK);
    g_assert_cmpuint(strlen(got), ==, strlen(value));
    g_assert_true(strcmp(got, value) == 0);
  }
}

static void test_corrupt_chunks_are_repaired(Fixture *f, gconstpointer data) {
  /* Corrupts chunks on one node. Reads must be answered from other nodes, and a scrub must
   * repair every corrupt chunk. */
  g_autofree char *value = g_strnfill(1000000, 'v');
  put_big(f, value);
  g_autofree char *before = query(f, 2, CHUNK_DUMP);
  const int corrupt = run_sql(f, 2, "UPDATE chunk SET data = data || x'00' WHERE rowid % 3 = 0");
  g_assert_cmpint(corrupt, >, 5);
  assert_big(f, value);
  scrub(f, QFS_SCRUB_VERIFY);
  wait_until(f, scrub_is_done);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.bad_chunks, ==, (guint)corrupt);
  g_assert_cmpuint(status->count.repaired_chunks, ==, (guint)corrupt);
  g_assert_cmpuint(status->count.rebuilt, ==, 0);
  qfs_engine_status_free(status);
  g_autofree char *after = query(f, 2, CHUNK_DUMP);
  g_assert_cmpstr(after, ==, before);
  scrub(f, QFS_SCRUB_VERIFY);
  wait_until(f, scrub_is_done);
  status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.bad_chunks, ==, (guint)corrupt);
  qfs_engine_status_free(status);
}

static QfsStatus rename_key(Fixture *f, const char *from, const char *to) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_RENAME, from, NULL, NULL);
  request->rename.key2 = g_strdup(to);
  const QfsStatus status = run_request(f, request);
  qfs_request_free(request);
  return status;
}

static gboolean some_are_repaired(Fixture *f, const QfsEngineStatus *status) {
  g_autofree char *value = g_strnfill(1000000, 'v');
  assert_big(f, value);
  return status->count.repaired_chunks > 0;
}

static void test_missing_chunks_are_not_read_as_zeros(Fixture *f, gconstpointer data) {
  /* Deletes chunk rows and accesses the values before any scrub has run. A read must not return
   * zeros for a missing chunk, and a partial write must keep the chunk's other bytes. The
   * missing rows that requests encounter must be repaired. */
  g_autofree char *value = g_strnfill(1000000, 'v');
  put_big(f, value);
  /* Delete a different half of the chunks on each node, because a chunk that is missing on both
   * could be lost. */
  for (guint node = 2; node <= 3; node++)
    g_assert_cmpint(run_sql(f, node,
                            node == 2 ? "DELETE FROM chunk WHERE idx % 2 = 0"
                                      : "DELETE FROM chunk WHERE idx % 2 = 1"),
                    >, 5);
  /* Repeat the reads, because they avoid a node for a while after it has answered late. */
  wait_until(f, some_are_repaired);
  memcpy(value + 200000, "patch", 5);
  for (guint i = 0; i < BIG_KEYS; i++) {
    g_autofree char *key = g_strdup_printf("big%u", i);
    g_assert_cmpint(patch(f, key, 200000, "patch"), ==, QFS_OK);
  }
  assert_big(f, value);
}

static gboolean no_chunk_is_superseded(Fixture *f, const QfsEngineStatus *status) {
  for (guint node = 1; node <= 5; node++) {
    g_autofree char *n =
        query(f, node,
              "SELECT count(*) FROM chunk AS old WHERE EXISTS (SELECT 1 FROM chunk AS new"
              " WHERE new.object_unique = old.object_unique AND new.idx = old.idx"
              " AND new.version > old.version)");
    if (atoi(n) > 0)
      return FALSE;
  }
  return is_durable(f, status);
}

static void test_missing_chunks(Fixture *f, gconstpointer flags) {
  /* A scrub restores the chunk rows that one node has lost, whichever write created them and
   * however the key was renamed. This holds with and without verification of the data. */
  g_autofree char *value = g_strnfill(1000000, 'v');
  put_big(f, value);
  /* Give the values chunks from several writes, and rename them so that their records and chunks
   * are on different nodes. */
  for (guint i = 0; i < BIG_KEYS; i += 2) {
    g_autofree char *key = g_strdup_printf("big%u", i), *name = g_strdup_printf("moved%u", i);
    for (guint k = 0; k < 3; k++)
      g_assert_cmpint(patch(f, key, 1 + i * 65536 + k * 200000, "p"), ==, QFS_OK);
    g_assert_cmpint(rename_key(f, key, name), ==, QFS_OK);
    g_assert_cmpint(rename_key(f, name, key), ==, QFS_OK);
    g_assert_cmpint(rename_key(f, key, name), ==, QFS_OK);
  }
  wait_until(f, no_chunk_is_superseded);
  g_autofree char *before = query(f, 2, CHUNK_DUMP), *other = query(f, 3, CHUNK_DUMP);
  const int gone = run_sql(f, 2, "DELETE FROM chunk WHERE rowid % 3 < 2");
  g_assert_cmpint(gone, >, 20);
  scrub(f, GPOINTER_TO_UINT(flags));
  if (flags != 0)
    assert_salvaged(f, (guint)gone);
  else
    assert_scrubbed(f, 0, (guint)gone);
  g_autofree char *after = query(f, 2, CHUNK_DUMP), *other_after = query(f, 3, CHUNK_DUMP);
  g_assert_cmpstr(after, ==, before);
  g_assert_cmpstr(other_after, ==, other);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->count.repaired_chunks, ==, (guint)gone);
  g_assert_cmpuint(status->count.rebuilt, ==, 0);
  qfs_engine_status_free(status);
  scrub(f, GPOINTER_TO_UINT(flags)); /* A second scrub must find nothing to repair. */
  assert_scrubbed(f, 0, 0);
}

static void test_unreferenced_chunks_are_not_restored(Fixture *f, gconstpointer data) {
  /* A scrub does not restore missing chunk rows if no record refers to them. */
  g_autofree char *value = g_strnfill(1000000, 'v');
  put_big(f, value);
  /* The `chunk` table stores object numbers with the sign bit flipped. */
  const int gone =
      run_sql(f, 2,
              "DELETE FROM chunk WHERE object_unique = (SELECT CASE WHEN min(object_unique) < 0"
              " THEN min(object_unique) + 9223372036854775807 + 1"
              " ELSE min(object_unique) - 9223372036854775807 - 1 END"
              " FROM record WHERE tail_offset > 0)");
  g_assert_cmpint(gone, >, 10);
  g_autofree char *before = query(f, 2, CHUNK_DUMP);
  g_autofree char *name = query(f, 2,
                                "SELECT name FROM record WHERE object_unique ="
                                " (SELECT min(object_unique) FROM record WHERE tail_offset > 0)");
  g_autofree char *sql = g_strdup_printf("DELETE FROM record WHERE name || ';' = '%s'", name);
  int records = 0;
  for (guint node = 1; node <= 5; node++)
    records += run_sql(f, node, sql);
  g_assert_cmpint(records, ==, 3);
  scrub(f, 0);
  assert_scrubbed(f, 0, 0);
  g_autofree char *after = query(f, 2, CHUNK_DUMP);
  g_assert_cmpstr(after, ==, before);

  /* All replicas have lost the record, which only the row sums show. */
  scrub(f, QFS_SCRUB_VERIFY);
  wait_until(f, scrub_is_done);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpuint(status->scrub_last_lost, ==, 1);
  qfs_engine_status_free(status);
}

static gboolean a_scrub_ran(Fixture *f, const QfsEngineStatus *status) {
  return status->scrub_runs > 1 && status->scrub_last_verified &&
         status->count.repaired_records > 0;
}

static void test_scrub_runs_periodically(Fixture *f, gconstpointer data) {
  /* A periodic scrub repairs corruption without any command. */
  close_engine(f);
  qfs_settings_set(&f->config.settings, QFS_SETTING_SCRUB_INTERVAL, 1);
  open_engine(f);
  put_keys(f);
  wait_until(f, is_durable);
  g_autofree char *before = query(f, 4, DUMP);
  run_sql(f, 4, "UPDATE record SET data = data || x'00' WHERE kind = 1");
  wait_until(f, a_scrub_ran);
  wait_until(f, all_repaired);
  g_autofree char *after = query(f, 4, DUMP);
  g_assert_cmpstr(after, ==, before);
}

/* Tests in which another program changes a replica's file. */

static gboolean node_two_is_back(Fixture *f, const QfsEngineStatus *status) {
  return status->count.rebuilt + status->count.bad_pages > 0 && is_durable(f, status);
}

static gboolean node_two_is_rebuilt(Fixture *f, const QfsEngineStatus *status) {
  return status->count.rebuilt > 0 && is_durable(f, status);
}

static char *replica_path(Fixture *f, const char *name) {
  return g_strdup_printf("%s/node-2/%s", f->config.store, name);
}

static void assert_rebuilt(Fixture *f, const char *before, gboolean is_aside) {
  g_autofree char *quarantine = replica_path(f, "replica.damaged");
  wait_until(f, node_two_is_rebuilt);
  assert_keys(f);
  g_autofree char *after = query(f, 2, DUMP);
  g_assert_cmpstr(after, ==, before);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  g_assert_cmpint(status->node[1].quarantine != NULL, ==, is_aside);
  g_assert_cmpint(g_file_test(quarantine, G_FILE_TEST_EXISTS), ==, is_aside);
  g_assert_cmpuint(status->count.quarantined, ==, is_aside ? 1 : 0);
  qfs_engine_status_free(status);
}

/* Damages the replica file at `path` in the way that `how` names. `old` is a copy of the file
 * from before the keys were put. */
static void damage_file(Fixture *f, const char *how, const char *path, const char *old,
                        gsize old_len) {
  g_autofree char *other = replica_path(f, "other");
  if (strcmp(how, "deleted") == 0) {
    g_assert_cmpint(g_unlink(path), ==, 0);
  } else if (strcmp(how, "truncated") == 0) {
    g_assert_cmpint(truncate(path, 5000), ==, 0);
  } else if (strcmp(how, "replaced") == 0) { /* Rename the old copy over the file. */
    g_assert_true(g_file_set_contents(other, old, (gssize)old_len, NULL));
    g_assert_cmpint(g_rename(other, path), ==, 0);
  } else { /* Overwrite the file in place with the old copy. */
    FILE *file = fopen(path, "r+");
    g_assert_nonnull(file);
    g_assert_cmpuint(fwrite(old, 1, old_len, file), ==, old_len);
    g_assert_cmpint(fclose(file), ==, 0);
    g_assert_cmpint(truncate(path, (off_t)old_len), ==, 0);
  }
}

static void test_file(Fixture *f, gconstpointer how) {
  /* Damage to the file of an open replica is detected without a write or a restart. No get is
   * answered from that file. The node is salvaged if its WAL has all that the file has lost, and
   * is otherwise rebuilt. */
  g_autofree char *path = replica_path(f, "replica.db");
  g_autofree char *old = NULL;
  gsize old_len = 0;
  g_assert_cmpint(put(f, "before", "x"), ==, QFS_OK);
  wait_until(f, is_durable);
  close_engine(f);
  g_assert_true(g_file_get_contents(path, &old, &old_len, NULL));
  open_engine(f);
  put_keys(f);
  wait_until(f, is_durable);
  g_autofree char *before = query(f, 2, DUMP);
  damage_file(f, how, path, old, old_len);
  assert_keys(f);
  wait_until(f, node_two_is_back);
  QfsEngineStatus *status = qfs_engine_status(f->engine);
  if (status->count.rebuilt > 0 || strcmp(how, "deleted") == 0) {
    assert_rebuilt(f, before, strcmp(how, "deleted") != 0);
  } else {
    g_autofree char *after = query(f, 2, DUMP);
    g_assert_cmpstr(after, ==, before);
    g_assert_cmpuint(status->count.quarantined, ==, 0);
    assert_keys(f);
  }
  qfs_engine_status_free(status);
}

static void test_file_at_start(Fixture *f, gconstpointer how) {
  /* Damage to the file of a closed replica is detected when the store is opened, and the node is
   * rebuilt. */
  g_autofree char *path = replica_path(f, "replica.db");
  g_autofree char *old = NULL;
  gsize old_len = 0;
  g_assert_cmpint(put(f, "before", "x"), ==, QFS_OK);
  wait_until(f, is_durable);
  close_engine(f);
  g_assert_true(g_file_get_contents(path, &old, &old_len, NULL));
  open_engine(f);
  put_keys(f);
  wait_until(f, is_durable);
  g_autofree char *before = query(f, 2, DUMP);
  close_engine(f);
  damage_file(f, how, path, old, old_len);
  open_engine(f);
  assert_keys(f);
  assert_rebuilt(f, before, strcmp(how, "deleted") != 0);
}

static void test_foreign_database_is_quarantined(Fixture *f, gconstpointer data) {
  /* Another program's database in place of a replica is quarantined, and the node is rebuilt. */
  g_autofree char *path = replica_path(f, "replica.db");
  put_keys(f);
  wait_until(f, is_durable);
  g_autofree char *before = query(f, 2, DUMP);
  close_engine(f);
  g_assert_cmpint(g_unlink(path), ==, 0);
  sqlite3 *db = NULL;
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  g_assert_cmpint(sqlite3_exec(db, "CREATE TABLE t (a)", NULL, NULL, NULL), ==, SQLITE_OK);
  sqlite3_close(db);
  open_engine(f);
  assert_rebuilt(f, before, TRUE);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_log_set_always_fatal(G_LOG_LEVEL_ERROR | G_LOG_LEVEL_CRITICAL);
#define ADD(path, test) g_test_add("/cluster/repair/" path, Fixture, NULL, set_up, test, tear_down)
  ADD("gets-succeed-and-repair-corrupt-records", test_gets_succeed_and_repair_corrupt_records);
  ADD("puts-succeed-and-reach-the-corrupt-node", test_puts_succeed_and_reach_the_corrupt_node);
  ADD("put-and-repair-of-the-same-row-do-not-deadlock",
      test_put_and_repair_of_the_same_row_do_not_deadlock);
  ADD("scrub-repairs-every-row", test_scrub_repairs_every_row);
  ADD("scrub-without-verify-only-compares-replicas",
      test_scrub_without_verify_only_compares_replicas);
  ADD("corrupt-chunks-are-repaired", test_corrupt_chunks_are_repaired);
  g_test_add("/cluster/repair/missing-chunks-are-restored-with-verify", Fixture,
             GUINT_TO_POINTER(QFS_SCRUB_VERIFY), set_up_without_faults, test_missing_chunks,
             tear_down);
  g_test_add("/cluster/repair/missing-chunks-are-restored-without-verify", Fixture,
             GUINT_TO_POINTER(0), set_up_without_faults, test_missing_chunks, tear_down);
  ADD("missing-chunks-are-not-read-as-zeros", test_missing_chunks_are_not_read_as_zeros);
  ADD("unreferenced-chunks-are-not-restored", test_unreferenced_chunks_are_not_restored);
  ADD("resurrected-row-does-not-spread", test_resurrected_row_does_not_spread);
  ADD("scrub-runs-periodically", test_scrub_runs_periodically);
#undef ADD
  static const char *const ways[] = {"deleted", "truncated", "replaced", "overwritten"};
  for (guint i = 0; i < G_N_ELEMENTS(ways); i++) {
    g_autofree char *running = g_strdup_printf("/cluster/repair/file-%s-while-it-is-open", ways[i]);
    g_autofree char *closed =
        g_strdup_printf("/cluster/repair/file-%s-while-it-is-closed", ways[i]);
    g_test_add(running, Fixture, ways[i], set_up_without_faults, test_file, tear_down);
    g_test_add(closed, Fixture, ways[i], set_up_without_faults, test_file_at_start, tear_down);
  }
  g_test_add("/cluster/repair/foreign-database-is-quarantined", Fixture, NULL, set_up,
             test_foreign_database_is_quarantined, tear_down);
  return g_test_run();
}
