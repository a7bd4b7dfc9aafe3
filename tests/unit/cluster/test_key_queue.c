/* test_key_queue.c - compares the answers of the key queues with a search of all incomplete writes. */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/key_queue.h"
#include "cluster/embedded/replication/write.h"

#define NODES 3
#define KEYS 3
#define STEPS 20000
#define IN_FLIGHT_MAX 12

static guint pick(GRand *rand, guint n) {
  return (guint)g_rand_int_range(rand, 0, (gint32)n);
}

static void start(QfsCoordinator *c, GRand *rand, QfsMessage *message, guint64 seq) {
  const guint64 hashes[] = {pick(rand, KEYS), pick(rand, KEYS)};
  QfsReplicatedWrite *write = g_new(QfsReplicatedWrite, 1);
  *write = (QfsReplicatedWrite){.seq = seq,
                                .message = message,
                                .n_hashes = 1 + pick(rand, 2),
                                .hashes = g_memdup2(hashes, sizeof hashes),
                                .precedes_versions = g_rand_boolean(rand),
                                .link.data = write};
  g_queue_push_tail_link(&c->backlog.in_flight, &write->link);
  qfs_key_queues_add(c, write);
}

static void end(QfsCoordinator *c, QfsReplicatedWrite *write) {
  qfs_key_queues_remove(c, write);
  g_queue_unlink(&c->backlog.in_flight, &write->link);
  g_free(write->hashes);
  g_free(write);
}

static QfsNodeSet search_all(const QfsCoordinator *c, guint64 hash, guint64 seq) {
  QfsNodeSet lack = 0;
  for (const GList *link = c->backlog.in_flight.head; link != NULL; link = link->next) {
    const QfsReplicatedWrite *write = link->data;
    for (guint i = 0; i < write->n_hashes; i++)
      if (write->precedes_versions && write->seq < seq && write->hashes[i] == hash)
        lack |= ~write->acked;
  }
  return lack & qfs_node_set_all(NODES);
}

static void change(QfsCoordinator *c, GRand *rand, QfsReplicatedWrite *write) {
  const QfsNodeSet node = QFS_NODE_BIT(1 + pick(rand, NODES));
  const guint roll = pick(rand, 20);
  if (roll == 0) {
    write->acked &= ~node;
    qfs_key_queues_rebuild(c);
  } else if (roll == 1) {
    write->acked &= ~node;
    qfs_key_queues_rewind(c, write);
  } else if (roll < 5) {
    end(c, write);
  } else {
    write->acked |= node;
  }
}

static void test_answers_match_a_full_search(void) {
  g_autoptr(GRand) rand = g_rand_new_with_seed(1);
  QfsWrites writes = {0};
  QfsCoordinator *c = g_new0(QfsCoordinator, 1);
  GQueue *in_flight = &c->backlog.in_flight;
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_INTENT, 0);
  message->records = qfs_records_new();
  c->writes = &writes;
  qfs_writes_init(c);
  for (guint64 seq = 1; seq <= STEPS; seq++) {
    if (in_flight->length <= pick(rand, IN_FLIGHT_MAX))
      start(c, rand, message, seq);
    else
      change(c, rand, g_queue_peek_nth(in_flight, pick(rand, in_flight->length)));
    const guint64 hash = pick(rand, KEYS), before = seq - MIN(seq, pick(rand, 100));
    g_assert_cmphex(qfs_key_queue_lacking(c, hash, qfs_node_set_all(NODES), before), ==,
                    search_all(c, hash, before));
  }
  while (in_flight->length > 0)
    end(c, g_queue_peek_head(in_flight));
  g_assert_cmpuint(g_hash_table_size(writes.key_queues), ==, 0);
  qfs_writes_clear(c);
  qfs_message_free(message);
  g_free(c);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/key-queue/answers-match-a-full-search", test_answers_match_a_full_search);
  return g_test_run();
}
