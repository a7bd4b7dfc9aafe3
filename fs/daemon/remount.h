/* remount.h - saves the options of a mount so that it can be recreated after its daemon was
 * killed.
 *
 * The file `options` in the store's directory holds the options of the current mount in -o
 * syntax, and the file `lock` holds the PID of its daemon. A mount of a store in etcd keeps both
 * files in a directory of its own, below /run/quorumfs or the user's runtime directory. The
 * `options` file omits the settings that the store saves itself, because repeating them in a
 * remount would undo later changes by `quorumfs config`.
 *
 * Errors: no function reports an error. An unreadable file is treated as missing information, and
 * so is an `options` file that does not match its checksum (storage/os/checked_file.h).
 *
 * Threading: only one thread at a time may call these functions.
 */
#pragma once

#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"

/* Returns the options that the previous mount of the store had and `options` lacks, as a newly
 * allocated -o argument. Returns NULL if there are none, and always for a store in etcd. Call
 * this before qfs_remount_save overwrites the previous options. */
char *qfs_remount_dropped(const QfsOptions *options);
/* Saves the options of this mount, unless the mount serves only a single command. Call this
 * while the store is locked. A failure is only logged, and its only effect is that the options
 * cannot be recalled. */
void qfs_remount_save(const QfsOptions *options, const char *mountpoint);
/* Removes the saved options of an etcd mount that has ended, provided that they still belong to
 * the process `daemon`. */
void qfs_remount_forget(const char *mountpoint, int daemon);

/* Returns TRUE if `mount` is a mount of a store in etcd. */
gboolean qfs_mount_is_etcd(const QfsMount *mount);
/* Returns the PID of the daemon that serves or last served `mount`, or 0 if it is unknown. No
 * request is sent to the daemon. */
int qfs_remount_daemon(const QfsMount *mount);
/* Returns the options that a temporary mount by `quorumfs copy` should inherit from the last
 * mount of `store`, as a newly allocated, possibly empty -o argument. Normally that is only
 * timeout=. If the last mount was made by an older quorumfs that did not save settings in the
 * store, its size=, history= and tombstone_grace= are included, so that the temporary mount does
 * not expire any history. */
char *qfs_remount_limits(const char *store);

/* Returns a newly allocated -o argument that recreates the dead mount `mount`. It names the
 * store, and includes the other saved options only if the caller made that mount. Returns NULL
 * if the store is unknown. */
char *qfs_remount_options(const QfsMount *mount);
/* Returns a newly allocated shell command that recreates `mount`. */
char *qfs_remount_command(const QfsMount *mount);
/* Like qfs_remount_command, but uses `options` that qfs_remount_options returned earlier. */
char *qfs_remount_command_with(const QfsMount *mount, const char *options);
