/* test_compression.c - tests Zstandard frames, and replicas with compressed rows and chunks. */
#include "storage/record/compression.h"
#include "storage/sqlite/salvage/salvage.h"
#include "tests/unit/storage/replica_fixture.h"

#include <fcntl.h>
#include <unistd.h>

#define OBJECT ((QfsObjectId){1, 1})

/* Returns `len` bytes of text that differs for each seed. */
static char *text_of(guint seed, gsize len) {
  GString *text = g_string_new(NULL);
  for (guint i = 0; text->len < len; i++)
    g_string_append_printf(text, "#define OPTION_%u %u\n", seed, i * i);
  return g_string_free(g_string_truncate(text, len), FALSE);
}

static GBytes *random_bytes(gsize len) {
  guint8 *data = g_malloc(len);
  for (gsize i = 0; i < len; i++)
    data[i] = (guint8)g_test_rand_int();
  return g_bytes_new_take(data, len);
}

/* ---- Frames ---- */

static void test_frames_round_trip(void) {
  for (gsize len = 512; len <= QFS_CHUNK_SIZE; len = len * 2 - (len < QFS_CHUNK_SIZE / 4)) {
    g_autoptr(GBytes) plain = g_bytes_new_take(text_of(1, len), len);
    g_autoptr(GBytes) frame = qfs_compress(plain);
    gsize n;
    gconstpointer data = g_bytes_get_data(frame, &n);
    g_assert_cmpuint(n, <, len / 2);
    g_autoptr(GBytes) back = qfs_decompress(data, n, len);
    g_assert_true(g_bytes_equal(back, plain));
    g_assert_null(qfs_decompress(data, n, len - 1));
    g_assert_null(qfs_decompress(data, n - 1, len));
    g_assert_null(qfs_decompress(data, 0, len));
  }
}

static void test_useless_frames_are_skipped(void) {
  g_autoptr(GBytes) brief = g_bytes_new_take(text_of(1, 100), 100);
  g_autoptr(GBytes) large = g_bytes_new_take(text_of(1, 70000), 70000);
  g_assert_null(qfs_compress(brief));
  g_assert_null(qfs_compress(large));
  for (gsize len = 512; len <= QFS_CHUNK_SIZE; len *= 2) {
    g_autoptr(GBytes) noise = random_bytes(len);
    g_assert_null(qfs_compress(noise));
  }
}

static gpointer compress_in_thread(gpointer plain) {
  return qfs_compress(plain);
}

static void test_replicas_share_one_frame(void) {
  for (guint round = 0; round < 100; round++) {
    g_autoptr(GBytes) plain = g_bytes_new_take(text_of(round, QFS_CHUNK_SIZE), QFS_CHUNK_SIZE);
    GThread *other = g_thread_new(NULL, compress_in_thread, plain);
    g_autoptr(GBytes) frame = qfs_compress(plain);
    g_autoptr(GBytes) same = g_thread_join(other);
    g_assert_true(frame == same);
    g_autoptr(GBytes) back =
        qfs_decompress(g_bytes_get_data(frame, NULL), g_bytes_get_size(frame), QFS_CHUNK_SIZE);
    g_assert_true(g_bytes_equal(back, plain));
  }
}

static void test_replicas_share_decoded_bytes(void) {
  g_autoptr(GBytes) plain = g_bytes_new_take(text_of(1, 1024), 1024);
  g_autoptr(GBytes) frame = qfs_compress(plain);
  const gsize n = g_bytes_get_size(frame);
  g_autofree guint8 *copy = g_memdup2(g_bytes_get_data(frame, NULL), n);
  g_autoptr(GBytes) first = qfs_decompress(g_bytes_get_data(frame, NULL), n, 1024);
  g_autoptr(GBytes) second = qfs_decompress(copy, n, 1024);
  g_assert_true(first == second);
  /* Some of these corrupt frames fall into the slot of the intact one. */
  for (gsize i = 0; i < n * 255; i++) {
    g_autoptr(GBytes) intact = qfs_decompress(copy, n, 1024);
    g_assert_true(g_bytes_equal(intact, plain));
    copy[i % n] ^= (guint8)(i / n + 1);
    g_autoptr(GBytes) corrupt = qfs_decompress(copy, n, 1024);
    g_assert_true(corrupt != intact);
    copy[i % n] ^= (guint8)(i / n + 1);
  }
}

