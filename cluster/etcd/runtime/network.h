/* network.h - the real implementation of env.h, which combines the etcd and S3 clients in
 * client/.
 *
 * Threading: the thread that created the network makes all calls, and its thread-default
 * GMainContext runs all callbacks.
 */
#pragma once

#include "cluster/etcd/client/bucket.h"
#include "cluster/etcd/client/calls.h"
#include "cluster/etcd/client/watch.h"

typedef struct {
  EtcdEnv env;
  Http *http;
  Cipher *cipher; /* NULL if the mount has no encryption key. */
  Members *members;
  Calls calls;
  Watch watch;
  Bucket *bucket; /* The client of the object store, or NULL if none is configured. */
  /* If the store was opened during an outage of the bucket, the object that identifies the bucket
   * (open_store.h), and otherwise NULL. A listing first looks for it, and then enters `subfolder`. */
  char *unchecked_marker, *subfolder;
  /* The name of that marker object, even without an outage. NULL if the store has no bucket yet. */
  char *marker;
} Network;

/* Reads the certificates and secrets, and starts connecting to etcd. `config` is borrowed.
 * Returns NULL and sets `error` if the configuration is invalid. */
Network *network_new(const QfsEngineConfig *config, GError **error);
/* Ends the watch, and aborts all in-flight requests by calling their `done` callbacks. */
void network_abort(Network *network);
/* Aborts all requests, closes the connections and frees the network. */
void network_free(Network *network);
/* Runs the timers for probes, deadlines and retries. Call it every ETCD_TICK_MS milliseconds. */
void network_tick(Network *network);
/* Adds the state of the etcd members and the object store to `status`, without modifying the
 * network. Call it after etcd_host_status. */
void network_status(const Network *network, QfsEngineStatus *status);

/* Runs one iteration of the main loop, which blocks until the next tick at most. Returns FALSE
 * without running the loop if `deadline_us` (in qfs_boottime_us time) has passed. */
gboolean network_turn(gint64 deadline_us);
