/* effects.h - per-thread queues of the coordinator's effects, and their handover when a thread
 * blocks.
 *
 * An effect is an action that the coordinator has requested and that runs after its lock is
 * released. A thread that serves requests may do the work of a node itself. It then accesses
 * that node's disk (a "visit"), which can block it indefinitely. Its other pending work must not
 * wait for that disk.
 *
 * For each thread, this module holds the effects that it has yet to run and the nodes that it
 * has yet to wake. It limits the number of threads that access the nodes' disks, and a watcher
 * thread detects those that are blocked. env_thread.c defines what the effects mean.
 *
 * Invariants:
 * - At most QFS_DISK_THREADS_MAX threads are between qfs_effects_enter_disk and
 *   qfs_effects_leave_disk, so the others keep serving requests even if disks hang.
 * - The watcher takes over a thread's pending work after one disk access has lasted between
 *   QFS_DISK_BLOCKED_US and twice that.
 * - The name of such a thread is changed to show which node's disk blocks it
 *   (storage/os/process.h).
 * - Each effect runs once, and the effects of one thread run in the order in which they were
 *   pushed.
 *
 * Threading: a QfsEffects may be passed to these functions only by the thread that owns it. The
 * functions hold a lock only briefly, and none reports errors.
 */
#pragma once

#include "cluster/embedded/protocol/placement.h"

#define QFS_DISK_THREADS_MAX 2
#define QFS_DISK_BLOCKED_US 5000

typedef struct {
  guint kind;
  gpointer owner, what;
  int level;
} QfsEffect;

typedef struct QfsEffects QfsEffects;
typedef struct QfsEffectsWatch QfsEffectsWatch;

/* Returns the calling thread's queue of effects (actions requested by the coordinator). The
 * queue is created on first use and freed when the thread exits. */
QfsEffects *qfs_effects_current(void);
/* Appends a copy of `effect` to the calling thread's queue. */
void qfs_effects_push(QfsEffects *mine, const QfsEffect *effect);
/* Moves the oldest effect to *out. Returns FALSE if the queue is empty. */
gboolean qfs_effects_pop(QfsEffects *mine, QfsEffect *out);

/* Specifies when a thread wakes a node whose wakeup it has postponed: after the thread has run its
 * queued effects (LATER), or when it releases its batch of requests (BATCHED). */
typedef enum { QFS_WAKE_LATER, QFS_WAKE_BATCHED, QFS_WAKE_KINDS } QfsDeferredWake;
/* Records that the calling thread must wake `node` later. All pending nodes of a thread must
 * have the same `owner`. */
void qfs_effects_defer_wake(QfsEffects *mine, QfsDeferredWake kind, gpointer owner, guint node);
/* Removes and returns the next node that the thread has yet to wake, or 0 if there is none. */
guint qfs_effects_pop_wake(QfsEffects *mine, QfsDeferredWake kind);

/* Asks for permission to access the disk of `node`. If the result is TRUE, the thread must call
 * qfs_effects_leave_disk afterwards. Returns FALSE if too many threads are already accessing
 * disks. */
gboolean qfs_effects_enter_disk(QfsEffects *mine, QfsEffectsWatch *watch, guint node);
/* Ends the disk access that qfs_effects_enter_disk permitted. */
void qfs_effects_leave_disk(QfsEffects *mine);

/* Starts a watcher thread for the disks of `owner`. When another thread blocks on one of them,
 * the watcher moves that thread's effects to its own queue, calls `wake` for each node that the
 * thread had yet to wake, and then calls `run`. */
QfsEffectsWatch *qfs_effects_watch_new(gpointer owner, void (*wake)(gpointer owner, guint node),
                                       void (*run)(gpointer owner));
/* Stops the watcher thread. Blocks until it has finished the effects that it is running. */
void qfs_effects_watch_stop(QfsEffectsWatch *watch);
void qfs_effects_watch_free(QfsEffectsWatch *watch); /* Frees a stopped watcher. Accepts NULL. */
