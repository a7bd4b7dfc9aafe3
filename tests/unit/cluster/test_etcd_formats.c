/* test_etcd_formats.c - tests the encoding of a store's keys and values in etcd, and the lists
 * of file locks. */
#include "cluster/etcd/coherence/lock_list.h"
#include "cluster/etcd/protocol/codec.h"
#include "cluster/etcd/protocol/known_bugs.h"
#include "cluster/etcd/values/chunk_map.h"

#include <string.h>

#define BYTES 12
#define OWNERS 2

static void test_keys(void) {
  g_autofree char *name = g_strnfill(QFS_NAME_MAX, '\xff'),
                  *longest = qfs_key_in(G_MAXUINT64, name);
  const char *const keys[] = {"", "0", "1", "a", "10/a", "11/1", "/link/1", longest};
  for (guint i = 0; i < G_N_ELEMENTS(keys); i++) {
    const EtcdKey key = etcd_file_key(ETCD_ENTRIES, keys[i]),
                  root = etcd_directory_table(ETCD_ENTRIES, "");
    g_assert_cmpstr(etcd_key_file(key.text), ==, keys[i]);
    g_assert_cmpint(g_str_has_prefix(key.text, root.text), ==,
                    qfs_key_dir(keys[i]) == QFS_ROOT_NUMBER);
    g_assert_cmpuint(strlen(etcd_after(key.text).text), ==, strlen(key.text) + 1);
  }
}

static QfsRecord *draw_record(gsize tail_len) {
  QfsRecord *record = qfs_record_new("7/k");
  for (guint i = 0; i < sizeof record->attr; i++)
    ((guint8 *)&record->attr)[i] = (guint8)g_random_int();
  record->kind = QFS_KIND_VALUE;
  record->timestamp = G_MAXUINT64;
  record->number = 8;
  record->digest = 9;
  record->object = (QfsObjectId){10, 11};
  record->tail_offset = 12;
  record->attr.size = record->tail_offset + tail_len;
  qfs_set_bytes(&record->spans, qfs_spans_new(13, 14));
  qfs_set_bytes(&record->xattrs, g_bytes_new_static("list", 4));
  qfs_set_bytes(&record->tail, g_bytes_new_take(g_strnfill(tail_len, 'x'), tail_len));
  return record;
}

static GBytes *flipped(GBytes *bytes, gsize at) {
  GByteArray *copy = g_bytes_unref_to_array(g_bytes_ref(bytes));
  copy->data[at] ^= (guint8)g_random_int_range(1, 256);
  return g_byte_array_free_to_bytes(copy);
}

static void test_records(void) {
  for (gsize len = 250; len < 260; len++) {
    g_autoptr(QfsRecord) record = draw_record(len);
    g_autoptr(GBytes) value = etcd_record_encode(record), corrupt_tail = flipped(record->tail, 3);
    g_autoptr(QfsRecord) again = etcd_record_decode("7/k", value, record->tail, 1, NULL);
    g_assert_cmpint(qfs_record_compare(record, again), ==, 0);
    if (etcd_has_separate_tail(record))
      g_assert_null(etcd_record_decode("7/k", value, corrupt_tail, 1, NULL));
    for (gsize at = 0; at < g_bytes_get_size(value); at++) {
      g_autoptr(GBytes) corrupt = flipped(value, at), cut = g_bytes_new_from_bytes(value, 0, at);
      g_assert_null(etcd_record_decode("7/k", corrupt, NULL, 1, NULL));
      g_assert_null(etcd_record_decode("7/k", cut, NULL, 1, NULL));
    }
  }
}

static void test_regions(void) {
  EtcdRegion region = {.number = 3};
  g_assert_null(etcd_region_encode(&region));
  for (guint64 write = 1; write < 200; write++) {
    EtcdPlace place = {{5, write}, 0, 0};
    const guint first = (guint)g_random_int_range(0, ETCD_REGION_CHUNKS);
    for (guint i = first; i < MIN(first + 20, ETCD_REGION_CHUNKS); i++) {
      place.length = g_random_boolean() ? QFS_CHUNK_SIZE : (guint32)g_random_int_range(0, 3);
      region.place[i] = place.length > 0 ? place : (EtcdPlace){0};
      place.offset += place.length > 0 ? ETCD_CHECKSUM_BYTES + place.length : 0;
    }
    g_autoptr(GBytes) value = etcd_region_encode(&region);
    g_autofree EtcdRegion *again = etcd_region_decode(3, value);
    g_assert_cmpmem(again, sizeof *again, &region, sizeof region);
  }
}

