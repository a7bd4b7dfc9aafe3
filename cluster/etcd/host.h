/* host.h - one mount's part of a store in etcd: a state machine without threads or sockets.
 *
 * It acts through env.h, so the simulator runs the code of the product. README.md beside this file
 * explains the protocol. The functions mean what those of QfsEngineOps mean.
 *
 * Threading: the thread of the environment, and never from within a callback of the host. Those
 * marked "any thread" may be called from anywhere, and never block.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/protocol/env.h"

G_BEGIN_DECLS

/* The time between two calls of etcd_host_tick. */
#define ETCD_TICK_MS 50

typedef struct EtcdHost EtcdHost;

/* `env` and `config` are borrowed. The host begins to join at its first tick. */
EtcdHost *etcd_host_new(EtcdEnv *env, const QfsEngineConfig *config, QfsForeignFunc listener,
                        QfsChangeFunc watcher, gpointer user_data);
/* Can it read, and has it a session, or has etcd no space for one? */
gboolean etcd_host_is_ready(EtcdHost *host);
/* `is_tight`: etcd uses more than half of its quota, so history is to go early. */
void etcd_host_tick(EtcdHost *host, gboolean is_tight);
void etcd_host_submit(EtcdHost *host, QfsRequest *request);
void etcd_host_discard(EtcdHost *host, QfsObjectId object);
/* Fills in `quorum`, `count` and what is about collecting; of `shared`: hosts, revision,
 * lease_left_ms, lost_locks, last_fault, lacks_bucket, has_met_damage, conflicts, sessions,
 * pieces_collected, compactions. */
void etcd_host_status(EtcdHost *host, QfsEngineStatus *status);

/* Any thread. */
void etcd_host_pin(EtcdHost *host, QfsObjectId object);
void etcd_host_unpin(EtcdHost *host, QfsObjectId object);
guint64 etcd_host_number(EtcdHost *host);
gint64 etcd_host_current_us(EtcdHost *host, const char *key, gint64 since_us);
gboolean etcd_host_has_lost_lock(EtcdHost *host, guint64 number);

/* Ends all requests and revokes the lease. After that the host asks nothing of the environment. */
void etcd_host_close(EtcdHost *host);
/* After close, when the environment has called each `done`, and has ended the watch. */
void etcd_host_free(EtcdHost *host);

G_END_DECLS
