/* batches.c - decides which interrupted transactions a recovery completes.
 *
 * A batch is a transaction on several keys, which may have different replicas. A crash during "mv a
 * b" can leave the tombstone of "a" on one node and the record of "b" on none. Keeping the newest
 * row of each key would then lose the file. A transaction therefore first stores an intent, which
 * holds all of its records (atomic_batch.c). But completing every intent is wrong too. The only
 * node that has it may return after the store has run without the rename and a user has written "a"
 * again, so that only half of the rename would take effect.
 *
 * The rule is that an intent is rolled forward unless an earlier recovery may have gone on without
 * it. Once all nodes are scanned, a transaction is abandoned in two cases:
 * - The view records that an earlier run of the daemon has decided its outcome.
 * - No member (a node of the new in-sync set) has the intent, and so many scanned replicas lack it
 *   that it cannot have reached a write quorum.
 *
 * Every other intent is stored durably on all members before its records are written, in case this
 * recovery is interrupted too. A record is skipped if its key has that version or a newer one. The
 * intents are removed last. An abandoned one stays on a non-member until that node has caught up,
 * because its rows there would otherwise look like ordinary writes.
 *
 * A row of a non-member is ignored if it belongs to an abandoned transaction or if an earlier
 * recovery has discarded it. The exception is a discarded row that may be the last copy of its
 * key (the rule on discarded rows in degraded_start.c). If the chosen versions include a part of
 * an abandoned transaction after all, the whole transaction is revived under a new intent.
 */
#include "cluster/embedded/core/core.h"
#include "cluster/embedded/history/snapshot_record.h"
#include "cluster/embedded/membership/node_rpc.h"
#include "cluster/embedded/membership/partial_starts.h"
#include "cluster/embedded/membership/peer.h"
#include "cluster/embedded/membership/pending_work.h"
#include "cluster/embedded/membership/view.h"
#include "cluster/embedded/reads/read_record.h"
#include "cluster/embedded/recovery/degraded_start.h"
#include "cluster/embedded/recovery/recovery_private.h"
#include "storage/record/hash.h"

#include <string.h>

static gint by_id(gconstpointer a, gconstpointer b) {
  guint64 x = *(const guint64 *)a, y = *(const guint64 *)b;
  return x < y ? -1 : x > y;
}

/* Returns TRUE if the record was written by this transaction itself. Other records in the
 * transaction's intent were carried over from an earlier transaction (atomic_batch.c), whose own
 * intent decides their fate. */
static gboolean is_own(const QfsFoundIntent *found, const QfsRecord *record) {
  return record->seq == found->id;
}

static void non_member_row_free(gpointer data) {
  qfs_record_unref(((QfsNonMemberRow *)data)->record);
  g_free(data);
}

static void found_intent_free(gpointer data) {
  QfsFoundIntent *found = data;
  g_clear_pointer(&found->records, g_ptr_array_unref);
  g_free(found);
}

void qfs_recovery_init_batches(QfsRecovery *r) {
  r->non_member_rows =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, (GDestroyNotify)g_ptr_array_unref);
  r->intents = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, found_intent_free);
  r->abandoned = g_ptr_array_new();
  r->replaced =
      g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, (GDestroyNotify)g_ptr_array_unref);
}

/* ---- Deciding which rows and transactions to keep ---- */

/* If an earlier recovery discarded this row, returns the first sequence number issued after that
 * recovery. Otherwise returns 0. A discarded write must not come back, because a catch-up may
 * have undone part of it, and later writes may rely on its absence. */
static guint64 row_discarded_since(const QfsCoordinator *c, guint node, const QfsRecord *record) {
  const QfsRecovery *r = c->recovery;
  if (r->is_degraded && qfs_was_durable_when_left(c, node, record->seq))
    return 0;
  if (record->seq < r->discard_below)
    return r->discard_below;
  return qfs_partial_start_discards(c, record->seq, qfs_key_hash(record->key));
}

guint64 qfs_recovery_discarded_since(const QfsCoordinator *c, guint node, const QfsRecord *record) {
  return qfs_node_set_has(c->recovery->members, node) ||
                 qfs_was_durable_when_left(c, node, record->seq)
             ? 0
             : row_discarded_since(c, node, record);
}

