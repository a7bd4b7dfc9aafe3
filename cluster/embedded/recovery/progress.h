/* progress.h - estimates the progress and the remaining time of a node's catch-up (catchup.c).
 *
 * Suppose that node 2 copies from nodes 1, 3 and 4, and has read half of the rows of node 1.
 * `quorumfs status` should show about a sixth as done, although the other two have not been asked
 * yet.
 *
 * A catch-up reads the rows of each source node in turn. Each source reports its number of rows
 * when it is first asked. Until then, it is assumed to have the average number of the sources
 * that have reported.
 *
 * The functions only do arithmetic and cannot fail. The caller must serialize access to a
 * QfsProgress.
 */
#pragma once

#include "cluster/engine_status.h"

typedef struct {
  /* Number of source nodes, and number of sources that have reported their row counts. */
  guint sources, counted;
  /* Total rows on the source nodes that have reported their counts, and rows read so far. */
  QfsRows all, read;
  guint percent;
  gint64 read_us; /* Time at which rows were last read. */
  /* Two samples of the work done. The copy rate is measured since the first sample, which is
   * periodically replaced by the second. */
  struct {
    gint64 at_us;
    guint64 work;
  } mark[2];
} QfsProgress;

/* Initializes the estimate for a catch-up that will read from `sources` nodes. */
void qfs_progress_begin(QfsProgress *progress, guint sources, gint64 now_us);
/* Adds the row counts that the next source node has reported. */
void qfs_progress_count(QfsProgress *progress, QfsRows rows);
/* Notes that `rows` further rows have been read. */
void qfs_progress_read(QfsProgress *progress, QfsRows rows, gint64 now_us);

/* Returns the progress in percent. The value never decreases and is at most 99. */
guint qfs_progress_percent(const QfsProgress *progress);
/* Returns the estimated total number of rows to read. */
QfsRows qfs_progress_all(const QfsProgress *progress);
/* Returns the estimated remaining time in seconds, based on the recent rate. Returns -1 if the
 * catch-up has only just begun or has stalled. */
gint64 qfs_progress_left_s(const QfsProgress *progress, gint64 now_us);
