/* undecided.h - the keys whose newest version is unknown until some missing nodes return.
 *
 * A key is undecided if recovery has found a corrupt write of it that may have been acknowledged,
 * and no intact copy (recovery/corrupt_writes.c). Requests for such a key fail with QFS_IO, while
 * the rest of the store serves as usual. No chunk is collected and the store does not shrink
 * meanwhile, because the key's version may refer to any chunk and be on any of those nodes.
 *
 * All functions run inside a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

/* The state in c->undecided. Code in other folders only reads it. */
typedef struct QfsUndecided {
  GHashTable *keys;   /* The set of undecided keys, or NULL if there is none. */
  QfsNodeSet awaited; /* The nodes that recovery must still read to decide these keys. */
} QfsUndecided;

/* Makes `key` undecided until a recovery decides it. `unread` holds the nodes that must be read for
 * that, and must not be empty. A recovery runs as soon as one of them is available. */
void qfs_undecided_add(QfsCoordinator *c, const char *key, QfsNodeSet unread);
void qfs_undecided_clear(QfsCoordinator *c);
gboolean qfs_is_undecided(const QfsCoordinator *c, const char *key);
/* Returns a new list of the undecided keys, which are borrowed. */
GList *qfs_undecided_keys(const QfsCoordinator *c);
/* Returns a new array, sorted by name, with a placeholder for each undecided key of the directory
 * `dir` whose name follows `after` (NULL for all). The placeholders have no file type, and are newer
 * than any version. */
GPtrArray *qfs_undecided_list(const QfsCoordinator *c, const char *dir, const char *after);
