/* scrub_range.c - checks that all replicas have the same records, or the same chunk rows, in
 * one range.
 *
 * One node chooses the end of the range. Every in-sync node then computes digests of its durable
 * rows in the range, one for each replica set. Replicas whose digests differ list their rows.
 * Each key that differs is examined again under its lock (repair.c).
 *
 * Nodes also have chunk rows that are no longer needed, and discard them at different times. For
 * chunk rows that differ, all nodes are therefore asked for the records of the affected objects.
 * For each chunk index, the newest row within a record's spans is needed, and is copied to any
 * replica that lacks it (chunk.c).
 *
 * Concurrent writes can make digests differ, but never cause a row to be changed by mistake.
 */
#include "cluster/embedded/repair/scrub_range.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/core/waiters.h"
#include "cluster/embedded/membership/damage.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/protocol/digest.h"
#include "cluster/embedded/repair/lost_directories.h"
#include "cluster/embedded/repair/repair.h"
#include "cluster/embedded/repair/repair_private.h"
#include "cluster/embedded/replication/history_state.h"
#include "cluster/embedded/replication/trash.h"
#include "storage/record/hash.h"

/* Row limit for the nodes other than the one that chose the end of the compared range. These
 * nodes may have more rows in that range. */
#define OTHERS_LIMIT 8000

typedef enum {
  STAGE_FIRST,
  STAGE_OTHERS,
  STAGE_ALL,
  STAGE_LIST,
  STAGE_RECORDS,
  STAGE_ORPHANS
} Stage;

struct QfsScrubRange {
  guint64 id;
  QfsScrubPass pass; /* QFS_SCRUB_RECORDS or QFS_SCRUB_CHUNKS. */
  gboolean verify;   /* TRUE if the comparison also reads and verifies the data of each record. */
  /* The records that the nodes have returned with their digests: one entry of each directory, and
   * the large files. NULL if this scrub does not search for lost directories and lost chunks. */
  GPtrArray *named;
  Stage stage;
  /* The range starts after `at` and ends with `until`. An empty `until` extends the range to the
   * last row. */
  QfsScrubPlace at, until;
  QfsNodeSet nodes;
  guint first; /* The node that chooses where the compared range of rows ends. */
  guint waiting;
  QfsNodeSet short_of;                 /* Nodes whose page ended before the end of the range. */
  guint n_examined[QFS_NODES_MAX + 1]; /* The rows in each node's latest reply. */
  GPtrArray *sums[QFS_NODES_MAX + 1];  /* Each node's digests (QfsDigest). */
  GArray *differing;                   /* Replica sets (QfsNodeSet) whose digests differ. */
  QfsNodeSet listing;
  GArray *rows; /* The chunk rows (Row) that the nodes have listed, sorted by name. */
  /* Records of the large values whose chunk rows are missing from some replica. */
  GPtrArray *records;
};

/* The name of a chunk row, and the nodes that have the row. */
typedef struct {
  QfsChunk name;
  QfsNodeSet at;
  const char *reader; /* Key (borrowed) of a record that needs this row, or NULL. */
} Row;

static void step(QfsCoordinator *c, QfsScrubRange *s);

QfsScrubRange *qfs_scrub_range_new(QfsScrubPass pass, gboolean verify, gboolean orphans) {
  static guint64 ids; /* Source of unique IDs, which are only compared for equality. */
  QfsScrubRange *s = g_new0(QfsScrubRange, 1);
  s->id = ++ids;
  s->pass = pass;
  s->verify = verify;
  if (orphans && pass == QFS_SCRUB_RECORDS)
    s->named = qfs_records_new();
  s->differing = g_array_new(FALSE, FALSE, sizeof(QfsNodeSet));
  return s;
}

static void clear_sums(QfsScrubRange *s) {
  for (guint i = 0; i <= QFS_NODES_MAX; i++)
    g_clear_pointer(&s->sums[i], g_ptr_array_unref);
}

static void clear_places(QfsScrubRange *s) {
  g_clear_pointer(&s->at.key, g_free);
  g_clear_pointer(&s->until.key, g_free);
  s->at.chunk = s->until.chunk = (QfsChunk){.seq = 0};
}

