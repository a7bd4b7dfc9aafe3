/* cache.h - values by key, up to a number of bytes; the least recently used goes first.
 * Threading: one thread at a time. */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef struct {
  GBytes *value; /* NULL: the key is known to be absent */
  /* of a value its mod_revision; of an absent key one since which it is absent */
  gint64 revision;
  gint64 seen_us; /* of ETCD_HOSTS only: when this host learnt of it */
  GList link;
  char key[];
} EtcdSlot;

EtcdSlot *etcd_slot_new(const char *key, GBytes *value, gint64 revision); /* references `value` */
void etcd_slot_free(gpointer slot);

typedef struct {
  GHashTable *slots;
  GQueue by_use;
  gsize bytes, bytes_max;
  gint64 forgotten; /* the greatest revision of a slot that had to go */
} EtcdCache;

void etcd_cache_init(EtcdCache *cache, gsize bytes_max); /* 0: 64 MiB */
void etcd_cache_clear(EtcdCache *cache);
/* Borrowed until the next put; NULL: not known. */
const EtcdSlot *etcd_cache_get(EtcdCache *cache, const char *key);
void etcd_cache_put(EtcdCache *cache, const char *key, GBytes *value, gint64 revision);

G_END_DECLS
