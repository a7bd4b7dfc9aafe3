/* store_recovery.h - a store whose store.conf is gone, perhaps with all of its directory: what its
 * nodes tell of it.
 *
 * Each node's copy of store.conf names the others, so that one node leads to all. Without such a
 * copy only a majority of the replicas tells what the store is. To be called while the store is
 * locked and none of its replicas is open; qfs_store_probe alone needs no lock.
 */
#pragma once

#include "cluster/replicas/runtime/store_conf.h"

G_BEGIN_DECLS

/* Nodes are looked for where `named` has them (NULL: not named), in their usual places in `dir`,
 * and where these have others. *out_found FALSE: there is none. FALSE: there are too few; the error
 * names those that are missing. */
gboolean qfs_store_lost_find(const char *dir, char *const *named, QfsStoreConf *out,
                             gboolean *out_found, GError **error);

/* How to mount the other store that the replica in `node_dir` belongs to, for the end of a message
 * of the store in `dir`; newly allocated. */
char *qfs_store_lost_advice(const char *dir, const char *node_dir);

char *qfs_usual_node_dir(const char *dir, guint node); /* newly allocated */
gboolean qfs_holds_replica(const char *node_dir);

G_END_DECLS