void qfs_recovery_note_non_member_row(QfsCoordinator *c, guint node, QfsRecord *record) {
  QfsRecovery *r = c->recovery;
  GPtrArray *rows = g_hash_table_lookup(r->non_member_rows, record->key);
  if (rows == NULL) {
    rows = g_ptr_array_new_with_free_func(non_member_row_free);
    g_hash_table_insert(r->non_member_rows, g_strdup(record->key), rows);
  }
  QfsNonMemberRow *foreign = g_new(QfsNonMemberRow, 1);
  *foreign = (QfsNonMemberRow){node, qfs_record_ref(record), row_discarded_since(c, node, record),
                               qfs_was_durable_when_left(c, node, record->seq)};
  g_ptr_array_add(rows, foreign);
}

/* Returns the first sequence number of the earliest run of the daemon that is known to have
 * decided this transaction's outcome, or 0 if there is no such run. If a run found all
 * acknowledged writes of one of the transaction's keys without finding the transaction, then the
 * transaction was never acknowledged. */
static guint64 discarded_since(const QfsCoordinator *c, const QfsFoundIntent *found) {
  guint64 since = 0;
  if (found->id < c->recovery->discard_below)
    return c->recovery->discard_below;
  for (guint i = 0; i < found->records->len; i++) {
    const QfsRecord *record = found->records->pdata[i];
    guint64 passed = is_own(found, record)
                         ? qfs_partial_start_discards(c, found->id, qfs_key_hash(record->key))
                         : 0;
    if (passed != 0 && (since == 0 || passed < since))
      since = passed;
  }
  return since;
}

static gboolean is_seen_without(QfsCoordinator *c, const QfsFoundIntent *found) {
  for (guint i = 0; i < found->records->len; i++) {
    const QfsRecord *record = found->records->pdata[i];
    guint64 hash = qfs_key_hash(record->key);
    for (guint j = 0; is_own(found, record) && j < c->view.n_non_durable_sets; j++) {
      QfsViewSet set = qfs_view_non_durable_set(c, j);
      if (!qfs_view_set_is_covered(&set, hash, c->recovery->scanned & ~found->at))
        return FALSE;
    }
  }
  return TRUE;
}

/* Returns TRUE if the transaction must not be rolled forward. There are two cases:
 * - The cluster view records that an earlier run of the daemon decided the outcome before it
 *   served requests (discard_below, partial_starts.c). If the transaction was carried out, it is
 *   already on stable storage on all replicas. This applies even if an in-sync node has the
 *   intent (the transaction's stored decision), because a degraded start may have made that node
 *   a member for lack of a better one.
 * - No in-sync node has the intent, and the scanned nodes without the intent include enough
 *   replicas of all its keys. An earlier recovery then saw that the transaction never reached
 *   its quorum, and ignored it. The keys may have changed independently since, so rolling
 *   forward now could change only some of them.
 *
 * The sequence numbers of rows cannot show whether an earlier run decided the outcome, because a
 * recovery also renumbers the rows of blocked keys.
 */
static gboolean is_abandoned(QfsCoordinator *c, const QfsFoundIntent *found) {
  QfsRecovery *r = c->recovery;
  if (found->discarded_since != 0)
    return TRUE;
  if ((found->at & r->members) != 0)
    return FALSE;
  return found->seen_without;
}

/* Returns TRUE if a row on an out-of-sync node is `record` of the abandoned transaction `found`,
 * or a later version built on that record. Such a row is discarded, because it is only part of a
 * transaction. If a later version was acknowledged, other nodes have it too. A transaction that
 * reached in-sync nodes has already been completed. */
static gboolean is_of(const QfsNonMemberRow *foreign, const QfsFoundIntent *found,
                      const QfsRecord *record) {
  if (!is_own(found, record) || strcmp(foreign->record->key, record->key) != 0)
    return FALSE;
  const int order = qfs_record_compare(foreign->record, record);
  return order == 0 ||
         (order > 0 && found->seen_without && qfs_node_set_has(found->at, foreign->node));
}

