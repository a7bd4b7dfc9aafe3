/* env_thread.h - the daemon's implementation of QfsEnv, which runs one coordinator and its nodes
 * on threads.
 *
 * This module owns the coordinator's lock (the monitor), the timer thread and one QfsNodeThread
 * per node, and decides when effects run.
 *
 * To deliver an event, a thread takes the monitor, calls the coordinator and releases the
 * monitor. Holding no lock, the same thread then runs the effects that the coordinator
 * requested. It wakes nodes, executes direct reads (each result is another event) and completes
 * requests. A get on the fast path is therefore served by its caller alone. A put is completed
 * by the thread that completes its write quorum, which is a node's thread or the caller. An
 * event caused by a request's `done` callback leaves its effects to the loop already running in
 * that thread, so there is no recursion.
 *
 * Each message and direct read passes through detour() in both directions, where injected faults
 * (link_faults.h) can lose or delay it. Without faults, this costs one relaxed atomic load. The
 * coordinator's clock (awake_clock.h) stops while the whole process is paused.
 *
 * The lock order is the monitor, then the links' lock, then the lock of a node's queue or of the
 * delay line. Nothing blocks while any of them is held.
 *
 * Invariants:
 * - The coordinator is accessed, and calls the environment, only under the monitor.
 * - Effects run in the thread that caused them, in the order in which they were emitted.
 * - An inline thread (QfsRequest.run_inline) does the short work of up to two sleeping nodes
 *   itself while the effects of its request continue, because a handover to another thread and
 *   back costs more than the work. After answering the completed requests, it wakes the other
 *   nodes or, with QFS_INLINE_ALL, does their work too. On two processors, waking a third thread
 *   earlier would delay the requester.
 * - A node that a batching thread (QFS_INLINE_BATCH) left asleep stays asleep until that
 *   thread calls qfs_env_thread_release. That call does the node's short work for all requests
 *   at once, or wakes the node.
 * - Apart from a node's own threads, only inline threads access its disk, and only a few at
 *   a time. If a disk blocks one, its other work is taken over (effects.h). All other direct
 *   reads run on the node's read thread. A hanging disk therefore blocks its node and at most
 *   two request threads, but never the timer or another node.
 *
 * Threading: only the owner may call new, run, stop and free. Any thread may call the other
 * functions. A `done` callback must not call stop or wait for another request of the same
 * thread.
 *
 * Errors: a request reports its outcome in its status, and qfs_env_thread_failure reports a
 * failed start.
 */
#pragma once

#include "cluster/embedded/coordinator.h"
#include "cluster/embedded/runtime/reader_pool.h"
#include "cluster/link_faults.h"

typedef struct QfsEnvThread QfsEnvThread;

/* Creates the environment and its node threads. `dirs` has one directory for each of the `nodes`
 * nodes and is copied. `watch` may be NULL and is called with no lock held. */
QfsEnvThread *qfs_env_thread_new(guint nodes, char *const *dirs, const QfsSettings *settings,
                                 QfsEngineWatch watch, gpointer watch_data);
/* Stops the environment if necessary and frees it. Accepts NULL. */
void qfs_env_thread_free(QfsEnvThread *self);

/* Calls qfs_node_thread_set_placement for each node. Those in `placed` are new in their
 * directories. Call before qfs_env_thread_run. */
void qfs_env_thread_expect_replicas(QfsEnvThread *self, QfsNodeSet default_dirs, QfsNodeSet placed);
/* Allows link faults to be injected, which makes the coordinator resend unanswered requests.
 * Call before qfs_env_thread_run. */
void qfs_env_thread_allow_faults(QfsEnvThread *self);
/* Makes the coordinator log its trace (QfsEnv.traces). Call this before the coordinator is started. */
void qfs_env_thread_trace(QfsEnvThread *self);
/* Copies the table of injected link faults to *out. */
void qfs_env_thread_read_links(QfsEnvThread *self, QfsLinkFaults *out);
/* Calls `edit` once, under the links' lock, to change the table of link faults. Requires
 * qfs_env_thread_allow_faults. */
void qfs_env_thread_edit_links(QfsEnvThread *self, QfsLinkFaultsEdit edit, gpointer user_data);

/* Creates a coordinator from `config` and starts it and its nodes. Call only once. The `watch`
 * and `changed` callbacks of `config` are ignored, and the others are called with no lock held.
 * store_conf is the text of store.conf to copy into each node's directory, or NULL. */
