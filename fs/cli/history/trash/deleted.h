/* deleted.h - the rows of the trash (row.h), arranged as a tree of paths.
 *
 * The store keeps each row under the number of its directory. This tree merges all directories that have
 * had the same path. An entry still belongs to one of them, its *home*, and appears only at the path where
 * that directory is or was deleted. The replaced values of a hard-linked file appear under each of its
 * names. A range appears as a loss of the name under which it is stored.
 *
 * Threading: one thread uses a tree. None of these functions blocks or fails.
 */
#pragma once

#include "fs/cli/history/trash/row.h"

/* X-journal, X-wal and X-shm are the *sidecars* of X if some version of X begins with SQLite's header.
 * They return in this order. */
typedef enum { QFS_SIDECAR_JOURNAL, QFS_SIDECAR_WAL, QFS_SIDECAR_SHM, QFS_SIDECARS } QfsSidecar;
extern const char *const qfs_sidecar_suffixes[QFS_SIDECARS];

/* A path with its current file and its rows. */
typedef struct QfsDeleted QfsDeleted;
struct QfsDeleted {
  QfsDeleted *parent; /* NULL for the root of the store. */
  guint depth;        /* The number of its ancestors. */
  char *name;
  GTree *children;      /* Maps names to QfsDeleted. */
  QfsRecord *live;      /* The current file, or NULL. */
  QfsRecord *tombstone; /* Its newest tombstone, or NULL. */

  /* Its QfsTrashRows, each array oldest first. */
  GPtrArray *entries;     /* The files that were deleted or renamed over. */
  GPtrArray *replaced;    /* The replaced values. */
  GPtrArray *losses;      /* The losses, including ranges. */
  gboolean was_directory; /* One of its entries is a directory. */

  QfsDeleted *sidecars[QFS_SIDECARS]; /* The siblings that are its sidecars, or NULL. */
  gboolean is_database;               /* Set only for the path that was loaded. */
  gboolean is_sidecar;                /* Never set for the path that was loaded. */
  gboolean is_undeleted; /* This command has just made `live`, so its floor hides nothing. */

  /* qfs_deleted_select sets these members. */
  const QfsTrashRow *chosen; /* The entry that returns to this path, or NULL. */
  /* The directory that will contain the selected entries below this path, or NULL for one that the
   * user has chosen. */
  const QfsRecord *destination;
};

/* ---- Building and walking the tree ---- */

/* Returns a new tree that has only the root directory of the store. */
QfsDeleted *qfs_deleted_new(void);
/* Frees the whole tree that `node` belongs to. */
void qfs_deleted_free(QfsDeleted *node);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsDeleted, qfs_deleted_free)
/* Returns the child `name` of `parent`, and adds it if necessary. */
QfsDeleted *qfs_deleted_child(QfsDeleted *parent, const char *name);
/* Gives `row` to the child `name`, or frees it if `parent` is not its home. `parent` must have all its own
 * rows and its current file already. */
void qfs_deleted_add_row(QfsDeleted *parent, const char *name, QfsTrashRow *row);
/* Returns a new array that borrows `top` and all nodes below it, sorted by path. */
GPtrArray *qfs_deleted_all(QfsDeleted *top);
/* Returns the allocated path of `node` below the mount point `root`. */
char *qfs_deleted_path(const QfsDeleted *node, const char *root);

/* ---- The rows of one name ---- */

/* Returns deleted file `n` of a node, where 1 is the newest, or NULL. */
const QfsTrashRow *qfs_deleted_entry(const QfsDeleted *node, guint n);
/* Like qfs_deleted_entry, but counts the replaced values too. */
const QfsTrashRow *qfs_deleted_version(const QfsDeleted *node, guint n);
/* Returns the deleted file or replaced value whose qfs_trash_row_name is `name`, or NULL. */
const QfsTrashRow *qfs_deleted_version_named(const QfsDeleted *node, const char *name);
/* Returns the last deletion of a node if that is a loss, and otherwise NULL. */
const QfsTrashRow *qfs_deleted_lost(const QfsDeleted *node);

typedef struct {
  const QfsRecord *directory; /* NULL if it has another path now, or has left the trash. */
  const QfsTrashRow *entry;   /* Its own entry, or NULL if it is the current directory. */
} QfsHome;
/* Returns the directory at the path `parent` in which `row` was deleted. */
QfsHome qfs_deleted_home(const QfsDeleted *parent, const QfsTrashRow *row);

/* Returns TRUE if the current file is a directory. */
gboolean qfs_deleted_has_live_directory(const QfsDeleted *node);
/* Returns TRUE if the name is free, or a file has taken it from a deleted directory that had files. */
gboolean qfs_deleted_is_missing(const QfsDeleted *node);
/* Returns TRUE if node->entries[i] gave way to a later file by a rename. */
gboolean qfs_deleted_was_renamed_over(const QfsDeleted *node, guint i);
/* Returns from when node->entries[i] counts as having its name, in nanoseconds since 1970. */
gint64 qfs_deleted_named_ns(const QfsDeleted *node, guint i);
/* Returns TRUE if `entry` may have been made under another path, because the last change of `node` is not
 * known to be above the floors of its ancestors. A directory gets a floor when it moves to a used name. */
gboolean qfs_deleted_may_be_foreign(const QfsDeleted *node, const QfsTrashRow *entry);
