/* configure.c - serves CONFIGURE requests, which save settings in one commit (session/settings.h).
 *
 * The commit needs no credit (gc/space.h), because it is tiny and may be what frees space.
 */
#include "cluster/etcd/requests/call.h"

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
