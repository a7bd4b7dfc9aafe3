/* test_layout.c - tests the layout of values in chunks. It applies random writes and truncations,
 * and compares the result with a plain buffer. */
#include "cluster/layout.h"

#include <string.h>

/* A value in the store's representation, which is a record and its chunk rows. */
typedef struct {
  QfsRecord *record;
  GHashTable *chunks; /* Maps a chunk index to its data (GBytes). */
} Store;

static void store_apply(Store *store, QfsLayout *plan) {
  if (plan->drops_object)
    g_hash_table_remove_all(store->chunks);
  while (plan->clear_from < plan->clear_end)
    g_assert_true(qfs_layout_clear(plan, plan->clear_from));
  for (guint i = 0; i < plan->chunks->len; i++) {
    const QfsLayoutChunk *chunk = &g_array_index(plan->chunks, QfsLayoutChunk, i);
    gpointer slot = GUINT_TO_POINTER((guint)chunk->index);
    GBytes *base =
        qfs_layout_wants_row(plan, chunk) ? g_hash_table_lookup(store->chunks, slot) : NULL;
    GBytes *data = qfs_layout_chunk_data(chunk, base);
    qfs_layout_count(plan, chunk, base, data);
    g_assert_cmpuint(g_bytes_get_size(data), <=, QFS_CHUNK_SIZE);
    g_hash_table_replace(store->chunks, slot, data);
  }
  QfsRecord *next = qfs_record_copy(store->record);
  next->kind = QFS_KIND_VALUE;
  next->attr.size = plan->size;
  next->attr.holes = qfs_layout_holes(plan);
  next->tail_offset = plan->tail_offset;
  g_bytes_unref(next->tail);
  next->tail = g_bytes_ref(plan->tail);
  qfs_record_unref(store->record);
  store->record = next;
}

/* Returns the total size of the value's chunks and its inline tail. */
static guint64 store_bytes(const Store *store) {
  guint64 bytes = g_bytes_get_size(store->record->tail);
  GHashTableIter iter;
  gpointer chunk;
  g_hash_table_iter_init(&iter, store->chunks);
  while (store->record->tail_offset > 0 && g_hash_table_iter_next(&iter, NULL, &chunk))
    bytes += g_bytes_get_size(chunk);
  return bytes;
}

static void store_read(Store *store, guint8 *out) {
  memset(out, 0, store->record->attr.size);
  for (guint64 at = 0; at < store->record->tail_offset; at += QFS_CHUNK_SIZE) {
    GBytes *chunk =
        g_hash_table_lookup(store->chunks, GUINT_TO_POINTER((guint)(at / QFS_CHUNK_SIZE)));
    if (chunk == NULL)
      continue;
    gsize len = MIN(g_bytes_get_size(chunk), store->record->tail_offset - at);
    if (len > 0)
      memcpy(out + at, g_bytes_get_data(chunk, NULL), len);
  }
  gsize tail_len;
  gconstpointer tail = g_bytes_get_data(store->record->tail, &tail_len);
  g_assert_cmpuint(store->record->tail_offset + tail_len, <=, store->record->attr.size);
  if (tail_len > 0)
    memcpy(out + store->record->tail_offset, tail, tail_len);
}

