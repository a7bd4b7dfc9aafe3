/* utab.h - makes root's plain umount(8) run umount.fuse.quorumfs, which waits until the store is closed.
 *
 * umount(8) looks for a helper of the full type, fuse.quorumfs, only if utab, libmount's table of user
 * options, lists the mount point. Otherwise it takes the type from statfs(2), which is plain fuse.
 *
 * Errors: failures are ignored. Only root can change utab; the umount(8) of other users needs no entry.
 */
#pragma once

/* Lists the mount point `path`, if the helper is installed. */
void qfs_utab_add(const char *path);

/* Removes that entry, and the one that mount(8) has added for the same mount, because umount(8) removes
 * only one. Does nothing while a store is mounted at `path`. */
void qfs_utab_remove(const char *path);
