/* remount.h - how a mount whose daemon was killed is made again as it was.
 *
 * The options of the present mount are in the file `options` in the store's directory, as -o takes
 * them. One thread at a time.
 */
#pragma once

#include "fs/mount/mountpoint.h"
#include "fs/mount/options.h"

G_BEGIN_DECLS

/* The options of the last mount that this one lacks, for -o; newly allocated. NULL: there are
 * none. */
char *qfs_remount_dropped(const QfsOptions *options);
/* To be called while the store is locked. Where it fails, only the options will be missing. */
void qfs_remount_remember(const QfsOptions *options);

/* For -o: the store of the dead mount `mount`, and the other options if the caller mounted it;
 * newly allocated. NULL: fsname= hides the store. */
char *qfs_remount_options(const QfsMount *mount);
/* The command for a shell; newly allocated. */
char *qfs_remount_command(const QfsMount *mount);

G_END_DECLS
