/* watched_path.h - keeps track of where the path of `quorumfs watch` leads while the symbolic links
 * on its way are switched.
 *
 * A switch inside the store has an event, after which the caller resolves the path again. A link
 * outside the store has none, so it is polled.
 *
 * Threading: call these functions from the main thread. They block on the file systems along the
 * path, but keep no descriptor open, so the store can be unmounted.
 */
#pragma once

#include "fs/cli/client/path.h"

/* The interval at which the caller should call cli_watched_path_poll, in microseconds. */
#define CLI_WATCHED_PATH_POLL_US G_USEC_PER_SEC

typedef struct {
  char *given;      /* The path as the user wrote it, made absolute. */
  char *top;        /* The mount point, with a trailing slash. */
  char *key;        /* Where the path leads, relative to the mount point; "" for the whole store. */
  GPtrArray *links; /* The keys of the store's symbolic links on the way. */
  GHashTable *outside_links; /* The targets of the other links on the way, by absolute path. */
  gboolean has_missed_switch;
  /* The key of the last link that has vanished from the way, or NULL. The path is resolved in the
   * present, so the event that deleted the link may be still to come. */
  char *former_link;
} CliWatchedPath;

/* Starts to track `given`, for which cli_find has returned `found`. */
CliWatchedPath *cli_watched_path_new(const char *given, const CliPath *found);
void cli_watched_path_free(CliWatchedPath *path); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliWatchedPath, cli_watched_path_free)

/* Waits until the kernel has finished the system call that has changed `key`, which may be NULL. An
 * event precedes the daemon's reply, so until then the kernel may resolve the name as before. */
void cli_watched_path_await(const CliWatchedPath *path, const char *key);
/* Returns TRUE if `key`, which an event has just reported as a new name, is where the path leads or
 * was a link on its way, and is now a regular file. Events do not give the type, so if the path's
 * target has disappeared again, it is assumed to have been a file. */
gboolean cli_watched_path_is_file_at(const CliWatchedPath *path, const char *key);
/* Resolves the path again. A lookup that fails temporarily changes nothing. Prints an error and
 * returns FALSE if the path no longer leads into the store, or depends on a directory whose changes
 * the caller may not see. */
gboolean cli_watched_path_resolve(CliWatchedPath *path);
/* Follows the links outside the store, and sets *out_switched if one of them has changed since the
 * last call. Fails as cli_watched_path_resolve does. */
gboolean cli_watched_path_poll(CliWatchedPath *path, gboolean *out_switched);