/* Returns TRUE if the row must be discarded with one of the abandoned transactions. Rows written
 * after the recovery that aborted a transaction are not discarded with it. Neither are durable rows:
 * their transaction has finished, and another node has merely kept its intent. */
static gboolean is_of_abandoned(const QfsNonMemberRow *foreign, GPtrArray *abandoned) {
  if (foreign->was_durable)
    return FALSE;
  for (guint i = 0; i < abandoned->len; i++) {
    const QfsFoundIntent *found = abandoned->pdata[i];
    if (found->discarded_since != 0 && foreign->record->seq >= found->discarded_since)
      continue;
    for (guint j = 0; j < found->records->len; j++)
      if (is_of(foreign, found, found->records->pdata[j]))
        return TRUE;
  }
  return FALSE;
}

/* `row` matches only if it is one of the transaction's own records, not a later version of the same
 * key. A later version may be the only intact copy of an acknowledged write, and the transaction
 * may merely seem abandoned because the members have removed its intent. */
gboolean qfs_recovery_is_abandoned(const QfsRecovery *r, const QfsRecord *row) {
  for (guint i = 0; i < r->abandoned->len; i++) {
    const QfsFoundIntent *found = r->abandoned->pdata[i];
    const gboolean is_completed = found->discarded_since != 0 && row->seq >= found->discarded_since;
    for (guint j = 0; !is_completed && j < found->records->len; j++) {
      const QfsRecord *record = found->records->pdata[j];
      const int order = qfs_record_compare(row, record);
      if (is_own(found, record) && strcmp(row->key, record->key) == 0 && order == 0)
        return TRUE;
    }
  }
  return FALSE;
}

gboolean qfs_recovery_is_intended(const QfsRecovery *r, const QfsRecord *record) {
  GHashTableIter iter;
  gpointer value;
  g_hash_table_iter_init(&iter, r->intents);
  while (g_hash_table_iter_next(&iter, NULL, &value)) {
    const QfsFoundIntent *found = value;
    for (guint i = 0; !found->abandoned && i < found->records->len; i++)
      if (((const QfsRecord *)found->records->pdata[i])->birth == record->birth)
        return TRUE;
  }
  return FALSE;
}

/* Returns TRUE if a discarded row among `rows`, which all have the same key, could be the key's
 * last surviving copy. This can happen only in a recovery that uses out-of-sync nodes (the rule
 * on discarded rows in degraded_start.c). */
static gboolean are_discarded_needed(const QfsRecovery *r, const GPtrArray *rows,
                                     GPtrArray *abandoned) {
  const QfsNonMemberRow *first = rows->pdata[0];
  /* Never revive a discarded automatic snapshot. Its historical versions have been collected in
   * the meantime, so its files would appear to be missing. */
  if (qfs_record_is_automatic_snapshot(first->record))
    return FALSE;
  const QfsRecord *at_members = g_hash_table_lookup(r->records, first->record->key);
  guint64 latest = at_members != NULL ? at_members->seq : 0, discarded_since = 0;
  QfsNodeSet discarded_at = 0;
  for (guint i = 0; i < rows->len; i++) {
    const QfsNonMemberRow *foreign = rows->pdata[i];
    if (!is_of_abandoned(foreign, abandoned))
      latest = MAX(latest, foreign->record->seq);
    discarded_since = MAX(discarded_since, foreign->discarded_since);
    discarded_at |= foreign->discarded_since != 0 ? QFS_NODE_BIT(foreign->node) : 0;
  }
  return r->discarded_needed > 0 && qfs_node_set_count(discarded_at) >= r->discarded_needed &&
         latest < discarded_since;
}

/* Returns TRUE if one of `rows` may have replaced a version that the recovery has not found. That
 * is impossible if none of them is newer than the version found so far, or if a regular replica of
 * the key is a member of the recovery. */
