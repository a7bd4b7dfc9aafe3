/* rollback.h - makes a live file or tree equal to its version in a source, which is a snapshot, a revision
 * of etcd or a selection from the trash. `restore` runs a whole rollback, and `undelete` one that only adds.
 *
 * A rollback is first planned, which changes nothing, and then applied in order with ordinary
 * system calls. It follows no symbolic links, replaces each file atomically, and leaves equal files
 * alone. Planning again after an interruption gives the remaining actions.
 *
 *   plan.c          compares the trees
 *   renames.c       recognizes the files that were renamed
 *   order.c         orders the actions
 *   trash_space.c   over etcd, checks that the trash can keep what they discard
 *   save.c          over etcd, copies what they will read
 *   apply.c         applies them
 *
 * A rollback never leaves less than it found:
 *
 * - A file is replaced or removed only after its data has returned to the path where it belongs.
 * - Removals come last, except for a file that is in the way of one of another type. Once an action has
 *   failed, nothing is removed but the sidecars of a database that is replaced.
 * - A file gets a temporary name only if renames form a cycle, other than a swap of two files, or while a
 *   database changes together with its sidecars.
 *
 * Other users may change the tree meanwhile, and gain nothing by it:
 *
 * - An action opens its directory and its file, and fails unless they are those that the plan saw or an
 *   earlier action created. It reads, links and sets attributes only through these descriptors.
 * - No intermediate state grants more than the state before or after the rollback.
 * - A directory is not opened to more users than before the rollback while it holds anything that the
 *   source lacks.
 *
 * A rollback that only adds changes no existing file, and no permissions of an existing directory. It
 * builds each missing tree in a private draft (copy_file.h), and continues after any failure.
 *
 * A live file is reused, by renaming it or changing its attributes, only if its content is unchanged,
 * it has one link, and it gains no other owner, set-ID bit or capability. Otherwise it is copied,
 * because a user may still have it open for writing. A hard-linked, symbolic or special file is renamed
 * only if its attributes are unchanged too, and it is left with no more names than it had.
 * An unchanged name of a hard-linked file stays, and the file's other names are linked to it again.
 *
 * No file is put into a directory that has replaced its own and grants more, because another user may
 * have it open. Such a directory is removed and created again, or fails the rollback if it lies above
 * the path. A directory whose permissions have widened is narrowed before a file returns to it.
 *
 * No value returns to users from whom a directory above the path hid it then, and no longer does.
 *
 * A key that has a deadline in either tree belongs to the program that renews it.
 * It is skipped unless it is the very path that is rolled back, and its directory then stays too. So
 * does a renamed file whose old path an expiring key has taken.
 *
 * An SQLite database gets the sidecars (deleted.h) that the source has for it, or is left alone. A
 * sidecar is added only together with its database, unless it is the very path that is rolled back.
 *
 * Errors: each function that returns an int returns 0 or an errno value.
 *
 * Threading: one thread uses a rollback. The functions block on file I/O. The number of open
 * descriptors does not depend on the tree.
 */
#pragma once

#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"
#include "fs/cli/history/trash/select.h"

#define QFS_HELD_MAX 10

typedef enum {
  QFS_ACTION_KEEP,   /* Does nothing, but may have to wait for other actions. */
  QFS_ACTION_ENTER,  /* Checks a directory, and makes it writable for the actions inside it. */
  QFS_ACTION_LEAVE,  /* Gives a directory its old attributes after those actions. */
  QFS_ACTION_PARK,   /* Moves a file out of the way, from `from` to the temporary name `key`. */
  QFS_ACTION_DROP,   /* Removes a parked file. */
  QFS_ACTION_ADD,    /* This and the following kinds are the changes that a user sees. */
  QFS_ACTION_CHANGE, /* Replaces or reuses a file. For a directory, it acts like QFS_ACTION_LEAVE. */
  QFS_ACTION_REMOVE,
  QFS_ACTION_RENAME,
  QFS_ACTION_KINDS,
} QfsActionKind;

typedef enum {
  QFS_ACTION_PLANNED,
  QFS_ACTION_WAITING, /* The actions that it needs are being put in order. */
  QFS_ACTION_ORDERED,
  QFS_ACTION_DONE,
} QfsActionState;

