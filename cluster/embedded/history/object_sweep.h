/* object_sweep.h - discards the chunks that no current or historical version needs from a given
 * list of objects.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Starts discarding the chunks that no record needs from the large values listed in `objects`
 * (QfsObjectId), and takes ownership of the array. If `counts` is set, the size of the remaining
 * chunks is counted. Only one such sweep may run at a time, and its state is
 * c->sweep->of_objects. */
void qfs_object_sweep_start(QfsCoordinator *c, GArray *objects, gboolean counts);
/* Continues the sweep at its current row if it was interrupted. May be called only if
 * qfs_history_may_work returns TRUE. */
void qfs_object_sweep_resume(QfsCoordinator *c);
void qfs_object_sweep_stop(QfsCoordinator *c);
/* Called for each write, so that a running search for unneeded chunks also sees the records that
 * are written during the search. */
void qfs_object_sweep_note_write(QfsCoordinator *c, const QfsMessage *message);
