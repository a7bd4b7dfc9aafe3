/* test_salvage.c - tests the page checksums, the verification of a database, and the salvage.
 *
 * Most tests damage a copy of one small database, the sample, whose B-trees have several levels.
 * The damage must be reported, and after the salvage each row must be intact or a placeholder.
 */
#include "fault_vfs.h"
#include "replica_fixture.h"

#include "storage/buffer/write_buffer.h"
#include "storage/sqlite/connection/schema.h"
#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/quarantine.h"

#include <unistd.h>

#define PAGE QFS_PAGE_BYTES
#define RECORDS 48
#define CHUNKS 24
/* The sample's last writes replace every record whose number is a multiple of this. */
#define REWRITTEN 5
#define INTENT_ID 77
#define DIRECTORY "12"

/* ---- the sample ---- */

/* The content of a database file, without the preallocated space after its last page. */
typedef struct {
  guint8 *bytes;
  guint pages;
} Image;

static struct {
  GPtrArray *records, *chunks, *intent;
  QfsNodeMeta meta;
  QfsReplicaStats stats;
  Image image;
  Image earlier; /* The same file before its last writes. */
  Image foreign; /* The database of another replica. */
  GBytes *chunk_file, *map, *earlier_map;
  /* For each page number, the name of its B-tree, or "" for the pointer map and free pages. */
  GPtrArray *trees;
} sample;

static char *path_of(const Fixture *f, const char *name) {
  return g_build_filename(f->dir, name, NULL);
}

static GBytes *read_file(const Fixture *f, const char *name) {
  g_autofree char *path = path_of(f, name);
  char *bytes;
  gsize len;
  g_assert_true(g_file_get_contents(path, &bytes, &len, NULL));
  return g_bytes_new_take(bytes, len);
}

static void write_file(const Fixture *f, const char *name, gconstpointer bytes, gsize len) {
  g_autofree char *path = path_of(f, name);
  g_assert_true(truncate(path, 0) == 0 || errno == ENOENT);
  g_assert_true(
      g_file_set_contents_full(path, bytes, (gssize)len, G_FILE_SET_CONTENTS_NONE, 0600, NULL));
}

static void write_bytes(const Fixture *f, const char *name, GBytes *bytes) {
  write_file(f, name, g_bytes_get_data(bytes, NULL), g_bytes_get_size(bytes));
}

static gboolean has_file(const Fixture *f, const char *name) {
  g_autofree char *path = path_of(f, name);
  return g_file_test(path, G_FILE_TEST_EXISTS);
}

static Image read_image(const Fixture *f) {
  gsize len;
  guint8 *bytes = g_bytes_unref_to_data(read_file(f, "replica.db"), &len);
  return (Image){bytes, qfs_get_u32(bytes + 28)};
}

static guint8 *page_of(guint8 *bytes, guint number) {
  return bytes + (gsize)(number - 1) * PAGE;
}

static guint8 *copy_sample(void) {
  return g_memdup2(sample.image.bytes, (gsize)sample.image.pages * PAGE);
}

/* Replaces the fixture's files by the sample, with `bytes` as its database. */
static void install(Fixture *f, const guint8 *bytes) {
  fixture_close(f);
  remove_tree(f->dir);
  g_assert_cmpint(g_mkdir(f->dir, 0700), ==, 0);
  write_file(f, "replica.db", bytes, (gsize)sample.image.pages * PAGE);
  write_bytes(f, "replica.db-data", sample.chunk_file);
  write_bytes(f, "replica.db-pages", sample.map);
}

/* The keys are long, so that few rows fill several pages of each index. */
static QfsRecord *new_sample_record(guint i, guint64 seq) {
  g_autofree char *key = g_strdup_printf(DIRECTORY "/%03u-%0180u", i, 0);
  g_autofree char *text = g_strnfill(i == 10 ? 3 * PAGE : 20 + i, (char)('a' + seq % 26));
  QfsRecord *record = i % 8 == 7 ? qfs_record_new_tombstone(key, seq) : value_of(key, seq, 0, text);
  record->seq = seq;
  return record;
}

/* The first two chunks are large enough for the chunk file, and the others are stored inline. */
static QfsChunk *new_sample_chunk(guint i) {
  const gsize len = i < 2 ? QFS_CHUNK_SIZE : 300;
  g_autoptr(GBytes) data = g_bytes_new_take(g_strnfill(len, (char)('A' + i)), len);
  return qfs_chunk_copy(
      &(QfsChunk){.object = {5, G_MAXUINT64 - 9}, .index = i, .seq = 100 + i, .data = data});
}

/* Stores a short chunk in its row, as on a full disk. A removal moves the transaction into SQLite. */
static void put_sample_chunk(QfsReplica *replica, const QfsChunk *chunk) {
  if (g_bytes_get_size(chunk->data) < QFS_CHUNK_SIZE)
    g_assert_true(replica->ops->chunk_remove(replica, (QfsObjectId){9, 9}, 0, 0, NULL));
  g_assert_true(replica->ops->chunk_put(replica, chunk, NULL));
}

static void find_trees(Fixture *f) {
  sample.trees = g_ptr_array_new_with_free_func(g_free);
  g_ptr_array_add(sample.trees, g_strdup(""));
  for (guint number = 1; number <= sample.image.pages; number++) {
    /* Page 2 is the pointer map, which has a type and a parent for each later page. */
    const guint8 *map = page_of(sample.image.bytes, 2);
    guint root = number;
    while (root > 2 && qfs_get_u32(map + (root - 3) * 5 + 1) != 0)
      root = qfs_get_u32(map + (root - 3) * 5 + 1);
    g_autofree char *sql =
        g_strdup_printf("SELECT name FROM sqlite_schema WHERE rootpage = %u", root);
    char *name = root == 1 ? g_strdup("sqlite_schema") : raw_text(f, sql);
    g_ptr_array_add(sample.trees, name != NULL ? name : g_strdup(""));
  }
}

static gboolean is_in(guint number, const char *tree) {
  return strcmp(sample.trees->pdata[number], tree) == 0;
}

static guint root_of(const char *tree) {
  guint number = 1;
  while (!is_in(number, tree))
    number++;
  return number;
}

/* Stores the sample's chunks and first records, and an older version of its metadata. */
static void store_first_writes(Fixture *f) {
  QfsNodeMeta meta = sample.meta;
  meta.promised_epoch--;
  meta.view.generation[0]--;
  meta.view.non_durable[0].nodes--;
  store_meta(f->replica, &meta); /* A replica's first transaction cannot use the chunk file. */
  begin(f->replica);
  for (guint i = 0; i < CHUNKS - 2; i++)
    put_sample_chunk(f->replica, sample.chunks->pdata[i]);
  for (guint i = 0; i < RECORDS - 2; i++) {
    g_autoptr(QfsRecord) record = new_sample_record(i, 1 + i);
    apply(f->replica, record, FALSE);
  }
  commit(f->replica);
}

static void store_last_writes(Fixture *f) {
  begin(f->replica);
  for (guint i = 0; i < RECORDS; i++)
    apply(f->replica, sample.records->pdata[i], FALSE);
  for (guint i = CHUNKS - 2; i < CHUNKS; i++)
    put_sample_chunk(f->replica, sample.chunks->pdata[i]);
  g_assert_true(f->replica->ops->intent_put(f->replica, INTENT_ID, sample.intent, NULL));
  commit(f->replica);
  store_meta(f->replica, &sample.meta);
}

static void make_sample(void) {
  Fixture f, other;
  sample.records = new_records();
  sample.chunks = new_chunks();
  sample.intent = new_records();
  for (guint i = 0; i < RECORDS; i++)
    g_ptr_array_add(sample.records, new_sample_record(i, (i % REWRITTEN == 0 ? 200 : 1) + i));
  for (guint i = 0; i < CHUNKS; i++)
    g_ptr_array_add(sample.chunks, new_sample_chunk(i));
  g_ptr_array_add(sample.intent, value_of("from", 300, 300, "one"));
  g_ptr_array_add(sample.intent, value_of("to", 300, 300, "two"));
  sample.meta = (QfsNodeMeta){
      .node = 3, .promised_epoch = 9, .mark = 300, .durable_mark = 300, .has_view = TRUE};
  sample.meta.view = (QfsView){.nodes = 3,
                               .replicas = 3,
                               .epoch = 9,
                               .in_sync = 7,
                               .base = 7,
                               .generation = {4, 5, 6},
                               .n_non_durable_sets = 1,
                               .non_durable = {{7, 3}}};

  fixture_set_up(&f, NULL);
  store_first_writes(&f);
  fixture_close(&f);
  sample.earlier = read_image(&f);
  sample.earlier_map = read_file(&f, "replica.db-pages");
  fixture_open(&f);
  store_last_writes(&f);
  flush_to_tables(f.replica);
  sample.stats = stats_of(f.replica);
  fixture_close(&f);
  sample.image = read_image(&f);
  sample.chunk_file = read_file(&f, "replica.db-data");
  sample.map = read_file(&f, "replica.db-pages");
  find_trees(&f);
  fixture_tear_down(&f, NULL);

  fixture_set_up(&other, NULL);
  store_first_writes(&other);
  fixture_close(&other);
  sample.foreign = read_image(&other);
  fixture_tear_down(&other, NULL);
}

/* ---- assertions ---- */

static gboolean verify(QfsReplica *replica, GError **error) {
  for (gboolean done = FALSE; replica->ops->verify(replica, &done, error); g_usleep(1000))
    if (done)
      return TRUE;
  return FALSE;
}

/* Asserts that each row of the sample is intact or fails with `code`. Returns the number of rows
 * that fail. */
static guint count_failing_rows(QfsReplica *replica, int code) {
  guint failing = 0;
  for (guint i = 0; i < RECORDS; i++) {
    const QfsRecord *expected = sample.records->pdata[i];
    g_autoptr(QfsRecord) found = NULL;
    g_autoptr(GError) error = NULL;
    if (replica->ops->record_get(replica, expected->key, &found, &error)) {
      assert_same(found, expected);
      continue;
    }
    g_assert_error(error, QFS_REPLICA_ERROR, code);
    failing++;
    /* A placeholder stands for the lost write, or for an unknown one. */
    if (code == QFS_REPLICA_ERROR_BAD_ROW && replica->ops->bad_row(replica)->placeholder->seq != 0)
      g_assert_cmpuint(replica->ops->bad_row(replica)->placeholder->seq, ==, expected->seq);
  }
  for (guint i = 0; i < CHUNKS; i++) {
    const QfsChunk *expected = sample.chunks->pdata[i];
    g_autoptr(QfsChunk) found = NULL;
    g_autoptr(GError) error = NULL;
    if (replica->ops->chunk_exact(replica, expected, &found, &error)) {
      g_assert_nonnull(found);
      g_assert_true(g_bytes_equal(found->data, expected->data));
      continue;
    }
    g_assert_error(error, QFS_REPLICA_ERROR, code);
    failing++;
  }
  return failing;
}