void qfs_scrub_range_free(QfsScrubRange *s) {
  if (s == NULL)
    return;
  clear_sums(s);
  clear_places(s);
  g_array_unref(s->differing);
  g_clear_pointer(&s->rows, g_array_unref);
  g_clear_pointer(&s->records, g_ptr_array_unref);
  g_clear_pointer(&s->named, g_ptr_array_unref);
  g_free(s);
}

/* ---- Requests to the nodes ---- */

static QfsScrubRange *comparison_of_ticket(QfsCoordinator *c, gpointer data) {
  const guint64 id = qfs_ticket_take_id(data);
  return c->scrub->range != NULL && c->scrub->range->id == id ? c->scrub->range : NULL;
}

static gboolean comparison_accepts(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply) {
  guint64 id = c->scrub->range->id;
  if (qfs_job_reply_ok(c, QFS_JOB_SCRUB, peer, reply))
    return c->scrub->range != NULL && c->scrub->range->id == id;
  qfs_scrub_interrupt(c);
  return FALSE;
}

static gboolean has_end(const QfsScrubRange *s) {
  return s->until.key != NULL || !qfs_object_is_none(s->until.chunk.object);
}

/* Shortens the compared range so that it ends at the last row that a node's reply covers, unless
 * the range already ends earlier. */
static void shorten(QfsScrubRange *s, const QfsMessage *reply) {
  if (s->pass == QFS_SCRUB_RECORDS) {
    if (!has_end(s) || qfs_key_order(reply->digest.until, s->until.key) < 0) {
      g_free(s->until.key);
      s->until.key = g_strdup(reply->digest.until);
    }
  } else {
    const QfsChunk *end = reply->chunks->pdata[0];
    if (!has_end(s) || qfs_chunk_order(end, &s->until.chunk) < 0)
      s->until.chunk = *end;
  }
}

static void summed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsScrubRange *s = comparison_of_ticket(c, data);
  if (s == NULL || !comparison_accepts(c, peer, reply))
    return;
  g_clear_pointer(&s->sums[peer->index], g_ptr_array_unref);
  s->sums[peer->index] = g_ptr_array_ref(reply->digest.digests);
  for (guint i = 0; s->named != NULL && reply->records != NULL && i < reply->records->len; i++)
    g_ptr_array_add(s->named, qfs_record_ref(reply->records->pdata[i]));
  qfs_repair_bad_rows(c, peer, reply);
  s->n_examined[peer->index] = reply->digest.n_examined;
  if (reply->digest.has_more) {
    s->short_of |= QFS_NODE_BIT(peer->index);
    shorten(s, reply);
  }
  if (--s->waiting == 0)
    step(c, s);
}

static void set_range(const QfsScrubRange *s, QfsMessage *message) {
  if (s->pass == QFS_SCRUB_RECORDS) {
    message->key = g_strdup(s->at.key);
    message->digest.until = g_strdup(s->until.key);
    message->digest.with_data = s->verify;
    return;
  }
  message->chunks = qfs_chunks_new();
  g_ptr_array_add(message->chunks, qfs_chunk_copy(&s->at.chunk));
  if (has_end(s))
    g_ptr_array_add(message->chunks, qfs_chunk_copy(&s->until.chunk));
}

/* Returns the highest sequence number that the scrub compares. Later writes may still be in
 * flight to some replicas. Records from earlier runs of the daemon are always compared, because
 * recovery has sent all valid ones to all replicas. */
static guint64 compared_up_to(const QfsCoordinator *c, const QfsScrubRange *s) {
  return s->pass == QFS_SCRUB_RECORDS ? MAX(c->durable_mark, QFS_SEQ(c->view_state->first_epoch, 0))
                                      : c->durable_mark;
}

static void ask(QfsCoordinator *c, QfsScrubRange *s, QfsNodeSet nodes, guint limit) {
  s->waiting = qfs_node_set_count(nodes);
  s->short_of = 0;
  QFS_FOR_EACH_NODE (node, nodes) {
    QfsMessage *message = qfs_message_new(
        s->pass == QFS_SCRUB_RECORDS ? QFS_MESSAGE_DIGEST : QFS_MESSAGE_DIGEST_CHUNKS, node);
    set_range(s, message);
    message->digest.up_to_seq = compared_up_to(c, s);
    message->digest.limit = limit;
    message->digest.in_sync = c->view.in_sync;
    message->digest.base = c->view.base;
    message->digest.replicas = qfs_replicas(c);
    if (c->work->rebalance.is_running) {
      message->digest.future_set = c->work->rebalance.target.set;
      message->digest.future_replicas = c->work->rebalance.target.replicas;
    }
    message->digest.replica_set = s->stage == STAGE_LIST ? s->listing : 0;
    qfs_rpc_send(c, &c->peer[node], message, summed, qfs_ticket_new(s->id));
  }
}

