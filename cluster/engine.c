/* engine.c - defines the engines' GError domain and frees QfsEngineStatus structures. */
#include "cluster/engine.h"
#include "cluster/engine_status.h"

GQuark qfs_engine_error_quark(void) {
  return g_quark_from_static_string("qfs-engine-error");
}

void qfs_engine_status_free(QfsEngineStatus *status) {
  if (status == NULL)
    return;
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    g_free(status->node[i].reason);
    g_free(status->node[i].quarantine);
    g_free(status->node[i].eviction_loss);
    g_free(status->node[i].dir);
  }
  g_strfreev(status->lost_names);
  g_clear_pointer(&status->snapshots, g_array_unref);
  g_free(status->store_dir);
  g_clear_error(&status->store_fault);
  g_free(status->tombstone_gc_waits_for);
  g_free(status->waits_for);
  g_free(status->resize_waits_for);
  g_free(status->failing_job);
  g_free(status->stalled_job);
  qfs_multihost_status_free(status->multihost);
  g_free(status);
}
