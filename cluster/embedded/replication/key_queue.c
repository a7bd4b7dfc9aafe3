/* key_queue.c - see key_queue.h. */
#include "cluster/embedded/replication/key_queue.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/replication/trash.h"
#include "cluster/embedded/replication/write.h"

/* A cursor is the last link that a search has passed, or NULL if the search starts at the head. */
typedef struct {
  guint64 hash;
  GQueue writes;
  /* Up to stored[node], that node has all intents and historical versions. */
  GList *stored[QFS_NODES_MAX + 1];
  QfsNodeSet searched; /* The nodes whose cursors are in use. */
  GList *safe;         /* Up to here, `quorum` nodes have each trash entry. */
  guint quorum;
} KeyQueue;

static KeyQueue *queue_of(const QfsCoordinator *c, guint64 hash) {
  return g_hash_table_lookup(c->writes->key_queues, &hash);
}

static const QfsReplicatedWrite *write_at(const GList *link) {
  return link->data;
}

static GList *after(const KeyQueue *queue, const GList *cursor) {
  return cursor != NULL ? cursor->next : queue->writes.head;
}

static guint count_links(const QfsReplicatedWrite *write) {
  return write->message->records != NULL ? write->n_hashes : 0;
}

/* ---- Changing the queues ---- */

void qfs_key_queues_add(QfsCoordinator *c, QfsReplicatedWrite *write) {
  if (write->key_links == NULL)
    write->key_links = g_new(GList, count_links(write));
  for (guint i = 0; i < count_links(write); i++) {
    KeyQueue *queue = queue_of(c, write->hashes[i]);
    if (queue == NULL) {
      queue = g_new0(KeyQueue, 1);
      queue->hash = write->hashes[i];
      g_hash_table_insert(c->writes->key_queues, &queue->hash, queue);
    }
    write->key_links[i] = (GList){.data = write};
    g_queue_push_tail_link(&queue->writes, &write->key_links[i]);
  }
}

void qfs_key_queues_remove(QfsCoordinator *c, QfsReplicatedWrite *write) {
  for (guint i = 0; i < count_links(write); i++) {
    KeyQueue *queue = queue_of(c, write->hashes[i]);
    GList *link = &write->key_links[i];
    QFS_FOR_EACH_NODE (node, queue->searched)
      if (queue->stored[node] == link)
        queue->stored[node] = link->prev;
    if (queue->safe == link)
      queue->safe = link->prev;
    g_queue_unlink(&queue->writes, link);
    if (g_queue_is_empty(&queue->writes))
      g_hash_table_remove(c->writes->key_queues, &write->hashes[i]);
  }
  g_clear_pointer(&write->key_links, g_free);
}

static void move_before(GList **cursor, const GList *link) {
  if (*cursor != NULL && write_at(*cursor)->seq >= write_at(link)->seq)
    *cursor = link->prev;
}

void qfs_key_queues_rewind(QfsCoordinator *c, const QfsReplicatedWrite *write) {
  for (guint i = 0; i < count_links(write); i++) {
    KeyQueue *queue = queue_of(c, write->hashes[i]);
    QFS_FOR_EACH_NODE (node, queue->searched)
      move_before(&queue->stored[node], &write->key_links[i]);
    move_before(&queue->safe, &write->key_links[i]);
  }
}

void qfs_key_queues_rebuild(QfsCoordinator *c) {
  g_hash_table_remove_all(c->writes->key_queues);
  for (const GList *link = c->backlog.in_flight.head; link != NULL; link = link->next)
    qfs_key_queues_add(c, link->data);
}

/* ---- Searching ---- */

static gboolean is_missing_on(const QfsReplicatedWrite *write, guint node) {
  return write->precedes_versions && !qfs_node_set_has(write->acked, node);
}

QfsNodeSet qfs_key_queue_lacking(QfsCoordinator *c, guint64 hash, QfsNodeSet nodes, guint64 seq) {
  KeyQueue *queue = queue_of(c, hash);
  QfsNodeSet lack = 0;
  if (queue == NULL)
    return 0;
  queue->searched |= nodes;
  QFS_FOR_EACH_NODE (node, nodes) {
    GList *link = after(queue, queue->stored[node]);
    for (; link != NULL && !is_missing_on(link->data, node); link = link->next)
      queue->stored[node] = link;
    if (link != NULL && write_at(link)->seq < seq)
      lack |= QFS_NODE_BIT(node);
  }
  return lack;
}

gboolean qfs_write_is_unsafe_entry(const QfsReplicatedWrite *write, guint quorum) {
  return write->precedes_versions && qfs_node_set_count(write->acked) < quorum &&
         qfs_record_is_in_trash(write->message->records->pdata[0]);
}

const GList *qfs_key_queue_first_unsafe_entry(QfsCoordinator *c, guint64 hash, guint quorum) {
  KeyQueue *queue = queue_of(c, hash);
  if (queue == NULL)
    return NULL;
  if (queue->quorum != quorum)
    queue->safe = NULL;
  queue->quorum = quorum;
  GList *link = after(queue, queue->safe);
  for (; link != NULL && !qfs_write_is_unsafe_entry(link->data, quorum); link = link->next)
    queue->safe = link;
  return link;
}
