/* partial_starts.h - records the starts that went ahead although some nodes were missing.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* Checks whether a partial start (a start of the daemon with nodes missing) has discarded
 * operation `seq` on the key with this hash. Returns the first sequence number issued after that
 * start, or 0 if the operation was not discarded. */
guint64 qfs_partial_start_discards(const QfsCoordinator *c, guint64 seq, guint64 hash);
/* Records in `view` that the daemon has started without the nodes that recovery could not read. */
void qfs_partial_start_note(const QfsCoordinator *c, QfsView *view);
/* Removes the records of starts with missing nodes from `view`. Called once all writes from
 * earlier runs of the daemon are durable. */
void qfs_partial_starts_clear(const QfsCoordinator *c, QfsView *view);
