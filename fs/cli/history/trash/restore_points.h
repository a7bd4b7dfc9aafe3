/* restore_points.h - finds the restore points to which `undelete DIR` could return.
 *
 * Each deletion gives a *restore point*, the time just before it, which alone defines what is
 * restored (select.h). Sidecars, keys that expire and files that were renamed over give none.
 *
 * A *run* is the deletions by one process, without a pause of QFS_RUN_PAUSE_NS, of files that existed when
 * it began. Deleting a younger file does not end it. All unknown processes count as one. A *burst* joins
 * adjacent runs of any processes, as in a shell loop. A burst is only offered, and never chosen unasked.
 *
 * `undelete` asks unless all deletions are one run. Do not add an inference about what the user means.
 *
 * Threading: call these functions from one thread. None of them blocks or fails.
 */
#pragma once

#include "fs/cli/history/trash/deleted.h"

/* The shortest pause that separates two actions of one program. */
#define QFS_RUN_PAUSE_NS G_GINT64_CONSTANT(2000000000)

typedef struct QfsRestorePoint QfsRestorePoint;
struct QfsRestorePoint {
  const QfsDeleted *node;
  const QfsTrashRow *row;       /* The entry or loss. */
  gint64 named_ns, time_ns;     /* From when until when the file had its name. */
  gboolean is_wanted;           /* The name is missing, or has another file. */
  QfsRestorePoint *run, *burst; /* The first deletions of those that this one belongs to. */
  guint run_size, burst_size;   /* The numbers of wanted names in those that begin here. */
};

/* Returns a new array of the QfsRestorePoints at and below `top`, oldest first, which point into that tree. If
 * nothing is missing and the files are not restored `in_place`, all names are wanted. */
GArray *qfs_restore_points_find(QfsDeleted *top, gboolean in_place);
/* Returns the restore point whose qfs_trash_row_name is `id`, or NULL. */
const QfsRestorePoint *qfs_restore_points_lookup(const GArray *points, const char *id);
/* Returns the start of the run that has made all deletions, or NULL if there are several runs or none. */
const QfsRestorePoint *qfs_restore_points_only_run(const GArray *points);
/* Returns a new array that borrows the restore points to offer, oldest first. They are the starts of the three largest
 * and the two latest removals of wanted names, and the last lost directory, whose size is unknown. */
GPtrArray *qfs_restore_points_offer(const GArray *points);
