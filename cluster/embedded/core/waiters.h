/* waiters.h - queues of callbacks that wait for a change in the coordinator's state.
 *
 * Each callback is called at most once, in the order in which it was added. A queue does not own
 * the data of its callbacks. The functions run inside the coordinator's events and never block
 * or fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

typedef void (*QfsResume)(QfsCoordinator *c, gpointer data);

/* Appends the callback `resume` with its `data` to the queue. */
void qfs_waiters_add(GQueue *waiters, QfsResume resume, gpointer data);
/* Removes and calls all queued callbacks. A callback that is added meanwhile waits for the next
 * call. */
void qfs_waiters_resume(QfsCoordinator *c, GQueue *waiters);
void qfs_waiters_clear(GQueue *waiters); /* Empties the queue without calling the callbacks. */
