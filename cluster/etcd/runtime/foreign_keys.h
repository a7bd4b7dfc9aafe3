/* foreign_keys.h - finds out whether other programs use the etcd cluster.
 *
 * etcd compacts the history of all keys at once. A new store must therefore not begin to compact,
 * unasked, a cluster in which another program may need its old revisions.
 *
 * Threading: only the network's thread may call this function, which runs the main loop.
 */
#pragma once

#include "cluster/etcd/runtime/network.h"

/* Fails with QFS_ENGINE_ERROR_CONFIG, and a message that asks for compact=, if etcd holds a key that
 * belongs to no store. Searches the whole cluster, or else the widest prefix around the store's that
 * the etcd user may read. If there is none, the check succeeds. Each store in the cluster costs a
 * few requests, whatever its size. Fails with QFS_ENGINE_ERROR_FAILED if one of them gets no answer
 * within `timeout_us`. */
gboolean etcd_check_no_foreign_keys(Network *network, gint64 timeout_us, GError **error);
