/* store_guard.h - writes the store's own files again when they are gone while the store is in use.
 *
 * The store's directory may lie on a disk that dies, or be removed by mistake, while a majority of
 * the nodes is elsewhere. The next mount needs `store.conf`, and `lock` keeps a second one out.
 *
 * Owns: a thread, which alone touches these files, for their disk may hang; the lock that it takes
 * in place of a lost one. A missing directory is not made: it may be on a disk that is not mounted.
 * Threading: any thread, but for new and free.
 */
#pragma once

#include "cluster/replicas/runtime/store_conf.h"

G_BEGIN_DECLS

typedef struct QfsStoreKeeper QfsStoreKeeper;

/* `lock_fd`: the store's lock, which stays the caller's. */
QfsStoreKeeper *qfs_store_keeper_new(const char *dir, int lock_fd, const QfsStoreConf *conf);
void qfs_store_keeper_set_conf(QfsStoreKeeper *keeper, const QfsStoreConf *conf);
/* Why files are missing, newly allocated; NULL: none is. */
char *qfs_store_keeper_fault(QfsStoreKeeper *keeper);
/* Accepts NULL. Where the disk hangs the thread is left to itself. */
void qfs_store_keeper_free(QfsStoreKeeper *keeper);

G_END_DECLS
