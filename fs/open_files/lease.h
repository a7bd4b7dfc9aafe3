/* lease.h - makes the opens of one file wait for each other, so that a quick overwrite is atomic.
 *
 * The daemon cannot know which write of a truncating writer is the last, and the kernel empties
 * the page cache at every open with O_TRUNC. A new handle therefore gets a lease: a short time
 * (the mount option overwrite_wait) during which conflicting opens wait for it. These leases are
 * local to one mount and have nothing to do with the leases of etcd.
 *
 *   open                     waits for       holds
 *   with O_TRUNC             all leases      a write lease until it is closed
 *   read-only                write leases    a read lease until its first read(2), or until it is
 *                                            closed if it uses the page cache
 *   read-write               write leases    nothing
 *   write-only               nothing         a write lease while its creation is deferred
 *
 * Invariants
 *   - Only opens wait for a lease. Conflicting opens are served in order of arrival.
 *   - A thread waits neither for its own lease nor behind other opens while it holds one, because
 *     those opens may be waiting for it.
 *   - A lease is never renewed. It outlasts its deadline only until the daemon has served the
 *     requests that its handle had made by then, and the write that replaces the value.
 *   - When a lease expires, the handle's deferred creation or truncation is stored (handle.h).
 *
 * Threading: all functions are called with fs->lock held, and none blocks or fails. Leases expire
 * on the timer's thread.
 */
#pragma once

#include "fs/open_files/handle.h"
#include "fs/open_files/open_call.h"

/* Parks `open` if it must wait for a lease or for an earlier open. The call keeps its place in the
 * inode's queue until it ends. */
QfsFlow qfs_lease_wait_locked(QfsOpenCall *open);

/* Gives `handle`, which `open` has just opened, the lease that its kind of open holds, if any. */
void qfs_lease_grant_locked(const QfsOpenCall *open, QfsHandle *handle);
/* Ends the handle's lease, if it has one. The caller must wake the calls parked on the inode. */
void qfs_lease_end_locked(QfsFs *fs, QfsHandle *handle);
/* Called when any call ends. An open leaves the queue, and a direct reader that has read gives up
 * its lease. Returns calls to pass to qfs_calls_run after releasing fs->lock. */
GSList *qfs_lease_call_ended_locked(QfsCall *call);
