/* brief_lease.h - a read lease on the whole store, which a busy host takes while no other host
 * writes.
 *
 * Without a lease, every system call asks etcd whether the host's cache is current. Programs such
 * as tar and git make thousands of calls in a row, in directories that they have just created.
 * The brief lease saves those requests without the drawbacks of the leases in read_leases.h: the
 * kernel caches nothing under it, and a holder that dies delays other hosts only for
 * ETCD_BRIEF_LEASE_US instead of the length of its session.
 *
 * The lease is one key per session. Its value holds the time at which the holder asked for it,
 * and the revision that the holder's mirror (its copy of the keys) had reached by then.
 *
 * Invariants:
 * - B1. The holder uses the lease only once its mirror shows the key, and only until
 *   ETCD_BRIEF_LEASE_US after it asked.
 * - B2. Another host's commit becomes visible (visibility.h) only when the key has been deleted,
 *   when the revision in its value is at least that of the commit, or when the key has not been
 *   rewritten for ETCD_BRIEF_LEASE_US. Each host measures that time from when it saw the key, so
 *   only the rates of the clocks must agree.
 * - B3. The holder stops using the lease before it deletes the key. It does both as soon as it
 *   sees a change by another host.
 *
 * Threading: any thread may call etcd_brief_lease_note_read and etcd_brief_lease_is_valid. Only
 * the environment's thread (env.h) may call the other functions. None of them blocks.
 */
#pragma once

#include "cluster/etcd/log/session.h"

G_BEGIN_DECLS

#define ETCD_BRIEF_LEASE_US (G_USEC_PER_SEC / 2)

/* The caller sets `session`, which is borrowed, and initializes all other fields to zero. */
typedef struct {
  EtcdSession *session;
  _Atomic gint64 valid_until_us;
  /* Number of system calls since `counted_from_us` that read a key which no directory lease covers,
   * and the start time of the last such call. */
  _Atomic guint calls;
  _Atomic gint64 last_call_us;
  gint64 counted_from_us;
  gint64 asked_us;     /* Time of the last request for the lease. */
  gint64 disturbed_us; /* Time at which a change by another host last ended the lease. */
  /* The mod_revision that the lease's key had when this host last asked etcd to delete it. */
  gint64 returned;
} EtcdBriefLease;

/* Requests, renews or releases the lease, depending on how busy this host is. */
void etcd_brief_lease_step(EtcdBriefLease *lease);
/* Records that another host has changed a file. This host's caches must already have been
 * invalidated for the change. */
void etcd_brief_lease_note_foreign_change(EtcdBriefLease *lease);
/* Records a read that no other lease covers, by a system call that began at `since_us`. */
void etcd_brief_lease_note_read(EtcdBriefLease *lease, gint64 since_us);
/* Returns TRUE if this host holds the lease now. */
gboolean etcd_brief_lease_is_valid(const EtcdBriefLease *lease);

/* Returns TRUE if the holder of `slot`, a key under ETCD_BRIEF_LEASES, may at `now_us` still
 * answer reads without knowing of the commit `revision`. */
gboolean etcd_brief_lease_may_miss(const EtcdSlot *slot, gint64 revision, gint64 now_us);

G_END_DECLS
