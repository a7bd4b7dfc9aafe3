/* select.h - selects the entries of the trash that return together.
 *
 * A selection goes back to one *restore point*, the time just before a deletion that start.h chooses.
 *
 * 1. If that deletion is a version of the named path itself, the path gets this version.
 * 2. Any other name gets its oldest entry that existed at the restore point. A returning directory brings
 *    only the entries that were deleted in it. Replaced values are not considered.
 * 3. A name is reported as lost if a loss may stand for the file that it had then. It is also reported, and
 *    gets nothing, if its entry may have taken the name later, by a rename over a file that is gone.
 * 4. An entry is left out if it would be protected less than it was (exposure.c).
 * 5. A sidecar follows its database instead of the restore point (sidecars.c).
 *
 * `undelete --all` has no restore point. Instead of rules 1 and 2, each missing name gets its last entry.
 *
 * Threading: one thread uses a tree. None of these functions blocks or fails.
 */
#pragma once

#include "fs/cli/history/trash/deleted.h"

/* A name in the tree that a selection puts together from entries of the trash. */
typedef struct {
  const QfsDeleted *origin;
  const QfsTrashRow *entry; /* NULL for a file that still exists. */
  /* The directory in .quorumfs/at that has the file, or NULL for a file that still exists. */
  char *source;
  guint64 link;        /* Names with the same nonzero value were hard links to one file. */
  guint64 ino;         /* The inode number that the source must have, or 0 for any. */
  GPtrArray *children; /* The QfsRestoreNodes in a directory. */
  /* If the file is an SQLite database, the QfsRestoreNodes of its journal and log, and otherwise NULL.
   * The database would be damaged without them, so it is restored only if they are. */
  GPtrArray *sidecars;
} QfsRestoreNode;

typedef struct {
  GPtrArray *nodes;     /* The QfsRestoreNodes, which point into the QfsDeleted tree. */
  GPtrArray *lost;      /* The QfsDeleted of this removal that the trash could not keep. */
  GPtrArray *uncertain; /* The sidecars (QfsDeleted) whose right version may not be selected. */
  GPtrArray *exposed;   /* The QfsDeleted that are left out because they would be protected less. */
  GPtrArray *withheld;  /* The QfsRestoreNodes of the missing sidecars that must not return. */
  GHashTable *sidecars; /* The set of the QfsDeleted that are selected as sidecars. */
  /* A selected name or an ancestor may have had another file, which was renamed or lost. */
  gboolean may_be_outdated;
} QfsRemoval;

/* Selects what existed at and below `top` just before the entry or loss `first`. The result starts at the
 * root of the store if it is restored `in_place`, and otherwise at `top`. In the latter case, a `first` of
 * NULL selects all missing files. `first` may be a replaced value only if it is one of `top`. */
QfsRemoval qfs_deleted_select(QfsDeleted *top, const QfsTrashRow *first, gboolean in_place);
void qfs_removal_clear(QfsRemoval *removal);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsRemoval, qfs_removal_clear)
