/* Tests the view's list of partial starts, which are starts that did not reach all nodes. The
 * list must stay bounded without losing information. */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/partial_starts.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"

#define NODES 12

/* Returns a coordinator with only the state that these tests need, all of which g_free releases. */
static QfsCoordinator *coordinator_new(void) {
  struct {
    QfsCoordinator c;
    QfsPeer peer[QFS_NODES_MAX + 1];
    QfsViewState views;
    QfsAvailability availability;
    QfsPendingWork work;
  } *memory = g_malloc0(sizeof *memory);
  QfsCoordinator *c = &memory->c;
  c->peer = memory->peer;
  c->view_state = &memory->views;
  c->availability = &memory->availability;
  c->work = &memory->work;
  c->n_peers = NODES;
  c->view.nodes = NODES;
  c->view.replicas = 3;
  c->view.non_durable[c->view.n_non_durable_sets++] = (QfsViewSet){qfs_node_set_all(NODES), 3};
  return c;
}

/* Simulates a start in `epoch` that reached all nodes except `missing`, and installs the
 * resulting view. */
static void start(QfsCoordinator *c, guint64 epoch, QfsNodeSet missing) {
  QfsView view = c->view;
  c->view_state->first_epoch = epoch;
  c->work->recovery.seen = qfs_node_set_all(NODES) & ~missing;
  qfs_partial_start_note(c, &view);
  c->view = view;
}

static QfsNodeSet pair(guint a, guint b) {
  return QFS_NODE_BIT(a) | QFS_NODE_BIT(b);
}

/* Returns the hash of a key whose replicas include all of `nodes`. */
static guint64 hash_at(const QfsCoordinator *c, QfsNodeSet nodes) {
  guint64 hash = 1;
  while ((nodes & ~qfs_view_set_replica_set(&c->view.non_durable[0], hash)) != 0)
    hash++;
  return hash;
}

static void test_discards_only_writes_to_unblocked_keys(void) {
  /* A partial start discards only earlier writes, and only for keys of which it reached enough
   * replicas. */
  g_autofree QfsCoordinator *c = coordinator_new();
  const guint64 blocked = hash_at(c, pair(1, 2)), served = hash_at(c, pair(3, 4));
  start(c, 7, pair(1, 2));
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(6, 9), served), ==, QFS_SEQ(7, 0));
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(7, 1), served), ==, 0);
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(6, 9), blocked), ==, 0);
}

static void test_later_entry_replaces_one_that_it_implies(void) {
  /* A partial start replaces an earlier entry if it reached at least the same nodes. It does not
   * replace an entry that reached other nodes. */
  g_autofree QfsCoordinator *c = coordinator_new();
  const guint64 of_first = hash_at(c, pair(3, 4));
  start(c, 7, pair(1, 2));
  start(c, 8, pair(1, 2));
  g_assert_cmpuint(c->view.n_partial_starts, ==, 1);
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(7, 9), of_first), ==, QFS_SEQ(8, 0));
  start(c, 9, pair(3, 4));
  g_assert_cmpuint(c->view.n_partial_starts, ==, 2);
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(6, 9), of_first), ==, QFS_SEQ(8, 0));
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(8, 9), of_first), ==, 0);
  c->view.non_durable[c->view.n_non_durable_sets++] = (QfsViewSet){pair(5, 6) | QFS_NODE_BIT(7), 3};
  /* This start cannot see the writes under the new in-sync set, so it replaces no entry. */
  start(c, 10, pair(5, 6));
  g_assert_cmpuint(c->view.n_partial_starts, ==, 3);
}

static void test_evicted_nodes(void) {
  /* Data that only evicted nodes had counts as lost. However, an evicted node does not count as
   * a node that the start reached. */
  g_autofree QfsCoordinator *c = coordinator_new();
  c->peer[1].evicted = c->peer[2].evicted = TRUE;
  start(c, 7, pair(1, 2) | QFS_NODE_BIT(3));
  g_assert_cmpuint(
      qfs_partial_start_discards(c, QFS_SEQ(6, 9), hash_at(c, pair(1, 2) | QFS_NODE_BIT(4))), ==,
      QFS_SEQ(7, 0));
  g_assert_cmpuint(qfs_partial_start_discards(c, QFS_SEQ(6, 9), hash_at(c, pair(1, 3))), ==, 0);
}

static void test_number_of_entries_is_bounded(void) {
  /* There are more partial starts than the view can record, each missing a different pair of
   * nodes. All keys must then be blocked, and no existing entry may be lost. */
  g_autofree QfsCoordinator *c = coordinator_new();
  guint64 epoch = 1;
  for (guint a = 1; a <= NODES; a++)
    for (guint b = a + 1; b <= NODES && epoch <= QFS_PARTIAL_STARTS_MAX; b++, epoch++)
      start(c, epoch, pair(a, b));
  g_assert_cmpuint(c->view.n_partial_starts, ==, QFS_PARTIAL_STARTS_MAX);
  const QfsView before = c->view;
  start(c, epoch, pair(NODES - 1, NODES));
  g_assert_cmpuint(c->view.n_partial_starts, ==, QFS_PARTIAL_STARTS_MAX);
  g_assert_cmpmem(c->view.partial_starts, sizeof before.partial_starts, before.partial_starts,
                  sizeof before.partial_starts);
  c->availability->is_blocked = TRUE; /* As whenever the coordinator records a partial start. */
  for (guint64 hash = 1; hash < 100; hash++)
    g_assert_true(qfs_is_blocked(c, hash));
}

static void test_cleared_when_durable(void) {
  /* Once all writes are durable, the single number discard_below replaces the list of partial
   * starts. */
  g_autofree QfsCoordinator *c = coordinator_new();
  start(c, 7, pair(1, 2));
  c->view_state->first_epoch = 8;
  qfs_partial_starts_clear(c, &c->view);
  g_assert_cmpuint(c->view.n_partial_starts, ==, 0);
  g_assert_cmpuint(c->view.discard_below, ==, QFS_SEQ(8, 0));
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/cluster/partial-start/discards-only-writes-to-unblocked-keys",
                  test_discards_only_writes_to_unblocked_keys);
  g_test_add_func("/cluster/partial-start/later-entry-replaces-one-that-it-implies",
                  test_later_entry_replaces_one_that_it_implies);
  g_test_add_func("/cluster/partial-start/evicted-nodes", test_evicted_nodes);
  g_test_add_func("/cluster/partial-start/number-of-entries-is-bounded",
                  test_number_of_entries_is_bounded);
  g_test_add_func("/cluster/partial-start/entries-are-cleared-once-writes-are-durable",
                  test_cleared_when_durable);
  return g_test_run();
}
