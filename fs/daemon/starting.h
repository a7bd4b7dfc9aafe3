/* starting.h - passes the progress of a slow start to `quorumfs status`, which cannot ask a daemon
 * that has not mounted its store yet.
 *
 * The daemon keeps a locked file below /run/quorumfs or the user's runtime directory, so only the
 * same user in the same mount namespace finds it. The file of a killed daemon has no lock, and is
 * ignored.
 *
 * Errors: none are reported. Without the file, `status` says that the store is not mounted.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include <glib.h>

/* Publishes or replaces the line that describes this process's start on `mountpoint`. */
void qfs_starting_publish(const char *mountpoint, const char *line);
/* Removes the published line, if there is one. */
void qfs_starting_withdraw(void);
/* Returns the newly allocated line of a daemon that is starting on the resolved path `mountpoint`,
 * or on any path if that is NULL. Returns NULL if there is no such daemon. */
char *qfs_starting_find(const char *mountpoint);
