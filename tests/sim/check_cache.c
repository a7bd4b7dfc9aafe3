/* check_cache.c - checks the rule that lets the filesystem cache the answer of a GET.
 *
 * An answer stays valid while the coordinator's validity number is unchanged and no change of
 * the key has been reported since the GET was submitted. The check sends no requests of its own.
 * Whenever a client is about to get a key, the answer that it could have served from the cache
 * is compared with the newest version that any client knows.
 */
#include "check.h"

/* Returns TRUE if `record` is older than the newest known version. A difference in the atime
 * alone is ignored, because an atime update creates no version and no notification. */
static gboolean is_outdated(const SimKey *key, const QfsRecord *record) {
  const QfsRecord *floor = key->floor;
  if (floor == NULL || sim_is_purged(key, floor))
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
  const SimCachedGet *cached_get = &key->cached_get;
  if (out->validity == 0 || cached_get->record == NULL || cached_get->validity != out->validity ||
      cached_get->run != out->run || cached_get->notifications != out->notifications)
    return;
  SIM_CHECK(sim, !is_outdated(key, cached_get->record),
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
