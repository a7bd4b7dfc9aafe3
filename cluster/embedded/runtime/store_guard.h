/* store_guard.h - recreates a store's `store.conf` and `lock` if they disappear while it is in
 * use.
 *
 * The store's directory may be on a disk that fails, or may be deleted by mistake, while a
 * majority of the nodes is elsewhere. The next mount needs `store.conf`, and `lock` prevents a
 * second mount.
 *
 * The guard checks the files on its own thread, because their disk may hang. It owns the lock
 * that it takes in place of a lost one. It never creates a missing directory, which may be on a
 * disk that is not mounted.
 *
 * Threading: only the owner may call new and free, and any thread may call the other functions.
 * Failures are logged and are available from qfs_store_guard_fault.
 */
#pragma once

#include "cluster/embedded/runtime/store_conf.h"

typedef struct QfsStoreGuard QfsStoreGuard;

/* Starts a thread that recreates the lock file and store.conf in `dir` if they disappear.
 * lock_fd is the store's open lock file, which the caller continues to own. */
QfsStoreGuard *qfs_store_guard_new(const char *dir, int lock_fd, const QfsStoreConf *conf);
/* Sets the contents with which a missing store.conf is recreated. */
void qfs_store_guard_set_conf(QfsStoreGuard *guard, const QfsStoreConf *conf);
/* Returns a newly allocated error that says why the missing files cannot be recreated, or NULL
 * if none is missing. */
GError *qfs_store_guard_fault(QfsStoreGuard *guard);
/* Stops the thread that checks the store's files, and frees `guard`. If the thread stays blocked
 * on the disk for two seconds, it is abandoned. Accepts NULL. */
void qfs_store_guard_free(QfsStoreGuard *guard);