static void run_with(guint32 seed, guint max_len, guint max_offset, gboolean collects) {
  GRand *rand = g_rand_new_with_seed(seed);
  Store store = {qfs_record_new("k"),
                 g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_bytes_unref)};
  gsize space = 2 * (gsize)max_offset + max_len, size = 0;
  g_autofree guint8 *model = g_malloc0(space);
  g_autofree guint8 *seen = g_malloc0(space);
  for (guint step = 0; step < 300; step++) {
    guint what = g_rand_int_range(rand, 0, 10);
    g_autoptr(QfsLayout) plan = NULL;
    if (what == 0 && step > 0) {
      gsize to = g_rand_int_range(rand, 0, max_offset);
      plan = qfs_layout_truncate(store.record, to);
      if (to < size)
        memset(model + to, 0, size - to);
      size = to;
    } else if ((what == 2 || what == 5) && size > 0) {
      gsize len = g_rand_int_range(rand, 1, max_len),
            offset = (gsize)g_rand_int_range(rand, 0, max_offset);
      gboolean keep = what == 2;
      plan = qfs_layout_zero(store.record, offset, len, keep);
      if (offset < size)
        memset(model + offset, 0, MIN(len, size - offset));
      size = keep ? size : MAX(size, offset + len);
    } else {
      gsize len = g_rand_int_range(rand, 1, max_len);
      gboolean replace = what == 1;
      gsize offset = what < 5 ? size : (gsize)g_rand_int_range(rand, 0, max_offset);
      if (replace)
        offset = 0;
      if (offset + len > space)
        continue;
      guint8 *bytes = g_malloc(len);
      for (gsize i = 0; i < len; i++)
        bytes[i] = (guint8)g_rand_int(rand);
      g_autoptr(GBytes) data = g_bytes_new_take(bytes, len);
      plan = collects ? qfs_layout_write_collecting(store.record, replace, offset, data)
                      : qfs_layout_write(store.record, replace, offset, data);
      if (replace) {
        memset(model, 0, space);
        size = 0;
      }
      memcpy(model + offset, bytes, len);
      size = MAX(size, offset + len);
    }
    store_apply(&store, plan);
    g_assert_cmpuint(store.record->attr.size, ==, size);
    g_assert_cmpuint(qfs_record_stored(store.record), ==, store_bytes(&store));
    store_read(&store, seen);
    g_assert_true(size == 0 || memcmp(seen, model, size) == 0);
    g_assert_cmpuint(g_bytes_get_size(store.record->tail), <=, QFS_INLINE_MAX);
  }
  qfs_record_unref(store.record);
  g_hash_table_unref(store.chunks);
  g_rand_free(rand);
}

static void run(guint32 seed, guint max_len, guint max_offset) {
  run_with(seed, max_len, max_offset, FALSE);
  run_with(seed, max_len, max_offset, TRUE);
}

static void test_small_writes_read_back(void) {
  g_test_message("Sequences of small writes give the same content as writes to a plain buffer.");
  for (guint32 seed = 1; seed <= 40; seed++)
    run(seed, 300, 3000);
}

static void test_writes_around_the_limits_read_back(void) {
  g_test_message(
      "Writes near the inline limit, the tail limit and chunk boundaries are read back correctly.");
  for (guint32 seed = 1; seed <= 40; seed++)
    run(seed, 70000, 200000);
}

static void test_writes_of_many_chunks_read_back(void) {
  g_test_message("Writes that span many chunks are read back correctly.");
  for (guint32 seed = 1; seed <= 4; seed++)
    run(seed, 1 << 20, 3 << 20);
}

static void test_partial_write_stores_only_affected_chunks(void) {
  g_test_message("Overwriting part of a value stores only the affected chunks.");
  g_autofree guint8 *bytes = g_malloc0(8 << 20);
  g_autoptr(GBytes) all = g_bytes_new(bytes, 8 << 20);
  g_autoptr(QfsLayout) whole = qfs_layout_write(NULL, TRUE, 0, all);
  g_assert_cmpuint(whole->chunks->len, ==, (8 << 20) / QFS_CHUNK_SIZE);
  QfsRecord *record = qfs_record_new("k");
  record->kind = QFS_KIND_VALUE;
  record->attr.size = record->tail_offset = 8 << 20;
  g_autoptr(GBytes) byte = g_bytes_new("x", 1);
  g_autoptr(QfsLayout) patch = qfs_layout_write(record, FALSE, 1234567, byte);
  g_assert_cmpuint(patch->chunks->len, ==, 1);
  g_assert_cmpuint(patch->tail_offset, ==, 8 << 20);
  g_autoptr(QfsLayout) append = qfs_layout_write(record, FALSE, 8 << 20, byte);
  g_assert_cmpuint(append->chunks->len, ==, 0);
  g_assert_cmpuint(g_bytes_get_size(append->tail), ==, 1);
  qfs_record_unref(record);
}

/* Appends pieces of `len` bytes until 16 chunks are full, and checks the content and that no tail exceeds
 * `tail_max`. Returns the number of chunks written. */
static guint append_stream(gsize len, gboolean collects, gsize tail_max) {
  static guint8 model[17 * QFS_CHUNK_SIZE], seen[sizeof model];
  g_autoptr(GHashTable) chunks =
      g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_bytes_unref);
  Store store = {qfs_record_new("k"), chunks};
  guint written = 0;
  gsize size = 0;
  for (gsize i = 0; i < sizeof model; i++)
    model[i] = (guint8)(i % 251);
  for (; size < 16 * QFS_CHUNK_SIZE; size += len) {
    g_autoptr(GBytes) data = g_bytes_new_static(model + size, len);
    g_autoptr(QfsLayout) plan = collects
                                    ? qfs_layout_write_collecting(store.record, FALSE, size, data)
                                    : qfs_layout_write(store.record, FALSE, size, data);
    g_assert_cmpuint(g_bytes_get_size(plan->tail), <=, tail_max);
    written += plan->chunks->len;
    store_apply(&store, plan);
  }
  store_read(&store, seen);
  g_assert_cmpmem(seen, store.record->attr.size, model, size);
  qfs_record_unref(store.record);
  return written;
}

