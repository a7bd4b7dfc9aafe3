/* pins.c - counts in memory the pins with which this host protects data from garbage collection,
 * and publishes the long-lived ones in etcd. */
#include "cluster/etcd/values/pins.h"
#include "storage/record/hash.h"

#define SWEEP_US (G_USEC_PER_SEC / 2)

typedef struct {
  int count;
  /* TRUE if the pin already existed at the previous periodic check, so that it counts as
   * long-lived and should be written to etcd. */
  gboolean lasts;
} Pin;

void etcd_pins_init(EtcdPins *pins, EtcdSession *session) {
  *pins = (EtcdPins){.session = session};
  pins->pins = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, g_free);
  g_mutex_init(&pins->lock);
}

void etcd_pins_clear(EtcdPins *pins) {
  etcd_drop(&pins->future);
  g_hash_table_unref(pins->pins);
  g_mutex_clear(&pins->lock);
}

static void change(EtcdPins *pins, QfsObjectId id, int delta, int count_max) {
  if (qfs_object_is_none(id))
    return;
  const EtcdKey table = etcd_object_table(ETCD_PINS, id);
  g_mutex_lock(&pins->lock);
  Pin *pin = g_hash_table_lookup(pins->pins, table.text);
  if (pin == NULL)
    g_hash_table_insert(pins->pins, g_strdup(table.text), pin = g_new0(Pin, 1));
  pin->count = MIN(pin->count + delta, count_max);
  if (pin->count <= 0)
    g_hash_table_remove(pins->pins, table.text);
  g_mutex_unlock(&pins->lock);
}

void etcd_pins_count(EtcdPins *pins, QfsObjectId id, int delta) {
  change(pins, id, delta, G_MAXINT);
}

void etcd_pins_set(EtcdPins *pins, QfsObjectId id, gboolean is_pinned) {
  change(pins, id, is_pinned ? 1 : -1, 1);
}

/* If *txn has at least `at_least` operations, sends it and replaces it with an empty
 * transaction. Only the last request of a periodic pass over the pins is awaited, because the
 * next pass repeats anything that failed. */
static void flush(EtcdPins *pins, EtcdTxn **txn, guint at_least) {
  if ((*txn)->then->len < at_least)
    return;
  etcd_drop(&pins->future);
  pins->future = etcd_send(pins->session->mirror->io, *txn);
  *txn = etcd_txn_new();
}

static void sweep_locked(EtcdPins *pins) {
  const EtcdSession *session = pins->session;
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  GHashTableIter iter;
  const char *table;
  Pin *pin;
  g_hash_table_iter_init(&iter, pins->pins);
  while (g_hash_table_iter_next(&iter, (gpointer *)&table, (gpointer *)&pin)) {
    if (pin->lasts &&
        etcd_mirror_find(session->mirror, etcd_session_key(session, table).text) == NULL)
      etcd_session_put(session, txn->then, table, qfs_bytes_none());
    pin->lasts = TRUE;
    flush(pins, &txn, ETCD_OPS_MAX);
  }
  ETCD_FOR_EACH (slot, session->mirror, ETCD_PINS) {
    const EtcdKey own = etcd_object_table(ETCD_PINS, etcd_key_object(ETCD_PINS, slot->key));
    if (etcd_session_of(slot->key) == session->id && !g_hash_table_contains(pins->pins, own.text))
      etcd_delete(txn->then, slot->key, NULL);
    flush(pins, &txn, ETCD_OPS_MAX);
  }
  flush(pins, &txn, 1);
}

void etcd_pins_step(EtcdPins *pins) {
  if (!etcd_session_may_write(pins->session) || (pins->future != NULL && !pins->future->is_done) ||
      !etcd_is_due(pins->session->mirror->io, &pins->sweep_us, SWEEP_US))
    return;
  g_mutex_lock(&pins->lock);
  sweep_locked(pins);
  g_mutex_unlock(&pins->lock);
}
