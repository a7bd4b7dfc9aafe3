/* remount.h - how a mount whose daemon was killed is made again as it was.
 *
 * The options of the present mount are in the file `options` in the store's directory, as -o takes
 * them, and the file `lock` names its daemon. A mount over etcd has a directory of its own for
 * both, in /run/quorumfs or in the user's runtime directory. One thread at a time.
 */
#pragma once

#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"

G_BEGIN_DECLS

/* The options of the last mount that this one lacks, for -o; newly allocated. NULL: there are
 * none. */
char *qfs_remount_dropped(const QfsOptions *options);
/* To be called while the store is locked. Where it fails, only the options will be missing. */
void qfs_remount_remember(const QfsOptions *options, const char *mountpoint);
/* The mount over etcd that process `daemon` served has ended: removes its directory. */
void qfs_remount_forget(const char *mountpoint, int daemon);

gboolean qfs_mount_is_etcd(const QfsMount *mount);
/* The process that serves `mount`, or did so last; 0: not known. Asks no daemon. */
int qfs_remount_daemon(const QfsMount *mount);
/* For -o: what the last mount of `store` said of size=, history=, timeout= and
 * tombstone_grace=; newly
 * allocated, perhaps empty. */
char *qfs_remount_limits(const char *store);

/* For -o: the store of the dead mount `mount`, and the other options if the caller mounted it;
 * newly allocated. NULL: the store is not known. */
char *qfs_remount_options(const QfsMount *mount);
/* The command for a shell; newly allocated. */
char *qfs_remount_command(const QfsMount *mount);
/* The same with what qfs_remount_options gave earlier. */
char *qfs_remount_command_with(const QfsMount *mount, const char *options);

G_END_DECLS
