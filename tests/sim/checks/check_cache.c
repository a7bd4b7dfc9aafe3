/* check_cache.c - checks the rule that lets the filesystem cache the answer of a GET.
 *
 * An answer stays valid while the coordinator's validity number is unchanged and no change of
 * the key has been reported since the GET was submitted. The check sends no requests of its own.
 * Whenever a client is about to get a key, the answer that it could have served from the cache
 * is compared with the newest version that any client knows.
 *
 * At the same moments, everything that the coordinator's cache would answer is compared with the
 * rows on the nodes' disks, whether or not a client asks for it.
 */
#include "check.h"
#include "cluster/embedded/cache/directory_cache.h"
#include "cluster/embedded/cache/record_cache.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/replication/key.h"

/* Returns TRUE if the key has readable replicas that no fault has damaged and that agree, and sets
 * `out_record` to a new reference to their row, or to NULL if they have none. */
static gboolean read_stored(Sim *sim, const char *key, QfsRecord **out_record) {
  const QfsNodeSet readable = qfs_readable_nodes(sim->coordinator, qfs_key_hash(key));
  g_autoptr(QfsRecord) stored = NULL;
  guint copies = 0;
  for (guint node = 1; node <= sim->nodes_all; node++) {
    SimDisk *disk = &sim->disk[node];
    if (!qfs_node_set_has(readable, node) || sim->node[node].node == NULL || disk->corrupt ||
        g_hash_table_contains(disk->planted, key) || g_hash_table_contains(disk->bad_rows, key))
      continue;
    g_autoptr(QfsRecord) row = sim_disk_record(disk, key);
    if (row == NULL && sim_disk_has_dropped(disk))
      continue;
    if (copies++ == 0)
      stored = g_steal_pointer(&row);
    else if (qfs_record_compare(row, stored) != 0)
      return FALSE;
  }
  *out_record = g_steal_pointer(&stored);
  return copies > 0;
}

/* Compares two versions without their inline data, which the entries of directories lack. */
static gboolean is_same_version(const QfsRecord *a, const QfsRecord *b) {
  if (!qfs_record_exists(a) || !qfs_record_exists(b))
    return qfs_record_exists(a) == qfs_record_exists(b);
  return a->timestamp == b->timestamp && a->kind == b->kind && a->digest == b->digest &&
         a->number == b->number && a->attr.size == b->attr.size &&
         a->attr.ctime_ns == b->attr.ctime_ns && a->attr.atime_ns == b->attr.atime_ns;
}

static void check_cached_key(Sim *sim, const char *key) {
  QfsCoordinator *c = sim->coordinator;
  const QfsRecord *entry = NULL, *record = qfs_record_cache_peek(c, key);
  const gboolean is_covered = qfs_directory_cache_peek(c, key, &entry),
                 is_absent = qfs_record_cache_is_absent(c, key, qfs_key_hash(key));
  g_autoptr(QfsRecord) stored = NULL;
  /* While a key is in use, the disks may be ahead of its acknowledged version or behind it. */
  if ((!is_covered && !is_absent && record == NULL) || qfs_key_find(c, key) != NULL ||
      !read_stored(sim, key, &stored))
    return;
  SIM_CHECK(sim, !is_covered || is_same_version(entry, stored),
            "the cached directory and the replicas disagree about %s", key);
  SIM_CHECK(sim, record == NULL || is_same_version(record, stored),
            "the cached record of %s is not the one that the replicas have", key);
  SIM_CHECK(sim, !is_absent || !qfs_record_exists(stored),
            "%s is cached as absent, but the replicas have it", key);
}

static void check_coordinator_cache(Sim *sim) {
  const QfsCoordinator *c = sim->coordinator;
  const gsize bytes = c->record_cache->bytes + c->directory_cache->bytes;
  SIM_CHECK(sim, bytes <= c->config.record_cache_bytes,
            "the cache exceeds its limit with %" G_GSIZE_FORMAT " bytes", bytes);
  for (guint i = 0; c->config.record_cache_bytes > 0 && i < sim->history->keys->len; i++)
    check_cached_key(sim, ((const SimKey *)sim->history->keys->pdata[i])->name);
}

/* Returns TRUE if `record` is older than the newest known version. A difference in the atime
 * alone is ignored, because an atime update creates no version and no notification. Likewise for
 * the times that a directory gets with a new name, which the filesystem keeps in memory. */
static gboolean is_outdated(const Sim *sim, const SimKey *key, const QfsRecord *record) {
  const QfsRecord *floor = key->floor;
  if (floor == NULL || sim_is_purged(key, floor))
    return FALSE;
  if (sim_is_dated_version(sim, key, floor) && g_bytes_equal(floor->xattrs, record->xattrs))
    return FALSE;
  gboolean same = record->timestamp == floor->timestamp && record->kind == floor->kind &&
                  record->attr.ctime_ns == floor->attr.ctime_ns;
  return !same && sim_record_order(record, floor) < 0;
}

void sim_get_cache_check(Sim *sim, SimKey *key, SimCachedGet *out) {
  *out = (SimCachedGet){
      .validity = sim->coordinator != NULL ? qfs_coordinator_validity(sim->coordinator) : 0,
      .run = sim->run,
      .notifications = key->notifications};
  if (out->validity != 0)
    check_coordinator_cache(sim);
  const SimCachedGet *cached_get = &key->cached_get;
  if (out->validity == 0 || cached_get->record == NULL || cached_get->validity != out->validity ||
      cached_get->run != out->run || cached_get->notifications != out->notifications)
    return;
  SIM_CHECK(sim, !is_outdated(sim, key, cached_get->record),
            "the cached version %s@%" G_GUINT64_FORMAT
            " still counts as valid, but the newer @%" G_GUINT64_FORMAT " exists",
            key->name, cached_get->record->timestamp, key->floor->timestamp);
  sim->result->trusted++;
}

void sim_get_cache_store(SimKey *key, const SimCachedGet *asked, QfsRecord *record) {
  if (asked->validity == 0 || asked->notifications != key->notifications || record == NULL)
    return; /* The answer cannot be cached, for example because the key has changed. */
  qfs_record_unref(key->cached_get.record);
  key->cached_get = *asked;
  key->cached_get.record = qfs_record_ref(record);
}

void sim_get_cache_invalidate(const char *name, gpointer data) {
  Sim *sim = data;
  /* NULL stands for all keys. Ignoring it only makes the check stricter. */
  SimKey *key = name != NULL ? sim_history_find_key(sim->history, name) : NULL;
  if (key != NULL)
    key->notifications++;
}
