/* open_store.h - finds the store below the prefix, or creates it.
 *
 * Owns two keys, and one object in the bucket:
 *   format            "quorumfs 1 UUID": the version of the format, and the store's identity
 *   bucket            an ID, from the first mount with chunks= on
 *   FOLDER/marker-ID  shows that a bucket is the store's, under whatever URL.
 * The pieces are below FOLDER/UUID/.
 */
#pragma once

#include "cluster/etcd/runtime/network.h"

/* How long one step of opening may take. It allows for an election in etcd. */
gint64 etcd_open_patience_us(const QfsEngineConfig *config);

/* Returns the store's UUID. Checks endpoints, login, rights and bucket before it writes to etcd.
 * Runs the main loop, which must tick the network. Errors are one line. */
char *etcd_open_store(Network *network, gboolean *out_is_new, GError **error);
