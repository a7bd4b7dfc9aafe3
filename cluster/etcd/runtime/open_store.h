/* open_store.h - finds or creates the store under the configured etcd prefix.
 *
 * This module manages three etcd keys and one object in the bucket:
 * - The key ETCD_FORMAT_KEY gives the format and the store's identity. The first writable mount
 *   converts an earlier format, provided that no other host is mounted (protocol/format.h).
 * - The key ETCD_OWNER identifies the etcd cluster that the store belongs to (protocol/owner.h).
 * - The key "bucket" holds an ID. The first mount with the s3= option creates it.
 * - The object FOLDER/marker-ID identifies the store's bucket, whichever URL is used to reach
 *   it. A store adopts no folder that has the marker of another.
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

typedef struct {
  char uuid[37];
  gboolean is_new;        /* No store existed under the prefix. */
  gboolean is_copy;       /* etcd is not the cluster that ETCD_OWNER describes. */
  gboolean may_only_read; /* The mount is read-only, and etcd denies its user all writes. */
  gint64 owner_revision;  /* The mod_revision of ETCD_OWNER, or 0 if the key does not exist. */
  gint64 clock_lead_s;    /* How far this host's wall clock is ahead of etcd's, or 0 if unknown. */
} EtcdOpened;

/* Sets the error that refuses a writable mount of a restored etcd. `evidence` completes the
 * sentence "this etcd seems to be a restored copy, because". Returns FALSE. */
gboolean etcd_refuse_copy(GError **error, const char *evidence);

/* Opens, creates, takes over or retires the store, and fills in *out. Returns FALSE with a one-line error
 * on failure. The endpoints, login, key, permissions and bucket are checked before anything is written
 * to etcd, except for a known bucket that does not answer (Network.unchecked_marker).
 * While it waits, this function runs the main loop, which must call network_tick
 * periodically. */
gboolean etcd_open_store(Network *network, EtcdOpened *out, GError **error);
