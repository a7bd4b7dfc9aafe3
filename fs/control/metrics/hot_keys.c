/* hot_keys.c - tracks the most requested keys with the Space-Saving algorithm and forward decay.
 * See hot_keys.h. */
#include "fs/control/metrics/hot_keys.h"

#include <math.h>
#include <string.h>

/* The weight of a new request grows exponentially with time. When it exceeds 2^GROWTH_MAX, all
 * counts are scaled down. */
#define GROWTH_MAX 100
#define AT_REST_PER_SECOND 0.05

typedef struct {
  char *key; /* NULL if the slot is unused. */
  guint hash;
  /* `error` is the part of `count` that the key inherited when it took the slot. */
  double count, error;
} Slot;

struct QfsBusiest {
  GMutex lock;    /* Protects the following fields. */
  gint64 base_us; /* Time at which a request has the weight 1. */
  Slot slot[QFS_BUSIEST_SLOTS];
};

QfsBusiest *qfs_busiest_new(gint64 now_us) {
  QfsBusiest *busiest = g_new0(QfsBusiest, 1);
  busiest->base_us = now_us;
  g_mutex_init(&busiest->lock);
  return busiest;
}

void qfs_busiest_free(QfsBusiest *busiest) {
  if (busiest == NULL)
    return;
  for (guint i = 0; i < QFS_BUSIEST_SLOTS; i++)
    g_free(busiest->slot[i].key);
  g_mutex_clear(&busiest->lock);
  g_free(busiest);
}

/* ---- counting ---- */

static double growth(const QfsBusiest *busiest, gint64 now_us) {
  return (double)(now_us - busiest->base_us) / QFS_BUSIEST_HALF_US;
}

static void scale_down_locked(QfsBusiest *busiest, gint64 now_us) {
  const double by = exp2(-growth(busiest, now_us));
  for (guint i = 0; i < QFS_BUSIEST_SLOTS; i++) {
    busiest->slot[i].count *= by;
    busiest->slot[i].error *= by;
  }
  busiest->base_us = now_us;
}

/* Returns the slot of `key`. If the key has none, assigns it the slot with the lowest count. */
static Slot *find_locked(QfsBusiest *busiest, const char *key, guint hash) {
  Slot *least = &busiest->slot[0];
  for (guint i = 0; i < QFS_BUSIEST_SLOTS; i++) {
    Slot *slot = &busiest->slot[i];
    if (slot->key != NULL && slot->hash == hash && strcmp(slot->key, key) == 0)
      return slot;
    if (slot->count < least->count)
      least = slot;
  }
  g_free(least->key);
  least->key = g_strdup(key);
  least->hash = hash;
  least->error = least->count;
  return least;
}

void qfs_busiest_count(QfsBusiest *busiest, const char *key, guint weight, gint64 now_us) {
  const guint hash = g_str_hash(key);
  g_mutex_lock(&busiest->lock);
  if (growth(busiest, now_us) > GROWTH_MAX)
    scale_down_locked(busiest, now_us);
  find_locked(busiest, key, hash)->count += weight * exp2(growth(busiest, now_us));
  g_mutex_unlock(&busiest->lock);
}

/* ---- reporting ---- */

static void busy_key_free(gpointer data) {
  QfsBusyKey *busy = data;
  g_free(busy->key);
  g_free(busy);
}

static gint by_rate(gconstpointer a, gconstpointer b) {
  const QfsBusyKey *first = *(const QfsBusyKey *const *)a, *second = *(const QfsBusyKey *const *)b;
  return first->per_second > second->per_second ? -1 : first->per_second < second->per_second;
}

GPtrArray *qfs_busiest_list(QfsBusiest *busiest, gint64 now_us) {
  GPtrArray *keys = g_ptr_array_new_with_free_func(busy_key_free);
  g_mutex_lock(&busiest->lock);
  /* Factor that converts a decayed count to requests per second. A steady rate of one request
   * per second yields a count equal to the integral of 2^(-t / half-life) over t. */
  const double scale =
      exp2(-growth(busiest, now_us)) * G_LN2 * G_USEC_PER_SEC / QFS_BUSIEST_HALF_US;
  for (guint i = 0; i < QFS_BUSIEST_SLOTS; i++) {
    const Slot *slot = &busiest->slot[i];
    const double per_second = (slot->count - slot->error) * scale;
    if (slot->key == NULL || per_second < AT_REST_PER_SECOND)
      continue;
    QfsBusyKey *busy = g_new(QfsBusyKey, 1);
    *busy = (QfsBusyKey){.key = g_strdup(slot->key), .per_second = per_second};
    g_ptr_array_add(keys, busy);
  }
  g_mutex_unlock(&busiest->lock);
  g_ptr_array_sort(keys, by_rate);
  return keys;
}