static void set_flag(gpointer flag) {
  *(gboolean *)flag = TRUE;
}

static void test_cache_keeps_no_input_alive(void) {
  g_autofree char *text = text_of(7, 1 << 20);
  gboolean is_released = FALSE;
  GBytes *buffer = g_bytes_new_with_free_func(text, 1 << 20, set_flag, &is_released);
  GBytes *slice = g_bytes_new_from_bytes(buffer, 0, 4096);
  g_autoptr(GBytes) frame = qfs_compress(slice);
  g_assert_nonnull(frame);
  g_bytes_unref(slice);
  g_bytes_unref(buffer);
  g_assert_true(is_released);
}

/* ---- Chunks that do not shrink ---- */

typedef enum {
  NOISE,
  FLOATS,    /* Does not look random, but shrinks by less than an eighth. */
  DISGUISED, /* Shrinks, although its sample equals that of FLOATS. Its frame reveals an attempt. */
  TEXT,
} Content;

static GBytes *chunk_of(Content content) {
  if (content == TEXT)
    return g_bytes_new_take(text_of(1, QFS_CHUNK_SIZE), QFS_CHUNK_SIZE);
  g_autoptr(GRand) rand = g_rand_new_with_seed(1);
  guint8 *data = g_malloc(QFS_CHUNK_SIZE);
  for (guint i = 0; i < QFS_CHUNK_SIZE; i++) {
    data[i] = (guint8)g_rand_int(rand);
    if (content != NOISE && i % 8 == 7)
      data[i] = 0x3f;
    if (content == DISGUISED && i % 8192 >= 1024)
      data[i] = 0;
  }
  return g_bytes_new_take(data, QFS_CHUNK_SIZE);
}

/* Offers the chunks from `first` to before `end` of several values in turn, and counts the frames. */
static guint count_frames(QfsCompressionHistory *history, guint values, Content content,
                          guint first, guint end) {
  g_autoptr(GBytes) plain = chunk_of(content);
  guint frames = 0;
  for (guint index = first; index < end; index++)
    for (guint value = 1; value <= values; value++) {
      g_autoptr(GBytes) frame = qfs_compress_chunk(history, (QfsObjectId){1, value}, index, plain);
      frames += frame != NULL;
    }
  return frames;
}

static void test_futile_attempts_stop_until_a_probe_shrinks(void) {
  for (guint values = 1; values <= 64; values *= 4) {
    QfsCompressionHistory history = {0};
    g_assert_cmpuint(count_frames(&history, values, FLOATS, 0, 35), ==, 0);
    g_assert_cmpuint(count_frames(&history, values, DISGUISED, 35, 51), ==, 0);
    g_assert_cmpuint(count_frames(&history, values, DISGUISED, 51, 60), ==, 9 * values);
  }
}

static void test_short_runs_and_noise_skip_nothing(void) {
  QfsCompressionHistory history = {0};
  for (guint first = 0; first < 300; first += 100) {
    g_assert_cmpuint(count_frames(&history, 1, FLOATS, first, first + 31), ==, 0);
    g_assert_cmpuint(count_frames(&history, 1, NOISE, first + 31, first + 99), ==, 0);
    g_assert_cmpuint(count_frames(&history, 1, DISGUISED, first + 99, first + 100), ==, 1);
  }
}

static void test_text_after_futile_chunks_is_compressed_at_once(void) {
  QfsCompressionHistory history = {0};
  g_assert_cmpuint(count_frames(&history, 1, FLOATS, 0, 35), ==, 0);
  g_assert_cmpuint(count_frames(&history, 1, TEXT, 35, 40), ==, 5);
}