/* Encryption does not hide lengths, so they must not depend on a hash of the content. */
static void test_lengths_reveal_no_hash(void) {
  g_autoptr(QfsRecord) record = draw_record(300);
  gsize first_length = 0;
  for (guint bits = 0; bits < 64; bits++) {
    const guint64 hash = G_MAXUINT64 >> bits;
    record->digest = hash;
    qfs_set_bytes(&record->tail, g_bytes_new_take(g_strnfill(300, (char)('0' + bits)), 300));
    const EtcdRegion region = {.place = {{{5, hash}, 0, 100}}};
    g_autoptr(GByteArray) garbage = g_byte_array_new();
    etcd_blob_list_add(garbage, &region, NULL);
    g_autoptr(GBytes) value = etcd_record_encode(record), map = etcd_region_encode(&region);
    g_autoptr(GBytes) list =
        etcd_blob_list_of(etcd_blob_name(region.place[0].blob, record->object, 0).text);
    const gsize length =
        g_bytes_get_size(value) + g_bytes_get_size(map) + garbage->len + g_bytes_get_size(list);
    if (bits == 0)
      first_length = length;
    g_assert_cmpuint(length, ==, first_length);
    g_autoptr(QfsRecord) again = etcd_record_decode("7/k", value, record->tail, 1, NULL);
    g_assert_cmpuint(again->digest, ==, hash);
  }
}

static void test_known_bugs(void) {
  static const struct {
    const char *version;
    gboolean has_early_bugs, has_open_watches;
  } releases[] = {
      {"3.3.27", TRUE, TRUE},   {"3.4.41", TRUE, TRUE},   {"3.4.42", FALSE, TRUE},
      {"3.5.27", TRUE, TRUE},   {"3.5.28", FALSE, TRUE},  {"3.5.32", FALSE, TRUE},
      {"3.5.33", FALSE, FALSE}, {"3.6.8", TRUE, TRUE},    {"3.6.9", FALSE, TRUE},
      {"3.6.13", FALSE, TRUE},  {"3.6.14", FALSE, FALSE}, {"3.7.0", FALSE, TRUE},
      {"3.7.1", FALSE, FALSE},  {"3.8.0", FALSE, FALSE},  {"4.0.0", FALSE, FALSE},
      {"", FALSE, FALSE},       {NULL, FALSE, FALSE},
  };
  for (guint i = 0; i < G_N_ELEMENTS(releases); i++) {
    const char *version = releases[i].version;
    const gboolean has_early_bugs = releases[i].has_early_bugs;
    g_assert_cmpint(etcd_has_bug(ETCD_BUG_STALE_READS, version, 3), ==, has_early_bugs);
    g_assert_cmpint(etcd_has_bug(ETCD_BUG_STALE_READS, version, 0), ==, has_early_bugs);
    g_assert_false(etcd_has_bug(ETCD_BUG_STALE_READS, version, 1));
    g_assert_cmpint(etcd_has_bug(ETCD_BUG_NESTED_WRITES, version, 1), ==, has_early_bugs);
    g_assert_cmpint(etcd_has_bug(ETCD_BUG_OPEN_WATCHES, version, 1), ==,
                    releases[i].has_open_watches);
  }
}

/* The decoders must cope with random data that has valid checksums, because any client with
 * write access to etcd can produce such data. */
