/* server.c - implements the in-memory model of etcd. */
#include "server.h"
#include "cluster/etcd/protocol/schema.h"

#include "cluster/etcd/protocol/schema.h"

#include <string.h>

typedef struct {
  EtcdRow row; /* The server's history owns the key and value of this row. */
  gint64 lease;
} Version;

typedef struct {
  gint64 ttl_s, until_us; /* Both fields are 0 once the lease has ended. */
} Lease;

static int compare_keys(gconstpointer a, gconstpointer b, gpointer data) {
  return strcmp(a, b);
}

static Server *server_new_blank(void) {
  Server *server = g_new0(Server, 1);
  server->revision = 1;
  server->history = g_ptr_array_new_with_free_func((GDestroyNotify)g_array_unref);
  while (server->history->len <= server->revision + 1)
    g_ptr_array_add(server->history, etcd_rows_new());
  server->keys = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)g_array_unref);
  server->leases = g_array_new(FALSE, TRUE, sizeof(Lease));
  return server;
}

void server_free(Server *server) {
  g_tree_unref(server->keys);
  g_ptr_array_unref(server->history);
  g_array_unref(server->leases);
  g_free(server);
}

/* ---- reading ---- */

static GBytes *ref_or_null(GBytes *bytes) {
  return bytes != NULL ? g_bytes_ref(bytes) : NULL;
}

static const EtcdRow *add_row(GArray *rows, EtcdRow row) {
  row.key = g_strdup(row.key);
  ref_or_null(row.value);
  ref_or_null(row.before);
  g_array_append_val(rows, row);
  return &g_array_index(rows, EtcdRow, rows->len - 1);
}

static const Version *version_at(const GArray *versions, gint64 revision) {
  for (guint i = versions != NULL ? versions->len : 0; i-- > 0;) {
    const Version *version = &g_array_index(versions, Version, i);
    if (version->row.revision <= revision)
      return version->row.value != NULL ? version : NULL;
  }
  return NULL;
}

GBytes *server_value(const Server *server, const char *key, gint64 revision) {
  const Version *version = version_at(g_tree_lookup(server->keys, key), revision);
  return version != NULL ? version->row.value : NULL;
}

static gboolean is_in(const char *key, const char *from, const char *end) {
  return end == NULL ? strcmp(key, from) == 0 : strcmp(key, from) >= 0 && strcmp(key, end) < 0;
}

static GArray *range(const Server *server, const char *key, const char *end, gint64 revision) {
  GArray *rows = etcd_rows_new();
  for (GTreeNode *node = g_tree_lower_bound(server->keys, key);
       node != NULL && is_in(g_tree_node_key(node), key, end); node = g_tree_node_next(node)) {
    const Version *version = version_at(g_tree_node_value(node), revision);
    if (version != NULL)
      add_row(rows, version->row);
  }
  return rows;
}

GArray *server_rows(const Server *server, const char *table, gint64 revision) {
  return range(server, table, etcd_end_of(table).text, revision);
}

GArray *server_events(const Server *server, const char *table, gint64 revision) {
  const GArray *all = server->history->pdata[revision];
  GArray *events = etcd_rows_new();
  for (guint i = 0; i < all->len; i++)
    if (g_str_has_prefix(g_array_index(all, EtcdRow, i).key, table))
      add_row(events, g_array_index(all, EtcdRow, i));
  return events;
}

guint64 server_used_bytes(const Server *server) {
  guint64 bytes = 0;
  for (GTreeNode *node = g_tree_node_first(server->keys); node; node = g_tree_node_next(node)) {
    const GArray *versions = g_tree_node_value(node);
    const Version *oldest = version_at(versions, server->freed);
    for (guint i = 0; i < versions->len; i++) {
      const Version *version = &g_array_index(versions, Version, i);
      if (version->row.value != NULL &&
          (version == oldest || version->row.revision > server->freed))
        bytes += strlen(version->row.key) + g_bytes_get_size(version->row.value);
    }
  }
  return bytes;
}

/* Returns TRUE if a compaction up to `revision` leaves `row` of the history in place. */
static gboolean survives(const Server *server, const EtcdRow *row, gint64 revision) {
  const Version *version = version_at(g_tree_lookup(server->keys, row->key), revision);
  return row->revision > revision || (version != NULL && version->row.revision == row->revision);
}

static guint64 copied_bytes(const Server *server, gint64 revision) {
  guint64 copied = 0, uncopied_before = 0;
  gboolean follows_removed = FALSE;
  for (guint r = 0; r < server->history->len; r++) {
    const GArray *rows = server->history->pdata[r];
    for (guint i = 0; i < rows->len; i++) {
      const EtcdRow *row = &g_array_index(rows, EtcdRow, i);
      if (!survives(server, row, server->compacted))
        continue;
      const gboolean is_removed = !survives(server, row, revision);
      const guint64 size = is_removed || row->value == NULL ? 0 : g_bytes_get_size(row->value);
      copied += is_removed ? uncopied_before : follows_removed ? size : 0;
      uncopied_before = follows_removed ? 0 : size;
      follows_removed = is_removed;
    }
  }
  return copied;
}

