/* effects.h - what a thread has still to do after events of the coordinator, and who does it while
 * that thread is held up.
 *
 * A thread that serves requests may do the work of nodes: their files are then its own matter, and
 * a disk may keep it for as long as it likes. What else it was to do must not wait for that.
 *
 * Owns: of each thread the effects that it is yet to run, and the nodes that it is yet to wake; how
 * many threads may be at disks that are not theirs; finding those that do not come back. Leaves to
 * others: what an effect is (env_thread.c).
 *
 * Invariants
 *  F1. At most QFS_VISITS_MAX threads are at disks by qfs_effects_visit, whatever hangs: the others
 *      serve.
 *  F2. What a thread has to do is taken over by the owner's watcher when it has been at a disk for
 *      QFS_HELD_UP_US, twice that at most.
 *  F3. The name of a thread that was at a disk for so long tells whose (storage/files/exiting_process.h).
 *  F4. Each effect is run once, and of one thread in the order in which they were pushed.
 *
 * Threading: the functions of a QfsEffects belong to its thread, except where they say otherwise.
 * They take one lock for a few instructions.
 */
#pragma once

#include "cluster/replicas/protocol/placement.h"

G_BEGIN_DECLS

#define QFS_VISITS_MAX 2
#define QFS_HELD_UP_US 5000

typedef struct {
  guint kind;
  gpointer owner, what;
  int level;
} QfsEffect;

typedef struct QfsEffects QfsEffects;
typedef struct QfsEffectsWatch QfsEffectsWatch;

QfsEffects *qfs_effects_mine(void); /* of the calling thread; made when it is first asked for */
void qfs_effects_push(QfsEffects *mine, const QfsEffect *effect);
gboolean qfs_effects_pop(QfsEffects *mine, QfsEffect *out); /* the oldest; FALSE: there is none */

/* Nodes of one owner that sleep until this thread wakes them: when its effects were run, or when it
 * is asked to. */
typedef enum { QFS_OWED_LATER, QFS_OWED_BATCHED, QFS_OWED_KINDS } QfsOwed;
void qfs_effects_owe(QfsEffects *mine, QfsOwed kind, gpointer owner, guint node);
guint qfs_effects_pay(QfsEffects *mine, QfsOwed kind); /* the next of them; 0: there is none */

/* TRUE: the thread may go to the disk of `node`, and calls qfs_effects_return afterwards. FALSE:
 * enough threads are there. */
gboolean qfs_effects_visit(QfsEffects *mine, QfsEffectsWatch *watch, guint node);
void qfs_effects_return(QfsEffects *mine);

/* A thread that looks after those who visit disks of `owner`: it calls `wake` for nodes that they
 * were to wake, then `run`, with their effects pushed to its own. */
QfsEffectsWatch *qfs_effects_watch_new(gpointer owner, void (*wake)(gpointer owner, guint node),
                                       void (*run)(gpointer owner));
void qfs_effects_watch_stop(QfsEffectsWatch *watch); /* blocks for what it runs */
void qfs_effects_watch_free(QfsEffectsWatch *watch); /* after stop; accepts NULL */

G_END_DECLS
