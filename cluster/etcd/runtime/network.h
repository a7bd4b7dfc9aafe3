/* network.h - env.h over sockets: the parts of client/ put together.
 *
 * Threading: the thread that made it, on its thread-default GMainContext.
 */
#pragma once

#include "cluster/etcd/client/bucket.h"
#include "cluster/etcd/client/calls.h"
#include "cluster/etcd/client/watch.h"

typedef struct {
  EtcdEnv env;
  Http *http;
  Members *members;
  Calls calls;
  Watch watch;
  Bucket *bucket; /* NULL: there is none */
} Network;

/* Reads certificates and secrets, and begins to connect. `config` is borrowed. */
Network *network_new(const QfsEngineConfig *config, GError **error);
/* Ends the watch, and calls the `done` of all that is under way. */
void network_abort(Network *network);
void network_free(Network *network);
/* Call it every ETCD_TICK_MS. */
void network_tick(Network *network);
/* Adds its part after etcd_host_status. It only reads. */
void network_status(const Network *network, QfsEngineStatus *status);

/* Runs one turn of the main loop, which takes a tick at most. FALSE, and no turn: `deadline_us`
 * (qfs_boottime_us) has passed. */
gboolean network_turn(gint64 deadline_us);