/* ---- Records that differ ---- */

/* Queues a repair for each listed key that is not identical on all of its replicas. */
static void compare_records(QfsCoordinator *c, QfsScrubRange *s) {
  /* Maps each key to the first QfsDigest seen for it. */
  g_autoptr(GHashTable) seen = g_hash_table_new(qfs_str_hash, g_str_equal);
  /* Maps each key to the number of replicas that agree with the first digest. */
  g_autoptr(GHashTable) times = g_hash_table_new(qfs_str_hash, g_str_equal);
  const guint n = qfs_node_set_count(s->listing & s->nodes);
  /* The keys in the order in which they were first seen. */
  g_autoptr(GPtrArray) keys = g_ptr_array_new();
  for (guint node = 1; node <= QFS_NODES_MAX; node++)
    for (guint i = 0; s->sums[node] != NULL && i < s->sums[node]->len; i++) {
      QfsDigest *row = s->sums[node]->pdata[i];
      const QfsDigest *first = g_hash_table_lookup(seen, row->key);
      if (first == NULL) {
        g_hash_table_insert(seen, row->key, row);
        g_ptr_array_add(keys, row->key);
      }
      if (first == NULL || first->digest == row->digest)
        g_hash_table_insert(
            times, row->key,
            GUINT_TO_POINTER(GPOINTER_TO_UINT(g_hash_table_lookup(times, row->key)) + 1));
    }
  for (guint i = 0; i < keys->len; i++) {
    if (GPOINTER_TO_UINT(g_hash_table_lookup(times, keys->pdata[i])) == n)
      continue;
    qfs_repair_key(c, keys->pdata[i]);
  }
}

/* ---- Chunk rows that some replicas lack ---- */

static gint by_name(gconstpointer a, gconstpointer b) {
  return qfs_chunk_order(&((const Row *)a)->name, &((const Row *)b)->name);
}

/* Returns the listed chunk rows in a new sorted array, each row once and with the set of nodes
 * that have it. */
static GArray *merge_rows(const QfsScrubRange *s) {
  g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(Row));
  GArray *rows = g_array_new(FALSE, FALSE, sizeof(Row));
  for (guint node = 1; node <= QFS_NODES_MAX; node++)
    for (guint i = 0; s->sums[node] != NULL && i < s->sums[node]->len; i++) {
      const Row row = {.name = ((const QfsDigest *)s->sums[node]->pdata[i])->chunk,
                       .at = QFS_NODE_BIT(node)};
      g_array_append_val(all, row);
    }
  g_array_sort(all, by_name);
  for (guint i = 0; i < all->len; i++) {
    const Row *row = &g_array_index(all, Row, i);
    Row *last = rows->len > 0 ? &g_array_index(rows, Row, rows->len - 1) : NULL;
    if (last == NULL || by_name(last, row) != 0) {
      g_array_append_vals(rows, row, 1);
    } else {
      last->at |= row->at;
      last->name.seq = MAX(last->name.seq, row->name.seq);
    }
  }
  return rows;
}

/* Returns TRUE if a replica lacks a durable chunk row. A row that is not yet durable may still
 * be in flight to that replica. */
static gboolean is_lacking(const QfsCoordinator *c, const QfsScrubRange *s, const Row *row) {
  return (s->listing & s->nodes & ~row->at) != 0 && row->name.seq <= c->durable_mark;
}

/* Queues repairs for the needed rows of one chunk that some replica lacks. Patches (rows that
 * overwrite part of the chunk) are queued before the row that they overlay, because a node with
 * only that older row would return outdated bytes. */
