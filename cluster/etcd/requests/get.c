/* get.c - serves GET from the host's cached copy of the etcd keys, either under a read permit or
 * after confirming with etcd that the copy is current. */
#include "cluster/etcd/requests/transaction.h"

typedef struct {
  EtcdCall call;
  EtcdMirrorTxn transaction;
  gboolean needs_confirmation, is_decided;
} Get;

static gboolean decide(Get *get) {
  if ((get->needs_confirmation && !etcd_call_is_confirmed(&get->call)) ||
      !etcd_mirror_txn_run(&get->transaction, &get->call) ||
      !etcd_call_confirm_expiry(&get->call, get->transaction.decision.record))
    return FALSE;
  get->needs_confirmation = !get->transaction.has_permits;
  return !get->needs_confirmation || etcd_call_is_confirmed(&get->call);
}

static void step_get(EtcdCall *call) {
  Get *get = (Get *)call;
  const EtcdMirrorTxn *transaction = &get->transaction;
  get->is_decided = get->is_decided || decide(get);
  if (!get->is_decided)
    return;
  if (!etcd_call_require_visible(call, transaction->revision))
    return;
  qfs_txn_fill_in(&transaction->decision, call->request);
  call->request->get.lacks_inline_data = transaction->lacks_tail;
  etcd_call_answer(call, transaction->decision.status);
}

static void clear_get(EtcdCall *call) {
  etcd_mirror_txn_clear(&((Get *)call)->transaction);
}

const EtcdCallKind etcd_call_get = {sizeof(Get), step_get, clear_get};