/* Asserts that opening or verifying the replica reports corruption. Leaves the replica closed. */
static void assert_damage_is_found(Fixture *f) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsReplica) replica = qfs_sqlite_replica_open(f->dir, 3, TRUE, FALSE, &error);
  if (replica != NULL) {
    count_failing_rows(replica, QFS_REPLICA_ERROR_CORRUPT);
    g_assert_false(verify(replica, &error));
  }
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
}

/* Opens the replica, and asserts that it is a sound copy of the sample apart from placeholders.
 * Returns their number. */
static guint open_sample(Fixture *f) {
  g_autoptr(GError) error = NULL;
  g_autoptr(GPtrArray) intent = NULL;
  QfsNodeMeta meta;
  fixture_open(f);
  verify(f->replica, &error);
  g_assert_no_error(error);
  g_assert_true(f->replica->ops->meta_load(f->replica, &meta, NULL));
  g_assert_cmpuint(meta.promised_epoch, ==, sample.meta.promised_epoch);
  g_assert_cmpuint(meta.mark, ==, sample.meta.mark);
  g_assert_cmpuint(meta.view.generation[0], ==, sample.meta.view.generation[0]);
  g_assert_cmpuint(meta.view.non_durable[0].nodes, ==, sample.meta.view.non_durable[0].nodes);
  g_assert_true(f->replica->ops->intent_get(f->replica, INTENT_ID, &intent, NULL));
  g_assert_nonnull(intent);
  g_assert_cmpuint(intent->len, ==, sample.intent->len);
  const QfsReplicaStats stats = stats_of(f->replica);
  g_assert_cmpuint(stats.records + stats.tombstones, ==, RECORDS);
  g_assert_cmpuint(stats.chunks, ==, CHUNKS);
  g_assert_false(has_file(f, "replica.new"));
  const guint placeholders = count_failing_rows(f->replica, QFS_REPLICA_ERROR_BAD_ROW);
  if (placeholders == 0) {
    g_assert_cmpuint(stats.tombstones, ==, sample.stats.tombstones);
    g_assert_cmpuint(stats.value_bytes, ==, sample.stats.value_bytes);
  }
  return placeholders;
}

/* Salvages the replica. After a failure, asserts that the replica is unchanged. */
static gboolean try_salvage(Fixture *f, const QfsSalvagePeers *peers, QfsSalvageReport *out_report,
                            GError **error) {
  g_autoptr(GBytes) before = read_file(f, "replica.db");
  if (qfs_replica_salvage(f->dir, 3, peers, out_report, error))
    return TRUE;
  g_autoptr(GBytes) after = read_file(f, "replica.db");
  g_assert_true(g_bytes_equal(before, after));
  g_assert_false(has_file(f, "replica.new"));
  return FALSE;
}

/* Salvages the replica and returns the number of corrupt pages that were met. */
static guint salvage(Fixture *f, const QfsSalvagePeers *peers) {
  g_autoptr(GError) error = NULL;
  QfsSalvageReport report = {0};
  try_salvage(f, peers, &report, &error);
  g_assert_no_error(error);
  return report.pages;
}

static void assert_salvage_fails(Fixture *f, int code, const char *words) {
  g_autoptr(GError) error = NULL;
  g_assert_false(try_salvage(f, NULL, NULL, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, code);
  if (strstr(error->message, words) == NULL)
    g_error("\"%s\" lacks \"%s\"", error->message, words);
}

/* The record "other" belongs only on other nodes. */
static gboolean is_replica(const QfsNodeMeta *meta, guint64 hash, guint64 seq) {
  return hash != qfs_key_hash("other");
}

/* Starts node 2, with the rows of the sample. */
static void start_peer(Fixture *peer) {
  QfsNodeMeta meta = sample.meta;
  meta.node = 2;
  meta.generation = meta.view.generation[1];
  fixture_set_up(peer, NULL);
  install(peer, sample.image.bytes);
  fixture_open(peer);
  store_meta(peer->replica, &meta);
}

/* ---- damage to single pages ---- */

typedef enum { FLIP_HEADER, FLIP_CONTENT, ZERO, SWAP, FOREIGN } Damage;

static void damage_page(guint8 *bytes, guint number, Damage damage) {
  guint8 *page = page_of(bytes, number);
  if (damage == FLIP_HEADER)
    page[number * 7 % 24] ^= (guint8)(1 << number % 8);
  else if (damage == FLIP_CONTENT) /* SQLite fills a page from its end. */
    page[PAGE - QFS_PAGE_TRAILER_BYTES - 1 - number * 13 % 200] ^= (guint8)(1 << number % 8);
  else if (damage == ZERO)
    memset(page, 0, PAGE);
  else if (damage == FOREIGN)
    memcpy(page, page_of(sample.foreign.bytes, MIN(number, sample.foreign.pages)), PAGE);
  if (damage == SWAP) {
    memcpy(page, page_of(sample.image.bytes, number + 1), PAGE);
    memcpy(page + PAGE, page_of(sample.image.bytes, number), PAGE);
  }
}

static gboolean is_interior(guint number) {
  const guint8 type = page_of(sample.image.bytes, number)[0];
  return !is_in(number, "") && (type == 2 || type == 5);
}

/* Returns the number of rows that depend on the page. Any other page than these costs no row. */
static guint rows_on(guint number) {
  const guint8 *page = page_of(sample.image.bytes, number);
  if ((!is_in(number, "record") && !is_in(number, "chunk")) || is_interior(number))
    return 0;
  return page[0] == 13 ? page[4] : 1; /* A leaf, or an overflow page. */
}

static void each_page_is_salvaged(Fixture *f, gconstpointer data) {
  const Damage damage = GPOINTER_TO_UINT(data);
  const guint n = damage == SWAP ? 2 : 1;
  Fixture peer; /* Two pages can have both copies of a sequence number. */
  start_peer(&peer);
  const QfsSalvagePeers peers = {(char *[]){(char *)"/nonexistent", peer.dir, NULL}, is_replica, 1,
                                 FALSE};
  for (guint first = 1, last = n; last <= sample.image.pages; first++, last++) {
    g_autofree guint8 *bytes = copy_sample();
    g_autoptr(GError) error = NULL;
    QfsSalvageReport report = {0};
    g_test_message("page %u of %s", first, (const char *)sample.trees->pdata[first]);
    damage_page(bytes, first, damage);
    install(f, bytes);
    const gboolean is_free = first > 2 && is_in(first, "");
    if (!is_free)
      assert_damage_is_found(f);
    if (!try_salvage(f, n > 1 ? &peers : NULL, &report, &error)) {
      /* An intent has no placeholder. */
      g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
      g_assert_true(is_in(first, "intent") || is_in(last, "intent"));
      continue;
    }
    const guint placeholders = open_sample(f);
    const guint rows = rows_on(first) + (n > 1 ? rows_on(last) : 0);
    g_assert_cmpuint(placeholders, <=, damage == FLIP_CONTENT ? MIN(rows, 1) : rows);
    g_assert_cmpuint(report.pages, >=, rows > 0);
    g_assert_cmpuint(report.pages, <=, n);
  }
  fixture_tear_down(&peer, NULL);
}

/* Some versions of SQLite read parts of pages. This test does so with any version. */
static void parts_of_pages_are_verified(Fixture *f, gconstpointer data) {
  static const struct {
    int start, len;
  } parts[] = {{0, 8}, {0, 600}, {0, PAGE - QFS_PAGE_TRAILER_BYTES}, {1000, 4}, {0, PAGE}};
  const guint intact = 3, corrupt = 4;
  g_autofree guint8 *bytes = copy_sample();
  page_of(bytes, corrupt)[2000] ^= 1;
  install(f, bytes);

  g_autofree char *path = path_of(f, "replica.db");
  sqlite3 *db = NULL;
  sqlite3_file *file = NULL;
  g_assert_cmpint(sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, qfs_page_checksum_vfs()), ==,
                  SQLITE_OK);
  g_assert_cmpint(sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file), ==,
                  SQLITE_OK);
  for (guint i = 0; i < G_N_ELEMENTS(parts); i++) {
    const int start = parts[i].start, len = parts[i].len;
    guint8 part[PAGE];
    g_assert_cmpint(file->pMethods->xRead(file, part, len, (intact - 1) * PAGE + start), ==,
                    SQLITE_OK);
    g_assert_cmpmem(part, len, page_of(bytes, intact) + start, len);
    g_assert_cmpint(file->pMethods->xRead(file, part, len, (corrupt - 1) * PAGE + start), ==,
                    SQLITE_IOERR_DATA);
  }
  g_assert_cmpint(sqlite3_close(db), ==, SQLITE_OK);
}

/* A page that missed its last write has a valid checksum. The salvage must restore the exact state
 * or refuse. A row that is only outdated may become a placeholder. */
static void lost_write_never_yields_old_rows(Fixture *f, gconstpointer data) {
  guint recovered = 0, refused = 0;
  for (guint number = 1; number <= MIN(sample.earlier.pages, sample.image.pages); number++) {
    g_autofree guint8 *bytes = copy_sample();
    g_autoptr(GError) error = NULL;
    if (memcmp(page_of(bytes, number), page_of(sample.earlier.bytes, number), PAGE) == 0)
      continue;
    g_test_message("page %u of %s", number, (const char *)sample.trees->pdata[number]);
    memcpy(page_of(bytes, number), page_of(sample.earlier.bytes, number), PAGE);
    install(f, bytes);
    if (!is_in(number, ""))
      assert_damage_is_found(f);
    if (try_salvage(f, NULL, NULL, &error)) {
      open_sample(f);
      recovered++;
    } else {
      g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
      g_assert_true(is_in(number, "intent"));
      refused++;
    }
  }
  g_assert_cmpuint(recovered, >, 10);
  g_assert_cmpuint(refused, >, 0);
}

