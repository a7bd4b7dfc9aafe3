/* cache.h - a key-value cache with a size limit in bytes and least-recently-used eviction.
 *
 * The cache can also record that a key is absent.
 *
 * Threading: only one thread at a time may use a cache.
 */
#pragma once

#include <glib.h>

typedef struct {
  GBytes *value; /* The cached value, or NULL if the key is known to be absent. */
  /* The mod_revision of the value or, for an absent key, a revision since which it has been
   * absent. */
  gint64 revision;
  gint64 seen_us;   /* When this host received the value. Set only for keys under ETCD_HOSTS. */
  gint64 remove_us; /* Earliest time at which etcd_mirror_remove sends another request. */
  /* When a key of ETCD_TURNS came first in its queue, or one of ETCD_PERMIT_HOLDERS was first seen
   * without its session. It is 0 before that. */
  gint64 first_us;
  GList link;
  char key[];
} EtcdSlot;

/* Allocates a cache entry with a copy of `key` and a new reference to `value` (may be NULL).
 * Free it with etcd_slot_free. */
EtcdSlot *etcd_slot_new(const char *key, GBytes *value, gint64 revision);
void etcd_slot_free(gpointer slot);
/* Returns the estimated memory that an entry takes in a cache or a tree. */
gsize etcd_slot_bytes(const EtcdSlot *slot);

/* Creates a tree that owns its entries, and maps their keys to them in etcd's order. */
GTree *etcd_slot_tree_new(void);
/* Returns the first entry after the key `after` if it has the prefix `table`, and otherwise NULL. */
const EtcdSlot *etcd_slot_tree_next(GTree *tree, const char *table, const char *after);

typedef struct {
  GHashTable *slots;
  GQueue by_use;
  gsize bytes, bytes_max;
  gint64 evicted_revision; /* The highest revision of any entry that was evicted. */
} EtcdCache;

/* Initializes an empty cache. A `bytes_max` of 0 selects 64 MiB. */
void etcd_cache_init(EtcdCache *cache, gsize bytes_max);
/* Frees all memory of the cache. */
void etcd_cache_clear(EtcdCache *cache);
/* Returns the entry for `key` and marks it as recently used, or returns NULL if the key is not
 * cached. The entry is valid until the next etcd_cache_put. */
const EtcdSlot *etcd_cache_get(EtcdCache *cache, const char *key);
/* Stores a new reference to `value` (NULL for an absent key), and evicts entries until the cache
 * is within its limit. */
void etcd_cache_put(EtcdCache *cache, const char *key, GBytes *value, gint64 revision);

/* The siblings of a key are those that equal it up to its last slash. A mark says that the cache has
 * all siblings that exist, and it goes when one of them is evicted. These functions set, remove and
 * return the mark for the siblings of `key`. A mark is an entry without a value. */
void etcd_cache_mark_whole(EtcdCache *cache, const char *key, gint64 revision);
void etcd_cache_unmark_whole(EtcdCache *cache, const char *key);
const EtcdSlot *etcd_cache_get_whole(EtcdCache *cache, const char *key);