static gboolean may_hide_version(const QfsCoordinator *c, const GPtrArray *rows) {
  const QfsRecovery *r = c->recovery;
  const char *key = ((const QfsNonMemberRow *)rows->pdata[0])->record->key;
  const QfsNodeSet replicas =
      qfs_placement_replica_set(qfs_key_hash(key), c->view.base, qfs_replicas(c));
  if ((replicas & r->members) != 0)
    return FALSE;
  for (guint i = 0; i < rows->len; i++) {
    const QfsNonMemberRow *foreign = rows->pdata[i];
    if (qfs_record_compare(foreign->record, g_hash_table_lookup(r->records, key)) > 0)
      return TRUE;
  }
  return FALSE;
}

static gboolean is_partly_chosen(const QfsCoordinator *c, const QfsFoundIntent *found) {
  for (guint i = 0; i < found->records->len; i++) {
    const QfsRecord *record = found->records->pdata[i];
    const QfsRecord *chosen = g_hash_table_lookup(c->recovery->records, record->key);
    const int order = qfs_record_compare(chosen, record);
    const gboolean is_built_on =
        order > 0 && chosen->birth < found->discarded_since && qfs_recovery_is_late_find(c, chosen);
    if (is_own(found, record) && (order == 0 || is_built_on))
      return TRUE;
  }
  return FALSE;
}

static gboolean have_same_records(const QfsFoundIntent *a, const QfsFoundIntent *b) {
  if (a->records->len != b->records->len)
    return FALSE;
  for (guint i = 0; i < a->records->len; i++) {
    const QfsRecord *x = a->records->pdata[i], *y = b->records->pdata[i];
    if (strcmp(x->key, y->key) != 0 || qfs_record_compare(x, y) != 0 ||
        is_own(a, x) != is_own(b, y))
      return FALSE;
  }
  return TRUE;
}

/* Returns TRUE if this recovery has revived the transaction from one of its intents. An interrupted
 * recovery leaves both the old intent and the new one, so reviving each would double their number. */
static gboolean is_revived(const QfsRecovery *r, const QfsFoundIntent *found) {
  for (guint i = 0; i < r->abandoned->len; i++) {
    const QfsFoundIntent *other = r->abandoned->pdata[i];
    if (other->is_revived && have_same_records(other, found))
      return TRUE;
  }
  return FALSE;
}

/* Each revived transaction gets a new intent. Otherwise, if this recovery were interrupted
 * half-way, the next one would abandon the old intent again and leave the transaction half
 * applied. */
gboolean qfs_recovery_revive_transactions(QfsCoordinator *c) {
  QfsRecovery *r = c->recovery;
  gboolean is_any = FALSE;
  for (guint i = 0; i < r->abandoned->len; i++) {
    QfsFoundIntent *old = r->abandoned->pdata[i];
    if (is_revived(r, old) || !is_partly_chosen(c, old))
      continue;
    old->is_revived = is_any = TRUE;
    QfsFoundIntent *found = g_new(QfsFoundIntent, 1);
    *found = (QfsFoundIntent){.id = qfs_next_seq(c), .records = qfs_records_new()};
    for (guint j = 0; j < old->records->len; j++) {
      QfsRecord *copy = qfs_record_copy(old->records->pdata[j]);
      if (is_own(old, copy))
        copy->seq = found->id;
      g_ptr_array_add(found->records, copy);
    }
    g_hash_table_insert(r->intents, &found->id, found);
  }
  return is_any;
}

/* Adds the valid rows of non-members to the versions to recover. Returns FALSE if the valid version
 * of some key may exist only on missing nodes. */
static gboolean take_non_member_rows(QfsCoordinator *c, GPtrArray *abandoned) {
  QfsRecovery *r = c->recovery;
  GHashTableIter iter;
  gpointer key, value;
  g_hash_table_iter_init(&iter, r->non_member_rows);
  /* The keys can be visited in any order, because each is decided on its own. */
  while (g_hash_table_iter_next(&iter, &key, &value)) {
    const GPtrArray *rows = value;
    if (qfs_recovery_is_undecided(r, key))
      continue;
    const gboolean may_be_last = are_discarded_needed(r, rows, abandoned);
    const gboolean keep_discarded = may_be_last && r->lacks == 0;
    const gboolean is_only_source = may_be_last && (r->is_provisional || may_hide_version(c, rows));
    for (guint i = 0; i < rows->len; i++) {
      const QfsNonMemberRow *foreign = rows->pdata[i];
      const gboolean is_last_copy =
          keep_discarded && is_only_source && foreign->discarded_since != 0;
      if ((foreign->discarded_since == 0 || keep_discarded) &&
          (is_last_copy || !is_of_abandoned(foreign, abandoned)))
        qfs_recovery_take_record(r, foreign->record);
    }
    if (may_be_last && !keep_discarded && may_hide_version(c, rows))
      return FALSE;
  }
  return TRUE;
}

