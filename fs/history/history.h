/* history.h - the past as files: .quorumfs/at and .quorumfs/snapshots, and all below them.
 *
 * A moment never changes, so none of the rules of fs/kernel about caches and open files apply. The
 * past has nodes of its own, and the kernel's requests are routed by their numbers.
 *
 *   routing.c    which requests are for the past; refuses those that would change it
 *   inodes.c      the nodes that the kernel knows, and their attributes
 *   snapshots.c    the two directories of moments; making and ending snapshots
 *   files.c      names, values and extended attributes in a moment
 *   listing.c    directories
 *
 * Threading: any thread.
 */
#pragma once

#include "fs/fuse/request.h"

G_BEGIN_DECLS

QfsPastNodes *qfs_past_nodes_new(void);
void qfs_past_nodes_free(QfsPastNodes *nodes);

/* `ops` are those for living files. They go to fs->living_ops, and routes take their place. */
void qfs_past_route(QfsFs *fs, struct fuse_lowlevel_ops *ops);
/* The entry of "at" or "snapshots" in .quorumfs. FALSE: `name` is neither. */
gboolean qfs_past_top_entry(QfsFs *fs, const char *name, struct fuse_entry_param *out);

G_END_DECLS
