/* env_thread.h - the product's environment: runs one coordinator and its nodes on threads.
 *
 * Owns: the lock around the coordinator (the monitor), the timer, one node_thread.h per node, and
 * when effects run. Leaves to others: what events mean (coordinator.h), the store's directory
 * (store.h).
 *
 * How an event runs: the monitor is taken, the coordinator is called, the monitor is released; then
 * the same thread, holding no lock, does what the coordinator asked for: it wakes nodes, reads
 * (entering again with each answer), completes requests. So a hot get is served by its caller
 * alone, and a put by the thread that completes its quorum: a node's, or its own (V3). An event
 * caused from inside `done` leaves its effects to the loop that is already running in that thread:
 * no recursion.
 *
 * Injected faults (link_faults.h): each message and each direct read passes `detour` on its way
 * there and on its way back, where it is lost or delayed; while there are no faults that costs one
 * relaxed load.
 *
 * The coordinator's time is awake_clock.h: while the whole process stands still it stands still,
 * too.
 *
 * Lock order: monitor, then the links' lock, then a node's queue or the delay line's. Nothing
 * blocks under any.
 *
 * Invariants
 *  V1. The coordinator is touched only under the monitor, and calls the environment only there.
 *  V2. Effects run in the thread that caused them, in the order in which they were emitted.
 *  V3. An inline thread (QfsRequest.run_inline) does the short work of up to two sleeping nodes
 *      itself, for as long as what its request caused goes on: handing work to another thread and
 *      back costs more than the work. The other nodes' turn is after that, when what is completed
 *      was answered: they are woken, or, with QFS_INLINE_ALL, the thread does their work as well.
 *      On two processors a third thread would be in the way of who asked.
 *  V4. A node that a batching thread (QFS_INLINE_BATCH) left asleep sleeps until that thread's
 *      release, which does its short work like an inline thread, for all requests at once, or wakes
 *      it.
 *  V5. Only inline threads go to nodes' disks, few at a time, and what else they were to do is
 *      taken over when a disk keeps them (effects.h). A direct read for anybody else, or one too
 *      many, is done by a thread of its node. So a disk that hangs keeps its node, and two of those
 *      who serve requests at most; never the timer or another node.
 *
 * Threading: any thread may call anything, except new, run, stop and free, which belong to the
 * owner. `done` must not wait for another request of the same thread, nor call stop.
 */
#pragma once

#include "cluster/replicas/coordinator.h"
#include "cluster/replicas/protocol/link_faults.h"
#include "cluster/replicas/runtime/reader_pool.h"

G_BEGIN_DECLS

typedef struct QfsEnvThread QfsEnvThread;

/* `dirs`: one directory for each of `nodes` nodes; copied. `watch` (may be NULL) is called without
 * locks. */
QfsEnvThread *qfs_env_thread_new(guint nodes, char *const *dirs, gboolean sync,
                                 QfsEngineWatch watch, gpointer watch_data);
void qfs_env_thread_free(QfsEnvThread *self); /* stops it first if need be; accepts NULL */

/* Before run: faults may be injected, so that links may lose messages. */
void qfs_env_thread_allow_faults(QfsEnvThread *self);
void qfs_env_thread_read_links(QfsEnvThread *self, QfsLinks *out);
/* `edit` may change the table; called once, under the links' lock. Only where faults are allowed.
 */
void qfs_env_thread_edit_links(QfsEnvThread *self, QfsLinksEdit edit, gpointer user_data);

/* Makes a coordinator from `config` (its `watch` and `changed` are replaced; `resized`, `scrubbed`
 * and `lost` are called without locks) and starts it and its nodes. `store_conf`: see
 * qfs_node_thread_set_store. Once. */
void qfs_env_thread_run(QfsEnvThread *self, const QfsCoordinatorConfig *config,
                        const char *store_conf);

void qfs_env_thread_submit(QfsEnvThread *self, QfsRequest *request);
void qfs_env_thread_release(QfsEnvThread *self); /* QfsEngineOps.release */
void qfs_env_thread_pin(QfsEnvThread *self, QfsObjectId object);
void qfs_env_thread_unpin(QfsEnvThread *self, QfsObjectId object);
void qfs_env_thread_discard(QfsEnvThread *self, QfsObjectId object);
void qfs_env_thread_shutdown(QfsEnvThread *self); /* qfs_coordinator_shutdown */
/* qfs_coordinator_resize, at most to the number of nodes that this was made with. */
void qfs_env_thread_resize(QfsEnvThread *self, guint nodes, guint replicas);

/* QfsEngineOps.watch. Any time after new. */
void qfs_env_thread_watch(QfsEnvThread *self, QfsChangeFunc func, gpointer user_data);

/* QfsEngineOps.inspect. */
QfsStatus qfs_env_thread_inspect(QfsEnvThread *self, guint node, QfsReaderFunc inspect,
                                 gpointer user_data, char **out_reason);

/* Questions. */
guint64 qfs_env_thread_validity(QfsEnvThread *self);                    /* QfsEngineOps.validity */
guint64 qfs_env_thread_number(QfsEnvThread *self);                      /* QfsEngineOps.number */
QfsNodeSet qfs_env_thread_holders(QfsEnvThread *self, const char *key); /* QfsEngineOps.holders */
void qfs_env_thread_status(QfsEnvThread *self, QfsEngineStatus *out);
/* where its replica is; newly allocated */
char *qfs_env_thread_node_dir(QfsEnvThread *self, guint node);
char *qfs_env_thread_failure(QfsEnvThread *self); /* qfs_coordinator_failure, newly allocated */
typedef gboolean (*QfsCoordinatorTest)(const QfsCoordinator *coordinator);
/* Waits until `test` holds, at most `timeout_ms`; returns what it gave last. */
gboolean qfs_env_thread_wait(QfsEnvThread *self, QfsCoordinatorTest test, guint timeout_ms);

#define QFS_STOP_PATIENCE_US (10 * G_USEC_PER_SEC)
/* Ends and joins all threads, closes all files, frees the coordinator; requests that are still open
 * end with QFS_UNKNOWN. Later requests end with QFS_NO_QUORUM. Blocks for the batches under way,
 * but no longer than QFS_STOP_PATIENCE_US: FALSE: the disks of `out_held_up` did not answer. Their
 * threads end when these do, with the process at the latest; until then their replicas stay locked,
 * and qfs_env_thread_free frees nothing. */
gboolean qfs_env_thread_stop(QfsEnvThread *self, QfsNodeSet *out_held_up);

G_END_DECLS
