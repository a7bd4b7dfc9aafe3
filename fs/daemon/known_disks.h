/* known_disks.h - remembers on which disk each of this user's stores lies.
 *
 * The directory of a store looks the same before the store is created and while its disk is not
 * mounted. A new store there would hide the real one, and would put its files on the wrong disk,
 * which may not be encrypted. A mount therefore notes its store's disk in
 * $XDG_STATE_HOME/quorumfs/disks. A note is a symbolic link that is named after the hash of the
 * store's path, and holds "FILESYSTEM_ID:MOUNT_POINT".
 *
 * A note concerns one store only, because a container that shares the home directory has other
 * mount points than its host. A disk that is needed to reach the notes gets none.
 *
 * Threading: as for mountpoint.h. The functions block on disk I/O.
 */
#pragma once

#include <glib.h>

typedef enum {
  QFS_DISK_AS_NOTED, /* The disk is mounted, or the store has no note. */
  QFS_DISK_ABSENT,   /* Nothing is mounted at the disk's mount point. */
  QFS_DISK_REPLACED, /* Another filesystem is mounted there. */
} QfsDiskState;

/* Notes the disk of the existing directory `store`, an absolute path. A failure is only logged. */
void qfs_known_disks_note(const char *store);
/* Compares the note of `store` with the present mounts. Unless the result is QFS_DISK_AS_NOTED,
 * sets *out_disk to the mount point and *out_note to the note's path. The caller frees both. */
QfsDiskState qfs_known_disks_check(const char *store, char **out_disk, char **out_note);
