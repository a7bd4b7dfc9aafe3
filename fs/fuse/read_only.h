/* read_only.h - refuses all changes to a store that was mounted with the option ro.
 *
 * The kernel normally refuses them first, but root can clear its flag without asking the daemon. A
 * read-only daemon has skipped the checks that writing needs, such as the one for a restored etcd.
 *
 * Threading: the handlers may run on any thread, and do not block.
 */
#pragma once

#include "fs/fuse/fs_private.h"

/* Replaces each handler in `ops` that changes a file, or opens one for writing, by one that fails
 * with EROFS. Call it last, before the session is created. */
void qfs_ops_make_read_only(struct fuse_lowlevel_ops *ops);
