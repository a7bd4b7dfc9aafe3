/* orphans.h - removes the hidden keys ("/orphan/N") of unlinked files that are no longer open.
 *
 * No caller waits for a removal, so one that fails because of an outage or a full disk is repeated
 * every second until the unmount.
 *
 * Threading: any thread may call these functions, without fs->lock. They do not block.
 */
#pragma once

#include "fs/fuse/fs_private.h"

/* Starts to remove the hidden key of an unlinked file. Takes ownership of `key`, and does nothing if
 * it is NULL. */
void qfs_orphans_remove(QfsFs *fs, char *key);
/* Starts to remove the hidden keys that earlier mounts left behind. The store must have no other
 * host. */
void qfs_orphans_remove_old(QfsFs *fs);
