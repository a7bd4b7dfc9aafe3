/* last_invalidation.h - empties the kernel's cache of a mount that its daemon no longer serves. */
#pragma once

#include "fs/daemon/inode_list.h"

#define QFS_LAST_INVALIDATION_US 100000

/* Invalidates the pages and attributes of the inodes in `list` through `device`, the mount's descriptor of
 * /dev/fuse. Meanwhile, requests fail with ENOTCONN. Returns after QFS_LAST_INVALIDATION_US at the latest.
 *
 * An invalidation blocks for as long as a page waits for the dead daemon, so child processes do the work.
 * The caller must have only one thread, and must abort the connection afterwards, which releases them. */
void qfs_last_invalidation_run(int device, QfsInodeList *list);