/* What the plan remembers of a file in one of the trees. All members are 0 if it is absent. */
typedef struct {
  guint64 ino;
  uid_t uid;
  guint64 file;  /* Identifies the file in both trees; 0 if it is unknown. */
  guint64 bytes; /* The size without holes. */
  struct timespec ctime;
  mode_t type;
  nlink_t links;
  gboolean is_linked;
} QfsActionFile;

/* A live directory that the plan saw or an action created. */
typedef struct {
  guint64 ino;
  uid_t uid;
  char *draft;                           /* Its path while it is in a draft, or NULL. */
  gboolean inherits_nothing, is_private; /* See QfsFileCopy. */
} QfsKnownDirectory;

/* All paths are relative to QfsRollback.live. */
typedef struct QfsAction QfsAction;
struct QfsAction {
  QfsActionKind kind;
  QfsActionState state;
  /* The result. It is ECANCELED if the action has not run, or if its draft was not published. A rollback
   * that only adds records a path that it cannot restore as a QFS_ACTION_KEEP with an error. */
  int error;
  guint index; /* Its position in QfsRollback.actions. */
  gboolean is_directory;
  gboolean reuses;      /* Set if the data is not copied. A directory then gets only its mtime. */
  gboolean moves_as_is; /* Set for a rename that must change no attribute. */
  gboolean is_spared;   /* Set if a live file stays although the source lacks it. */
  /* If the path or an ancestor has to be removed and added, the length of that path. Otherwise 0. */
  gsize contested;
  char *key;
  char *
      live_key; /* The path of `live` before the rollback, which differs below a renamed directory. */
  char *from; /* For a rename, the file's path just before it. NULL if a swap has moved the file. */
  QfsActionFile old, live;
  QfsActionFile made; /* The restored file, if it has further names. */
  gint64 deadline_ms; /* The deadline that the restored file gets, or 0. */

  /* The actions that must succeed before this one; each may be NULL. */
  QfsAction *parent;     /* Creates or renames the nearest ancestor that is not in place. */
  QfsAction *entry;      /* Enters the nearest ancestor that exists. */
  QfsAction *blocker;    /* Removes what is in the way at this path. */
  QfsAction *rename_out; /* Takes the live file at this path to where it belongs, or parks it. */
  QfsAction *parking;    /* Has parked the file that this action renames. */
  QfsAction
      *link_source; /* Keeps an unchanged name of the file, which this action only links to. */
  /* For the last action of a directory, the first of its actions. Ordering a removal advances it. */
  guint next_entry;
  guint sidecars; /* The number of sidecars. Their actions follow this one, which applies them. */
  gboolean is_sidecar; /* It stays ECANCELED unless the action of its database succeeds. */

  /* If several files of one database change in a tree, their actions form a list, which succeeds or fails as
   * a whole. `leader` is its first action, which applies them all. Both are NULL for any other action. */
  QfsAction *leader, *follower;
  /* For the first sidecar that changes next to a database which does not, the path of that database. */
  char *database;

  /* For a QFS_ACTION_ENTER: it has taken permissions away, and the directory had all those of the source. */
  gboolean has_narrowed, was_as_open;
  QfsActionFile
      borrowed;    /* The directory, if it has taken over one that is public in both states. */
  GPtrArray *held; /* With QFS_EHOLDS, up to QFS_HELD_MAX of the paths that are the reason. */

  const QfsAction *rename_source; /* For a rename, the action at whose path the file is found. */
};

typedef struct {
  /* The caller sets these members, which are borrowed, and zeroes the rest. */
  int old, live; /* The top directories of the source and of the destination. */
  /* NULL, or the QfsRestoreNodes to restore. `old` is then the root of the store, and `trash` is its
   * .quorumfs/at. */
  const GPtrArray *nodes;
  int trash;
  /* The ID of the snapshot `old`, or 0. With it, the plan of a large tree asks the daemon of `history`
   * which names have changed. */
  guint64 snapshot;
  const CliHistory *history; /* May be NULL if the rollback only adds. */
  gboolean only_adds;
  gboolean
      ignores_deadlines; /* Set to copy keys that expire as ordinary files. Needs `only_adds`. */
  gint64 skew_ms;        /* By how much the wall clock is ahead of the store's clock. */

  GHashTable *entries;     /* Maps the path of each of the `nodes` to that node. */
  GHashTable *directories; /* Maps the paths that the actions use to QfsKnownDirectory. */
  GPtrArray *actions;      /* The QfsActions, in the order of their paths. */
  GPtrArray *order;        /* The same actions, in the order in which they must be applied. */
  GPtrArray *skipped;      /* The paths of the keys that are left alone because they expire. */
  GPtrArray *kept; /* The paths of the files that stay because they cannot return to their own. */
  GPtrArray *
      blocked; /* The paths at which an expiring key keeps a file of another type from returning. */
  char *failed_key;   /* The file at which planning or saving failed. */
  GHashTable *copies; /* Maps an `old.ino` to the action of the file's first restored name. */
  /* After qfs_rollback_save, these map paths to the QfsSavedFiles that replace `old` and the backup. */
  GHashTable *saved_old, *saved_live;
  int spool; /* Holds their data. */
} QfsRollback;