static void test_futile_value_does_not_affect_others(void) {
  QfsCompressionHistory history = {0};
  g_assert_cmpuint(count_frames(&history, 64, FLOATS, 0, 35), ==, 0);
  /* The 65th value takes the place of the first, but must not inherit its attempts. */
  g_assert_cmpuint(count_frames(&history, 65, DISGUISED, 35, 36), ==, 1);
}

/* ---- Inline values ---- */

static void put_compressed(Fixture *fixture, const char *key, const char *text) {
  qfs_sqlite_replica_set_compression(fixture->replica, TRUE);
  put_text(fixture->replica, key, 1, 1, text);
  flush_to_tables(fixture->replica);
}

static void assert_compressed_keys(Fixture *fixture, const char *expected) {
  g_autofree char *keys = raw_text(fixture, "SELECT group_concat(name) FROM record"
                                            " WHERE kind >> 40 = 1 AND length(data) < size / 2");
  g_assert_cmpstr(keys, ==, expected);
}

static void test_setting_affects_later_rows(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = text_of(1, 20000);
  put_text(fixture->replica, "before", 1, 1, text);
  flush_to_tables(fixture->replica);
  put_compressed(fixture, "during", text);
  qfs_sqlite_replica_set_compression(fixture->replica, FALSE);
  put_text(fixture->replica, "after", 1, 1, text);
  assert_compressed_keys(fixture, "during");
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  assert_text(reader, "before", text);
  assert_text(reader, "during", text);
  assert_text(reader, "after", text);
  g_assert_cmpuint(stats_of(fixture->replica).value_bytes, ==, 3 * 20000);

  /* A row changes its form when it is overwritten. */
  put_text(fixture->replica, "during", 2, 2, text);
  assert_compressed_keys(fixture, NULL);
  assert_text(reader, "during", text);
}

static void test_estimate_counts_compressed_bytes(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = text_of(1, 60000);
  put_compressed(fixture, "key", text);
  g_autoptr(GPtrArray) rows = new_records();
  g_autoptr(GPtrArray) bad = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_bad_row_free);
  g_autofree char *end = NULL;
  gboolean more;
  g_assert_true(fixture->replica->ops->record_walk(fixture->replica, NULL, NULL, FALSE, 10, rows,
                                                   bad, &end, &more, NULL));
  g_autofree char *stored = raw_text(fixture, "SELECT length(data) FROM record");
  const guint64 bytes = g_ascii_strtoull(stored, NULL, 10);
  g_assert_cmpuint(qfs_disk_use_of_record(rows->pdata[0]), >=, bytes);
  g_assert_cmpuint(qfs_disk_use_of_record(rows->pdata[0]), <, bytes + 5000);
}

