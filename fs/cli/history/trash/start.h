/* start.h - chooses the deletion that `undelete PATH` goes back to. select.h then selects the files.
 *
 * For a file, that is the version which --at names, or else its last deletion. For a directory, it is the
 * restore point (restore_points.h) which --at names, or else the start of the only run of deletions in the
 * tree. If there are several runs, the user must choose.
 *
 * Threading: one thread uses a tree. None of these functions blocks or fails.
 */
#pragma once

#include "fs/cli/history/trash/restore_points.h"

typedef struct {
  const char *at;    /* The qfs_trash_row_name that the user has given, or NULL. */
  gboolean all;      /* The files of all removals are wanted. This excludes `in_place`. */
  gboolean in_place; /* The files return to their own paths, and not into another directory. */
} QfsStartRequest;

typedef enum {
  QFS_START_AT_ROW,          /* The restore point is just before `first`. */
  QFS_START_ALL,             /* There is no restore point, and every missing file returns. */
  QFS_START_AMBIGUOUS,       /* The user must choose among the `offers`. */
  QFS_START_NOT_IN_TRASH,    /* The path is absent, and the trash lacks its last file. */
  QFS_START_NO_SUCH_ROW,     /* `at` names nothing at or below the path. */
  QFS_START_NOTHING_MISSING, /* The path exists, and nothing was deleted there. */
} QfsStartKind;

/* Its rows and nodes are borrowed from the tree. */
typedef struct {
  QfsStartKind kind;
  const QfsTrashRow *first; /* NULL unless the kind is QFS_START_AT_ROW. */
  GArray *points;    /* The QfsRestorePoints of a directory. NULL for a file, and with `all`. */
  GPtrArray *offers; /* Some of the `points` if the kind is QFS_START_AMBIGUOUS, or NULL. */
} QfsStart;

QfsStart qfs_start_choose(QfsDeleted *top, QfsStartRequest request);
void qfs_start_clear(QfsStart *start);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsStart, qfs_start_clear)