/* Plans the rollback of `key`, including its missing parents. Fails with EXDEV if another file
 * system is mounted in the tree, with QFS_EEXPOSED, QFS_EEXPIRING or QFS_EFOREIGN, with ESTALE if
 * the snapshot is deleted meanwhile, and with ETIME if `key` itself had a deadline that has passed.
 * If the rollback only adds, all errors but ESTALE go to actions instead. Memory grows with the
 * number of actions and of hard links. */
int qfs_rollback_plan(QfsRollback *rollback, const char *key);
/* Fills in rollback->order. This is the last part of qfs_rollback_plan. */
void qfs_rollback_order(QfsRollback *rollback);
/* Appends an action for `key` whose other members are zero, and returns it borrowed. */
QfsAction *qfs_rollback_add_action(QfsRollback *rollback, QfsActionKind kind, const char *key,
                                   const char *live_key);

/* Returns TRUE if the action copies the data of its `old` file, should that have any. */
gboolean qfs_action_copies_data(const QfsAction *action);

/* The space that a rollback takes, in bytes of one replica. */
typedef struct {
  guint64 written; /* All data that is copied. */
  guint64 growth; /* The most by which the current files exceed their present size at any action. */
} QfsRollbackSpace;
QfsRollbackSpace qfs_rollback_space(const QfsRollback *rollback);

/* Looks up the version that `key` is rolled back to. Its error is ENOENT only if
 * the snapshot still existed after the lookup. */
CliFile qfs_rollback_find_old(const QfsRollback *rollback, const char *key);
/* Records that the actions expect the directory `live` at `key`, and returns the record, borrowed. */
QfsKnownDirectory *qfs_rollback_know(QfsRollback *rollback, const char *key, const CliFile *live);
/* Returns TRUE if `live` may take the place of `old`, provided that their contents are equal. */
gboolean qfs_rollback_may_reuse(const CliFile *old, const CliFile *live);

/* Copies all that the actions will read from the revisions `old` and `backup`, which etcd may compact at any
 * time. `backup` must be later than the plan. Changes nothing in the store. Fails with ESTALE if it comes too
 * late. If the temporary file is the cause of a failure, `failed_key` stays NULL. */
int qfs_rollback_save(QfsRollback *rollback, int backup);
/* For a dry run: reads the data that qfs_rollback_save would copy from `old`, and keeps none of it. Fails with
 * ESTALE if some is gone. Every failure sets `failed_key`. */
int qfs_rollback_check_data(QfsRollback *rollback);
/* Looks `key` up in `saved_old` or `saved_live`. */
CliFile qfs_rollback_find_saved(GHashTable *files, const char *key);

/* Applies the actions, and sets their errors. An action is then QFS_ACTION_DONE if its error is 0 or QFS_EOWNER.
 * `backup` is the root directory of a snapshot taken before, or -1 if the rollback only adds or has been
 * saved.
 * An action fails with EAGAIN if another program has replaced its file or directory, or if it would discard
 * a version that `backup` lacks, and with ETIME if the key has got a deadline meanwhile. If a draft can be
 * neither published nor removed, the `from` of its QFS_ACTION_LEAVE is its path.
 *
 * Shows the progress, sets the umask to 0, and stops early at a signal (cli_stop_at_signals). */
void qfs_rollback_apply(QfsRollback *rollback, int backup);
/* Frees the plan. */
void qfs_rollback_clear(QfsRollback *rollback);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsRollback, qfs_rollback_clear)