/* State for comparing a record from a transaction's intent (its stored decision) with the key's
 * stored version. The transaction may have completed long ago, and the key may have a newer
 * durable version, which recovery's scans do not show. Rolling the record forward would then
 * give an old version a new sequence number. */

typedef struct {
  QfsRecoveryStep step; /* Identifies the recovery attempt. Must be the first field. */
  QfsRecord *record;
  QfsNodeSet others; /* The nodes to ask if this node's row is corrupt. */
} IntentCheck;

static void compare_at(QfsCoordinator *c, QfsRecord *record, QfsNodeSet nodes);

/* Returns TRUE if `stored`, the row of `node` or NULL, makes it unnecessary to write a
 * transaction's `record`. A corrupt row of a later write may be a newer version, so it is left for
 * the repair to restore. A row on an out-of-sync node counts only if it was durable when that node
 * left, because any other row there may yet be discarded. */
static gboolean supersedes(const QfsCoordinator *c, guint node, const QfsRecord *stored,
                           const QfsRecord *record) {
  if (stored == NULL)
    return FALSE;
  const int order = stored->is_placeholder ? (qfs_record_is_later(stored, record) ? 1 : -1)
                                           : qfs_record_compare(stored, record);
  if (qfs_node_set_has(c->recovery->members, node))
    return order >= 0;
  return order > 0 && qfs_was_durable_when_left(c, node, stored->seq);
}

static void roll_forward(QfsCoordinator *c, guint node, QfsRecord *stored, QfsRecord *record) {
  if (supersedes(c, node, stored, record))
    return;
  qfs_recovery_note_replaced(c->recovery, record, stored);
  qfs_recovery_take_record(c->recovery, record);
}

static void intent_compared(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  g_autofree IntentCheck *check = data;
  g_autoptr(QfsRecord) record = check->record;
  if (qfs_recovery_reply_ok(c, peer, reply, &check->step)) {
    QfsRecord *stored =
        reply->records != NULL && reply->records->len > 0 ? reply->records->pdata[0] : NULL;
    roll_forward(c, peer->index, stored, record);
  } else if (reply == NULL || reply->bad == NULL || !qfs_recovery_is_current(c, &check->step)) {
    return;
  } else if (check->others != 0) {
    compare_at(c, record, check->others);
  } else {
    roll_forward(c, peer->index, reply->bad->placeholder, record);
  }
  if (--c->recovery->left == 0)
    qfs_recovery_decide_keys(c);
}

static void compare_at(QfsCoordinator *c, QfsRecord *record, QfsNodeSet nodes) {
  const guint node = qfs_first_replica(c, qfs_key_hash(record->key), nodes);
  IntentCheck *check = g_new0(IntentCheck, 1);
  check->step.generation = c->recovery->generation;
  check->record = qfs_record_ref(record);
  check->others = nodes & ~QFS_NODE_BIT(node);
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_READ, node);
  message->key = g_strdup(record->key);
  c->recovery->left++;
  qfs_rpc_send(c, &c->peer[node], message, intent_compared, check);
}

static void compare_intent(QfsCoordinator *c, QfsRecord *record) {
  const QfsRecovery *r = c->recovery;
  const QfsNodeSet all =
      qfs_placement_replica_set(qfs_key_hash(record->key), c->view.base, qfs_replicas(c));
  QfsNodeSet replicas = all & r->members;
  if (replicas == 0)
    replicas = all & r->scanned;
  if (qfs_recovery_is_undecided(r, record->key))
    qfs_recovery_note_intended(c->recovery, record);
  else if (replicas == 0)
    qfs_recovery_take_record(c->recovery, record);
  else
    compare_at(c, record, replicas);
}

