/* changes.c - finds the names that may have changed since a snapshot.
 *
 * Every version that was created or replaced after a snapshot has a row with a higher sequence
 * number, and the nodes index their rows by that number. All available nodes are scanned from the
 * snapshot's position, so a write that one replica has lost is still found. A row only ever moves
 * forwards in that order, and cannot escape a running scan.
 *
 * The result may contain unchanged names, for example from leftover or corrupt rows. The caller
 * compares the two versions of each name with ordinary reads, which also report corruption.
 */
#include "cluster/embedded/history/changes.h"
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/history/state.h"
#include "cluster/embedded/membership/availability.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/replication/history_state.h"
#include "cluster/embedded/replication/op.h"
#include "cluster/embedded/replication/write.h"
#include "cluster/embedded/requests/list.h"
#include "storage/record/hash.h"

#include <string.h>

#define SCAN_LIMIT 256

typedef struct {
  guint64 from, to; /* `to` is G_MAXUINT64 for the current state. */
  guint64 base_epoch;
  QfsNodeSet nodes; /* The nodes that remain to be scanned, lowest first. */
  GHashTable *seen; /* The keys found so far. */
  GString *names;   /* The result. */
  GArray *linked; /* The numbers (guint64) of changed files whose hard links remain to be found. */
} Changes;

static void changes_free(gpointer data) {
  Changes *changes = data;
  g_hash_table_unref(changes->seen);
  g_string_free(changes->names, TRUE);
  g_array_unref(changes->linked);
  g_free(changes);
}

static void add_key(Changes *changes, const char *key) {
  if (!g_hash_table_add(changes->seen, g_strdup(key)))
    return;
  if (key[0] != '/') {
    g_string_append_len(changes->names, key, (gssize)strlen(key) + 1);
  } else if (qfs_key_is_in(key, QFS_LINK_DIR)) {
    const guint64 number = g_ascii_strtoull(qfs_key_name(key), NULL, 10);
    g_array_append_val(changes->linked, number);
  }
}

static void add_row(Changes *changes, const QfsRecord *row) {
  guint64 until = G_MAXUINT64;
  g_autofree char *original = qfs_history_key_original(row->key, &until);
  const gboolean is_in_from = row->birth <= changes->from && changes->from <= until,
                 is_in_to = row->birth <= changes->to && changes->to <= until;
  /* Also report the old name of a directory or hard link that has moved after both compared states.
   * The caller needs it to find the paths that files had in those states. */
  const gboolean is_old_name =
      original != NULL && is_in_to && (row->kind == QFS_KIND_DIRECTORY || qfs_record_is_link(row));
  if (row->is_placeholder || qfs_record_is_lost(row) ||
      (qfs_record_exists(row) && (is_in_from != is_in_to || is_old_name)))
    add_key(changes, original != NULL ? original : row->key);
}

static void finish(QfsCoordinator *c, QfsOp *op) {
  const Changes *changes = op->extra;
  QfsStatus status = qfs_history_use_snapshot(c, changes->from);
  if (status == QFS_OK && changes->to != G_MAXUINT64)
    status = qfs_history_use_snapshot(c, changes->to);
  op->request->snapshots.report = g_bytes_new(changes->names->str, changes->names->len);
  op->request->snapshots.is_incomplete |= qfs_history_may_lack(c, changes->from, NULL);
  qfs_op_finish(c, op, status);
}

/* ---- The names of files with hard links ---- */

static void next_linked(QfsCoordinator *c, QfsOp *op);

static void links_listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                         gpointer data) {
  QfsOp *op = data;
  if (op->request != NULL && status == QFS_OK) {
    for (guint i = 0; i < records->len; i++)
      add_key(op->extra, ((const QfsRecord *)records->pdata[i])->key);
    op->request->snapshots.is_incomplete |= more;
    qfs_op_note_progress(c, op);
    next_linked(c, op);
  } else {
    qfs_op_finish(c, op, status);
  }
  qfs_op_unref(c, op);
}