static void test_bad_frame_is_a_corrupt_row(Fixture *fixture, gconstpointer data) {
  static const char *const changes[] = {
      "data = x''",
      "data = 7",
      "data = substr(data, 1, 100)",
      "data = CAST(data || x'00' AS BLOB)",
      "data = CAST(data || data AS BLOB)",
      "data = CAST(substr(data, 1, 200) || x'ffff' || substr(data, 203) AS BLOB)",
      /* A frame that claims 2^40 bytes. */
      "data = x'28b52ffde00000000000010000030010' || x'00'",
      "kind = kind & 255",
  };
  g_autofree char *text = text_of(1, 20000);
  for (guint i = 0; i < G_N_ELEMENTS(changes); i++) {
    put_compressed(fixture, "key", text);
    g_autofree char *sql = g_strconcat("UPDATE record SET ", changes[i], NULL);
    raw_sql(fixture, sql);
    g_autoptr(QfsReplica) reader = fixture_reader(fixture);
    g_autoptr(GError) error = NULL;
    QfsRecord *record = NULL;
    g_assert_false(reader->ops->record_get(reader, "key", &record, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
    /* The head is intact, so the placeholder knows the version. */
    g_assert_cmpuint(reader->ops->bad_row(reader)->placeholder->timestamp, ==, 1);

    put_compressed(fixture, "key", text);
    assert_text(reader, "key", text);
  }
}

/* ---- Chunks ---- */

static void put_chunks(Fixture *fixture, guint first, guint end) {
  /* A replica's first transaction stores chunks in rows. */
  put_compressed(fixture, "first", "x");
  for (guint i = first; i < end; i++) {
    g_autofree char *text = text_of(i, QFS_CHUNK_SIZE);
    put_chunk(fixture->replica, OBJECT, i, 1, i + 2, text);
  }
}

static void assert_chunks(QfsReplica *replica, guint first, guint end) {
  for (guint i = first; i < end; i++) {
    g_autofree char *text = text_of(i, QFS_CHUNK_SIZE);
    g_autoptr(QfsChunk) chunk = NULL;
    g_autoptr(GError) error = NULL;
    replica->ops->chunk_get(replica, OBJECT, i, 1, &chunk, NULL, &error);
    g_assert_no_error(error);
    g_assert_cmpmem(g_bytes_get_data(chunk->data, NULL), g_bytes_get_size(chunk->data), text,
                    QFS_CHUNK_SIZE);
  }
}

static char *chunk_file(const Fixture *fixture) {
  return g_build_filename(fixture->dir, "replica.db-data", NULL);
}

static void test_chunks_share_blocks(Fixture *fixture, gconstpointer data) {
  put_chunks(fixture, 0, 30);
  assert_chunks(fixture->replica, 0, 30);
  g_autofree char *shape =
      raw_text(fixture, "SELECT sum(compressed) = 30 AND count(DISTINCT block) <= 15 FROM chunks");
  g_assert_cmpstr(shape, ==, "1");
  g_autoptr(QfsReplica) reader = fixture_reader(fixture);
  assert_chunks(reader, 0, 30);

  /* A block stays in use until its last chunk is removed. */
  begin(fixture->replica);
  for (guint i = 0; i < 29; i++)
    g_assert_true(fixture->replica->ops->chunk_remove(fixture->replica, OBJECT, i, 1, NULL));
  g_assert_true(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  put_chunks(fixture, 30, 60);
  assert_chunks(fixture->replica, 29, 60);
  g_autofree char *reused = raw_text(fixture, "SELECT max(block) <= 16 FROM chunks");
  g_assert_cmpstr(reused, ==, "1");
}

static void test_replica_skips_futile_chunks(Fixture *fixture, gconstpointer data) {
  g_autoptr(GBytes) floats = chunk_of(FLOATS), disguised = chunk_of(DISGUISED);
  QfsReplica *replica = fixture->replica;
  put_chunks(fixture, 0, 0);
  for (guint i = 0; i < 60; i++) {
    const QfsChunk chunk = {.object = OBJECT,
                            .index = i,
                            .version = 1,
                            .seq = i + 2,
                            .data = i < 35 ? floats : disguised};
    begin(replica);
    g_assert_true(replica->ops->chunk_put(replica, &chunk, NULL));
    commit(replica);
  }
  g_autofree char *compressed =
      raw_text(fixture, "SELECT count(*) || ' from ' || min(idx) FROM chunks WHERE compressed");
  g_assert_cmpstr(compressed, ==, "9 from 51");
  for (guint i = 0; i < 60; i++) {
    g_autoptr(QfsChunk) chunk = NULL;
    g_assert_true(replica->ops->chunk_get(replica, OBJECT, i, 1, &chunk, NULL, NULL));
    g_assert_true(g_bytes_equal(chunk->data, i < 35 ? floats : disguised));
  }
}

/* The second round loses the chunk file, so that only the copy in the redo log remains. */
static void test_chunks_are_recovered(Fixture *fixture, gconstpointer data) {
  put_chunks(fixture, 0, 0);
  /* A durable commit goes to the redo log only if the tables are synced. */
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  g_autofree char *text = text_of(0, QFS_CHUNK_SIZE);
  put_chunk(fixture->replica, OBJECT, 0, 1, 2, text);
  begin(fixture->replica);
  g_assert_true(fixture->replica->ops->commit(fixture->replica, TRUE, NULL));
  for (guint loses_file = 0; loses_file <= 1; loses_file++) {
    Fixture left = fixture_after_death(fixture);
    g_autofree char *path = chunk_file(&left);
    if (loses_file)
      g_assert_cmpint(truncate(path, 0), ==, 0);
    fixture_open(&left);
    put_chunks(&left, 1, 10);
    fixture_close(&left);
    fixture_open(&left);
    assert_chunks(left.replica, 0, 10);
    end_left(&left);
  }
}

static void test_bad_frame_is_a_corrupt_chunk(Fixture *fixture, gconstpointer data) {
  put_chunks(fixture, 0, 2);
  fixture_close(fixture);
  g_autofree char *path = chunk_file(fixture);
  /* The offsets are in the magic number, in the content size and in the data. */
  for (off_t offset = 0; offset < 1000; offset = offset * 20 + 6) {
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    guint8 byte;
    g_assert_cmpint(pread(fd, &byte, 1, offset), ==, 1);
    g_assert_cmpint(pwrite(fd, &(guint8){byte ^ 0x10}, 1, offset), ==, 1);
    g_autoptr(QfsReplica) reader = fixture_reader(fixture);
    g_autoptr(GError) error = NULL;
    QfsChunk *chunk = NULL;
    g_assert_false(reader->ops->chunk_get(reader, OBJECT, 0, 1, &chunk, NULL, &error));
    g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW);
    assert_chunks(reader, 1, 2);
    g_assert_cmpint(pwrite(fd, &byte, 1, offset), ==, 1);
    close(fd);
  }
}

static void test_salvage_keeps_the_form_of_rows(Fixture *fixture, gconstpointer data) {
  const QfsNodeMeta meta = {.node = 3};
  g_autofree char *text = text_of(1, 20000);
  store_meta(fixture->replica, &meta);
  put_text(fixture->replica, "plain", 1, 1, text);
  flush_to_tables(fixture->replica);
  put_compressed(fixture, "compressed", text);
  put_chunks(fixture, 0, 5);
  fixture_close(fixture);
  g_autoptr(GError) error = NULL;
  qfs_replica_salvage(fixture->dir, 3, NULL, NULL, &error);
  g_assert_no_error(error);
  fixture_open(fixture);
  assert_compressed_keys(fixture, "compressed");
  assert_text(fixture->replica, "compressed", text);
  assert_chunks(fixture->replica, 0, 5);
}

/* ---- Saved bytes ---- */

/* Compares the counters with the rows, whose chunks must all be full. Returns the saved bytes. */
static guint64 checked_saved_bytes(Fixture *fixture) {
  flush_to_tables(fixture->replica);
  g_autofree char *expected = raw_text(
      fixture,
      "SELECT (SELECT coalesce(sum(size - length(data)), 0) FROM record WHERE kind >> 40) +"
      " (SELECT coalesce(sum((65536 - bytes) / 4096 * 4096), 0) FROM chunks WHERE compressed)");
  const guint64 saved = stats_of(fixture->replica).saved_bytes;
  g_assert_cmpuint(saved, ==, g_ascii_strtoull(expected, NULL, 10));
  return saved;
}

static void test_saved_bytes_follow_the_rows(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = text_of(1, 20000), *similar = text_of(2, 19000), *brief = text_of(3, 600);
  const char *const values[] = {similar, brief, text, "plain", text};
  put_compressed(fixture, "other", text);
  const guint64 of_other = checked_saved_bytes(fixture);
  g_assert_cmpuint(of_other, >, 10000);
  for (guint i = 0; i < G_N_ELEMENTS(values); i++) {
    put_text(fixture->replica, "key", i + 1, i + 1, values[i]);
    checked_saved_bytes(fixture);
  }
  put_chunks(fixture, 0, 5);
  const guint64 of_all = checked_saved_bytes(fixture);
  g_assert_cmpuint(of_all, >, 2 * of_other + 5 * QFS_CHUNK_SIZE / 2);
  put_chunks(fixture, 0, 2);
  fixture_close(fixture);
  fixture_open(fixture);
  g_assert_cmpuint(checked_saved_bytes(fixture), ==, of_all);

  QfsReplica *replica = fixture->replica;
  for (guint commits = 0; commits <= 1; commits++) {
    begin(replica);
    g_assert_true(replica->ops->record_remove(replica, "key", NULL));
    for (guint i = 0; i < 5; i++)
      g_assert_true(replica->ops->chunk_remove(replica, OBJECT, i, 1, NULL));
    if (commits)
      g_assert_true(replica->ops->commit(replica, TRUE, NULL));
    else
      replica->ops->rollback(replica);
    g_assert_cmpuint(checked_saved_bytes(fixture), ==, commits ? of_other : of_all);
  }
}

static void test_conversion_counts_saved_bytes(Fixture *fixture, gconstpointer data) {
  g_autofree char *text = text_of(1, 20000);
  store_meta(fixture->replica, &(QfsNodeMeta){.node = 3});
  put_compressed(fixture, "key", text);
  put_chunks(fixture, 0, 5);
  const guint64 saved = checked_saved_bytes(fixture);
  fixture_close(fixture);
  raw_sql(fixture, "UPDATE chunk SET data = data & ~(15 << 57);"
                   "DELETE FROM meta WHERE name GLOB '*_saved_bytes'; PRAGMA user_version = 17");
  fixture_open(fixture);
  g_assert_cmpuint(checked_saved_bytes(fixture), ==, saved);
  assert_chunks(fixture->replica, 0, 5);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/compression/frames-round-trip", test_frames_round_trip);
  g_test_add_func("/compression/useless-frames-are-skipped", test_useless_frames_are_skipped);
  g_test_add_func("/compression/replicas-share-one-frame", test_replicas_share_one_frame);
  g_test_add_func("/compression/futile-attempts-stop-until-a-probe-shrinks",
                  test_futile_attempts_stop_until_a_probe_shrinks);
  g_test_add_func("/compression/short-runs-and-noise-skip-nothing",
                  test_short_runs_and_noise_skip_nothing);
  g_test_add_func("/compression/text-after-futile-chunks-is-compressed-at-once",
                  test_text_after_futile_chunks_is_compressed_at_once);
  g_test_add_func("/compression/futile-value-does-not-affect-others",
                  test_futile_value_does_not_affect_others);
  ADD("/compression/replica-skips-futile-chunks", test_replica_skips_futile_chunks);
  ADD("/compression/setting-affects-later-rows", test_setting_affects_later_rows);
  ADD("/compression/estimate-counts-compressed-bytes", test_estimate_counts_compressed_bytes);
  ADD("/compression/bad-frame-is-a-corrupt-row", test_bad_frame_is_a_corrupt_row);
  ADD("/compression/chunks-share-blocks", test_chunks_share_blocks);
  ADD("/compression/chunks-are-recovered", test_chunks_are_recovered);
  ADD("/compression/bad-frame-is-a-corrupt-chunk", test_bad_frame_is_a_corrupt_chunk);
  ADD("/compression/salvage-keeps-the-form-of-rows", test_salvage_keeps_the_form_of_rows);
  g_test_add_func("/compression/replicas-share-decoded-bytes", test_replicas_share_decoded_bytes);
  g_test_add_func("/compression/cache-keeps-no-input-alive", test_cache_keeps_no_input_alive);
  ADD("/compression/saved-bytes-follow-the-rows", test_saved_bytes_follow_the_rows);
  ADD("/compression/conversion-counts-saved-bytes", test_conversion_counts_saved_bytes);
  return g_test_run();
}
