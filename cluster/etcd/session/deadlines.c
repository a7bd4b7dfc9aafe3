/* deadlines.c - remembers when this host has seen each deadline. See deadlines.h. */
#include "cluster/etcd/session/deadlines.h"
#include "cluster/etcd/protocol/codec.h"
#include "storage/record/expiry.h"

/* A commit takes up to this long to arrive, which postpones nothing. */
#define DELIVERY_MS 100
/* A host's clock is corrected within this time, which covers two of its samples. */
#define CORRECTED_US (G_GINT64_CONSTANT(60) * G_USEC_PER_SEC)
#define SWEEP_US (G_GINT64_CONSTANT(10) * G_USEC_PER_SEC)

typedef struct {
  gint64 deadline_ms;        /* Must be first, because it is the key in the table. */
  gint64 end_ms;             /* The store's time when the commit was seen, plus the time to live. */
  gint64 seen_us, offset_us; /* The monotonic time then, and the offset of the store's clock. */
} Sighting;

static EtcdIo *io_of(const EtcdDeadlines *deadlines) {
  return deadlines->clock->session->mirror->io;
}

void etcd_deadlines_init(EtcdDeadlines *deadlines, const EtcdStoreClock *clock) {
  *deadlines = (EtcdDeadlines){.clock = clock};
  deadlines->seen = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
  g_mutex_init(&deadlines->lock);
}

void etcd_deadlines_clear(EtcdDeadlines *deadlines) {
  g_hash_table_unref(deadlines->seen);
  g_mutex_clear(&deadlines->lock);
}

/* A host that has committed cannot have lagged by more than its lease. The rest of a larger step of
 * its clock stands for time that has passed since. */
static gint64 due_ms_of(const EtcdDeadlines *deadlines, const Sighting *sighting) {
  const gint64 lease_ms = (gint64)deadlines->clock->session->config->lease_s * 1000;
  const gint64 step_ms =
      (etcd_store_clock_offset_us(deadlines->clock) - sighting->offset_us) / 1000;
  const gint64 end_ms = sighting->end_ms + MIN(step_ms, lease_ms);
  return end_ms - DELIVERY_MS > sighting->deadline_ms ? end_ms : sighting->deadline_ms;
}

static void note_sighting(EtcdDeadlines *deadlines, EtcdLifetime lifetime) {
  if (lifetime.ttl_ms <= 0 || lifetime.ttl_ms > G_MAXINT64 / 2)
    return;
  const gint64 now_us = etcd_now_us(io_of(deadlines));
  const gint64 offset_us = etcd_store_clock_offset_us(deadlines->clock);
  Sighting *sighting = g_new(Sighting, 1);
  *sighting = (Sighting){lifetime.deadline_ms, (now_us + offset_us) / 1000 + lifetime.ttl_ms,
                         now_us, offset_us};
  g_mutex_lock(&deadlines->lock);
  /* Two files may have the same deadline. Neither must end early. */
  const Sighting *other = g_hash_table_lookup(deadlines->seen, &lifetime.deadline_ms);
  if (other != NULL)
    sighting->end_ms = MAX(sighting->end_ms, due_ms_of(deadlines, other));
  g_hash_table_add(deadlines->seen, sighting);
  g_mutex_unlock(&deadlines->lock);
}

void etcd_deadlines_follow(EtcdDeadlines *deadlines, EtcdLifetime lifetime, const GArray *events) {
  if (lifetime.ttl_ms <= 0 || lifetime.ttl_ms > lifetime.deadline_ms)
    return;
  note_sighting(deadlines, lifetime);
  const gint64 written_ms = lifetime.deadline_ms - lifetime.ttl_ms;
  for (guint i = 0; i < events->len; i++) {
    const EtcdRow *row = &g_array_index(events, EtcdRow, i);
    if (row->value == NULL || !g_str_has_prefix(row->key, ETCD_ENTRIES))
      continue;
    g_autoptr(QfsRecord) file =
        etcd_record_decode(etcd_key_file(row->key), row->value, NULL, row->revision, NULL);
    const gint64 deadline_ms = qfs_expiry_of(file);
    if (deadline_ms != lifetime.deadline_ms)
      note_sighting(deadlines, (EtcdLifetime){deadline_ms, deadline_ms - written_ms});
  }
}

static gboolean is_obsolete(gpointer key, gpointer value, gpointer data) {
  const EtcdDeadlines *deadlines = data;
  const Sighting *sighting = value;
  const gint64 due_ms = due_ms_of(deadlines, sighting);
  return etcd_now_us(io_of(deadlines)) - sighting->seen_us >= CORRECTED_US &&
         (due_ms == sighting->deadline_ms ||
          due_ms <= etcd_store_clock_now_ns(deadlines->clock) / 1000000);
}

void etcd_deadlines_step(EtcdDeadlines *deadlines) {
  if (!etcd_is_due(io_of(deadlines), &deadlines->sweep_us, SWEEP_US))
    return;
  g_mutex_lock(&deadlines->lock);
  g_hash_table_foreach_remove(deadlines->seen, is_obsolete, deadlines);
  g_mutex_unlock(&deadlines->lock);
}

gint64 etcd_deadlines_due_ms(EtcdDeadlines *deadlines, gint64 deadline_ms) {
  g_mutex_lock(&deadlines->lock);
  const Sighting *sighting = g_hash_table_lookup(deadlines->seen, &deadline_ms);
  const gint64 due_ms = sighting != NULL ? due_ms_of(deadlines, sighting) : deadline_ms;
  g_mutex_unlock(&deadlines->lock);
  return due_ms;
}