/* ---- damage to several pages ---- */

/* Zeroes the pages of the trees, whose names are separated by spaces. */
static void zero_trees(guint8 *bytes, const char *trees) {
  g_auto(GStrv) names = g_strsplit(trees, " ", -1);
  for (guint number = 1; number <= sample.image.pages; number++)
    if (g_strv_contains((const char *const *)names, sample.trees->pdata[number]))
      damage_page(bytes, number, ZERO);
}

static void install_without(Fixture *f, const char *trees) {
  g_autofree guint8 *bytes = copy_sample();
  zero_trees(bytes, trees);
  install(f, bytes);
}

/* Installs the sample with the earlier version of all pages of its records. */
static void install_outdated_records(Fixture *f, gboolean has_map) {
  g_autofree guint8 *bytes = copy_sample();
  for (guint number = 1; number <= sample.earlier.pages; number++)
    if (strstr(sample.trees->pdata[number], "record") != NULL)
      memcpy(page_of(bytes, number), page_of(sample.earlier.bytes, number), PAGE);
  install(f, bytes);
  if (!has_map)
    write_bytes(f, "replica.db-pages", sample.earlier_map);
}

static void outdated_table_and_index_are_refused(Fixture *f, gconstpointer data) {
  for (guint has_map = 0; has_map < 2; has_map++) {
    install_outdated_records(f, (gboolean)has_map);
    assert_damage_is_found(f);
    assert_salvage_fails(f, QFS_REPLICA_ERROR_CORRUPT, "do not match their sums");
  }
}

