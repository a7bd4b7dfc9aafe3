/* node_thread.h - the thread, the queue and the files of one node.
 *
 * Owns: one thread per node slot for the life of the environment; the queue of messages and
 * commands for it; opening and closing the replica; the pool of read connections. Leaves to others:
 * what a message does (node.h), locks above it (env_thread.c).
 *
 * Invariants
 *  T1. Commands and messages take effect in the order in which they were queued, except that a stop
 *      makes every message before it lost.
 *  T2. A start that fails ends with `gone` and a reason. Each stop ends with `gone` and none,
 *      after all files of the node are closed; a start that it overtakes is left out.
 *  T3. Hooks are called by the thread that serves with no lock of this module held.
 *  T4. One thread serves at a time: the node's own, or, while that one sleeps, an inline thread. An
 *      inline thread does short work only, and whatever takes long is left to the node's own for a
 *      while. A disk that hangs keeps an inline thread, too: it has to be one that others can do
 *      without (effects.h).
 *  T5. A node goes on with its own replica, wherever among the nodes' directories that lies:
 *      somebody may have exchanged them, or mounted disks in each other's places. Another node's
 *      replica is quarantined only if it is a copy.
 *
 * Threading: send, start and stop may be called by any thread, also with the environment's lock
 * held (they take only the queue's own lock, for a few instructions). When they return TRUE the
 * thread sleeps and qfs_node_thread_wake or _help must follow, best after the caller's lock was
 * released.
 */
#pragma once

#include "cluster/replicas/node/node.h"
#include "cluster/replicas/runtime/reader_pool.h"

G_BEGIN_DECLS

typedef struct {
  gpointer owner;
  /* Takes the elements over and leaves the array empty. */
  void (*receive)(gpointer owner, GPtrArray *replies);
  void (*gone)(gpointer owner, guint node, guint64 incarnation, const char *reason);
  void (*read_done)(gpointer owner, QfsRead *read); /* takes it over */
} QfsNodeHooks;

typedef struct QfsNodeThread QfsNodeThread;

/* Starts the thread; the node is closed. `dirs`: of the `n_dirs` nodes, in order. `sync`: every
 * commit reaches the disk. */
QfsNodeThread *qfs_node_thread_new(guint number, char *const *dirs, guint n_dirs, gboolean sync,
                                   const QfsNodeHooks *hooks);
/* Before the first start: a replica of another store than this one (a UUID) is quarantined. `conf`
 * (may be NULL) is the store's store.conf, of which a copy is left beside each replica that is
 * opened. */
void qfs_node_thread_set_store(QfsNodeThread *thread, const char *store, const char *conf);
/* After qfs_node_thread_join. Accepts NULL. */
void qfs_node_thread_free(QfsNodeThread *thread);

/* Where its replica is; newly allocated. Any thread. */
char *qfs_node_thread_dir(QfsNodeThread *thread);

gboolean qfs_node_thread_send(QfsNodeThread *thread, QfsMessage *message); /* takes it over */
gboolean qfs_node_thread_start(QfsNodeThread *thread, guint64 incarnation);
gboolean qfs_node_thread_stop(QfsNodeThread *thread);
/* Closes the node and removes its replica's files. Ends with `gone`. */
gboolean qfs_node_thread_remove(QfsNodeThread *thread, guint64 incarnation);
void qfs_node_thread_wake(QfsNodeThread *thread);
/* Does what is queued in the calling thread, which holds no lock, or wakes the node's own for it
 * (T4). */
void qfs_node_thread_help(QfsNodeThread *thread);
guint qfs_node_thread_number(const QfsNodeThread *thread);

/* Answers `read` in the calling thread through a pooled read connection, which may wait for the
 * disk. */
void qfs_node_thread_read(QfsNodeThread *thread, QfsRead *read);
/* Takes it over, and never waits: ends with `read_done`. */
void qfs_node_thread_read_soon(QfsNodeThread *thread, QfsRead *read);

/* qfs_reader_pool_inspect. */
QfsStatus qfs_node_thread_inspect(QfsNodeThread *thread, QfsReaderFunc inspect, gpointer user_data,
                                  char **out_reason);

/* Ends the thread after its current batch, drops its queue, closes the files; no hook is called for
 * it. */
void qfs_node_thread_quit(QfsNodeThread *thread);
/* FALSE: at `until_us` (monotonic) its disk still keeps it. Then nothing that it uses may be freed:
 * it goes on, and ends, when the disk answers. */
gboolean qfs_node_thread_join(QfsNodeThread *thread, gint64 until_us);

G_END_DECLS
