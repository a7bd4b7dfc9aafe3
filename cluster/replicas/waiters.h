/* waiters.h - what goes on once something has changed: queues of functions with their data.
 *
 * Threading: the coordinator's thread.
 */
#pragma once

#include "cluster/replicas/coordinator.h"

G_BEGIN_DECLS

typedef void (*QfsResume)(QfsCoordinator *c, gpointer data);

void qfs_waiters_add(GQueue *waiters, QfsResume resume, gpointer data);
/* those of now: who is added meanwhile waits for the next time */
void qfs_waiters_resume(QfsCoordinator *c, GQueue *waiters);
void qfs_waiters_clear(GQueue *waiters); /* they are never resumed */

G_END_DECLS
