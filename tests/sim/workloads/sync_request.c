/* sync_request.c - implements the synchronous requests that a simulated run uses between its phases. */
#include "sync_request.h"

#include "tests/sim/checks/check.h"

static gboolean answered; /* TRUE once the single pending request has been answered. */

static void on_answered(QfsRequest *request, gpointer data) {
  answered = TRUE;
}

static gboolean is_answered(Sim *sim) {
  return answered;
}

QfsRequest *sim_sync_request(Sim *sim, QfsRequest *request) {
  answered = FALSE;
  request->done = on_answered;
  SIM_CHECK(sim, sim->coordinator != NULL,
            "cannot submit a request for %s because the daemon is down", request->key);
  qfs_coordinator_submit(sim->coordinator, request);
  SIM_CHECK(sim, sim_run_until(sim, is_answered, 60 * SIM_SECOND), "%s was never answered",
            request->key);
  return request;
}

QfsStatus sim_sync_request_status(Sim *sim, QfsRequest *request) {
  QfsStatus status = sim_sync_request(sim, request)->status;
  qfs_request_free(request);
  return status;
}

GPtrArray *sim_sync_list(Sim *sim, const char *dir) {
  GPtrArray *entries = qfs_records_new();
  for (gboolean more = TRUE; more;) {
    QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, dir, NULL, NULL);
    if (entries->len > 0) {
      const QfsRecord *last = entries->pdata[entries->len - 1];
      request->list.after = g_strdup(qfs_key_name(last->key));
    }
    sim_sync_request(sim, request);
    SIM_CHECK(sim, request->status == QFS_OK, "listing %s failed: %s", dir,
              qfs_status_name(request->status));
    more = request->list.more;
    SIM_CHECK(sim, !more || request->list.entries->len > 0, "listing %s makes no progress", dir);
    for (guint i = 0; i < request->list.entries->len; i++)
      g_ptr_array_add(entries, qfs_record_ref(request->list.entries->pdata[i]));
    qfs_request_free(request);
  }
  return entries;
}

/* A tombstone and a missing row count as equal, because garbage collection removes a tombstone
 * from one node after another and may be in progress. */
void sim_check_replicas_agree(Sim *sim, const char *key) {
  const QfsNodeSet owners = qfs_coordinator_owners(sim->coordinator, key);
  g_autoptr(QfsRecord) first = NULL;
  QFS_FOR_EACH_NODE (node, owners) {
    QfsRecord *record = sim_disk_record(&sim->disk[node], key);
    const gboolean exists = qfs_record_exists(record);
    const gboolean same = exists ? sim_record_order(record, first) == 0 : !qfs_record_exists(first);
    SIM_CHECK(sim, node == qfs_node_set_first(owners) || same,
              "%s on node %u differs from the other replicas", key, node);
    qfs_record_unref(first);
    first = record;
  }
}