static void wrong_sums_are_corruption(Fixture *f, gconstpointer data) {
  static const char *const losses[] = {"DELETE FROM record WHERE seq = 200",
                                       "UPDATE record SET seq = 1 WHERE seq = 200",
                                       "DELETE FROM chunk WHERE rowid = 1"};
  for (guint i = 0; i < G_N_ELEMENTS(losses); i++) {
    g_autoptr(GError) error = NULL;
    install(f, sample.image.bytes);
    raw_sql(f, losses[i]);
    fixture_open(f);
    g_assert_false(verify(f->replica, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  }
}

/* Opens and closes the replica, and returns TRUE if that has read the whole database. */
static gboolean opening_checks_all(Fixture *f) {
  fixture_close(f);
  g_autoptr(QfsReplica) tables = qfs_tables_open(f->dir, 3, FALSE, FALSE, NULL);
  g_assert_nonnull(tables);
  return qfs_pages_read(qfs_connection_file(qfs_connection(tables))) >= sample.image.pages;
}

static void unfit_map_costs_one_check(Fixture *f, gconstpointer data) {
  fixture_close(f);
  g_autoptr(GBytes) foreign = read_file(f, "replica.db-pages"), empty = g_bytes_new_static("", 0),
                    torn = g_bytes_new_from_bytes(sample.map, 0, 40);
  GBytes *const maps[] = {sample.map, sample.earlier_map, foreign, empty, torn};
  for (guint i = 0; i < G_N_ELEMENTS(maps); i++) {
    install(f, sample.image.bytes);
    g_test_message("map %u", i);
    write_bytes(f, "replica.db-pages", maps[i]);
    g_assert_cmpint(opening_checks_all(f), ==, i > 0);
    g_assert_false(opening_checks_all(f));
    g_assert_cmpuint(open_sample(f), ==, 0);
  }
}

static void map_fits_after_a_crash_or_a_change_of_the_schema(Fixture *f, gconstpointer data) {
  install(f, sample.image.bytes);
  raw_sql(f, "DROP INDEX record_expiry; CREATE INDEX added ON record (uid)");
  fixture_open(f);
  for (guint step = 0; step < 4; step++) {
    put_text(f->replica, "key", 400 + step, 400 + step, "value");
    flush_to_tables(f->replica);
    g_assert_true(f->replica->ops->checkpoint(f->replica, step % 2, NULL));
    Fixture left = fixture_after_death(f);
    g_assert_false(opening_checks_all(&left));
    fixture_open(&left);
    g_assert_true(verify(left.replica, NULL));
    end_left(&left);
  }
}

static void schema_18_is_upgraded_in_place(Fixture *f, gconstpointer data) {
  install(f, sample.image.bytes);
  raw_sql(f, "PRAGMA user_version = 18; DELETE FROM meta WHERE name GLOB '*commits'");
  g_autofree char *map = path_of(f, "replica.db-pages");
  g_assert_cmpint(g_unlink(map), ==, 0);
  g_assert_true(opening_checks_all(f));
  g_assert_false(opening_checks_all(f));
  g_autofree char *version = raw_text(f, "PRAGMA user_version");
  g_assert_cmpstr(version, ==, G_STRINGIFY(QFS_SCHEMA_VERSION));
  g_autofree guint8 *bytes = read_image(f).bytes;
  g_assert_cmpuint(qfs_page_file_id(bytes), ==, qfs_page_file_id(sample.image.bytes));
  g_assert_cmpuint(open_sample(f), ==, 0);
}

/* A backup of schema 18 has no map, so restoring it over a node leaves the newer one. */
static void newer_map_is_kept_until_it_is_forgotten(Fixture *f, gconstpointer data) {
  install(f, sample.image.bytes);
  raw_sql(f, "PRAGMA user_version = 18; DELETE FROM meta WHERE name GLOB '*commits'");
  for (guint i = 0; i < 2; i++) {
    fixture_open(f);
    g_assert_true(f->replica->has_lost_commits);
    put_text(f->replica, "key", 400 + i, 400 + i, "value");
    if (i == 1)
      f->replica->ops->forget_lost_commits(f->replica);
    fixture_close(f);
  }
  g_assert_false(opening_checks_all(f));
  fixture_open(f);
  g_assert_false(f->replica->has_lost_commits);
  assert_text(f->replica, "key", "value");
}

static void salvage_keeps_the_evidence_of_an_old_wal(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  flush_to_tables(f->replica);
  g_autoptr(GBytes) old_wal = read_file(f, "replica.db-wal");
  put_text(f->replica, "later", 400, 400, "value");
  fixture_close(f);
  write_bytes(f, "replica.db-wal", old_wal);
  g_assert_true(qfs_replica_salvage(f->dir, 3, NULL, NULL, NULL));
  fixture_open(f);
  g_assert_true(f->replica->has_lost_commits);
}

static void lost_intent_is_noticed(Fixture *f, gconstpointer data) {
  g_autoptr(GArray) ids = g_array_new(FALSE, FALSE, sizeof(guint64));
  g_autoptr(GError) error = NULL;
  g_autofree guint8 *bytes = copy_sample();
  const guint index = root_of("sqlite_autoindex_intent_1");
  memcpy(page_of(bytes, index), page_of(sample.earlier.bytes, index), PAGE);
  install(f, bytes);
  fixture_open(f);
  g_assert_false(f->replica->ops->intent_list(f->replica, ids, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  fixture_close(f);
  salvage(f, NULL);
  fixture_open(f);
  g_assert_true(f->replica->ops->intent_list(f->replica, ids, NULL));
  g_assert_cmpuint(ids->len, ==, 1);
}

/* The rows are intact, so a scan that blamed them would cause repairs that never change anything. */
static void outdated_index_is_not_taken_for_a_corrupt_row(Fixture *f, gconstpointer data) {
  install(f, sample.image.bytes);
  fixture_open(f);
  g_autoptr(QfsRecord) record =
      qfs_record_copy(sample.records->pdata[(RECORDS - 1) / REWRITTEN * REWRITTEN]);
  g_autoptr(QfsChunk) chunk = qfs_chunk_copy(sample.chunks->pdata[CHUNKS - 1]);
  record->seq++;
  chunk->seq++;
  begin(f->replica);
  apply(f->replica, record, FALSE);
  put_sample_chunk(f->replica, chunk);
  commit(f->replica);
  flush_to_tables(f->replica);
  fixture_close(f);
  const Image image = read_image(f);
  g_autofree guint8 *bytes = image.bytes;
  for (guint number = 1; number <= sample.image.pages; number++)
    if (is_in(number, "record_seq") || is_in(number, "chunk_seq"))
      memcpy(page_of(bytes, number), page_of(sample.image.bytes, number), PAGE);
  for (guint scans_chunks = 0; scans_chunks < 2; scans_chunks++) {
    g_autoptr(GPtrArray) rows = scans_chunks ? new_chunks() : new_records();
    g_autoptr(GError) error = NULL;
    gboolean more;
    write_file(f, "replica.db", bytes, (gsize)image.pages * PAGE);
    g_autofree char *path = path_of(f, "replica.db");
    g_assert_true(reseal(path));
    fixture_open(f);
    g_assert_false(
        scans_chunks
            ? f->replica->ops->chunk_scan(f->replica, 0, NULL, TRUE, CHUNKS, rows, &more, &error)
            : f->replica->ops->record_scan(f->replica, 0, NULL, RECORDS, rows, &more, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
    g_assert_nonnull(strstr(error->message, "the index of"));
    fixture_close(f);
  }
  salvage(f, NULL);
  fixture_open(f);
  g_assert_true(verify(f->replica, NULL));
}

/* The pointer map leads to the children of every interior page. */
static void interior_pages_cost_no_row(Fixture *f, gconstpointer data) {
  static const char *const deep[] = {"record", "record_seq", "sqlite_autoindex_record_1", "chunk"};
  g_autofree guint8 *bytes = copy_sample();
  for (guint i = 0; i < G_N_ELEMENTS(deep); i++) {
    g_assert_true(is_interior(root_of(deep[i])));
    damage_page(bytes, root_of(deep[i]), ZERO);
  }
  damage_page(bytes, 1, ZERO);
  install(f, bytes);
  g_assert_cmpuint(salvage(f, NULL), ==, G_N_ELEMENTS(deep) + 1);
  g_assert_cmpuint(open_sample(f), ==, 0);
}

/* Without the pointer map, the pointers that remain in an interior page are followed. If none
 * remains, the leaves are found by a search of the whole file. */
static void interior_page_without_pointer_map(Fixture *f, gconstpointer data) {
  g_autofree guint8 *bytes = copy_sample();
  damage_page(bytes, 2, ZERO);
  page_of(bytes, root_of("record"))[PAGE / 2] ^= 1;
  install(f, bytes);
  salvage(f, NULL);
  g_assert_cmpuint(open_sample(f), ==, 0);
  damage_page(bytes, root_of("record"), ZERO);
  install(f, bytes);
  salvage(f, NULL);
  g_assert_cmpuint(open_sample(f), ==, 0);

  /* A huge hole at the end of the file must not be searched. */
  g_autofree char *path = path_of(f, "replica.db");
  install(f, bytes);
  g_assert_cmpint(truncate(path, (off_t)1 << 40), ==, 0);
  fault.reads = 0;
  g_assert_true(qfs_replica_salvage(f->dir, 3, NULL, NULL, NULL));
  g_assert_cmpuint(fault.reads, <, 100000);
}

/* Free pages keep the rows that they once had. The search for lost leaves must not revive them. */
static void rows_on_free_pages_stay_deleted(Fixture *f, gconstpointer data) {
  install(f, sample.image.bytes);
  fixture_open(f);
  begin(f->replica);
  for (guint i = 0; i < RECORDS; i++) {
    const char *key = ((const QfsRecord *)sample.records->pdata[i])->key;
    g_assert_true(f->replica->ops->record_remove(f->replica, key, NULL));
  }
  commit(f->replica);
  const char *key = ((const QfsRecord *)sample.records->pdata[20])->key;
  put_text(f->replica, key, 500, 500, "newer");
  fixture_close(f);
  const Image image = read_image(f);
  for (guint number = 1; number <= sample.image.pages; number++)
    if (is_in(number, "record") && number != root_of("record"))
      memcpy(page_of(image.bytes, number), page_of(sample.image.bytes, number), PAGE);
  damage_page(image.bytes, root_of("record"), ZERO);
  write_file(f, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  salvage(f, NULL);
  fixture_open(f);
  QfsRecord *found = NULL;
  g_assert_false(f->replica->ops->record_get(f->replica, key, &found, NULL));
  g_assert_cmpuint(f->replica->ops->bad_row(f->replica)->placeholder->seq, ==, 500);
  g_assert_cmpuint(stats_of(f->replica).records + stats_of(f->replica).tombstones, ==, 1);
}

static void one_copy_of_the_metadata_is_enough(Fixture *f, gconstpointer data) {
  static const char *const copies[] = {"meta view_node view_unsettled",
                                       "meta_copy view_node_copy view_unsettled_copy"};
  static const char *const both[] = {"meta meta_copy", "view_node view_node_copy",
                                     "view_unsettled view_unsettled_copy"};
  for (guint i = 0; i < G_N_ELEMENTS(copies); i++) {
    install_without(f, copies[i]);
    g_assert_cmpuint(salvage(f, NULL), ==, i == 0 ? 3 : 1); /* A copy is read only if needed. */
    g_assert_cmpuint(open_sample(f), ==, 0);
  }
  for (guint i = 0; i < G_N_ELEMENTS(both); i++) {
    install_without(f, both[i]);
    assert_salvage_fails(f, QFS_REPLICA_ERROR_CORRUPT, "metadata");
  }
  /* Two corrupt copies will do if their rows agree. */
  g_autofree guint8 *bytes = copy_sample();
  page_of(bytes, root_of("meta"))[PAGE / 4] ^= 1;
  page_of(bytes, root_of("meta_copy"))[PAGE / 4] ^= 1;
  install(f, bytes);
  g_assert_cmpuint(salvage(f, NULL), ==, 2);
  g_assert_cmpuint(open_sample(f), ==, 0);
}

/* The side file must have the newest promise, and must not serve another database. */
static void metadata_survives_in_its_own_file(Fixture *f, gconstpointer data) {
  fixture_close(f);
  g_autoptr(GBytes) foreign = read_file(f, "replica.db-meta");
  QfsNodeMeta meta = sample.meta, loaded;
  meta.promised_epoch++;
  install(f, sample.image.bytes);
  fixture_open(f);
  store_meta(f->replica, &meta);
  fixture_close(f);
  g_autoptr(GBytes) own = read_file(f, "replica.db-meta");
  g_autofree guint8 *bytes = read_image(f).bytes;
  memset(page_of(bytes, root_of("meta")), 0, 6 * PAGE);
  install(f, bytes);
  write_bytes(f, "replica.db-meta", foreign);
  assert_salvage_fails(f, QFS_REPLICA_ERROR_CORRUPT, "metadata");
  write_bytes(f, "replica.db-meta", own);
  g_assert_cmpuint(salvage(f, NULL), ==, 6);
  fixture_open(f);
  g_assert_true(f->replica->ops->meta_load(f->replica, &loaded, NULL));
  g_assert_cmpuint(loaded.promised_epoch, ==, meta.promised_epoch);
}

/* A node that has forgotten a promise must not appear sound. */
static void newest_metadata_is_used(Fixture *f, gconstpointer data) {
  QfsNodeMeta meta = sample.meta;
  meta.promised_epoch++;
  install(f, sample.image.bytes);
  fixture_open(f);
  store_meta(f->replica, &meta);
  fixture_close(f);
  g_autofree guint8 *bytes = read_image(f).bytes;
  g_autoptr(GBytes) map = read_file(f, "replica.db-pages");
  memcpy(page_of(bytes, root_of("meta")), page_of(sample.image.bytes, root_of("meta")), PAGE);
  install(f, bytes);
  write_bytes(f, "replica.db-pages", map);
  assert_damage_is_found(f);
  salvage(f, NULL);
  fixture_open(f);
  g_assert_true(f->replica->ops->meta_load(f->replica, &meta, NULL));
  g_assert_cmpuint(meta.promised_epoch, ==, sample.meta.promised_epoch + 1);
}

/* The shell checkpoints the WAL when it exits, without trailers and without updating the side files. */
static void query_in_the_shell_costs_no_row(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  store_last_writes(f);
  flush_to_tables(f->replica);
  Fixture left = fixture_after_death(f);
  g_autofree char *path = path_of(&left, "replica.db");
  sqlite3 *db = NULL;
  g_assert_true(has_file(&left, "replica.db-meta"));
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  g_assert_cmpint(sqlite3_exec(db, "SELECT count(*) FROM record", NULL, NULL, NULL), ==, SQLITE_OK);
  g_assert_cmpint(sqlite3_close(db), ==, SQLITE_OK);
  assert_damage_is_found(&left);
  salvage(&left, NULL);
  g_assert_cmpuint(open_sample(&left), ==, 0);
  end_left(&left);
}

/* The loss of the table of intents matters only if it had a row. */
static void intent_is_never_dropped(Fixture *f, gconstpointer data) {
  install_without(f, "intent sqlite_autoindex_intent_1");
  assert_salvage_fails(f, QFS_REPLICA_ERROR_CORRUPT, "multi-key transaction");
  static const char *const changes[] = {"id = id + 1", "pos = pos + 2", "total = 3", "data = 'x'"};
  for (guint i = 0; i < G_N_ELEMENTS(changes); i++) {
    g_autofree char *sql = g_strconcat("UPDATE intent SET ", changes[i], NULL);
    install(f, sample.image.bytes);
    raw_sql(f, sql);
    assert_salvage_fails(f, QFS_REPLICA_ERROR_CORRUPT, "multi-key transaction");
  }

  install(f, sample.image.bytes);
  salvage(f, NULL);
  fixture_open(f);
  begin(f->replica);
  g_assert_true(f->replica->ops->intent_remove(f->replica, INTENT_ID, NULL));
  commit(f->replica);
  fixture_close(f);
  const Image image = read_image(f);
  damage_page(image.bytes, root_of("intent"), ZERO);
  damage_page(image.bytes, root_of("sqlite_autoindex_intent_1"), ZERO);
  write_file(f, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  salvage(f, NULL);
}

#define CHUNK_TREES "chunk chunk_seq sqlite_autoindex_chunk_1"

/* Returns a copy of the sample in which no page has the name of record 20 any more. */
static guint8 *copy_without_a_name(void) {
  guint8 *bytes = copy_sample();
  const char *name = qfs_key_name(((const QfsRecord *)sample.records->pdata[20])->key);
  for (guint number = 1; number <= sample.image.pages; number++)
    if (memmem(page_of(bytes, number), PAGE, name, strlen(name)) != NULL)
      damage_page(bytes, number, ZERO);
  return bytes;
}

/* Salvages the replica while node 1 is missing, and node 2 is in `peer_dir`. Returns the awaited nodes. */
static QfsNodeSet salvage_beside(Fixture *f, const char *peer_dir, QfsNodeSet evicted) {
  char *const dirs[] = {(char *)"/nonexistent", (char *)peer_dir, f->dir, NULL};
  g_autoptr(GError) error = NULL;
  QfsSalvageReport report = {0};
  if (try_salvage(f, &(QfsSalvagePeers){dirs, is_replica, evicted, FALSE}, &report, &error))
    return 0;
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  g_assert_cmpuint(report.awaited, !=, 0);
  return report.awaited;
}

static gboolean has_placeholder(Fixture *f, const char *key) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsRecord) found = NULL;
  f->replica->ops->record_get(f->replica, key, &found, &error);
  return g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
}

static void salvage_waits_unless_a_node_is_evicted(Fixture *f, gconstpointer has_map) {
  install_outdated_records(f, has_map != NULL);
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 0), ==, 1 | 2);
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 1), ==, 2);
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 1 | 2), ==, 0);
  fixture_open(f);
  g_assert_true(verify(f->replica, NULL));
  g_assert_true(has_placeholder(f, QFS_POSSIBLE_LOSS_KEY));
  for (guint i = 1; i < RECORDS - 2; i += REWRITTEN) {
    g_autoptr(QfsRecord) kept = get(f->replica, ((const QfsRecord *)sample.records->pdata[i])->key);
    assert_same(kept, sample.records->pdata[i]);
  }
  install_outdated_records(f, has_map != NULL);
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 4), ==, 0); /* The node itself is evicted. */
}