static void repair_group(QfsCoordinator *c, const QfsScrubRange *s, guint from, guint to) {
  const QfsObjectId object = g_array_index(s->rows, Row, from).name.object;
  for (guint k = 0; k < s->records->len; k++) {
    const QfsRecord *record = s->records->pdata[k];
    if (!qfs_object_equal(record->object, object))
      continue;
    guint i = to;
    for (gboolean is_covered = FALSE; i > from; i--) {
      Row *row = &g_array_index(s->rows, Row, i - 1);
      if (qfs_chunk_is_read_by(&row->name, record, &is_covered) &&
          (row->reader == NULL || qfs_key_is_history(row->reader)))
        row->reader = record->key;
    }
  }
  for (guint i = to; i > from; i--) {
    const Row *row = &g_array_index(s->rows, Row, i - 1);
    if (row->reader != NULL && is_lacking(c, s, row))
      qfs_repair_missing(c, &row->name, row->reader);
  }
}

static void repair_missing(QfsCoordinator *c, QfsScrubRange *s) {
  for (guint from = 0, to; from < s->rows->len; from = to) {
    for (to = from + 1;
         to < s->rows->len && qfs_chunk_same_group(&g_array_index(s->rows, Row, from).name,
                                                   &g_array_index(s->rows, Row, to).name);)
      to++;
    repair_group(c, s, from, to);
  }
  g_clear_pointer(&s->rows, g_array_unref);
  g_clear_pointer(&s->records, g_ptr_array_unref);
}

/* Returns TRUE for a historical version that neither a snapshot nor the trash needs. The deletion of its chunks may
 * already have begun, so they must not be restored. */
static gboolean is_garbage(const QfsCoordinator *c, const QfsRecord *record) {
  guint64 until;
  g_autofree char *original_key = qfs_history_key_original(record->key, &until);
  return original_key != NULL && !qfs_history_contains(c, record->birth, until) &&
         !qfs_trash_has(c->history->trash, record, until);
}

static void records_found(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsScrubRange *s = comparison_of_ticket(c, data);
  if (s == NULL || !comparison_accepts(c, peer, reply))
    return;
  for (guint i = 0; reply->records != NULL && i < reply->records->len; i++) {
    QfsRecord *record = reply->records->pdata[i];
    /* Use only records from the key's replicas. A record on another node, even on a stand-in, may
     * be an outdated leftover. */
    if (qfs_node_set_has(qfs_readable_nodes(c, qfs_key_hash(record->key)), peer->index) &&
        !is_garbage(c, record))
      g_ptr_array_add(s->records, qfs_record_ref(record));
  }
  if (--s->waiting == 0)
    step(c, s);
}

/* Asks all nodes for the records of the large values whose chunk rows are missing from some
 * replica. Returns FALSE if no row is missing. */
static gboolean ask_for_records(QfsCoordinator *c, QfsScrubRange *s) {
  g_autoptr(GPtrArray) objects = qfs_chunks_new();
  s->rows = merge_rows(s);
  for (guint i = 0; i < s->rows->len; i++) {
    const Row *row = &g_array_index(s->rows, Row, i);
    const QfsChunk *last = objects->len > 0 ? objects->pdata[objects->len - 1] : NULL;
    if (is_lacking(c, s, row) &&
        (last == NULL || !qfs_object_equal(last->object, row->name.object)))
      g_ptr_array_add(objects, qfs_chunk_copy(&row->name));
  }
  if (objects->len == 0) {
    g_clear_pointer(&s->rows, g_array_unref);
    return FALSE;
  }
  s->stage = STAGE_RECORDS;
  s->records = qfs_records_new();
  s->waiting = qfs_node_set_count(s->nodes);
  QFS_FOR_EACH_NODE (node, s->nodes) {
    QfsPeer *peer = &c->peer[node];
    QfsMessage *message = qfs_message_new(QFS_MESSAGE_OBJECT_RECORDS, peer->index);
    message->chunks = g_ptr_array_ref(objects);
    qfs_rpc_send(c, peer, message, records_found, qfs_ticket_new(s->id));
  }
  return TRUE;
}

/* ---- The state machine ---- */

void qfs_scrub_range_begin(QfsCoordinator *c, QfsScrubRange *s, const QfsScrubPlace *at,
                           guint rows) {
  clear_sums(s);
  clear_places(s);
  if (s->named != NULL)
    g_ptr_array_set_size(s->named, 0);
  s->at.key = g_strdup(at->key);
  s->at.chunk = at->chunk;
  s->nodes = c->view.in_sync;
  s->first = s->first % QFS_NODES_MAX + 1;
  while (!qfs_node_set_has(s->nodes, s->first))
    s->first = s->first % QFS_NODES_MAX + 1;
  s->stage = STAGE_FIRST;
  ask(c, s, QFS_NODE_BIT(s->first), rows);
}