void qfs_recovery_choose_versions(QfsCoordinator *c) {
  QfsRecovery *r = c->recovery;
  g_autoptr(GList) ids = g_list_sort(g_hash_table_get_keys(r->intents), by_id);
  r->has_new_undecided = FALSE;
  for (GList *link = ids; link != NULL; link = link->next) {
    const QfsFoundIntent *found = g_hash_table_lookup(r->intents, link->data);
    for (guint i = 0; !found->abandoned && i < found->records->len; i++)
      compare_intent(c, found->records->pdata[i]);
  }
  if (r->left == 0)
    qfs_recovery_decide_keys(c);
}

static void intents_reply(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data);

static void read_intents(QfsCoordinator *c, QfsPeer *peer, gboolean is_strict) {
  QfsMessage *message = qfs_message_new(QFS_MESSAGE_INTENTS, peer->index);
  message->intents.is_strict = is_strict;
  qfs_rpc_send(c, peer, message, intents_reply, qfs_recovery_step(c->recovery, peer->index));
}

static void scan_finished(QfsCoordinator *c) {
  QfsRecovery *r = c->recovery;
  if (--r->left > 0)
    return;
  g_autoptr(GList) ids = g_list_sort(g_hash_table_get_keys(r->intents), by_id);
  for (GList *link = ids; link != NULL; link = link->next) {
    const QfsFoundIntent *found = g_hash_table_lookup(r->intents, link->data);
    if (found->records != NULL)
      continue;
    /* Without an intact copy, the keys of the transaction are unknown. Any recent row of the node
     * may then be half of it, so the node cannot take part in the recovery. A strict read makes the
     * node report the corrupt intent as a storage failure. */
    r->left = 1;
    read_intents(c, &c->peer[qfs_node_set_first(found->at)], TRUE);
    return;
  }
  for (GList *link = ids; link != NULL; link = link->next) {
    QfsFoundIntent *found = g_hash_table_lookup(r->intents, link->data);
    found->discarded_since = discarded_since(c, found);
    found->seen_without = is_seen_without(c, found);
    found->abandoned = is_abandoned(c, found);
    if (found->abandoned) {
      g_ptr_array_add(r->abandoned, found);
      qfs_recovery_note_abandoned(r, found->records);
    }
  }
  if (!take_non_member_rows(c, r->abandoned)) {
    c->work->recovery.lacked = r->lacks;
    qfs_recovery_abort(c);
    return;
  }
  qfs_recovery_choose_versions(c);
}

static void intents_reply(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  g_autofree QfsRecoveryStep *step = data;
  if (!qfs_recovery_reply_ok(c, peer, reply, step))
    return;
  for (guint i = 0; reply->intents.stored != NULL && i < reply->intents.stored->len; i++) {
    QfsIntent *intent = reply->intents.stored->pdata[i];
    QfsFoundIntent *found = g_hash_table_lookup(c->recovery->intents, &intent->id);
    if (found == NULL) {
      found = g_new0(QfsFoundIntent, 1);
      found->id = intent->id;
      g_hash_table_insert(c->recovery->intents, &found->id, found);
    }
    if (intent->records == NULL)
      found->corrupt_at |= QFS_NODE_BIT(peer->index);
    else if (found->records == NULL)
      found->records = g_ptr_array_ref(intent->records);
    found->at |= QFS_NODE_BIT(peer->index);
  }
  scan_finished(c);
}

void qfs_recovery_scan_intents(QfsCoordinator *c, QfsPeer *peer) {
  read_intents(c, peer, FALSE);
}

/* ---- Copying transaction intents to all in-sync nodes before rolling them forward ---- */

typedef struct {
  QfsRecoveryStep step; /* Identifies the recovery attempt. Must be the first field. */
  QfsFoundIntent *found;
  guint node;
} Spread;

static void intent_spread(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  g_autofree Spread *spread = data;
  if (!qfs_recovery_reply_ok(c, peer, reply, &spread->step))
    return;
  spread->found->at |= QFS_NODE_BIT(spread->node);
  if (--c->recovery->left == 0)
    qfs_recovery_write_more(c);
}

