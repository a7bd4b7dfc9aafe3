/* progress.c - estimates the progress of a catch-up. See progress.h. */
#include "cluster/embedded/recovery/progress.h"
#include "cluster/engine_status.h"

/* Cost of reading a chunk relative to a record: a page of 16 chunks takes as long as a page of
 * 256 records. */
#define CHUNK_WORK 16
/* Interval between samples of a catch-up's progress. The copy rate is measured over one to two
 * of these intervals. */
#define MARK_US (5 * G_USEC_PER_SEC)
/* Minimum time over which the copy rate must be measured to be meaningful. */
#define RATE_MIN_US (2 * G_USEC_PER_SEC)
/* A catch-up that has read no row for this long is considered stalled. */
#define STILL_US (10 * G_USEC_PER_SEC)

static guint64 work_of(QfsRows rows) {
  return rows.records + CHUNK_WORK * rows.chunks;
}

/* Estimates the total over all source nodes from `counted`, the total over the source nodes that
 * have reported so far. The result is at least `read`, because rows are added during the
 * catch-up. */
static guint64 in_all(const QfsProgress *progress, guint64 counted, guint64 read) {
  return progress->counted > 0 ? MAX(counted * progress->sources / progress->counted, read) : 0;
}

static guint64 work_in_all(const QfsProgress *progress) {
  return in_all(progress, work_of(progress->all), work_of(progress->read));
}

static void note_percent(QfsProgress *progress) {
  const guint64 all = work_in_all(progress);
  if (all > 0)
    progress->percent = MAX(progress->percent, (guint)MIN(work_of(progress->read) * 100 / all, 99));
}

void qfs_progress_begin(QfsProgress *progress, guint sources, gint64 now_us) {
  *progress =
      (QfsProgress){.sources = sources, .read_us = now_us, .mark = {{now_us, 0}, {now_us, 0}}};
}

void qfs_progress_count(QfsProgress *progress, QfsRows rows) {
  progress->counted++;
  progress->all.records += rows.records;
  progress->all.chunks += rows.chunks;
}

void qfs_progress_read(QfsProgress *progress, QfsRows rows, gint64 now_us) {
  progress->read.records += rows.records;
  progress->read.chunks += rows.chunks;
  progress->read_us = now_us;
  note_percent(progress);
  if (now_us - progress->mark[1].at_us < MARK_US)
    return;
  progress->mark[0] = progress->mark[1];
  progress->mark[1].at_us = now_us;
  progress->mark[1].work = work_of(progress->read);
}

guint qfs_progress_percent(const QfsProgress *progress) {
  return progress->percent;
}

QfsRows qfs_progress_all(const QfsProgress *progress) {
  return (QfsRows){in_all(progress, progress->all.records, progress->read.records),
                   in_all(progress, progress->all.chunks, progress->read.chunks)};
}

gint64 qfs_progress_left_s(const QfsProgress *progress, gint64 now_us) {
  const gint64 time_us = progress->read_us - progress->mark[0].at_us;
  const guint64 read = work_of(progress->read), lately = read - progress->mark[0].work;
  if (time_us < RATE_MIN_US || lately == 0 || progress->counted == 0 ||
      now_us - progress->read_us > STILL_US)
    return -1;
  return (gint64)((gdouble)(work_in_all(progress) - read) * (gdouble)time_us / (gdouble)lately /
                  G_USEC_PER_SEC);
}
