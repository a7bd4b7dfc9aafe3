/* watching.h - follows the changes of a path, for `watch` and `sync`.
 *
 * While nothing changes, a watch holds only the store's events open and sends no request.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "cluster/settings.h"
#include "fs/control/events.h"

/* The values of --batch and --debounce. */
#define CLI_WATCH_QUIET_RANGE (&(const QfsRange){QFS_UNIT_MILLISECONDS, 1, 24 * 3600 * 1000})

/* Handles a batch of changes to the absolute `path`. If it returns FALSE, it has printed an error, and is called
 * again later. */
typedef gboolean (*CliWatchAction)(const char *path, gpointer data);

typedef struct {
  const char *path;
  char **excluded;     /* The patterns of --exclude, or NULL. */
  const char *command; /* The shell command of --exec, or NULL to print the changes. */
  /* If not NULL, this replaces the command of a batch. New attributes of a directory above the path then start a
   * batch too. */
  CliWatchAction on_batch;
  gpointer data;
  gboolean debounces, batches; /* At most one is set. */
  guint64 quiet_ms;            /* The duration of that option. */
  gboolean resumes;            /* Lines start with their token, and a gap is an error. */
  gboolean prints_first_token;
  QfsEventsPosition position; /* Where to resume, or {0} for the present. */
  guint64 count;              /* The number of changes or batches after which the watch ends. */
} CliWatchOptions;

/* Watches until the count is reached, the store is unmounted, or an error has been printed. Returns the exit
 * status. */
int cli_watch_run(const CliWatchOptions *options);
/* Returns FALSE if `token` is not one that a watch prints. */
gboolean cli_watch_parse_token(const char *token, QfsEventsPosition *out);
/* Keeps the signal with which `umount` ends a watch pending until cli_watch_run is idle. */
void cli_watch_defer_unmount_signal(void);
