/* probe.h - finds the mount of a path, and tells whether its daemon responds, without blocking on it.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/daemon/mountpoint.h"

typedef enum {
  CLI_PROBE_OK,
  CLI_PROBE_ERROR /* The file system returns an error. */,
  CLI_PROBE_TIMEOUT /* The file system did not respond within 2.5 s. */
} CliProbeResult;
/* Probes whether the file system at `path` responds. Blocks for at most 2.5 s, even if its
 * daemon hangs. */
CliProbeResult cli_probe(const char *path);
/* Like cli_probe, but waits for `wait_ms`. */
CliProbeResult cli_probe_for(const char *path, int wait_ms);
/* Returns the quorumfs mount that contains `path`, or NULL if there is none. Only the text of
 * the path is compared with the mount table, so no daemon is contacted. The caller frees the
 * result. */
QfsMount *cli_mount_of(const char *path);
/* Fails if the daemon that serves `path` is suspended (by SIGSTOP, for example) and stays suspended for
 * 2.5 s. No request is sent to the daemon, so a daemon that is merely slow passes this check. */
gboolean cli_probe_check_running(const char *path, GError **error);
/* Fails if the daemon that serves `path` does not respond within 2.5 s. The error names the daemon's
 * process, and explains how to kill it. */
gboolean cli_probe_check_responsive(const char *path, GError **error);
/* Returns the newly allocated absolute form of `path` if it is the mount point of a store, and
 * otherwise NULL. Follows no symbolic links, and contacts no daemon. */
char *cli_as_mountpoint(const char *path);
/* Returns a mount point that a message can use as an example: $QUORUMFS, or else one of the user's
 * own. Returns NULL if there is none. Contacts no daemon. The caller frees the result. */
char *cli_example_mount(void);