void server_compact(Server *server, gint64 revision) {
  if (server->quota_bytes != 0)
    server->peak_bytes =
        MAX(server->peak_bytes, server_used_bytes(server) + copied_bytes(server, revision));
  server->compacted = MAX(server->compacted, revision);
}

/* ---- writing ---- */

static void write_key(Server *server, const char *key, GBytes *value, gint64 lease) {
  GArray *versions = g_tree_lookup(server->keys, key);
  const Version *previous = version_at(versions, G_MAXINT64);
  const EtcdRow event = {(char *)key, value, previous != NULL ? previous->row.value : NULL,
                         server->revision + 1, previous != NULL ? previous->row.version + 1 : 1};
  const Version version = {*add_row(server->history->pdata[event.revision], event), lease};
  if (versions == NULL)
    g_tree_insert(server->keys, version.row.key, versions = g_array_new(0, 0, sizeof(Version)));
  g_array_append_val(versions, version);
}

static EtcdReply end_revision(Server *server) {
  if (((GArray *)server->history->pdata[server->revision + 1])->len > 0) {
    server->revision++;
    server->freed = server->compacted;
    g_ptr_array_add(server->history, etcd_rows_new());
  }
  return (EtcdReply){.revision = server->revision};
}

static EtcdReply failure(EtcdOutcome outcome) {
  return (EtcdReply){.outcome = outcome, .reason = "refused"};
}

/* ---- snapshots ---- */

Server *server_new(void) {
  Server *server = server_new_blank();
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_put(txn->then, ETCD_FORMAT_KEY, g_bytes_new_static(SERVER_FORMAT, strlen(SERVER_FORMAT)));
  g_ptr_array_unref(server_txn(server, txn).ranges);
  return server;
}

/* The number of leases that the original may grant after a snapshot. A restored server skips their
 * IDs, because etcd never reuses one. */
#define LATER_LEASES_MAX 100

Server *server_restore(const Server *server, guint bump) {
  Server *copy = server_new_blank();
  while (copy->revision < server->revision + bump) {
    const gint64 revision = copy->revision + 1;
    const GArray *events = server->history->pdata[MIN(revision, server->revision + 1)];
    for (guint i = 0; i < events->len; i++) {
      const EtcdRow *event = &g_array_index(events, EtcdRow, i);
      const Version *version = version_at(g_tree_lookup(server->keys, event->key), revision);
      write_key(copy, event->key, event->value, version != NULL ? version->lease : 0);
    }
    copy->revision++;
    g_ptr_array_add(copy->history, etcd_rows_new());
  }
  copy->compacted = bump != 0 ? copy->revision : server->compacted;
  g_array_append_vals(copy->leases, server->leases->data, server->leases->len);
  g_array_set_size(copy->leases, copy->leases->len + LATER_LEASES_MAX);
  return copy;
}

/* ---- leases ---- */

static Lease *lease_of(const Server *server, gint64 id) {
  return &g_array_index(server->leases, Lease, id - 1);
}

EtcdReply server_renew(Server *server, gint64 id, gint64 now_us) {
  Lease *lease = lease_of(server, id);
  if (lease->ttl_s == 0)
    return failure(ETCD_NOT_FOUND);
  lease->until_us = now_us + lease->ttl_s * G_USEC_PER_SEC;
  return (EtcdReply){.lease = id, .ttl_s = lease->ttl_s};
}

EtcdReply server_grant(Server *server, gint64 ttl_s, gint64 now_us) {
  if (server->is_full)
    return failure(ETCD_NO_SPACE);
  g_array_append_vals(server->leases, &(Lease){ttl_s, 0}, 1);
  return server_renew(server, server->leases->len, now_us);
}

EtcdReply server_revoke(Server *server, gint64 id) {
  *lease_of(server, id) = (Lease){0};
  for (GTreeNode *node = g_tree_node_first(server->keys); node; node = g_tree_node_next(node)) {
    const Version *version = version_at(g_tree_node_value(node), G_MAXINT64);
    if (version != NULL && version->lease == id)
      write_key(server, version->row.key, NULL, 0);
  }
  return end_revision(server);
}

void server_revive(Server *server, gint64 now_us) {
  for (guint id = 1; id <= server->leases->len; id++)
    server_renew(server, id, now_us);
}

void server_expire(Server *server, gint64 now_us) {
  for (guint id = 1; id <= server->leases->len; id++)
    if (lease_of(server, id)->ttl_s != 0 && lease_of(server, id)->until_us <= now_us)
      server_revoke(server, id);
}

/* ---- transactions ---- */

