/* host.h - the state machine that serves one mount of a store in etcd.
 *
 * The host has no threads or sockets of its own. It acts only through env.h, so the simulator
 * runs the same code as the real program. README.md in this folder explains the protocol.
 * Functions that are named after an operation in QfsEngineOps behave like that operation, and
 * requests report errors in their status.
 *
 * Threading: only the environment's thread may call these functions, and never from within a
 * callback of the host. The exceptions are marked "any thread". No function blocks.
 */
#pragma once

#include "cluster/engine_status.h"
#include "cluster/etcd/protocol/env.h"

/* The interval at which etcd_host_tick must be called. */
#define ETCD_TICK_MS 50

typedef struct EtcdHost EtcdHost;

/* Creates a host, which begins to join the store at its first tick. `format` is the value of
 * ETCD_FORMAT_KEY with which the store was opened. `env`, `config` and `format` are borrowed. */
EtcdHost *etcd_host_new(EtcdEnv *env, const QfsEngineConfig *config, const char *format,
                        QfsForeignFunc listener, QfsChangeFunc watcher, gpointer user_data);
/* Returns TRUE once the host has joined the store, has its time, and has checked who owns the
 * bucket. That check is not awaited if the bucket does not answer. A host that has found etcd too
 * full to join is ready too, but can only read. */
gboolean etcd_host_is_ready(EtcdHost *host);
/* Returns the name of a host whose silence keeps this one from learning the store's time, which the
 * caller frees. Returns NULL if there is none, or if this host has lost contact with etcd. The wait
 * ends at the latest with the silent host's lease. */
char *etcd_host_awaited_for_time(const EtcdHost *host);
/* Stops the host permanently, because the store in etcd is no longer the one that the host opened.
 * The listener is notified that any key may have changed, and all requests fail from now on.
 * `reason` is copied. The host also stops by itself if it notices a restore or a takeover. */
void etcd_host_stop(EtcdHost *host, const char *reason);
gboolean etcd_host_is_stopped(const EtcdHost *host);
/* Records by how much the wall clock is ahead of etcd's. The host stops rather than start the store's
 * clock from one that is far ahead. Call this before the first tick. */
void etcd_host_note_clock_lead(EtcdHost *host, gint64 lead_s);
/* Records that etcd denies all writes to this read-only host. It then works without a session, and
 * refuses locks with QFS_NO_LOCKS. Call this before the first tick. */
void etcd_host_note_read_only_user(EtcdHost *host);
/* Records that etcd is a restored copy. `owner_revision` is the current mod_revision of the key
 * ETCD_OWNER. The status reports QFS_OWNERSHIP_COPY until a takeover rewrites that key. */
void etcd_host_note_copy(EtcdHost *host, gint64 owner_revision);
/* Lets the host become ready although the bucket does not answer. Until it has checked who owns the
 * bucket, its only requests to it are the listings of that check, one at a time. Call this before the first tick. */
void etcd_host_note_bucket_outage(EtcdHost *host);
/* Returns TRUE if a recent check (gc/ownership.h) has shown that this host's etcd owns the bucket,
 * so that the host may delete objects. */
gboolean etcd_host_owns_bucket(const EtcdHost *host);
/* Runs the host's timers and step functions. */
void etcd_host_tick(EtcdHost *host);
/* Starts a request. Its `done` callback may run before this function returns. */
void etcd_host_submit(EtcdHost *host, QfsRequest *request);
/* Releases a large value that was uploaded in advance but will not become the content of a file,
 * so that its chunks are garbage collected. */
void etcd_host_discard(EtcdHost *host, QfsObjectId object);
/* Fills in the host's part of the status: `quorum`, the counters, and the fields of garbage
 * collection, of the scrub and of the trash. status->multihost must be allocated. The fields that
 * describe etcd's members and the requests to them are left to network_status. */
void etcd_host_status(EtcdHost *host, QfsEngineStatus *status);
/* Returns the settings that are in effect (session/settings.h). */
QfsSettings etcd_host_settings(const EtcdHost *host);

/* Any thread may call the following six functions. They implement the operations of the same name
 * in QfsEngineOps. */
void etcd_host_pin(EtcdHost *host, QfsObjectId object);
void etcd_host_unpin(EtcdHost *host, QfsObjectId object);
gint64 etcd_host_current_us(EtcdHost *host, const char *key, gint64 since_us);
gint64 etcd_host_now_ns(EtcdHost *host);
gint64 etcd_host_due_ms(EtcdHost *host, gint64 deadline_ms);
gboolean etcd_host_has_lost_lock(EtcdHost *host, guint64 number);

/* Aborts all requests and revokes the etcd lease. Afterwards the host sends no more requests to
 * the environment. */
void etcd_host_close(EtcdHost *host);
/* Frees a closed host. The environment must have completed all requests and ended the watch. */
void etcd_host_free(EtcdHost *host);
