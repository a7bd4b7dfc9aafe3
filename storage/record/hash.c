/* hash.c - SipHash-1-3 with one key for the whole process. See hash.h. */
#include "storage/record/hash.h"

#include <string.h>

static guint64 key[2];
static gsize has_key;

void qfs_hash_set_key(guint64 low, guint64 high) {
  const gboolean is_first = g_once_init_enter(&has_key);
  g_assert(is_first);
  key[0] = low;
  key[1] = high;
  g_once_init_leave(&has_key, TRUE);
}

/* A new generator is seeded from /dev/urandom. The global one is unsuitable, because users see some
 * of its numbers. */
static void draw_key(void) {
  GRand *generator = g_rand_new();
  for (guint i = 0; i < G_N_ELEMENTS(key); i++) {
    key[i] = (guint64)g_rand_int(generator) << 32;
    key[i] |= g_rand_int(generator);
  }
  g_rand_free(generator);
}

static inline guint64 rotate(guint64 word, guint bits) {
  return word << bits | word >> (64 - bits);
}

static inline void sip_round(guint64 v[4]) {
  v[0] += v[1];
  v[1] = rotate(v[1], 13) ^ v[0];
  v[0] = rotate(v[0], 32);
  v[2] += v[3];
  v[3] = rotate(v[3], 16) ^ v[2];
  v[0] += v[3];
  v[3] = rotate(v[3], 21) ^ v[0];
  v[2] += v[1];
  v[1] = rotate(v[1], 17) ^ v[2];
  v[2] = rotate(v[2], 32);
}

static inline void absorb(guint64 v[4], guint64 word) {
  v[3] ^= word;
  sip_round(v);
  v[0] ^= word;
}

/* Hashes `bytes`, preceded by `*prefix` unless that is NULL. */
static inline guint64 sip_hash(const guint64 *prefix, const guint8 *bytes, gsize len) {
  if (g_once_init_enter(&has_key)) {
    draw_key();
    g_once_init_leave(&has_key, TRUE);
  }
  guint64 v[4] = {key[0] ^ 0x736f6d6570736575, key[1] ^ 0x646f72616e646f6d,
                  key[0] ^ 0x6c7967656e657261, key[1] ^ 0x7465646279746573};
  guint64 last = (guint64)(len + (prefix != NULL ? sizeof *prefix : 0)) << 56;
  if (prefix != NULL)
    absorb(v, *prefix);
  for (guint64 word; len >= sizeof word; bytes += sizeof word, len -= sizeof word) {
    memcpy(&word, bytes, sizeof word);
    absorb(v, GUINT64_FROM_LE(word));
  }
  for (gsize i = 0; i < len; i++)
    last |= (guint64)bytes[i] << (8 * i);
  absorb(v, last);
  v[2] ^= 0xff;
  sip_round(v);
  sip_round(v);
  sip_round(v);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

guint qfs_str_hash(gconstpointer string) {
  return (guint)sip_hash(NULL, string, strlen(string));
}

guint qfs_int64_hash(gconstpointer number) {
  return (guint)sip_hash(NULL, number, sizeof(guint64));
}

guint64 qfs_salted_hash(guint64 salt, const char *string) {
  return sip_hash(&salt, (const guint8 *)string, strlen(string));
}
