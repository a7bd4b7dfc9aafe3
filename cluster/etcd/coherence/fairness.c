/* fairness.c - requests and checks the turns of hosts that compete to write one key. */
#include "cluster/etcd/coherence/fairness.h"

/* A request for a turn to write is ignored after this time, because its host may have died. */
#define TURN_US G_USEC_PER_SEC

static gboolean counts(const EtcdSession *session, const EtcdSlot *turn) {
  return turn != NULL && etcd_now_us(session->mirror->io) < turn->seen_us + TURN_US;
}

gboolean etcd_turn_has_come(const EtcdSession *session, const char *key) {
  const EtcdKey table = etcd_table(ETCD_TURNS, qfs_key_hash(key));
  const EtcdSlot *first = NULL;
  ETCD_FOR_EACH (turn, session->mirror, table.text)
    if (counts(session, turn) && (first == NULL || turn->revision < first->revision))
      first = turn;
  return first == NULL || etcd_session_of(first->key) == session->id;
}

void etcd_turn_ask(EtcdTurn *turn, const EtcdSession *session, const char *key, EtcdTxn *txn) {
  if (turn->hash != qfs_key_hash(key))
    etcd_turn_withdraw(turn, session);
  turn->hash = qfs_key_hash(key);
  const EtcdKey table = etcd_table(ETCD_TURNS, turn->hash);
  const EtcdKey own = etcd_session_key(session, table.text);
  etcd_delete(txn->then, own.text, NULL);
  if (!counts(session, etcd_mirror_find(session->mirror, own.text)))
    etcd_session_put(session, txn->otherwise, table.text, qfs_bytes_none());
}

void etcd_turn_withdraw(const EtcdTurn *turn, const EtcdSession *session) {
  if (turn->hash == 0 || session->id == 0)
    return;
  const EtcdKey table = etcd_table(ETCD_TURNS, turn->hash);
  EtcdTxn *txn = etcd_txn_new();
  etcd_delete(txn->then, etcd_session_key(session, table.text).text, NULL);
  etcd_post(session->mirror->io, txn);
}
