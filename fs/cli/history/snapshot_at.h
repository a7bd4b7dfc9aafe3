/* snapshot_at.h - decides whether the last snapshot before a time shows a path as it was at that time.
 *
 * Suppose that the snapshots of 10:00 and 11:00 are kept, and that a user asks for 10:30. The first one
 * is right if the store did not change until then, if the path is the same in both, or if the trash and
 * the birth times show that each difference arose after 10:30. Otherwise the user must choose.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/history/history.h"

/* Like cli_history_resolve, but includes qfs_snapshot_at_check. */
int qfs_snapshot_at_resolve(const CliHistory *history, char **when);
/* Fails and offers the nearest snapshots if `snapshot`, to which the time `given` has resolved, may not
 * show the path as it was then. An age counts from `now_us`. Returns an exit status. */
int qfs_snapshot_at_check(const CliHistory *history, const char *given, const char *snapshot,
                          gint64 now_us);
