/* tree_order.h - orders changes to the directory tree so that a power failure detaches nothing.
 *
 * All functions run inside a coordinator event and never block. */
#pragma once

#include "cluster/embedded/core/types.h"

/* An acknowledged change to the directory tree. */
typedef struct {
  guint64 seq;
  guint64 position; /* In the order of acknowledgement, which may differ from that of `seq`. */
} QfsTreeChange;

/* Returns TRUE if the directories above `key` are known to survive a power failure. */
gboolean qfs_tree_order_path_is_stable(const QfsCoordinator *c, const char *key);
/* Notes that a recovery has completed writes, which may be unflushed changes to the tree. */
void qfs_tree_order_note_recovery(QfsCoordinator *c);

/* The state in c->tree. Code in other folders only reads it. */
typedef struct {
  QfsTreeChange last_directory; /* The last creation or rename of a directory. */
  QfsTreeChange last_move;      /* The last move or link from one directory to another. */
  /* Number of such changes acknowledged, and number of them that SYNC requests have flushed. */
  guint64 n_changes, n_flushed;
} QfsTreeOrder;