static void salvage_waits_after_a_takeover(Fixture *f, gconstpointer data) {
  Fixture peer;
  start_peer(&peer);
  QfsNodeMeta meta = sample.meta;
  meta.node = 2;
  meta.generation = meta.view.generation[1];
  meta.view.epoch++;
  meta.view.in_sync = meta.view.base = 1 | 2;
  store_meta(peer.replica, &meta);
  /* The peer has gone on, so its rows do not match the sums of the damaged node. */
  begin(peer.replica);
  const char *purged = ((const QfsRecord *)sample.records->pdata[0])->key;
  g_assert_true(peer.replica->ops->record_remove(peer.replica, purged, NULL));
  commit(peer.replica);
  install_outdated_records(f, TRUE);
  g_assert_cmpuint(salvage_beside(f, peer.dir, 0), ==, 1);
  fixture_tear_down(&peer, NULL);
}

static void names_come_from_the_redo_log(Fixture *f, gconstpointer has_map) {
  const char *purged = ((const QfsRecord *)sample.records->pdata[0])->key;
  Fixture peer;
  start_peer(&peer);
  begin(peer.replica);
  g_assert_true(peer.replica->ops->record_remove(peer.replica, purged, NULL));
  commit(peer.replica);
  put_text(peer.replica, "logged", 400, 400, "x");
  Fixture crashed = fixture_after_death(&peer);
  for (guint is_running = 0; is_running < 2; is_running++) {
    install_outdated_records(f, has_map != NULL);
    g_assert_cmpuint(salvage_beside(f, is_running ? peer.dir : crashed.dir, 0), ==, 1);
    g_assert_cmpuint(salvage_beside(f, is_running ? peer.dir : crashed.dir, 1), ==, 0);
    fixture_open(f);
    g_assert_true(has_placeholder(f, "logged"));
    g_assert_false(has_placeholder(f, QFS_POSSIBLE_LOSS_KEY));
    if (!has_placeholder(f, purged))
      assert_text(f->replica, purged, NULL);
  }
  end_left(&crashed);
  fixture_tear_down(&peer, NULL);
}

/* Moves one of the peer's rows in its index, and checkpoints, before each read of its database. */
static void write_before_read(gpointer data) {
  static guint64 seq = 1000;
  Fixture *peer = data;
  seq++;
  put_text(peer->replica, ((const QfsRecord *)sample.records->pdata[seq * 7 % RECORDS])->key, seq,
           seq, "x");
  flush_to_tables(peer->replica);
  raw_sql(peer, "PRAGMA synchronous = OFF; PRAGMA wal_checkpoint");
  fault.before_read = write_before_read;
}

static void names_come_from_a_node_that_is_writing(Fixture *f, gconstpointer data) {
  Fixture peer;
  start_peer(&peer);
  install_without(f, "record record_seq sqlite_autoindex_record_1");
  g_autofree char *path = path_of(&peer, "replica.db");
  fault.before_read_of = path;
  fault.before_read = write_before_read;
  fault.before_read_data = &peer;
  g_assert_cmpuint(salvage_beside(f, peer.dir, 1), ==, 0);
  fault_vfs_reset();
  fixture_open(f);
  for (guint i = 0; i < RECORDS; i++)
    g_assert_true(has_placeholder(f, ((const QfsRecord *)sample.records->pdata[i])->key));
  g_assert_false(has_placeholder(f, QFS_POSSIBLE_LOSS_KEY));
  fixture_tear_down(&peer, NULL);
}

static void unfinished_write_never_survives_its_chunks(Fixture *f, gconstpointer data) {
  Fixture peer;
  g_autoptr(GError) error = NULL;
  start_peer(&peer);
  install(f, sample.image.bytes);
  fixture_open(f);
  put_chunk(f->replica, (QfsObjectId){1, 1}, 0, 0, 400, "only here");
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  put_text(f->replica, "logged", 401, 401, "x");
  Fixture left = fixture_after_death(f);
  const Image image = read_image(&left);
  zero_trees(image.bytes, CHUNK_TREES);
  write_file(&left, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  const QfsSalvagePeers peers = {(char *[]){(char *)"/nonexistent", peer.dir, NULL}, is_replica, 1,
                                 FALSE};
  g_assert_false(try_salvage(&left, &peers, NULL, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  put_text(peer.replica, "logged", 401, 401, "x");
  salvage(&left, &peers);
  end_left(&left);
  fixture_tear_down(&peer, NULL);
}

static void last_copy_survives_a_lost_intent(Fixture *f, gconstpointer data) {
  install_without(f, "intent");
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 1 | 2), ==, 0);
  fixture_open(f);
  g_assert_cmpuint(count_failing_rows(f->replica, QFS_REPLICA_ERROR_BAD_ROW), ==, 0);
  g_assert_true(has_placeholder(f, QFS_POSSIBLE_LOSS_KEY));
}

static void last_copy_issues_no_number_twice(Fixture *f, gconstpointer data) {
  enum { EPOCH = 1000 };
  QfsNodeMeta meta;
  install(f, sample.image.bytes);
  fixture_open(f);
  put_text(f->replica, "900000/newer", 1, (guint64)EPOCH << QFS_SEQ_COUNTER_BITS, "x");
  fixture_close(f);
  raw_sql(f, "UPDATE meta SET value = value - 1 WHERE name = 'count_record_rows'");
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 1 | 2), ==, 0);
  fixture_open(f);
  assert_text(f->replica, "900000/newer", "x");
  g_assert_true(f->replica->ops->meta_load(f->replica, &meta, NULL));
  g_assert_cmpuint(meta.promised_epoch, ==, EPOCH);
  g_assert_cmpuint(meta.numbers, >=, 900000);
}

static void names_come_from_other_nodes(Fixture *f, gconstpointer data) {
  Fixture peer;
  start_peer(&peer); /* The peer is running, and its last write is in the WAL. */
  put_text(peer.replica, "other", 1, 1, "x");
  flush_to_tables(peer.replica);
  g_autofree guint8 *bytes = copy_without_a_name();
  zero_trees(bytes, CHUNK_TREES);
  install(f, bytes);
  g_assert_cmpuint(salvage_beside(f, peer.dir, 0), ==, 0); /* The sums prove the names. */
  const guint placeholders = open_sample(f);
  g_assert_cmpuint(placeholders, >, CHUNKS);
  g_assert_cmpuint(placeholders, <, CHUNKS + RECORDS / 2);
  assert_text(f->replica, "other", NULL);
  assert_text(f->replica, DIRECTORY "/" QFS_LOST_FILES_NAME, NULL);
  g_assert_cmpuint(count_failing_rows(peer.replica, QFS_REPLICA_ERROR_BAD_ROW), ==, 0);
  fixture_tear_down(&peer, NULL);
}

