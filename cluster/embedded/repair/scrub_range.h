/* scrub_range.h - checks that all replicas have the same records, or the same chunk rows, in one
 * range.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"
#include "cluster/embedded/repair/repair_private.h"

/* Creates the state for comparing ranges of rows in one scrub pass. With `verify`, the records'
 * data is checked too. With `orphans`, the comparison also checks that each record's directory
 * exists, and that no chunk of a file is missing on all replicas. */
QfsScrubRange *qfs_scrub_range_new(QfsScrubPass pass, gboolean verify, gboolean orphans);
/* Frees a range comparison. `range` may be NULL. */
void qfs_scrub_range_free(QfsScrubRange *range);
/* Compares about `rows` rows across the replicas, starting after the row `at`. The comparison
 * ends with a call to qfs_scrub_range_done() or qfs_scrub_interrupt(). qfs_scrub_stop() cancels
 * it. */
void qfs_scrub_range_begin(QfsCoordinator *c, QfsScrubRange *range, const QfsScrubPlace *at,
                           guint rows);
