/* configure.c - serves CONFIGURE requests, which save settings in one commit (session/settings.h).
 *
 * The commit needs no credit (gc/space.h), because it is tiny and may be what frees space.
 */
#include "cluster/etcd/protocol/codec.h"
#include "cluster/etcd/requests/call.h"

/* If the setting `history` changes, adds the new history cut (cluster/settings.h) to `txn`. The cut
 * is computed from the current settings, so the commit fails if they change meanwhile. */
static void put_history_cut(const EtcdHost *host, const QfsSettings *changes, EtcdTxn *txn) {
  if (!changes->is_set[QFS_SETTING_HISTORY])
    return;
  const gint64 now_s = etcd_store_clock_now_ns(&host->clock) / 1000 / G_USEC_PER_SEC;
  const guint64 cut_s = (guint64)qfs_settings_history_cut(&host->settings.current, changes, now_s);
  etcd_if_revision(txn, ETCD_REVISION_BELOW, ETCD_SETTINGS, etcd_end_of(ETCD_SETTINGS).text,
                   host->settings.revision + 1);
  if (cut_s > etcd_mirror_counter(&host->mirror, ETCD_HISTORY_CUT))
    etcd_put(txn->then, ETCD_HISTORY_CUT, etcd_counter_new(cut_s));
}

static void send_commit(EtcdCall *call) {
  const QfsRequest *request = call->request;
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_settings_put(request->flags.configure & QFS_CONFIGURE_UNSAVED ? &call->host->mirror : NULL,
                    txn, request->configure.changes);
  if (!etcd_txn_writes(txn)) {
    etcd_call_answer(call, QFS_OK);
  } else if (qfs_request_is_interrupted(request)) {
    etcd_call_answer(call, QFS_CANCELED);
  } else if (etcd_call_require_committable(call)) {
    put_history_cut(call->host, request->configure.changes, txn);
    call->commit = etcd_commit_send(&call->host->commits, g_steal_pointer(&txn), NULL);
  }
}

static void step(EtcdCall *call) {
  if (call->commit != NULL) {
    QfsStatus status;
    if (!etcd_commit_await(call->commit, &status))
      return;
    g_clear_pointer(&call->commit, etcd_commit_free);
    if (status != QFS_STALE)
      etcd_call_answer(call, status);
  }
  if (call->request != NULL)
    send_commit(call);
}

/* Lets garbage collection begin, even if the request has failed. A full etcd accepts no setting
 * until a collection has freed space. */
static void clear(EtcdCall *call) {
  call->host->awaits_settings = FALSE;
}

const EtcdCallKind etcd_call_configure = {sizeof(EtcdCall), step, clear};
