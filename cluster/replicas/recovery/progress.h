/* progress.h - how far a node is that learns from the others (catchup.c), and how long it will
 * take.
 *
 * It reads what each of the others has, one after the other. Each tells how many rows these are
 * when it is asked first; until then it is taken to have as many as those that told. Pure
 * arithmetic; the caller's lock.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef struct {
  guint64 records, chunks;
} QfsRows;

typedef struct {
  guint sources, counted; /* nodes that are read; those of them that told what they have */
  QfsRows all, read;      /* of those that told */
  guint percent;
  gint64 read_us; /* when it read last */
  struct {
    gint64 at_us;
    guint64 work;
  } mark[2]; /* the rate is the one since the first of them; the second takes its place */
} QfsProgress;

void qfs_progress_begin(QfsProgress *progress, guint sources, gint64 now_us);
/* The next source has told. */
void qfs_progress_count(QfsProgress *progress, QfsRows rows);
void qfs_progress_read(QfsProgress *progress, QfsRows rows, gint64 now_us);

guint qfs_progress_percent(const QfsProgress *progress); /* never falls; 99 at most */
QfsRows qfs_progress_all(const QfsProgress *progress);   /* that are to be read, about */
/* Seconds, by the rate of the last seconds; -1: it cannot be told, for it has only begun, or it
 * stands still. */
gint64 qfs_progress_left_s(const QfsProgress *progress, gint64 now_us);

G_END_DECLS
