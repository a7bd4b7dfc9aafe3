/* history.h - what the commands snapshot, log, diff, restore and undelete share: finding a path in the
 * snapshots of its store, and the meaning of WHEN.
 *
 * Errors: a function that returns an exit status has printed its error.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/cli.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>

G_BEGIN_DECLS

#define CLI_OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_CLOEXEC)
#define CLI_HELP_WHEN                                                                              \
  "WHEN is the name of a snapshot, an age such as 2h, or a time such as 10:30 or\n"                \
  "2026-12-18T10:00:00Z. An age or time means the last snapshot taken by then.\n"

/* A file descriptor that g_auto closes, or -1. Closing it preserves errno. */
typedef int CliFd;
void cli_fd_close(CliFd fd);
G_DEFINE_AUTO_CLEANUP_FREE_FUNC(CliFd, cli_fd_close, -1)

/* A path in a store that keeps history. The caller sets `command` and zeroes the rest. */
typedef struct {
  const char *command; /* The prefix of error messages. */
  char *path;          /* The path as the user gave it. */
  char *root, *key;    /* The mount point, and the path relative to it. */
} CliHistory;

/* Frees the strings of `history`. */
void cli_history_clear(CliHistory *history);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliHistory, cli_history_clear)
/* Finds the store of `path`, which need not exist, and checks that it has snapshots which this user
 * may read. Returns an exit status. */
int cli_history_find(CliHistory *history, const char *path);
/* Prints the errno value `error` for the file `what`, and returns CLI_FAILED. */
int cli_history_fail(const CliHistory *history, const char *what, int error);
/* Reads status.json into `parser`, which owns the result. On failure, prints an error and returns NULL. */
JsonObject *cli_history_status(const CliHistory *history, JsonParser *parser);
/* Replaces *when, an allocated WHEN from the command line, with the name or exact time of the
 * snapshot that it means now. Returns an exit status. */
int cli_history_resolve(const CliHistory *history, char **when);
/* Returns the name or time that selects `snapshot`, an element of "snapshots" in status.json. */
const char *cli_history_when(JsonObject *snapshot);
/* Returns the allocated path of the directory of the named snapshot `name`. */
char *cli_history_snapshot_path(const CliHistory *history, const char *name);

/* Opens the root directory of the snapshot `when`, which then does not expire. On failure, returns
 * -1 and sets errno. */
int cli_history_open(const CliHistory *history, const char *when);
/* Opens the parent directory of `key` below the directory `top` without following symbolic links.
 * On failure, returns -1 and sets errno. If `top` is -1, returns -1 and leaves errno unchanged. */
int cli_open_parent(int top, const char *key);
/* Returns the last component of `key`, or "." for the root. */
const char *cli_name_of(const char *key);

/* Becomes nonzero when a signal arrives after cli_stop_at_signals. */
extern volatile sig_atomic_t cli_stopped_by;
/* Catches the signals that end a command, so that it can stop without leaving temporary names. */
void cli_stop_at_signals(void);

G_END_DECLS