void qfs_env_thread_run(QfsEnvThread *self, const QfsCoordinatorConfig *config,
                        const char *store_conf);

/* Submits `request`. Its `done` callback is called exactly once, from any thread and possibly
 * before this function returns. */
void qfs_env_thread_submit(QfsEnvThread *self, QfsRequest *request);
/* Lets the nodes process the requests that the calling thread submitted with QFS_INLINE_BATCH,
 * in this thread if possible. */
void qfs_env_thread_release(QfsEnvThread *self);
/* The next three functions call qfs_coordinator_pin, qfs_coordinator_unpin and
 * qfs_coordinator_discard under the coordinator's lock. */
void qfs_env_thread_pin(QfsEnvThread *self, QfsObjectId object);
void qfs_env_thread_unpin(QfsEnvThread *self, QfsObjectId object);
void qfs_env_thread_discard(QfsEnvThread *self, QfsObjectId object);
/* Starts a clean shutdown with qfs_coordinator_shutdown and does not wait for it. */
void qfs_env_thread_shutdown(QfsEnvThread *self);
/* Starts a resize with qfs_coordinator_resize. `nodes` must not exceed the number given to
 * qfs_env_thread_new. */
void qfs_env_thread_resize(QfsEnvThread *self, guint nodes, guint replicas);

/* Passes new settings to the coordinator and the nodes. store_conf is as for qfs_env_thread_run.
 * Waits until the open nodes have written their copies of it, but at most a few seconds, because
 * a disk may hang. */
void qfs_env_thread_configure(QfsEnvThread *self, const QfsSettings *settings,
                              const char *store_conf);

/* Sets the callback that receives every acknowledged change (QfsEngineOps.watch). May be called
 * at any time. */
void qfs_env_thread_watch(QfsEnvThread *self, QfsChangeFunc func, gpointer user_data);

/* Calls `inspect` in this thread with a read connection to the replica of `node`. May block on
 * the disk. Returns QFS_OK, QFS_IO with a newly allocated *out_reason, or QFS_NO_QUORUM if the
 * node is closed or too many threads are blocked on disks. */
QfsStatus qfs_env_thread_inspect(QfsEnvThread *self, guint node, QfsReaderFunc inspect,
                                 gpointer user_data, char **out_reason);

/* ---- Queries ---- */
/* Returns the token for validating cached records (QfsEngineOps.validity), without taking a
 * lock. */
guint64 qfs_env_thread_validity(QfsEnvThread *self);
/* Returns the usual replicas of `key`, without the nodes that currently substitute for
 * unavailable replicas. */
QfsNodeSet qfs_env_thread_replica_set(QfsEnvThread *self, const char *key);
/* Fills in `out` with qfs_coordinator_status. Leaves it unchanged if the coordinator is not
 * running. */
void qfs_env_thread_status(QfsEnvThread *self, QfsEngineStatus *out);
/* Returns the directory of the node's replica as a newly allocated string. */
char *qfs_env_thread_node_dir(QfsEnvThread *self, guint node);
/* Returns the reason why the store failed to start as a newly allocated string, or NULL if it
 * has not failed. */
char *qfs_env_thread_failure(QfsEnvThread *self);
typedef gboolean (*QfsCoordinatorTest)(const QfsCoordinator *coordinator);
/* Blocks until `test` returns TRUE or timeout_ms has passed, and returns the last result of
 * `test`. */
gboolean qfs_env_thread_wait(QfsEnvThread *self, QfsCoordinatorTest test, guint timeout_ms);

#define QFS_STOP_TIMEOUT_US (10 * G_USEC_PER_SEC)
/* Joins all threads, closes all files and frees the coordinator. Pending requests end with
 * QFS_UNKNOWN, and later ones with QFS_NO_QUORUM. Waits at most QFS_STOP_TIMEOUT_US for the
 * batches in progress.
 *
 * Returns FALSE if the disks of some nodes did not respond in time, and stores those nodes in
 * *out_blocked_nodes. Their threads end when the disks respond or the process exits. Their replicas
 * stay locked until then, and qfs_env_thread_free frees nothing.
 */
gboolean qfs_env_thread_stop(QfsEnvThread *self, QfsNodeSet *out_blocked_nodes);
