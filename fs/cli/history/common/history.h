/* history.h - what the commands snapshot, log, diff, restore and undelete share: finding a path and its
 * store, opening snapshots, and reporting errors.
 *
 * Errors: a function that returns an exit status has printed its error.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/client/descriptor.h"
#include "fs/cli/common/store_choice.h"
#include "fs/cli/history/common/errors.h"
#include "fs/util/json_text.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>

#define CLI_OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_CLOEXEC)
#define CLI_HELP_WHEN                                                                              \
  "WHEN is the name of a snapshot, an age such as 2h, or a time such as 10:30 or\n"                \
  "2026-12-18T10:00:00Z, which selects the last snapshot by then; restore and get\n"               \
  "ask if it may miss a change. Over etcd: an age, a time or a revision like r1234.\n"
#define CLI_HELP_VERSION                                                                           \
  "WHEN may also be a name from 'quorumfs log PATH', or 'previous' for the content\n"              \
  "before the last change.\n"

/* The maximum depth of a tree, and the maximum length of a path in it. They bound the stack and the
 * memory of a walk. */
#define CLI_DEPTH_MAX 4096
#define CLI_KEY_BYTES_MAX (256 << 10)

/* What a command does to the path, which decides the commands that it offers. */
typedef enum { CLI_ONLY_READS, CLI_ADDS_FILES, CLI_REPLACES_FILES } CliEffect;

/* A path in a store that keeps history. The caller sets the first group of members, and zeroes the rest. */
typedef struct {
  const char *command; /* The prefix of error messages. */
  CliEffect effect;
  const char *into; /* The directory of --into, which offered commands repeat, or NULL. */
  gint64 began_us;  /* The wall-clock time from which an age counts, or 0 for the present. */
  /* For `get` of several paths: their keys, which count instead of `key`, and the quoted arguments that
   * offered commands have instead of `path`. Otherwise NULL. */
  char **keys;
  const char *operands;

  char *path; /* The path as the user gave it. */
  CliStore *store;
  const char *root;      /* The path of the mount point, which belongs to `store`. */
  gboolean is_multihost; /* The store is in etcd, and has a trash but no snapshots. */
  char *key;             /* The path relative to the mount point. */
  CliStoreInfo *info;    /* As of when the path was found, or a time was last resolved. */
  gint64 skew_ms;        /* By how much the wall clock is ahead of the store's clock. */
  gint64 now_s;          /* `began_us` by the store's clock. */
} CliHistory;

/* Frees the members of `history`. */
void cli_history_clear(CliHistory *history);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliHistory, cli_history_clear)
/* Finds the store of `path`, which need not exist, and checks that this user may read its
 * history. `flags` is 0 or CLI_PATH_CHANGES. Returns an exit status. */
int cli_history_find(CliHistory *history, const char *path, CliPathFlags flags);
/* Like cli_history_find, for the whole store that cli_choose_mount selects for `path`. */
int cli_history_find_store(CliHistory *history, const char *path, CliAccess access);
/* Fails with advice unless the store keeps snapshots. Returns an exit status. */
int cli_history_require_snapshots(const CliHistory *history);
/* Prints the errno value `error` for the file `what`, and returns CLI_FAILED. */
int cli_history_fail(const CliHistory *history, const char *what, int error);
/* Likewise for a file in a snapshot or a revision, whose ESTALE has other causes than that of the trash. */
int cli_history_fail_reading(const CliHistory *history, const char *what, int error);
/* Reports that the version of the path in `when` (NULL for the trash) had a deadline that has passed,
 * and returns CLI_FAILED. */
int cli_history_fail_expired(const CliHistory *history, const char *when);
/* Appends the line that reports `count` skipped keys with deadlines, unless `count` is 0. */
void cli_history_append_expiring(GString *text, guint count);
/* Returns the result of cli_job_measure_history. On failure, prints an error and returns NULL. */
CliStoreInfo *cli_history_measure(const CliHistory *history);
/* Returns the allocated path of `key` below `root`, quoted for a shell. That of a directory ends in '/'. */
char *cli_path_word(const char *root, const char *key, gboolean is_directory);
/* Sets the member "size" of `object`, which is null if `size` is negative. */
void cli_set_size(json_t *object, gint64 size);
/* Creates the named snapshot `name`, or deletes it. Returns 0 or an errno value. */
int cli_history_change_snapshot(const CliHistory *history, const char *name, gboolean deletes);
/* Returns TRUE if a snapshot is named `name`. Otherwise sets errno. */
gboolean cli_history_has_snapshot(const CliHistory *history, const char *name);

/* Opens the root directory of the snapshot `when`, which then does not expire, or of the live tree
 * if `when` is NULL. On failure, returns -1 and sets errno. */
int cli_history_open(const CliHistory *history, const char *when);
/* Returns 0 if the snapshot that cli_history_open has opened as `top` still exists, ESTALE if it was
 * deleted, even if another one has taken its name, or another errno value. A name is known to be absent
 * from a snapshot only if this succeeds after the lookup or listing. */
int cli_history_check(int top);
/* Opens the parent directory of `key` below the directory `top` with O_PATH, as cli_open_below does.
 * On failure, returns -1 and sets errno, which is ENOENT if the parent is not a directory. If `top`
 * is -1, returns -1 and leaves errno unchanged. */
int cli_open_parent(int top, const char *key);
/* Returns a new sorted array of the names in the directory `dir`. On failure, returns NULL and sets
 * errno. */
GPtrArray *cli_list_names(int dir);
/* Returns TRUE if a walk must not enter the directory `key`, because it would exceed CLI_DEPTH_MAX or
 * CLI_KEY_BYTES_MAX. */
gboolean cli_is_too_deep(const char *key);
/* Returns the last component of `key`, or "." for the root. */
const char *cli_name_of(const char *key);

/* Becomes nonzero when a signal arrives after cli_stop_at_signals. */
extern volatile sig_atomic_t cli_stopped_by;
/* Catches the signals that end a command, so that it can stop without leaving temporary names. */
void cli_stop_at_signals(void);