static void lost_names_are_reported(Fixture *f, gconstpointer data) {
  g_autofree guint8 *bytes = copy_without_a_name();
  g_autoptr(GError) error = NULL;
  QfsRecord *found = NULL;
  install(f, bytes);
  g_assert_cmpuint(salvage_beside(f, "/nonexistent", 1 | 2), ==, 0);
  fixture_open(f);
  g_assert_true(verify(f->replica, NULL));
  g_assert_false(
      f->replica->ops->record_get(f->replica, DIRECTORY "/" QFS_LOST_FILES_NAME, &found, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
  assert_text(f->replica, QFS_LOST_FILES_NAME, NULL);
  g_autoptr(QfsRecord) kept = get(f->replica, ((const QfsRecord *)sample.records->pdata[1])->key);
  assert_same(kept, sample.records->pdata[1]);

  install_without(f, CHUNK_TREES);
  g_clear_error(&error);
  g_assert_false(
      try_salvage(f, &(QfsSalvagePeers){(char *[]){NULL}, is_replica, 1 | 2, FALSE}, NULL, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  g_assert_nonnull(strstr(error->message, "the names of some chunks are lost"));
}

/* Placeholders survive a second salvage, and later writes keep the digests right. */
static void salvaged_replica_can_be_salvaged_again(Fixture *f, gconstpointer data) {
  install_without(f, "record chunk");
  for (guint round = 0; round < 2; round++) {
    salvage(f, NULL);
    g_assert_cmpuint(open_sample(f), ==, RECORDS + CHUNKS);
    g_assert_cmpuint(stats_of(f->replica).tombstones, ==, sample.stats.tombstones);
    fixture_close(f);
  }
  fixture_open(f);
  store_last_writes(f);
  put_text(f->replica, "removed", 1, 1, "x");
  put_chunk(f->replica, (QfsObjectId){1, 1}, 0, 0, 1, "removed");
  begin(f->replica);
  g_assert_true(f->replica->ops->record_remove(f->replica, "removed", NULL));
  g_assert_true(f->replica->ops->chunk_remove(f->replica, (QfsObjectId){1, 1}, 0, 0, NULL));
  commit(f->replica);
  fixture_close(f);
  g_assert_cmpuint(salvage(f, NULL), ==, 0);
  g_assert_cmpuint(open_sample(f), ==, CHUNKS - 2);
}

/* Builds a leaf whose cells all claim 2 MiB in an overflow page that points to itself. The work
 * must stay in proportion to the size of the file. */
static void crafted_overflow_chain_is_read_once(Fixture *f, gconstpointer data) {
  enum { CELLS = 200, CELL_AT = 500 };
  g_autofree guint8 *bytes = copy_sample();
  const guint leaf = root_of("record_object"), overflow = root_of("record_number");
  const guint root = root_of("record");
  guint8 *page = page_of(bytes, leaf);
  memset(page, 0, PAGE);
  memcpy(page, (guint8[]){13, 0, 0, 0, CELLS}, 5);
  for (guint i = 0; i < CELLS; i++)
    memcpy(page + 8 + 2 * i, (guint8[]){CELL_AT >> 8, CELL_AT & 255}, 2);
  memcpy(page + CELL_AT, (guint8[]){0x81, 0x80, 0x80, 0, 1}, 5);
  /* SQLite's formula keeps this many bytes of such a row in its cell. */
  qfs_put_u32(page + CELL_AT + 5 + 487 + ((2 << 20) - 487) % 4076, overflow);
  qfs_put_u32(page_of(bytes, overflow), overflow);
  qfs_put_u32(page_of(bytes, root) + 8, leaf);
  for (guint number = 1; number <= sample.image.pages; number++)
    qfs_page_seal(page_of(bytes, number), qfs_page_file_id(sample.image.bytes), number);
  install(f, bytes);
  fault.reads = 0;
  salvage(f, NULL);
  g_assert_cmpuint(fault.reads, <, 40 * sample.image.pages);
  open_sample(f);
}

/* Returns the table cell of a record, as a user could compute it from the description of the format. */
static GBytes *forge_cell(const char *key, guint64 seq, const char *text) {
  Fixture forger;
  fixture_set_up(&forger, NULL);
  put_text(forger.replica, key, 1000, seq, text);
  fixture_close(&forger);
  g_autofree guint8 *bytes = read_image(&forger).bytes;
  const guint8 *page = page_of(bytes, root_of("record")), *cell = page + (page[8] << 8 | page[9]);
  const guint8 *end = page + PAGE - bytes[20]; /* The header gives the size of a page's trailer. */
  fixture_tear_down(&forger, NULL);
  return g_bytes_new(cell, (gsize)(end - cell));
}

static void file_content_replaces_no_intact_row(Fixture *f, gconstpointer data) {
  g_autoptr(GBytes) forged = forge_cell("victim", 3, "forged");
  gsize cell_bytes;
  gconstpointer cell = g_bytes_get_data(forged, &cell_bytes);
  guint8 content[PAGE * 7 / 8]; /* Two such rows do not share a page. */
  for (guint i = 0; i < 2; i++) {
    g_autoptr(QfsRecord) record = value_of(i == 0 ? "decoy" : "filler", 1, 1 + i, "");
    for (gsize at = 0; at < sizeof content; at++)
      content[at] = (guint8)g_test_rand_int();
    if (i == 0)
      memcpy(content + 100, cell, cell_bytes);
    set_tail(record, content, sizeof content);
    record->attr.size = sizeof content;
    record->digest = qfs_digest(content, sizeof content);
    put(f->replica, record);
    flush_to_tables(f->replica);
  }
  put_text(f->replica, "victim", 1, 3, "genuine");
  store_meta(f->replica, &sample.meta);
  fixture_close(f);

  /* The damage gives the first page a second cell, which lies in the content of its file. */
  const Image image = read_image(f);
  g_autofree guint8 *bytes = image.bytes;
  guint8 *found = NULL, *page = NULL;
  for (guint number = root_of("record") + 1; found == NULL; number++) {
    g_assert_cmpuint(number, <=, image.pages);
    page = page_of(bytes, number);
    found = memmem(page, PAGE, cell, cell_bytes);
  }
  g_assert_cmpuint(page[4], ==, 1);
  page[4] = 2;
  page[10] = (guint8)((found - page) >> 8);
  page[11] = (guint8)(found - page);
  write_file(f, "replica.db", bytes, (gsize)image.pages * PAGE);
  g_assert_cmpuint(salvage(f, NULL), >, 0);
  fixture_open(f);
  assert_text(f->replica, "victim", "genuine");
}

/* ---- the WAL ---- */

/* Flips a bit in each copy of record 0's latest value in the WAL. */
static void corrupt_frames(Fixture *f) {
  g_autoptr(GBytes) wal = read_file(f, "replica.db-wal");
  GBytes *value = ((const QfsRecord *)sample.records->pdata[0])->tail;
  gsize len, value_len;
  g_autofree guint8 *bytes = g_bytes_unref_to_data(g_steal_pointer(&wal), &len);
  gconstpointer text = g_bytes_get_data(value, &value_len);
  for (guint8 *at = bytes; (at = memmem(at, len - (gsize)(at - bytes), text, value_len)) != NULL;)
    at[value_len - 1] ^= 1;
  g_autofree char *path = path_of(f, "replica.db-wal");
  FILE *file = fopen(path, "r+");
  g_assert_cmpuint(fwrite(bytes, 1, len, file), ==, len);
  g_assert_cmpint(fclose(file), ==, 0);
}

static void corrupt_frame_is_found(Fixture *f, gconstpointer is_read) {
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  store_last_writes(f);
  flush_to_tables(f->replica);
  corrupt_frames(f);
  if (is_read) {
    g_autoptr(QfsReplica) reader = fixture_reader(f);
    g_assert_cmpuint(count_failing_rows(reader, QFS_REPLICA_ERROR_CORRUPT), >, 0);
  } else {
    g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  }
  fixture_close(f);
  assert_damage_is_found(f);
  g_assert_cmpuint(salvage(f, NULL), >, 0);
  g_assert_cmpuint(open_sample(f), >, 0);
}

/* After a crash, the WAL has the only good copy of some pages, and the redo log has later writes. */
static void logs_are_salvaged_too(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  store_last_writes(f);
  flush_to_tables(f->replica);
  put_text(f->replica, "logged", 400, 400, "x");
  Fixture left = fixture_after_death(f);
  const Image image = read_image(&left);
  damage_page(image.bytes, root_of("meta"), ZERO);
  damage_page(image.bytes, root_of("meta_copy"), ZERO);
  write_file(&left, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  g_assert_cmpuint(salvage(&left, NULL), ==, 0);
  fixture_open(&left);
  assert_text(left.replica, "logged", "x");
  g_assert_cmpuint(count_failing_rows(left.replica, QFS_REPLICA_ERROR_BAD_ROW), ==, 0);
  end_left(&left);
}

static gsize file_size(const Fixture *f, const char *name) {
  g_autofree char *path = path_of(f, name);
  GStatBuf st;
  g_assert_no_errno(g_stat(path, &st));
  return (gsize)st.st_size;
}

/* Zeroes one sector of a file of the fixture, or flips one of its bits. */
static void damage_file(Fixture *f, const char *name, gsize offset, gboolean zeroes) {
  gsize len;
  g_autofree guint8 *bytes = g_bytes_unref_to_data(read_file(f, name), &len);
  const gsize sector = offset - offset % 512;
  if (zeroes)
    memset(bytes + sector, 0, MIN(512, len - sector));
  else
    bytes[offset] ^= 1;
  write_file(f, name, bytes, len);
}

/* Counts the frames that have the salt of the WAL's header. The rest of the file is its reserve. */
static guint count_frames(Fixture *f) {
  g_autoptr(GBytes) file = read_file(f, "replica.db-wal");
  gsize len;
  const guint8 *wal = g_bytes_get_data(file, &len);
  guint n = 0;
  while ((gsize)qfs_frame_offset(n + 1) <= len &&
         memcmp(wal + qfs_frame_offset(n) + QFS_FRAME_SALT_AT, wal + QFS_WAL_SALT_AT,
                QFS_WAL_SALT_BYTES) == 0)
    n++;
  return n;
}

/* SQLite would silently drop the synced transactions after a corrupt frame. A flipped bit in a page
 * must cost only the rows on that page. A destroyed header may also require a rebuild. */
static void synced_frames_are_never_dropped(Fixture *f, gconstpointer in_header) {
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  store_last_writes(f);
  begin(f->replica);
  g_assert_true(f->replica->ops->commit(f->replica, TRUE, NULL));
  const guint frames = count_frames(f);
  g_assert_cmpuint(frames, >, 10);
  for (guint i = 0; i < frames; i++) {
    g_autoptr(GError) error = NULL;
    Fixture left = fixture_after_death(f);
    damage_file(&left, "replica.db-wal", (gsize)qfs_frame_offset(i) + (in_header ? 0 : PAGE - 100),
                in_header != NULL);
    g_assert_null(qfs_sqlite_replica_open(left.dir, 3, FALSE, FALSE, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
    g_clear_error(&error);
    if (try_salvage(&left, NULL, NULL, &error))
      open_sample(&left);
    else /* An intent has no second copy on its node. */
      g_assert_true(in_header || strstr(error->message, "multi-key transaction") != NULL);
    end_left(&left);
  }
}

/* If the disk loses the writes to the WAL's first block, that block still says that the WAL is emptied. */
static void lost_wal_header_is_detected(Fixture *f, gconstpointer data) {
  g_autoptr(GError) error = NULL;
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  g_autoptr(GBytes) emptied = read_file(f, "replica.db-wal");
  store_last_writes(f);
  begin(f->replica);
  g_assert_true(f->replica->ops->commit(f->replica, TRUE, NULL));

  Fixture left = fixture_after_death(f);
  gsize len;
  g_autofree guint8 *wal = g_bytes_unref_to_data(read_file(&left, "replica.db-wal"), &len);
  g_assert_cmpuint(g_bytes_get_size(emptied), >=, PAGE);
  memcpy(wal, g_bytes_get_data(emptied, NULL), PAGE);
  write_file(&left, "replica.db-wal", wal, len);
  g_assert_null(qfs_sqlite_replica_open(left.dir, 3, FALSE, FALSE, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
  end_left(&left);
}

/* Version 0.11.0 emptied the WAL of a full disk without resetting the sync point. */
static void wal_emptied_without_reset_is_intact(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  store_last_writes(f);
  begin(f->replica);
  g_assert_true(f->replica->ops->commit(f->replica, TRUE, NULL));
  gsize len, synced_len;
  g_autofree guint8 *wal = g_bytes_unref_to_data(read_file(f, "replica.db-wal"), &len);
  g_autofree guint8 *synced = g_bytes_unref_to_data(read_file(f, "replica.db-synced"), &synced_len);
  fixture_close(f);
  memcpy(wal, QFS_WAL_EMPTIED, QFS_WAL_HEADER_BYTES);
  write_file(f, "replica.db-wal", wal, len);
  write_file(f, "replica.db-synced", synced, synced_len);
  fixture_open(f);
  g_assert_false(f->replica->has_lost_commits);
}

static void redo_log_is_repaired_from_its_mirror(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  for (guint i = 0; i < 3; i++) {
    g_autoptr(QfsRecord) record = value_of("synced", 400 + i, 400 + i, i < 2 ? "old" : "new");
    begin(f->replica);
    apply(f->replica, record, FALSE);
    g_assert_true(f->replica->ops->commit(f->replica, TRUE, NULL));
  }
  put_text(f->replica, "unsynced", 500, 500, "x");
  const gsize synced = file_size(f, "replica.db-mirror");
  g_assert_cmpuint(synced, >, 0);
  for (gsize offset = 0; offset < synced; offset += 61) {
    Fixture left = fixture_after_death(f);
    damage_file(&left, "replica.db-redo", offset, FALSE);
    fixture_open(&left);
    g_assert_cmpuint(left.replica->repaired_pages, ==, 1);
    assert_text(left.replica, "synced", "new");
    assert_text(left.replica, "unsynced", "x");
    end_left(&left);
  }
}

#define LARGE_VALUE_BYTES 60000

/* One sync covers more bytes than SQLite's VFS writes in one call. */
static void long_redo_log_is_repaired_from_its_mirror(Fixture *f, gconstpointer data) {
  g_autofree char *text = g_strnfill(LARGE_VALUE_BYTES, 'x');
  store_first_writes(f);
  for (guint i = 0; i <= 5; i++) {
    text[0] = (char)('0' + i);
    g_autoptr(QfsRecord) record = value_of("synced", 400 + i, 400 + i, text);
    begin(f->replica);
    apply(f->replica, record, FALSE);
    g_assert_true(f->replica->ops->commit(f->replica, i % 5 == 0, NULL));
  }
  g_assert_cmpuint(file_size(f, "replica.db-mirror"), >, 5 * LARGE_VALUE_BYTES);
  Fixture left = fixture_after_death(f);
  damage_file(&left, "replica.db-redo", 100, FALSE);
  fixture_open(&left);
  assert_text(left.replica, "synced", text);
  end_left(&left);
}

/* Stores `n` large records within the open transaction, directly in the tables. */
static void apply_large(Fixture *f, guint n, char filler) {
  g_autofree char *text = g_strnfill(LARGE_VALUE_BYTES, filler);
  for (guint i = 0; i < n; i++) {
    g_autofree char *key = g_strdup_printf("large%u", i);
    g_autoptr(QfsRecord) record = value_of(key, (guint64)filler, (guint64)filler, text);
    apply(f->replica, record, TRUE);
  }
}

/* A transaction that exceeds SQLite's cache writes frames before it commits, overwrites them, and
 * reads them back while their checksums are out of date. */
static void spilled_transaction_is_not_taken_for_corrupt(Fixture *f, gconstpointer data) {
  g_autofree char *text = g_strnfill(LARGE_VALUE_BYTES, 'c');
  for (guint commits = 0; commits < 2; commits++) {
    begin(f->replica);
    for (char filler = 'a'; filler <= 'c'; filler++)
      apply_large(f, 45, filler);
    assert_text(f->replica, "large0", text);
    g_autoptr(GBytes) wal = read_file(f, "replica.db-wal");
    g_assert_cmpuint(g_bytes_get_size(wal), >, 100 * QFS_FRAME_BYTES);
    if (commits)
      commit(f->replica);
    else
      f->replica->ops->rollback(f->replica);
  }
  g_autoptr(QfsReplica) reader = fixture_reader(f);
  assert_text(reader, "large0", text);
  assert_text(reader, "large44", text);
  g_assert_true(verify(f->replica, NULL));
}

/* ---- other schemas ---- */

/* Rewrites the database in the format of schema 15, which has no trailers, no pointer map, and
 * fewer indexes and counters. All rows of the result are in its WAL. */
static void downgrade(Fixture *f, guint version) {
  g_autofree char *path = path_of(f, "replica.db"), *source = path_of(f, "source.db");
  g_autofree char *schema =
      raw_text(f, "SELECT group_concat(sql, ';\n') FROM sqlite_schema"
                  " WHERE name NOT LIKE '%_copy' AND name <> 'chunk_placeholder'");
  g_autofree char *sql = g_strdup_printf(
      "PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; %s; PRAGMA application_id = %d;"
      "PRAGMA user_version = %u; PRAGMA wal_checkpoint(TRUNCATE); ATTACH '%s' AS source;"
      "INSERT INTO record SELECT * FROM source.record; INSERT INTO chunk SELECT * FROM "
      "source.chunk;"
      "INSERT INTO intent SELECT * FROM source.intent;"
      "INSERT INTO meta SELECT * FROM source.meta"
      "  WHERE name NOT GLOB 'count_*_digest' AND name NOT GLOB 'count_*_rows';"
      "INSERT INTO view_node SELECT * FROM source.view_node;"
      "INSERT INTO view_unsettled SELECT * FROM source.view_unsettled",
      schema, QFS_SCHEMA_APPLICATION_ID, version, source);
  sqlite3 *db = NULL;
  g_assert_cmpint(g_rename(path, source), ==, 0);
  g_assert_cmpint(sqlite3_open(path, &db), ==, SQLITE_OK);
  sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
  sqlite3_exec(db, sql, NULL, NULL, NULL);
  g_assert_cmpstr(sqlite3_errmsg(db), ==, "not an error");
  g_assert_cmpint(sqlite3_close(db), ==, SQLITE_OK);
  g_assert_true(has_file(f, "replica.db-wal"));
}

static void schema_15_is_converted(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  flush_to_tables(f->replica);
  store_last_writes(f);
  flush_to_tables(f->replica);
  put_text(f->replica, "logged", 400, 400, "x");
  Fixture left = fixture_after_death(f);
  g_autofree char *logged = raw_text(&left, "SELECT name FROM record WHERE name = 'logged'");
  g_assert_null(logged);
  downgrade(&left, 15);
  fixture_open(&left);
  assert_text(left.replica, "logged", "x");
  begin(left.replica);
  g_assert_true(left.replica->ops->record_remove(left.replica, "logged", NULL));
  commit(left.replica);
  fixture_close(&left);
  g_autofree char *version = raw_text(&left, "PRAGMA user_version");
  g_assert_cmpstr(version, ==, G_STRINGIFY(QFS_SCHEMA_VERSION));
  g_assert_cmpuint(salvage(&left, NULL), ==, 0); /* The converted database has valid digests. */
  g_assert_cmpuint(open_sample(&left), ==, 0);
  end_left(&left);

  install(f, sample.image.bytes);
  downgrade(f, 15);
  g_assert_cmpuint(open_sample(f), ==, 0);
}

static void conversion_keeps_corrupt_rows_corrupt(Fixture *f, gconstpointer data) {
  install(f, sample.image.bytes);
  downgrade(f, 15);
  raw_sql(f, "UPDATE record SET mode = 1 WHERE name GLOB '001*';"
             "UPDATE record SET data = 'x' WHERE name GLOB '002*';"
             "UPDATE chunk SET data = x'00' WHERE idx = 5");
  g_assert_cmpuint(open_sample(f), ==, 3);

  install(f, sample.image.bytes);
  downgrade(f, 15);
  g_autofree char *root = raw_text(f, "SELECT rootpage FROM sqlite_schema WHERE name = 'intent'");
  const Image image = read_image(f);
  damage_page(image.bytes, (guint)atoi(root), ZERO);
  write_file(f, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  assert_salvage_fails(f, QFS_REPLICA_ERROR_CORRUPT, "multi-key transaction");
}

static void other_schemas_are_refused(Fixture *f, gconstpointer data) {
  for (guint is_newer = 0; is_newer < 2; is_newer++) {
    g_autoptr(GError) error = NULL;
    const guint version = is_newer ? QFS_SCHEMA_VERSION + 1 : QFS_SCHEMA_OLDEST - 1;
    g_autofree char *sql = g_strdup_printf("PRAGMA user_version = %u", version);
    g_autofree char *words = g_strdup_printf("has schema version %u", version);
    install(f, sample.image.bytes);
    if (!is_newer)
      downgrade(f, version);
    raw_sql(f, sql);
    g_autoptr(GBytes) before = read_file(f, "replica.db");
    g_assert_null(qfs_sqlite_replica_open(f->dir, 3, TRUE, FALSE, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_FORMAT);
    assert_salvage_fails(f, QFS_REPLICA_ERROR_FORMAT, words);
    g_autoptr(GBytes) after = read_file(f, "replica.db");
    g_assert_true(g_bytes_equal(before, after));
  }
}

/* ---- failures and interruptions ---- */

/* Fails the writes from each step on, with a prime stride. The failure must count as temporary. */
static void failed_write_changes_nothing(Fixture *f, gconstpointer is_full) {
  guint failures = 0;
  install_without(f, "record_seq");
  for (int step = 0;; step += step < 12 ? 1 : 3, failures++) {
    g_autoptr(GError) error = NULL;
    fault.code = is_full ? SQLITE_FULL : SQLITE_IOERR_WRITE;
    fault.countdown = step;
    const gboolean ok = try_salvage(f, NULL, NULL, &error);
    fault_vfs_reset();
    if (ok)
      break;
    if (!is_full || !g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE))
      g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO);
  }
  g_assert_cmpuint(failures, >, 20);
  g_assert_cmpuint(open_sample(f), ==, 0);
}

/* Recreates the files as they are after each step of the replacement. The old WAL belongs to an
 * earlier state, so applying it to the new database would show. */
static void interrupted_replacement_leaves_one_database(Fixture *f, gconstpointer data) {
  enum { HALF_WRITTEN, WRITTEN, DATABASE_DELETED, WAL_DELETED, RENAMED, STEPS };
  const gsize len = (gsize)sample.image.pages * PAGE;
  store_first_writes(f);
  flush_to_tables(f->replica);
  g_autoptr(GBytes) old_wal = read_file(f, "replica.db-wal");
  for (guint i = 0; i < 2 * STEPS; i++) {
    const guint step = i / 2;
    g_autofree char *fresh = path_of(f, "replica.new"), *live = path_of(f, "replica.db");
    install(f, sample.image.bytes);
    g_assert_cmpint(g_mkdir(fresh, 0700), ==, 0);
    if (step < RENAMED)
      write_file(f, "replica.new/replica.db", sample.image.bytes,
                 step == HALF_WRITTEN ? len / 2 : len);
    if (step == DATABASE_DELETED || step == WAL_DELETED)
      g_assert_cmpint(g_unlink(live), ==, 0);
    if (step == DATABASE_DELETED)
      write_bytes(f, "replica.db-wal", old_wal);
    if (i % 2 == 1)
      g_assert_true(qfs_replica_salvage(f->dir, 3, NULL, NULL, NULL));
    g_assert_cmpuint(open_sample(f), ==, 0);
  }
}

static void delete_database(gpointer f) {
  g_autofree char *path = path_of(f, "replica.db");
  g_assert_cmpint(g_unlink(path), ==, 0);
}

static void unfinished_copy_never_becomes_the_database(Fixture *f, gconstpointer data) {
  install_without(f, CHUNK_TREES);
  g_autofree char *path = path_of(f, "replica.db");
  fault.before_read_of = path;
  fault.before_read = delete_database;
  fault.before_read_data = f;
  g_assert_false(qfs_replica_salvage(f->dir, 3, NULL, NULL, NULL));
  g_assert_false(has_file(f, "replica.db"));
  g_assert_false(has_file(f, "replica.new"));
}

/* ---- verifying a large database ---- */

/* Observes the reads of the verification's thread. */
static struct {
  GThread *test_thread;
  guint reads;
  gint is_slow, has_started; /* Atomic. */
} watcher;

static void on_read(gpointer data) {
  fault.before_read = on_read;
  if (g_thread_self() == watcher.test_thread)
    return;
  watcher.reads++;
  g_atomic_int_set(&watcher.has_started, watcher.reads > 20);
  /* An uninterrupted check would take minutes, so the test's own speed does not matter. */
  if (g_atomic_int_get(&watcher.is_slow) && watcher.reads > 20)
    g_usleep(G_USEC_PER_SEC / 10);
}

static void large_database_is_verified_by_a_thread(Fixture *f, gconstpointer data) {
  g_autoptr(GError) error = NULL;
  gboolean done = FALSE;
  begin(f->replica);
  apply_large(f, 150, 'a');
  commit(f->replica);
  watcher.test_thread = g_thread_self();
  fault.before_read_of = "replica.db";
  fault.before_read = on_read;
  g_assert_true(verify(f->replica, NULL));
  const guint all_reads = watcher.reads;
  g_assert_cmpuint(all_reads, >, 150 * LARGE_VALUE_BYTES / PAGE);

  /* Closing the replica cancels the check. */
  watcher.reads = 0;
  watcher.has_started = FALSE;
  watcher.is_slow = TRUE;
  g_assert_true(f->replica->ops->verify(f->replica, &done, NULL));
  g_assert_false(done);
  while (!g_atomic_int_get(&watcher.has_started))
    g_usleep(1000);
  fixture_close(f);
  g_assert_cmpuint(watcher.reads, <, all_reads / 2);
  fault_vfs_reset();

  const Image image = read_image(f);
  damage_page(image.bytes, image.pages - 20, FLIP_CONTENT);
  write_file(f, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  fixture_open(f);
  g_assert_false(verify(f->replica, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
}

/* Page 1 of another database must not make a checkpoint seal this one's pages with the wrong id. */
static void foreign_first_page_spoils_no_other(Fixture *f, gconstpointer data) {
  store_first_writes(f);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  store_last_writes(f);
  flush_to_tables(f->replica);
  Fixture left = fixture_after_death(f);
  const Image image = read_image(&left);
  damage_page(image.bytes, 1, FOREIGN);
  write_file(&left, "replica.db", image.bytes, (gsize)image.pages * PAGE);
  g_free(image.bytes);
  g_assert_cmpuint(open_sample(&left), ==, 0); /* The WAL has a newer version of page 1. */
  end_left(&left);
}

static guint count_rows(QfsReplica *replica) {
  g_autoptr(GPtrArray) rows = new_records();
  gboolean more;
  g_assert_true(replica->ops->record_scan(replica, 0, NULL, 10, rows, &more, NULL));
  return rows->len;
}

/* A scrub compares the rows that the writer reads, so these must come from the disk after a check. */
static void verification_reveals_lost_write(Fixture *f, gconstpointer data) {
  QfsNodeMeta meta = sample.meta;
  store_meta(f->replica, &meta);
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  Fixture earlier = fixture_after_death(f);
  put_text(f->replica, "key", 5, 5, "value");
  g_assert_true(f->replica->ops->checkpoint(f->replica, TRUE, NULL));
  g_assert_cmpuint(count_rows(f->replica), ==, 1);
  /* The modification time is preserved, as it is by a disk that loses writes. */
  g_autofree char *command =
      g_strdup_printf("cd '%s' && touch -r replica.db time && cat '%s'/replica.db 1<>replica.db && "
                      "touch -r time replica.db",
                      f->dir, earlier.dir);
  g_assert_cmpint(system(command), ==, 0);
  g_assert_false(verify(f->replica, NULL));
  end_left(&earlier);
}

static void set_up_without_syncs(Fixture *f, gconstpointer data) {
  qfs_sqlite_replica_sync_nothing();
  fixture_set_up(f, data);
}

static void add(const char *name, guint data, void (*test)(Fixture *, gconstpointer)) {
  g_autofree char *path = g_strconcat("/storage/salvage/", name, NULL);
  g_test_add(path, Fixture, GUINT_TO_POINTER(data), set_up_without_syncs, test, fixture_tear_down);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  qfs_connection_configure();
  fault_vfs_install();
  make_sample();
  /* The tests that need syncs come first, because syncs cannot be enabled again. */
  ADD("/storage/salvage/lost-wal-header-is-detected", lost_wal_header_is_detected);
  ADD("/storage/salvage/wal-emptied-without-reset-is-intact", wal_emptied_without_reset_is_intact);
  ADD("/storage/salvage/corrupt-page-in-a-synced-frame", synced_frames_are_never_dropped);
  g_test_add("/storage/salvage/destroyed-header-of-a-synced-frame", Fixture, "", fixture_set_up,
             synced_frames_are_never_dropped, fixture_tear_down);
  ADD("/storage/salvage/query-in-the-shell-costs-no-row", query_in_the_shell_costs_no_row);
  ADD("/storage/salvage/metadata-survives-in-its-own-file", metadata_survives_in_its_own_file);
  ADD("/storage/salvage/long-redo-log-is-repaired-from-its-mirror",
      long_redo_log_is_repaired_from_its_mirror);
  ADD("/storage/salvage/redo-log-is-repaired-from-its-mirror",
      redo_log_is_repaired_from_its_mirror);
  add("each-page-with-a-flipped-header-bit", FLIP_HEADER, each_page_is_salvaged);
  add("each-page-with-a-flipped-content-bit", FLIP_CONTENT, each_page_is_salvaged);
  add("each-page-zeroed", ZERO, each_page_is_salvaged);
  add("each-page-swapped-with-the-next", SWAP, each_page_is_salvaged);
  add("each-page-taken-from-another-replica", FOREIGN, each_page_is_salvaged);
  add("parts-of-pages-are-verified", 0, parts_of_pages_are_verified);
  add("lost-write-never-yields-old-rows", 0, lost_write_never_yields_old_rows);
  add("outdated-table-and-index-are-refused", 0, outdated_table_and_index_are_refused);
  add("outdated-index-is-not-taken-for-a-corrupt-row", 0,
      outdated_index_is_not_taken_for_a_corrupt_row);
  add("wrong-sums-are-corruption", 0, wrong_sums_are_corruption);
  add("unfit-map-costs-one-check", 0, unfit_map_costs_one_check);
  add("map-fits-after-a-crash-or-a-change-of-the-schema", 0,
      map_fits_after_a_crash_or_a_change_of_the_schema);
  add("schema-18-is-upgraded-in-place", 0, schema_18_is_upgraded_in_place);
  add("newer-map-is-kept-until-it-is-forgotten", 0, newer_map_is_kept_until_it_is_forgotten);
  add("salvage-keeps-the-evidence-of-an-old-wal", 0, salvage_keeps_the_evidence_of_an_old_wal);
  add("names-come-from-a-node-that-is-writing", 0, names_come_from_a_node_that_is_writing);
  add("unfinished-write-never-survives-its-chunks", 0, unfinished_write_never_survives_its_chunks);
  add("last-copy-survives-a-lost-intent", 0, last_copy_survives_a_lost_intent);
  add("last-copy-issues-no-number-twice", 0, last_copy_issues_no_number_twice);
  add("salvage-waits-unless-a-node-is-evicted", TRUE, salvage_waits_unless_a_node_is_evicted);
  add("salvage-waits-unless-a-node-is-evicted-without-a-map", FALSE,
      salvage_waits_unless_a_node_is_evicted);
  add("salvage-waits-after-a-takeover", 0, salvage_waits_after_a_takeover);
  add("names-come-from-the-redo-log", TRUE, names_come_from_the_redo_log);
  add("names-come-from-the-redo-log-without-a-map", FALSE, names_come_from_the_redo_log);
  add("lost-intent-is-noticed", 0, lost_intent_is_noticed);
  add("interior-pages-cost-no-row", 0, interior_pages_cost_no_row);
  add("interior-page-without-pointer-map", 0, interior_page_without_pointer_map);
  add("rows-on-free-pages-stay-deleted", 0, rows_on_free_pages_stay_deleted);
  add("one-copy-of-the-metadata-is-enough", 0, one_copy_of_the_metadata_is_enough);
  add("newest-metadata-is-used", 0, newest_metadata_is_used);
  add("intent-is-never-dropped", 0, intent_is_never_dropped);
  add("names-come-from-other-nodes", 0, names_come_from_other_nodes);
  add("lost-names-are-reported", 0, lost_names_are_reported);
  add("salvaged-replica-can-be-salvaged-again", 0, salvaged_replica_can_be_salvaged_again);
  add("crafted-overflow-chain-is-read-once", 0, crafted_overflow_chain_is_read_once);
  add("file-content-replaces-no-intact-row", 0, file_content_replaces_no_intact_row);
  add("corrupt-frame-is-found-when-it-is-read", TRUE, corrupt_frame_is_found);
  add("corrupt-frame-stays-corrupt-in-a-checkpoint", FALSE, corrupt_frame_is_found);
  add("logs-are-salvaged-too", 0, logs_are_salvaged_too);
  add("foreign-first-page-spoils-no-other", 0, foreign_first_page_spoils_no_other);
  add("verification-reveals-lost-write", 0, verification_reveals_lost_write);
  add("spilled-transaction-is-not-taken-for-corrupt", 0,
      spilled_transaction_is_not_taken_for_corrupt);
  add("schema-15-is-converted", 0, schema_15_is_converted);
  add("conversion-keeps-corrupt-rows-corrupt", 0, conversion_keeps_corrupt_rows_corrupt);
  add("other-schemas-are-refused", 0, other_schemas_are_refused);
  add("full-disk-changes-nothing", TRUE, failed_write_changes_nothing);
  add("failed-write-changes-nothing", FALSE, failed_write_changes_nothing);
  add("interrupted-replacement-leaves-one-database", 0,
      interrupted_replacement_leaves_one_database);
  add("unfinished-copy-never-becomes-the-database", 0, unfinished_copy_never_becomes_the_database);
  add("large-database-is-verified-by-a-thread", 0, large_database_is_verified_by_a_thread);
  return g_test_run();
}
