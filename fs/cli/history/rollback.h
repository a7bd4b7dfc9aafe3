/* rollback.h - makes a live file or tree equal to its version in a snapshot.
 *
 * A rollback is first planned, which changes nothing, and then applied step by step with ordinary
 * system calls. It follows no symbolic links, replaces each file atomically, and leaves equal files
 * alone. Planning again after an interruption gives the remaining steps.
 *
 * Errors: each function that returns an int returns 0 or an errno value.
 *
 * Threading: one thread uses a rollback. The functions block on file I/O.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

typedef enum {
  QFS_STEP_KEEP,   /* Leaves a hard link as it is. */
  QFS_STEP_ENTER,  /* Makes a directory writable for the steps inside it. */
  QFS_STEP_LEAVE,  /* Gives a directory its old attributes after those steps. */
  QFS_STEP_ADD,    /* This and the following kinds are the changes that a user sees. */
  QFS_STEP_CHANGE, /* Replaces a file. For a directory, it acts like QFS_STEP_LEAVE. */
  QFS_STEP_REMOVE,
  QFS_STEP_KINDS,
} QfsStepKind;

typedef struct {
  QfsStepKind kind;
  gboolean is_directory;
  char *key; /* The path relative to the mount point. */
  /* For a file with hard links in either tree, its inode numbers. Otherwise 0. */
  guint64 old_ino, live_ino;
} QfsStep;

/* The caller sets the descriptors, which are borrowed, and zeroes the rest. */
typedef struct {
  int old, live;      /* The root directories of the snapshot and of the mount. */
  GArray *steps;      /* The plan, as QfsSteps in the order in which they must be applied. */
  char *failed_key;   /* The file at which planning failed. */
  GHashTable *copies; /* Maps an `old_ino` to the key of the file's first restored name. */
} QfsRollback;

/* Plans the rollback of `key`, including its missing parents. Fails with EXDEV if another file
 * system is mounted in the tree. Memory grows with the number of changes and of hard links. */
int qfs_rollback_plan(QfsRollback *rollback, const char *key);
/* Applies one step. `backup` is the root directory of a snapshot taken before the first step. Fails
 * with EAGAIN if the step would discard a version that this snapshot lacks. The umask must be 0. */
int qfs_rollback_apply(QfsRollback *rollback, const QfsStep *step, int backup);
/* Frees the plan. */
void qfs_rollback_clear(QfsRollback *rollback);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsRollback, qfs_rollback_clear)

G_END_DECLS
