/* availability.c - the transitions and predicates of availability.h. */
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"

void qfs_availability_enter(QfsCoordinator *c, QfsAvailabilityState state) {
  static const guint successors[] = {
      [QFS_STORE_STARTING] = 1 << QFS_STORE_NO_QUORUM,
      [QFS_STORE_RECOVERING] = 1 << QFS_STORE_NO_QUORUM,
      [QFS_STORE_NO_QUORUM] = 1 << QFS_STORE_QUORUM | 1 << QFS_STORE_RECOVERING,
      [QFS_STORE_QUORUM] = 1 << QFS_STORE_NO_QUORUM | 1 << QFS_STORE_RECOVERING,
  };
  g_assert(state == c->availability->state || (successors[c->availability->state] >> state & 1));
  c->availability->state = state;
}

gboolean qfs_has_started(const QfsCoordinator *c) {
  return c->availability->state != QFS_STORE_STARTING;
}

gboolean qfs_has_recovered(const QfsCoordinator *c) {
  return qfs_has_started(c) && c->availability->state != QFS_STORE_RECOVERING;
}

gboolean qfs_has_quorum(const QfsCoordinator *c) {
  return c->availability->state == QFS_STORE_QUORUM;
}

gboolean qfs_has_blocked_keys(const QfsCoordinator *c) {
  return c->availability->is_blocked;
}

gboolean qfs_knows_all_keys(const QfsCoordinator *c) {
  return qfs_has_recovered(c) && !c->availability->is_blocked;
}

gboolean qfs_accepts_writes(const QfsCoordinator *c) {
  return qfs_has_quorum(c) && !c->availability->is_blocked;
}

gboolean qfs_view_is_in_effect(const QfsCoordinator *c) {
  return qfs_has_recovered(c) && c->view_state->is_stable;
}

gboolean qfs_view_may_change(const QfsCoordinator *c) {
  return c->work->recovery.is_running || !c->view_state->is_stable || c->recheck.view;
}

gboolean qfs_can_replicate(const QfsCoordinator *c) {
  return qfs_has_quorum(c) && c->view_state->is_stable;
}

gboolean qfs_is_view_stable(const QfsCoordinator *c) {
  return qfs_can_replicate(c) && !c->recheck.view;
}
