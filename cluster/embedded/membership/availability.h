/* availability.h - what the store can do at present.
 *
 * The availability has three parts, which change independently:
 *
 * 1. The state (QfsAvailabilityState), with these transitions:
 *
 *      from        to          when
 *      STARTING    NO_QUORUM   the first recovery completes
 *      NO_QUORUM   QUORUM      qfs_view_evaluate finds a majority and a valid in-sync set
 *      QUORUM      NO_QUORUM   it no longer finds them
 *      NO_QUORUM   RECOVERING  a later recovery begins, because the in-sync nodes are too few or a
 *      QUORUM      RECOVERING  node has returned that the first recovery could not read
 *      RECOVERING  NO_QUORUM   that recovery completes or is aborted
 *
 * 2. Whether the store is *blocked*: nodes that recovery has not read may have newer versions of
 *    some keys. The other keys can be read, but no key can be written.
 * 3. Whether a view change is in progress (view_change.h). Writes wait for its end.
 *
 * Other modules use the predicates below instead of combining these parts. All functions run inside
 * a coordinator event, never block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

typedef enum {
  QFS_STORE_STARTING, /* No recovery has completed yet, although one may be running. */
  QFS_STORE_RECOVERING,
  QFS_STORE_NO_QUORUM,
  /* A majority of the nodes responds, and enough nodes are in sync to form a valid view. */
  QFS_STORE_QUORUM,
} QfsAvailabilityState;

/* The state in c->availability. Code in other folders reads it through the predicates. */
typedef struct QfsAvailability {
  QfsAvailabilityState state;
  gboolean is_blocked;
} QfsAvailability;

/* Makes a transition of the table above, or stays in `state`. Asserts that it is allowed. */
void qfs_availability_enter(QfsCoordinator *c, QfsAvailabilityState state);

/* The first recovery has completed, so the in-sync nodes may be read. */
gboolean qfs_has_started(const QfsCoordinator *c);
/* The store has started, and no recovery is running. */
gboolean qfs_has_recovered(const QfsCoordinator *c);
/* The state is QFS_STORE_QUORUM, which implies qfs_has_recovered. */
gboolean qfs_has_quorum(const QfsCoordinator *c);
/* Missing nodes make some keys unavailable. qfs_is_blocked (view.h) says which. */
gboolean qfs_has_blocked_keys(const QfsCoordinator *c);
/* The store has recovered and is not blocked, so the in-sync nodes know every key's newest
 * version. */
gboolean qfs_knows_all_keys(const QfsCoordinator *c);
/* The store has a quorum and is not blocked. A write may still have to wait for a view change. */
gboolean qfs_accepts_writes(const QfsCoordinator *c);
/* The store has recovered, and no view change is in progress. */
gboolean qfs_view_is_in_effect(const QfsCoordinator *c);
/* A recovery or a view change is in progress, or a check of the view is pending and may start
 * one. */
gboolean qfs_view_may_change(const QfsCoordinator *c);
/* Versions can be sent to replicas now, because the store has a quorum and its view is in effect.
 * Repairs and write-backs need no more than this. New versions also need qfs_accepts_writes. */
gboolean qfs_can_replicate(const QfsCoordinator *c);
/* Like qfs_can_replicate, and no view change is about to begin. */
gboolean qfs_is_view_stable(const QfsCoordinator *c);
