/* fairness.c - requests and checks the turns of hosts that compete to write one key. */
#include "cluster/etcd/coherence/fairness.h"

/* Returns the oldest request for a turn on the key with this hash, or NULL. Records when that
 * request was first seen at the front of the queue, because its time limit counts from then. */
static const EtcdSlot *current_turn(const EtcdMirror *mirror, guint64 hash) {
  const EtcdKey table = etcd_table(ETCD_TURNS, hash);
  const EtcdSlot *first = NULL;
  ETCD_FOR_EACH (slot, mirror, table.text)
    if (first == NULL || slot->revision < first->revision)
      first = slot;
  if (first != NULL && first->first_us == 0)
    ((EtcdSlot *)first)->first_us = etcd_now_us(mirror->io);
  return first;
}

static gboolean is_wanted(const EtcdTurns *turns, guint64 hash) {
  for (const GSList *link = turns->wanted; link != NULL; link = link->next)
    if (((const EtcdTurn *)link->data)->hash == hash)
      return TRUE;
  return FALSE;
}

void etcd_turns_step(const EtcdTurns *turns) {
  EtcdMirror *mirror = turns->session->mirror;
  guint64 previous = 0;
  ETCD_FOR_EACH (slot, mirror, ETCD_TURNS) {
    const guint64 hash = etcd_key_number(ETCD_TURNS, slot->key, 0);
    if (hash != previous)
      current_turn(mirror, hash);
    previous = hash;
    if (etcd_session_of(slot->key) == turns->session->id && !is_wanted(turns, hash))
      etcd_mirror_remove(mirror, slot);
  }
}

static gboolean poll_turn(const EtcdTurns *turns, guint64 hash) {
  const EtcdSession *session = turns->session;
  const EtcdSlot *first = current_turn(session->mirror, hash);
  if (first == NULL || etcd_session_of(first->key) == session->id)
    return TRUE;
  if (etcd_now_us(session->mirror->io) >= first->first_us + turns->turn_us)
    etcd_mirror_remove(session->mirror, first);
  return FALSE;
}

gboolean etcd_turn_has_come(const EtcdTurns *turns, const EtcdTurn *turn, const QfsTxn *decision) {
  if (turn->hash != 0)
    return poll_turn(turns, turn->hash);
  for (guint i = 0; i < decision->n_writes; i++)
    if (!poll_turn(turns, qfs_key_hash(decision->writes[i].record->key)))
      return FALSE;
  return TRUE;
}

/* Returns the key that most likely caused the conflict: of those that `decision` writes, the one
 * that has changed most recently. A rename, for example, may conflict on either of its names. */
static const char *contended_key(EtcdMirror *mirror, const QfsTxn *decision) {
  const char *contended = decision->writes[0].record->key;
  gint64 newest = 0;
  for (guint i = 0; i < decision->n_writes; i++) {
    const char *key = decision->writes[i].record->key;
    const EtcdSlot *slot = etcd_mirror_get(mirror, etcd_file_key(ETCD_ENTRIES, key).text);
    if (slot != NULL && slot->revision > newest) {
      newest = slot->revision;
      contended = key;
    }
  }
  return contended;
}

void etcd_turn_ask(EtcdTurns *turns, EtcdTurn *turn, const QfsTxn *decision, EtcdTxn *txn) {
  const EtcdSession *session = turns->session;
  etcd_turn_end(turns, turn);
  turn->hash = qfs_key_hash(contended_key(session->mirror, decision));
  turns->wanted = g_slist_prepend(turns->wanted, turn);
  const EtcdKey table = etcd_table(ETCD_TURNS, turn->hash);
  const EtcdKey own = etcd_session_key(session, table.text);
  etcd_delete(txn->then, own.text, NULL);
  if (etcd_mirror_find(session->mirror, own.text) == NULL)
    etcd_session_put(session, txn->otherwise, table.text, qfs_bytes_none());
}

void etcd_turn_end(EtcdTurns *turns, EtcdTurn *turn) {
  turns->wanted = g_slist_remove(turns->wanted, turn);
  turn->hash = 0;
}