static void next_linked(QfsCoordinator *c, QfsOp *op) {
  GArray *linked = ((Changes *)op->extra)->linked;
  if (linked->len == 0) {
    finish(c, op);
    return;
  }
  const guint64 number = g_array_index(linked, guint64, linked->len - 1);
  g_array_set_size(linked, linked->len - 1);
  qfs_list_numbered(c, number, links_listed, qfs_op_ref(op));
}

/* ---- Scanning the nodes ---- */

static void scan(QfsCoordinator *c, QfsOp *op, const QfsRecord *after);

static void take_page(QfsCoordinator *c, QfsOp *op, const QfsMessage *page) {
  Changes *changes = op->extra;
  for (guint i = 0; i < page->records->len; i++)
    add_row(changes, page->records->pdata[i]);
  qfs_op_note_progress(c, op);
  if (page->scan.has_more && op->request->snapshots.is_quick) {
    op->request->snapshots.is_incomplete = TRUE;
    finish(c, op);
  } else if (page->scan.has_more && page->records->len > 0) {
    scan(c, op, page->records->pdata[page->records->len - 1]);
  } else if ((changes->nodes = qfs_node_set_without_first(changes->nodes)) != 0) {
    scan(c, op, NULL);
  } else {
    next_linked(c, op);
  }
}

static void scanned(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  QfsOp *op = data;
  const Changes *changes = op->extra;
  const gboolean ok = reply != NULL && qfs_peer_reply_ok(c, peer, reply) &&
                      changes->base_epoch == c->view_state->base_epoch &&
                      (changes->nodes & ~qfs_listable(c)) == 0;
  if (op->request != NULL && ok)
    take_page(c, op, reply);
  else if (op->request != NULL)
    qfs_op_park(c, op);
  qfs_op_unref(c, op);
}

static void scan(QfsCoordinator *c, QfsOp *op, const QfsRecord *after) {
  const Changes *changes = op->extra;
  QfsPeer *peer = &c->peer[qfs_node_set_first(changes->nodes)];
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_SCAN_RECORDS, peer->index);
  message->scan.after_seq = after != NULL ? after->seq : changes->from;
  message->key = after != NULL ? g_strdup(after->key) : NULL;
  message->scan.limit = SCAN_LIMIT;
  message->scan.with_placeholders = TRUE;
  qfs_rpc_send(c, peer, message, scanned, qfs_op_ref(op));
}

static void begin(QfsCoordinator *c, QfsOp *op) {
  Changes *changes = op->extra;
  if (op->request == NULL)
    return;
  changes->nodes = qfs_listable(c);
  changes->base_epoch = c->view_state->base_epoch;
  if (!c->history->is_loaded || !c->view_state->is_stable || qfs_has_blocked_keys(c) ||
      changes->nodes == 0 ||
      qfs_node_set_count(c->view.base & ~changes->nodes) >= qfs_replicas(c)) {
    qfs_op_park(c, op);
    return;
  }
  /* Include the writes in flight, which the scan could miss: the nodes that acknowledged such a
   * write may have failed since. */
  for (const GList *link = c->backlog.in_flight.head; link != NULL; link = link->next) {
    const GPtrArray *records = ((const QfsReplicatedWrite *)link->data)->message->records;
    for (guint i = 0; records != NULL && i < records->len; i++)
      add_row(changes, records->pdata[i]);
  }
  scan(c, op, NULL);
}

void qfs_op_changes(QfsCoordinator *c, QfsRequest *request) {
  QfsOp *op = qfs_op_new(c, request, begin);
  Changes *changes = op->extra = g_new(Changes, 1);
  *changes = (Changes){.from = request->snapshots.id,
                       .to = request->snapshots.until != 0 ? request->snapshots.until : G_MAXUINT64,
                       .seen = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL),
                       .names = g_string_new(NULL),
                       .linked = g_array_new(FALSE, FALSE, sizeof(guint64))};
  op->extra_free = changes_free;
  qfs_wake_at(c, op->deadline_us);
  if (changes->from > G_MAXINT64 || changes->from > changes->to)
    qfs_op_finish(c, op, QFS_INVALID);
  else
    begin(c, op);
}
