/* deferred_copies.h - delays the copying of a record to a node until the node has the data that the
 * record depends on, such as its chunks.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* If `node` still lacks a prerequisite of `record`, adds a reference to the record to `deferred`
 * and returns TRUE. Returns FALSE if the record may be copied now. */
gboolean qfs_deferred_copies_add(QfsCoordinator *c, GPtrArray *deferred, guint node,
                                 QfsRecord *record);
/* Removes the records that may now be copied to `node` from the start of `deferred`, and returns them
 * in a new array, or returns NULL if there are none. If records remain, the coordinator resumes its
 * background copying once the writes that they depend on may have arrived. */
GPtrArray *qfs_deferred_copies_take(QfsCoordinator *c, GPtrArray *deferred, guint node);
/* Makes the postponed copies of records check again whether they can be sent. Called when a
 * write that they may depend on has reached a node or has been refused. */
void qfs_deferred_copies_wake(QfsCoordinator *c);
/* Adds the records or chunks of a message to the metrics of rows copied between nodes. */
void qfs_count_copied(QfsCoordinator *c, const QfsMessage *message);
/* Makes the next qfs_deferred_copies_wake() resume the jobs that copy rows. */
void qfs_deferred_copies_wait(QfsCoordinator *c);