static gboolean holds_of(const EtcdCompare *compare, const EtcdRow *row) {
  switch (compare->test) {
  case ETCD_REVISION_IS:
    return row->revision == compare->revision;
  case ETCD_REVISION_BELOW:
    return row->revision < compare->revision;
  case ETCD_REVISION_ABOVE:
    return row->revision > compare->revision;
  case ETCD_VALUE_IS:
    return row->value != NULL && g_bytes_equal(row->value, compare->value);
  default:
    return row->value != NULL && g_bytes_compare(row->value, compare->value) < 0;
  }
}

static gboolean holds(const Server *server, const EtcdCompare *compare) {
  g_autoptr(GArray) rows = range(server, compare->key, compare->end, G_MAXINT64);
  for (guint i = 0; i < rows->len; i++)
    if (!holds_of(compare, &g_array_index(rows, EtcdRow, i)))
      return FALSE;
  return rows->len > 0 || holds_of(compare, &(EtcdRow){0});
}

/* Returns TRUE if `ops` contains a put. Also asserts that no other operation writes a key that
 * is put, which etcd forbids. */
static gboolean has_put(const GArray *ops, guint ops_max) {
  const EtcdOp *op = (const EtcdOp *)ops->data;
  gboolean has = FALSE;
  g_assert_cmpuint(ops->len, <=, ops_max);
  for (guint i = 0; i < ops->len; i++)
    for (guint j = 0; op[i].kind == ETCD_PUT && j < ops->len; j++, has = TRUE)
      g_assert_true(i == j || op[j].kind == ETCD_GET || !is_in(op[i].key, op[j].key, op[j].end));
  return has;
}

static void execute(Server *server, const EtcdOp *op, GPtrArray *ranges, guint64 *count) {
  if (op->kind == ETCD_PUT) {
    write_key(server, op->key, op->value, op->lease);
    return;
  }
  g_autoptr(GArray) rows =
      range(server, op->key, op->end, op->revision ? op->revision : G_MAXINT64);
  *count += op->kind == ETCD_GET ? rows->len : 0;
  if (op->count_only)
    g_array_set_size(rows, 0);
  if (op->limit != 0 && rows->len > op->limit)
    g_array_set_size(rows, op->limit);
  for (guint i = 0; i < rows->len; i++) {
    if (op->kind == ETCD_DELETE)
      write_key(server, g_array_index(rows, EtcdRow, i).key, NULL, 0);
    else if (op->keys_only)
      qfs_set_bytes(&g_array_index(rows, EtcdRow, i).value, qfs_bytes_none());
  }
  if (op->kind == ETCD_GET)
    g_ptr_array_add(ranges, g_steal_pointer(&rows));
}

static gsize put_bytes(const GArray *ops) {
  gsize bytes = 0;
  for (guint i = 0; i < ops->len; i++)
    if (g_array_index(ops, EtcdOp, i).kind == ETCD_PUT)
      bytes += g_bytes_get_size(g_array_index(ops, EtcdOp, i).value);
  return bytes;
}

EtcdReply server_txn(Server *server, const EtcdTxn *txn) {
  const gboolean puts =
      has_put(txn->then, etcd_txn_ops_max(txn)) + has_put(txn->otherwise, ETCD_OPS_MAX) > 0;
  gboolean succeeded = TRUE;
  g_assert_cmpuint(txn->compares->len, <=, txn->may_nest ? ETCD_NESTED_COMPARES_MAX : ETCD_OPS_MAX);
  if (server->put_bytes_max != 0 && put_bytes(txn->then) > server->put_bytes_max)
    return failure(ETCD_TOO_BIG);
  if (puts && server->is_full)
    return failure(ETCD_NO_SPACE);
  for (guint i = 0; i < txn->compares->len; i++)
    succeeded = succeeded && holds(server, &g_array_index(txn->compares, EtcdCompare, i));
  const GArray *ops = succeeded ? txn->then : txn->otherwise;
  for (guint i = 0; i < ops->len; i++) {
    const EtcdOp *op = &g_array_index(ops, EtcdOp, i);
    if (op->lease != 0 && lease_of(server, op->lease)->ttl_s == 0)
      return failure(ETCD_NOT_FOUND);
    if (op->revision != 0 && op->revision < server->compacted)
      return failure(ETCD_COMPACTED);
  }
  g_autoptr(GPtrArray) ranges = g_ptr_array_new_with_free_func((GDestroyNotify)g_array_unref);
  guint64 count = 0;
  for (guint i = 0; i < ops->len; i++)
    execute(server, &g_array_index(ops, EtcdOp, i), ranges, &count);
  EtcdReply reply = end_revision(server);
  if (puts && server->is_filling) {
    server->is_full = TRUE;
    return failure(ETCD_NO_SPACE);
  }
  reply.succeeded = succeeded;
  reply.count = count;
  reply.ranges = g_steal_pointer(&ranges);
  return reply;
}