/* Returns TRUE if the members are fewer than a write quorum, so that one failed disk could destroy
 * all their copies of an intent. The other scanned nodes then keep the intents too, until they have
 * caught up. */
static gboolean are_members_few(const QfsCoordinator *c) {
  return qfs_node_set_count(c->recovery->members) < qfs_write_quorum(qfs_replicas(c));
}

/* If this recovery is interrupted while it rolls a transaction forward, the next recovery may
 * reach different nodes. Those nodes must have the transaction's intent (its stored decision),
 * or half of the transaction would be mistaken for the whole. */
void qfs_recovery_spread_intents(QfsCoordinator *c) {
  QfsRecovery *r = c->recovery;
  g_autoptr(GList) ids = g_list_sort(g_hash_table_get_keys(r->intents), by_id);
  /* This extra count lasts until all requests are sent, because replies may arrive immediately. */
  r->left = 1;
  for (GList *link = ids; link != NULL; link = link->next) {
    QfsFoundIntent *found = g_hash_table_lookup(r->intents, link->data);
    const QfsNodeSet wanted = are_members_few(c) ? r->scanned : r->members;
    QfsNodeSet lack = found->abandoned ? 0 : (wanted & ~found->at) | found->corrupt_at;
    QFS_FOR_EACH_NODE (node, lack) {
      QfsPeer *peer = &c->peer[node];
      Spread *spread = g_new0(Spread, 1);
      spread->step.generation = r->generation;
      spread->found = found;
      spread->node = peer->index;
      QfsMessage *message = qfs_message_new(QFS_MESSAGE_INTENT, peer->index);
      message->durable = TRUE;
      message->intent.id = found->id;
      /* The transaction may be a removal, which was accepted on a full disk. Its intent must not be
       * refused for lack of space now. */
      message->intent.makes_space = TRUE;
      message->records = g_ptr_array_ref(found->records);
      r->left++;
      qfs_rpc_send(c, peer, message, intent_spread, spread);
    }
  }
  if (--r->left == 0)
    qfs_recovery_write_more(c);
}

/* ---- Removing the intents of recovered transactions ---- */

static void intent_removed(QfsCoordinator *c, QfsPeer *peer, QfsMessage *reply, gpointer data) {
  g_autofree QfsRecoveryStep *step = data;
  if (qfs_recovery_reply_ok(c, peer, reply, step) && --c->recovery->left == 0)
    qfs_recovery_end(c);
}

/* Returns the nodes that may delete a transaction's intent now. Normally, these are all the live nodes that
 * were scanned. In two cases, a node that is out of sync keeps the intent until it has caught up:
 *
 * - The transaction is abandoned. Without the intent, the next recovery would mistake its rows on that node
 *   for ordinary writes.
 * - The members are few (are_members_few). If one of their disks failed, the next recovery could
 *   otherwise revive only a part of the transaction. */
static QfsNodeSet leaves_from(const QfsCoordinator *c, const QfsFoundIntent *found) {
  const QfsRecovery *r = c->recovery;
  QfsNodeSet nodes = r->scanned & qfs_peers_alive(c);
  return found->abandoned || are_members_few(c) ? nodes & r->members : nodes;
}

/* All replicas now have the records of the recovered transactions, so their intents (stored
 * decisions) are removed before any new request is served. */
void qfs_recovery_remove_intents(QfsCoordinator *c) {
  QfsRecovery *r = c->recovery;
  g_autoptr(GList) ids = g_list_sort(g_hash_table_get_keys(r->intents), by_id);
  r->left = 1;
  for (GList *link = ids; link != NULL; link = link->next) {
    const QfsFoundIntent *found = g_hash_table_lookup(r->intents, link->data);
    QFS_FOR_EACH_NODE (node, leaves_from(c, found)) {
      QfsPeer *peer = &c->peer[node];
      QfsMessage *message = qfs_message_new(QFS_MESSAGE_COMMIT, peer->index);
      message->intent.id = found->id;
      message->records = qfs_records_new();
      r->left++;
      qfs_rpc_send(c, peer, message, intent_removed, qfs_recovery_step(r, peer->index));
    }
  }
  if (--r->left == 0)
    qfs_recovery_end(c);
}