static void test_decoders_survive_random_data(void) {
  for (guint round = 0; round < 20000; round++) {
    GByteArray *out = g_byte_array_new();
    for (int n = g_random_int_range(0, 30); n > 0; n--)
      etcd_write_number(out, g_random_int_range(0, 8) > 0
                                 ? (guint64)g_random_boolean()
                                 : G_MAXUINT64 >> g_random_int_range(0, 64));
    g_autoptr(GBytes) value = etcd_seal(out);
    g_autoptr(QfsRecord) record = etcd_record_decode("k", value, NULL, 1, NULL);
    g_autofree EtcdRegion *region = etcd_region_decode(0, value);
    g_assert_true(record == NULL || qfs_record_is_valid(record));
    for (guint i = 0; region != NULL && i < ETCD_REGION_CHUNKS; i++)
      g_assert_cmpuint(region->place[i].length, <=, QFS_CHUNK_SIZE);
    g_array_unref(etcd_lock_list_decode(value, NULL));
  }
}

static QfsLock draw_lock(QfsLockMode least) {
  QfsLock lock = {.mode = (QfsLockMode)g_random_int_range(least, QFS_LOCK_EXCLUSIVE + 1)};
  lock.owner = (guint64)g_random_int_range(0, OWNERS);
  lock.first = (guint64)g_random_int_range(0, BYTES);
  lock.last = (guint64)g_random_int_range((int)lock.first, BYTES);
  return lock;
}

static gboolean conflicts(const QfsLockMode *modes, const QfsLock *lock) {
  for (guint64 at = lock->first; at <= lock->last; at++)
    if (modes[at] != QFS_LOCK_NONE && MAX(modes[at], lock->mode) == QFS_LOCK_EXCLUSIVE)
      return TRUE;
  return FALSE;
}

static guint count_ranges(const QfsLockMode *modes) {
  guint n = 0;
  for (guint at = 0; at < BYTES; at++)
    n += modes[at] != QFS_LOCK_NONE && (at == 0 || modes[at - 1] != modes[at]);
  return n;
}

/* Compares the lock list with a model that stores one lock mode for each owner and byte. */
static void test_locks(void) {
  QfsLockMode model[OWNERS][BYTES] = {0};
  g_autoptr(GArray) list = etcd_lock_list_new();
  for (guint round = 0; round < 5000; round++) {
    QfsLock set = draw_lock(QFS_LOCK_NONE), asked = draw_lock(QFS_LOCK_SHARED);
    const gboolean downgrades = set.mode == QFS_LOCK_SHARED && g_random_boolean();
    if (downgrades)
      etcd_lock_list_downgrade(list, &set);
    else
      etcd_lock_list_set(list, &set);
    for (guint64 at = set.first; at <= set.last; at++)
      model[set.owner][at] = downgrades ? MIN(model[set.owner][at], set.mode) : set.mode;
    g_assert_cmpuint(list->len, ==, count_ranges(model[0]) + count_ranges(model[1]));
    g_autoptr(GBytes) value = etcd_lock_list_encode(list, (EtcdLockHeader){round, round % 2});
    EtcdLockHeader header;
    g_autoptr(GArray) elsewhere = etcd_lock_list_decode(value, &header);
    g_assert_true(header.session == round && header.is_closing == (gboolean)(round % 2));
    g_assert_cmpint(etcd_lock_list_conflict(list, &asked, TRUE) != NULL, ==,
                    conflicts(model[!asked.owner], &asked));
    g_assert_cmpint(etcd_lock_list_conflict(elsewhere, &asked, FALSE) != NULL, ==,
                    conflicts(model[0], &asked) || conflicts(model[1], &asked));
    asked.is_flock = TRUE;
    g_assert_null(etcd_lock_list_conflict(elsewhere, &asked, FALSE));
  }
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  const char *seed = g_getenv("SEED") != NULL ? g_getenv("SEED") : "1";
  g_test_message("seed %s", seed);
  g_random_set_seed((guint32)g_ascii_strtoull(seed, NULL, 10));
  g_test_add_func("/etcd-formats/keys", test_keys);
  g_test_add_func("/etcd-formats/records", test_records);
  g_test_add_func("/etcd-formats/regions", test_regions);
  g_test_add_func("/etcd-formats/decoders-survive-random-data", test_decoders_survive_random_data);
  g_test_add_func("/etcd-formats/lengths-reveal-no-hash", test_lengths_reveal_no_hash);
  g_test_add_func("/etcd-formats/known-bugs", test_known_bugs);
  g_test_add_func("/etcd-formats/locks", test_locks);
  return g_test_run();
}
