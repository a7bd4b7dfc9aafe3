/* sync_switch.c - the process-wide switch that disables syncs to disk (storage/replica.h). */
#include "storage/replica.h"

static gint sync_nothing; /* Nonzero if syncs are disabled in this process. Atomic. */

void qfs_sqlite_replica_sync_nothing(void) {
  g_atomic_int_set(&sync_nothing, 1);
}

gboolean qfs_sqlite_replica_syncs(void) {
  return !g_atomic_int_get(&sync_nothing);
}