static void test_stream_writes_each_chunk_once(void) {
  const gsize lengths[] = {4096, 5000, 8192, 10240, 16384};
  /* Only the first chunk is written twice, because a stream begins once the value has chunks. */
  for (guint i = 0; i < G_N_ELEMENTS(lengths); i++)
    g_assert_cmpuint(append_stream(lengths[i], TRUE, QFS_INLINE_MAX), ==, 16 + 1);
}

static void test_other_writes_keep_the_tail_short(void) {
  static const guint8 bytes[2 * QFS_TAIL_MAX];
  append_stream(4095, TRUE, QFS_TAIL_MAX);
  append_stream(4096, FALSE, QFS_TAIL_MAX);
  g_autoptr(QfsRecord) base = qfs_record_new("k");
  base->kind = QFS_KIND_VALUE;
  base->tail_offset = QFS_CHUNK_SIZE;
  base->attr.size = QFS_CHUNK_SIZE + sizeof bytes;
  qfs_set_bytes(&base->tail, g_bytes_new_static(bytes, sizeof bytes));
  g_autoptr(GBytes) byte = g_bytes_new_static("x", 1);
  g_autoptr(QfsLayout) in_place = qfs_layout_write_collecting(base, FALSE, 0, byte);
  g_assert_cmpuint(in_place->tail_offset, ==, base->attr.size);
}

static void set_flag(gpointer flag) {
  *(gboolean *)flag = TRUE;
}

/* Caches count the size of a record's tail, so it must not keep a larger buffer alive. */
static void test_tail_keeps_no_larger_buffer_alive(void) {
  static const guint8 memory[1 << 20];
  enum { WRITE_NEW, WRITE_ACROSS_CHUNKS, TRUNCATE, ZERO, CASES };
  for (guint i = 0; i < CASES; i++) {
    gboolean is_released = FALSE;
    const gsize len = i == WRITE_ACROSS_CHUNKS ? sizeof memory : QFS_INLINE_MAX;
    GBytes *data = g_bytes_new_with_free_func(memory, len, set_flag, &is_released);
    QfsRecord *base = qfs_record_new("key");
    base->kind = QFS_KIND_VALUE;
    if (i == WRITE_ACROSS_CHUNKS) {
      base->attr.size = base->tail_offset = len - 1;
    } else if (i != WRITE_NEW) {
      base->attr.size = len;
      qfs_set_bytes(&base->tail, g_bytes_ref(data));
    }
    QfsLayout *plan = i == TRUNCATE ? qfs_layout_truncate(base, 1)
                      : i == ZERO   ? qfs_layout_zero(base, 1, len, TRUE)
                                    : qfs_layout_write(base, i == WRITE_NEW, 0, data);
    g_autoptr(GBytes) tail = g_bytes_ref(plan->tail);
    qfs_layout_free(plan);
    qfs_record_unref(base);
    g_bytes_unref(data);
    g_assert_cmpuint(g_bytes_get_size(tail), ==, i == WRITE_NEW ? len : 1);
    g_assert_true(is_released);
  }
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/cluster/plan/small-writes-read-back", test_small_writes_read_back);
  g_test_add_func("/cluster/plan/writes-around-the-limits-read-back",
                  test_writes_around_the_limits_read_back);
  g_test_add_func("/cluster/plan/writes-of-many-chunks-read-back",
                  test_writes_of_many_chunks_read_back);
  g_test_add_func("/cluster/plan/partial-write-stores-only-affected-chunks",
                  test_partial_write_stores_only_affected_chunks);
  g_test_add_func("/cluster/plan/tail-keeps-no-larger-buffer-alive",
                  test_tail_keeps_no_larger_buffer_alive);
  g_test_add_func("/cluster/plan/stream-writes-each-chunk-once",
                  test_stream_writes_each_chunk_once);
  g_test_add_func("/cluster/plan/other-writes-keep-the-tail-short",
                  test_other_writes_keep_the_tail_short);
  return g_test_run();
}
