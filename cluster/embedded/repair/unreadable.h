/* unreadable.h - reports the chunk rows that no disk can read.
 *
 * A read error may pass, so such a row is kept as it is. Unlike a corrupt row, it leaves no
 * placeholder from which the next mount could learn of it. The store therefore saves a list of these
 * rows (QfsCoordinatorConfig.unreadable), and the next mount inspects them again.
 *
 * All functions run inside a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* Returns a new text that completes "waiting for ", while the store has stranded rows
 * (membership/damage.h). The text names a file or snapshot that needs such a row, and says what the
 * user can do. */
char *qfs_unreadable_reason(const QfsCoordinator *c);
/* Passes the list of unreadable rows to the store for saving, if it has changed. Call this only
 * while the repair queue is empty, because queued rows would be left out. */
void qfs_unreadable_save(QfsCoordinator *c);
