/* guard.h - ties a deletion by background work to the state in which the host decided on it.
 *
 * A host that is paused or cut off goes on with the settings and the clock that it last knew, and
 * its requests may arrive arbitrarily late. It therefore takes a guard when it decides what to delete,
 * and adds the guard to every transaction that acts on that decision.
 *
 * Invariant:
 * - Background work deletes something only if the session of its guard is still alive, and no
 *   setting has been saved since the guard was taken. A deletion in the object store or a compaction
 *   cannot be a transaction, so a guarded transaction precedes it. If etcd is too full to grant a
 *   session, the settings alone decide, and nothing is deleted by the store's clock.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them blocks.
 */
#pragma once

#include "cluster/etcd/session/session.h"
#include "cluster/etcd/session/settings.h"

typedef struct {
  guint64 session;          /* The session's ID, or 0 if the host has none. */
  gboolean is_full;         /* The host has no session because etcd is full. */
  gint64 settings_revision; /* EtcdSettings.revision */
} EtcdGuard;

/* A guard that always holds, for a deletion that the user has asked for. */
#define ETCD_GUARD_NONE ((EtcdGuard){.is_full = TRUE, .settings_revision = G_MAXINT64 - 1})

/* Returns a guard for a decision that uses the current session and settings. */
EtcdGuard etcd_guard_take(const EtcdSession *session, const EtcdSettings *settings);
/* Returns TRUE if the two guards were taken in the same session, with the same settings. */
gboolean etcd_guard_equal(EtcdGuard a, EtcdGuard b);
/* Makes `txn` fail if the guard's session has ended or a setting has been saved since the guard was
 * taken. This adds up to two conditions and no write, so `txn` still works while etcd is full. */
void etcd_guard_add(EtcdGuard guard, EtcdTxn *txn);