static void orphans_searched(QfsCoordinator *c, gboolean all, gpointer data) {
  QfsScrubRange *s = comparison_of_ticket(c, data);
  if (s == NULL)
    return;
  if (all)
    step(c, s);
  else
    qfs_scrub_interrupt(c);
}

/* Searches for lost directories and chunks once all record repairs have finished. Before that, a row
 * may be a leftover and not a real directory entry, or an outdated version whose chunks are gone. */
static void search_orphans(QfsCoordinator *c, gpointer data) {
  QfsScrubRange *s = comparison_of_ticket(c, data);
  if (s == NULL)
    return;
  if (qfs_repairs_have_records(c)) {
    qfs_waiters_add(&c->damage->waiters, search_orphans, qfs_ticket_new(s->id));
    return;
  }
  g_autoptr(GHashTable) children = g_hash_table_new(NULL, NULL);
  for (guint i = 0; i < s->named->len; i++) {
    QfsRecord *record = s->named->pdata[i];
    const guint64 dir = qfs_key_dir(record->key);
    /* Skip a record beyond the end of the range, because it has been neither compared nor repaired.
     * The range may have been shortened after a node returned the record. */
    if (has_end(s) && qfs_key_order(record->key, s->until.key) > 0)
      continue;
    if (dir > QFS_ROOT_NUMBER && !g_hash_table_contains(children, (gpointer)(gsize)dir))
      g_hash_table_insert(children, (gpointer)(gsize)dir, record);
    if (qfs_record_needs_all_chunks(record))
      qfs_repair_check_chunks(c, record);
  }
  qfs_lost_directories_search(c, children, orphans_searched, qfs_ticket_new(s->id));
}

static void list_next(QfsCoordinator *c, QfsScrubRange *s) {
  clear_sums(s);
  if (s->differing->len == 0 && s->named != NULL && s->stage != STAGE_ORPHANS) {
    s->stage = STAGE_ORPHANS;
    search_orphans(c, qfs_ticket_new(s->id));
    return;
  }
  if (s->differing->len == 0) {
    qfs_scrub_range_done(c, has_end(s) ? &s->until : NULL);
    return;
  }
  s->stage = STAGE_LIST;
  s->listing = g_array_index(s->differing, QfsNodeSet, s->differing->len - 1);
  g_array_set_size(s->differing, s->differing->len - 1);
  ask(c, s, s->listing & s->nodes, OTHERS_LIMIT);
}

static void step(QfsCoordinator *c, QfsScrubRange *s) {
  if (!qfs_scrub_require_same_view(c))
    return;
  switch (s->stage) {
  case STAGE_FIRST:
    s->stage = STAGE_OTHERS;
    if ((s->nodes & ~QFS_NODE_BIT(s->first)) != 0) {
      ask(c, s, s->nodes & ~QFS_NODE_BIT(s->first), OTHERS_LIMIT);
      break;
    }
    /* fall through */
  case STAGE_OTHERS:
  case STAGE_ALL:
    /* A short page has shortened the compared range, so ask all nodes for their digests again. */
    if (s->short_of != 0 && qfs_node_set_count(s->nodes) > 1) {
      s->stage = STAGE_ALL;
      ask(c, s, s->nodes, OTHERS_LIMIT);
      break;
    }
    QFS_FOR_EACH_NODE (node, s->nodes)
      c->scrub->rows += s->n_examined[node];
    g_array_set_size(s->differing, 0);
    qfs_digests_compare(s->sums, s->nodes, s->differing);
    list_next(c, s);
    break;
  case STAGE_LIST:
    /* If a node's reply ended before the end of the range, its remaining rows would seem to be
     * missing. The range has been shortened, so ask the nodes again. */
    if (s->short_of != 0) {
      ask(c, s, s->listing & s->nodes, OTHERS_LIMIT);
      break;
    }
    if (s->pass == QFS_SCRUB_RECORDS)
      compare_records(c, s);
    else if (ask_for_records(c, s))
      break;
    list_next(c, s);
    break;
  case STAGE_RECORDS:
    repair_missing(c, s);
    list_next(c, s);
    break;
  case STAGE_ORPHANS:
    list_next(c, s);
    break;
  }
}
