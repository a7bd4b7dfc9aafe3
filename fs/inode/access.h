/* access.h - who may do what to a file or directory, as the kernel decides it: path_resolution(7),
 * acl(5).
 *
 * The kernel checks every call on the mount itself. This is for `quorumfs put` and `delete`, which
 * reach the store by way of .quorumfs/rpc: the answers are those that `>` and `rm` get.
 * Capabilities of anybody but root do not count.
 *
 * Pure functions, any thread.
 */
#pragma once

#include "cluster/request.h"

#include <sys/types.h>

G_BEGIN_DECLS

typedef struct {
  uid_t uid;
  gid_t gid;
  gid_t *groups; /* supplementary ones */
  guint n_groups;
} QfsCaller;

/* As access(2): all of R_OK, W_OK, X_OK in `want`. */
gboolean qfs_permits(const QfsRecord *record, const QfsCaller *caller, int want);

/* What QfsRequest.may asks, for a put and for a delete. */
QfsStatus qfs_permits_put(const GPtrArray *above, const QfsRecord *file, const QfsCaller *caller);
QfsStatus qfs_permits_delete(const GPtrArray *above, const QfsRecord *file,
                             const QfsCaller *caller);

G_END_DECLS
