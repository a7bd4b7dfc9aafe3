/* revision.h - the revisions of a store in etcd, which take the place of snapshots in `diff` and `restore`.
 *
 * A revision is named rNUMBER, and cli_history_open opens it. Unlike a snapshot, it cannot be held, so etcd
 * may compact it at any time.
 *
 * Errors: a function that returns an exit status has printed its error.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/history/history.h"

/* Returns the number of the revision that `when` names, or 0 if it is no such name. */
guint64 qfs_revision_number(const char *when);
/* Returns the allocated name of the revision at `time`, which is a name in .quorumfs/at. On failure, returns
 * NULL and sets errno. */
char *qfs_revision_at(const CliHistory *history, const char *time);
/* Returns the revision of the present, likewise. */
char *qfs_revision_now(const CliHistory *history);
/* Replaces *when, an allocated time, age or revision, with the name of its revision. If `asks` is set and the
 * path changed within the second that *when names, fails and offers both revisions. Returns an exit status. */
int qfs_revision_resolve(const CliHistory *history, char **when, gboolean asks);
/* Returns 0 if etcd still has `revision`, or else an errno value. */
int qfs_revision_check(const CliHistory *history, const char *revision);
/* Like cli_history_fail for a file in a revision, whose ESTALE has other causes. */
int qfs_revision_fail(const CliHistory *history, const char *what, int error);
