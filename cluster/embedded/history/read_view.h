/* read_view.h - read views, which show the acknowledged state of one instant while writes continue.
 *
 * Unlike a snapshot, a read view needs no flush and no disk space, and it ends with the daemon. While
 * one is open, the first version that each acknowledgement replaces stays in memory, with its chunks
 * pinned. A read fetches the current state, and then puts those versions in its place. All keys of a
 * transaction are acknowledged in one event, so a read view has all of them or none.
 *
 * Read views share the saved versions. A read view ends early, and its reads then fail with QFS_STALE:
 * - if it is the oldest one and the saved versions exceed QFS_READ_VIEW_BYTES_MAX;
 * - if chunks are pinned for it and a write lacks disk space;
 * - if keys were lost with all their replicas.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

#define QFS_READ_VIEW_BYTES_MAX (64u << 20)

/* Serve QFS_SNAPSHOTS_OPEN_VIEW and QFS_SNAPSHOTS_CLOSE_VIEW. */
void qfs_op_open_read_view(QfsCoordinator *c, QfsRequest *request);
void qfs_op_close_read_view(QfsCoordinator *c, QfsRequest *request);
/* Serve GET and LIST from the read view request->snapshot. */
void qfs_op_get_in_read_view(QfsCoordinator *c, QfsRequest *request);
void qfs_op_list_in_read_view(QfsCoordinator *c, QfsRequest *request);

/* Returns TRUE until the read view has ended. The chunks of its versions stay for that long. */
gboolean qfs_read_view_is_open(const QfsCoordinator *c, guint64 id);

/* The listeners of version_replaced, out_of_space and losses_accepted (core/listeners.h). */
void qfs_read_views_save(QfsCoordinator *c, const char *key, const QfsRecord *replaced);
void qfs_read_views_release_chunks(QfsCoordinator *c);
void qfs_read_views_end_all(QfsCoordinator *c);

/* These functions allocate the module's state, and free what it refers to. */
void qfs_read_views_init(QfsCoordinator *c);
void qfs_read_views_clear(QfsCoordinator *c);
