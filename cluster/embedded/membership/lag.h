/* lag.h - counts the keys whose newest version an unavailable node lacks.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/engine_status.h"

/* Records, for each unavailable node, which keys of a completed write the node has missed. `hashes`
 * are those of the keys, and `acked` are the nodes that have stored the write. */
void qfs_lag_note(QfsCoordinator *c, const guint64 *hashes, guint n_hashes, QfsNodeSet acked);
/* Clears the list of keys whose writes the node has missed, because the node is in sync again or
 * is being freed. */
void qfs_lag_forget(QfsPeer *peer);
/* Returns the number of keys that the node has missed, at most QFS_BEHIND_MAX, or -1 if the
 * number is unknown. */
gint64 qfs_lag_count(const QfsPeer *peer);
