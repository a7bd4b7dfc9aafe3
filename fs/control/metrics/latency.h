/* latency.h - how many operations of each kind were answered, and how long that took.
 *
 * All are counted. The times are those of all while there are few operations, else of some
 * (sampler.h). They are in log-linear histograms: eight buckets for each power of two, so that a
 * percentile is told to an eighth. Source: G. Tene, HdrHistogram (hdrhistogram.org).
 *
 * Threading: any thread. Counts wrap at 2^32; who compares two readings subtracts them as guint.
 */
#pragma once

#include "fs/control/metrics/sampler.h"

G_BEGIN_DECLS

typedef enum {
  QFS_OPERATION_NONE, /* not counted: control files, lookups, attributes */
  QFS_OPERATION_GET,  /* open for reading */
  QFS_OPERATION_READ,
  QFS_OPERATION_PUT, /* what makes a new version */
  QFS_OPERATION_DELETE,
  QFS_OPERATION_RENAME,
  QFS_OPERATION_LIST,
  QFS_OPERATION_SYNC,
  QFS_OPERATIONS
} QfsOperation;

#define QFS_OPERATION_BUCKETS 232 /* up to 2^30 us */

typedef struct {
  gint count[QFS_OPERATIONS];                        /* atomic */
  gint timed[QFS_OPERATIONS][QFS_OPERATION_BUCKETS]; /* atomic: so many of them took so long */
  gsize sum_us[QFS_OPERATIONS];                      /* atomic */
  QfsSampler sampler;
} QfsOperations; /* all zero at the beginning */

const char *qfs_operation_name(QfsOperation operation); /* "get", static */

/* One was answered now that came at `came_us` (monotonic). For how many it stands; 0: its time was
 * not taken. */
guint qfs_operations_note(QfsOperations *operations, QfsOperation operation, gint64 came_us);
guint qfs_operations_timed(QfsOperations *operations, QfsOperation operation, guint bucket);
/* The longest time that is counted in `bucket`. */
guint qfs_operations_longest_us(guint bucket);

G_END_DECLS
