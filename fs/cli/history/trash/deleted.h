/* deleted.h - reads what the trash holds at and below a path, and selects the files to restore.
 *
 * The store keeps each entry under the number of its directory (storage/record/trash_entry.h). This
 * module arranges the entries by path, and merges all directories that have had the same path. The
 * replaced values of a hard-linked file appear under each of its names.
 *
 * An entry belongs to one lifetime of its directory, and appears only at the path where that directory
 * is or was deleted. It is restored into another directory only if that protects it as well.
 *
 * A selection goes back to one restore point (restore_points.h): each name gets its oldest entry that existed then. A file
 * that replaced another by a rename may have come later and displaced the wanted one. Its name then counts
 * as lost. Replaced values are no part of a selection.
 * A returning directory brings only the entries that were deleted in it.
 *
 * The losses of a name count as its deletions. A range (storage/record/trash_entry.h) appears as a loss
 * of the name under which it is stored.
 *
 * X-journal, X-wal and X-shm are sidecars if some version of X begins with SQLite's header. SQLite
 * applies whichever sidecars it finds, so one from another time damages the database. A sidecar is
 * therefore selected only together with the version of X to which it belongs, or if it is the named
 * path. It follows the deletion of its database, and not the moment, which could roll back a commit.
 *
 * Threading: call these functions from one thread. Loading and selecting block, and only loading fails.
 */
#pragma once

#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"
#include "storage/record/trash_entry.h"

/* The kinds of sidecars, in the order in which they return. */
typedef enum { QFS_SIDECAR_JOURNAL, QFS_SIDECAR_WAL, QFS_SIDECAR_SHM, QFS_SIDECARS } QfsSidecar;
extern const char *const qfs_sidecar_suffixes[QFS_SIDECARS];

/* A path with its current file and its deletions. */
typedef struct QfsDeleted QfsDeleted;
struct QfsDeleted {
  QfsDeleted *parent; /* NULL for the root of the store. */
  guint depth;        /* The number of its ancestors. */
  char *name;
  QfsRecord *live;    /* The current file, or NULL. */
  GPtrArray *entries; /* Its deleted files (QfsRecord), oldest first. Their `seq` is their UNTIL. */
  GPtrArray *replaced;    /* Its replaced values, likewise. */
  GPtrArray *losses;      /* Its deletions that have no entry, likewise. */
  gboolean was_directory; /* One of its entries is a directory. */
  gboolean is_undeleted;  /* This command has just made `live`, so its floor hides nothing. */
  QfsRecord *tombstone;   /* Its newest tombstone, or NULL. */
  /* The directory that will contain the selected entries below this path, or NULL for one that the
   * user has chosen. qfs_deleted_select sets it. */
  const QfsRecord *destination;
  const QfsRecord *chosen;            /* The entry that qfs_deleted_select has selected, or NULL. */
  GTree *children;                    /* Maps names to QfsDeleted. */
  QfsDeleted *sidecars[QFS_SIDECARS]; /* The siblings that are its sidecars, or NULL. */
  gboolean is_database;               /* Set only for the path that was loaded. */
  gboolean is_sidecar;                /* Never set for the path that was loaded. */
};

/* Each value includes the previous ones. The last adds the directories without deletions. */
typedef enum { QFS_LOAD_PATH, QFS_LOAD_SIDECARS, QFS_LOAD_TREE, QFS_LOAD_DIRECTORIES } QfsLoad;

/* Loads the path `history` with its ancestors, and returns the node of that path. A tree takes time
 * proportional to its current and deleted files. On failure, prints an error and returns NULL. */
QfsDeleted *qfs_deleted_load(const CliHistory *history, QfsLoad extent);
/* Frees the whole tree that `node` belongs to. */
void qfs_deleted_free(QfsDeleted *node);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsDeleted, qfs_deleted_free)
/* Returns a new array that borrows `top` and all nodes below it, sorted by path. */
GPtrArray *qfs_deleted_all(QfsDeleted *top);
/* Returns the allocated path of `node` below the mount point `root`. */
char *qfs_deleted_path(const QfsDeleted *node, const char *root);
/* Returns deleted file `n` of a node, where 1 is the newest, or NULL. */
const QfsRecord *qfs_deleted_entry(const QfsDeleted *node, guint n);
/* Like qfs_deleted_entry, but counts the replaced values too. */
const QfsRecord *qfs_deleted_version(const QfsDeleted *node, guint n);
/* Returns the last deletion of a node if that is a loss, and otherwise NULL. */
const QfsRecord *qfs_deleted_lost(const QfsDeleted *node);
/* Returns the allocated name of the directory in .quorumfs/at that has this entry of `node`. */
char *qfs_deleted_source(const QfsDeleted *node, const QfsRecord *entry);
/* Looks up an entry of `node`, or its current file. */
CliFile qfs_deleted_find(const CliStore *store, const QfsDeleted *node, const QfsRecord *version);
/* Returns TRUE if `entry` may have been made under another path, because the last change of `node` is not
 * known to be above the floors of its ancestors. A directory gets a floor when it moves to a used name. */
gboolean qfs_deleted_may_be_foreign(const QfsDeleted *node, const QfsRecord *entry);
/* Returns TRUE if the name is free, or a file has taken it from a deleted directory that had files. */
gboolean qfs_deleted_is_missing(const QfsDeleted *node);
/* Returns TRUE if node->entries[i] gave way to a later file by a rename. */
gboolean qfs_deleted_was_renamed_over(const QfsDeleted *node, guint i);
/* Returns from when node->entries[i] counts as existing, in nanoseconds since 1970. */
gint64 qfs_deleted_named_ns(const QfsDeleted *node, guint i);

/* A name in the tree that a selection puts together from entries of the trash. */
typedef struct {
  const QfsDeleted *origin;
  const QfsRecord *entry; /* NULL for a file that still exists. */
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
 * NULL selects all missing files. */
QfsRemoval qfs_deleted_select(QfsDeleted *top, const QfsRecord *first, gboolean in_place);
void qfs_removal_clear(QfsRemoval *removal);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsRemoval, qfs_removal_clear)

/* Appends an object to `entries` for each entry at and below `top`, for `undelete --list`. */
void cli_undelete_list(const CliHistory *history, QfsDeleted *top, json_t *entries);
/* Prints the `entries` from cli_undelete_list. Returns an exit status. */
int cli_undelete_show(json_t *entries);
