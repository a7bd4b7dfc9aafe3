/* node_dir.h - tells a node's directory from the mount point of an absent disk.
 *
 * A directory is *claimed* if it has a file of a node. An unclaimed one may be a mount point, so a node is
 * created there only on request. The daemon therefore never leaves a directory of its own making unclaimed,
 * even if it crashes.
 *
 * Any thread may call these functions, and they block on the directory's disk.
 */
#pragma once

#include <glib.h>

/* Returns FALSE only if `dir` certainly has no file of a node. */
gboolean qfs_node_dir_is_claimed(const char *dir);
/* Durably claims `dir` with an empty lock file. If the directory is absent, it appears together with that
 * file; its parent must exist. Errors are in the domain QFS_REPLICA_ERROR. */
gboolean qfs_node_dir_claim(const char *dir, GError **error);
