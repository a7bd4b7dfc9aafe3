/* guard.c - the conditions of a deletion by background work. See guard.h. */
#include "cluster/etcd/gc/guard.h"

EtcdGuard etcd_guard_take(const EtcdSession *session, const EtcdSettings *settings) {
  const gboolean is_full = session->id == 0 && session->full_us != 0;
  return (EtcdGuard){session->id, is_full, settings->revision};
}

gboolean etcd_guard_equal(EtcdGuard a, EtcdGuard b) {
  return a.session == b.session && a.settings_revision == b.settings_revision;
}

void etcd_guard_add(EtcdGuard guard, EtcdTxn *txn) {
  /* Require that the session's guard key still exists, unless the host has no session because etcd
   * is full. The key's epoch is not compared, because a full etcd may keep the host from raising
   * the epoch, and deletions must still work then. */
  if (!guard.is_full)
    etcd_if_revision(txn, ETCD_REVISION_ABOVE, etcd_key(ETCD_GUARDS, guard.session).text, NULL, 0);
  etcd_if_revision(txn, ETCD_REVISION_BELOW, ETCD_SETTINGS, etcd_end_of(ETCD_SETTINGS).text,
                   guard.settings_revision + 1);
}
