/* open_store.h - finds or creates the store under the configured etcd prefix.
 *
 * This module manages two etcd keys and one object in the bucket:
 * - The key "format" holds "quorumfs 1 UUID", which gives the format version and the store's
 *   identity.
 * - The key "bucket" holds an ID. The first mount with the s3= option creates it.
 * - The object FOLDER/marker-ID identifies the store's bucket, whichever URL is used to reach
 *   it.
 *
 * The store's blobs are under FOLDER/UUID/ in the bucket.
 *
 * Threading: etcd_open_store blocks, and must run on the thread that created the network.
 */
#pragma once

#include "cluster/etcd/runtime/network.h"

/* Returns the time limit for one step of opening a store. The limit is long enough for a leader
 * election in etcd. */
gint64 etcd_open_timeout_us(const QfsEngineConfig *config);

/* Opens or creates the store, and returns its newly allocated UUID, or NULL with a one-line
 * error. The endpoints, login, permissions and bucket are checked before anything is written to
 * etcd. While it waits, this function runs the main loop, which must call network_tick
 * periodically. */
char *etcd_open_store(Network *network, gboolean *out_is_new, GError **error);
