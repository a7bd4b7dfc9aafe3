/* diff.h - finds the differences between two states of a store.
 *
 * The daemon reports the names that may have changed, and only those are read. A file is identified
 * by its number, so a rename is one change, even of a directory. A file that another one has
 * replaced, as editors and `restore` do, is compared with it. The times of directories are ignored.
 *
 * Threading: call from the main thread only. The function blocks on the mount.
 */
#pragma once

#include "fs/cli/history/common/history.h"

typedef struct {
  guint64 id; /* The ID of a snapshot or the number of a revision, or 0 for the current state. */
  int root;   /* A descriptor of its root directory. */
} QfsDiffState;

/* The changes of one path sort in this order. */
typedef enum {
  QFS_DIFF_REMOVED,
  QFS_DIFF_RENAMED,
  QFS_DIFF_ADDED,
  QFS_DIFF_CHANGED,
  QFS_DIFF_ATTRIBUTES,
  QFS_DIFF_KINDS
} QfsDiffKind;

typedef struct {
  QfsDiffKind kind;
  char *from, *to; /* The paths below the mount point in the two states; NULL where it is absent. */
  gboolean is_directory;
  gint64 born_ns; /* The birth time of the file at `to`, or 0. */
} QfsDiffChange;

/* Returns a new array of the QfsDiffChanges that concern the history's keys, sorted by path. The states
 * may be in any order. If something cannot be compared, prints an error, continues with the rest,
 * and sets *out_status to CLI_FAILED. Otherwise sets it to CLI_OK. */
GArray *qfs_diff(const CliHistory *history, QfsDiffState from, QfsDiffState to, int *out_status);

/* The names at or below which something may have changed between two states. */
typedef struct QfsTouched QfsTouched;
/* Returns NULL, and prints nothing, if those names are not known. Unless `few` is 0, it also does so
 * if more keys than that have changed, or if finding them would take long. */
QfsTouched *qfs_diff_touched(const CliHistory *history, QfsDiffState from, QfsDiffState to,
                             guint few);
void qfs_touched_free(QfsTouched *touched);
/* Returns a new list of the borrowed names in the directory with the paths `from` and `to` in the two
 * states. If those are different directories, clears *out_is_known, because any name may differ. */
GList *qfs_touched_names(const QfsTouched *touched, const char *from, const char *to,
                         gboolean *out_is_known);
