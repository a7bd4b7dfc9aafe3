/* kv_table.c - implements the in-memory key-value table that kv_table.h describes. */
#include "tests/lib/kv_table.h"

#include "cluster/rules/files.h"

#include <string.h>

struct KvTable {
  GTree *records;      /* Maps a key to its QfsRecord, ordered by directory and name. */
  GHashTable *places;  /* Maps a file number to the file's most recent key. */
  GHashTable *objects; /* Maps QfsObjectId.unique to its Object. */
  guint64 last_number, last_write;
  GArray *snapshots;  /* The named snapshots (QfsSnapshot). There are no automatic ones. */
  GHashTable *copies; /* Maps a snapshot's position to a full copy of the KvTable. */
};

/* ---- chunks ---- */

typedef struct {
  GHashTable *chunks; /* Maps a chunk index to its QfsChunk. */
  guint64 write;      /* Number of the latest write to this object. */
  guint pins;
  gboolean is_dropped;
} Object;

static void object_free(gpointer data) {
  g_hash_table_unref(((Object *)data)->chunks);
  g_free(data);
}

static Object *object_find(const KvTable *table, QfsObjectId id) {
  return g_hash_table_lookup(table->objects, &id.unique);
}

static Object *object_use(KvTable *table, QfsObjectId id) {
  Object *object = object_find(table, id);
  if (object == NULL) {
    object = g_new0(Object, 1);
    object->chunks =
        g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, (GDestroyNotify)qfs_chunk_free);
    g_hash_table_insert(table->objects, g_memdup2(&id.unique, sizeof id.unique), object);
  }
  return object;
}

void kv_table_pin(KvTable *table, QfsObjectId id) {
  Object *object = object_find(table, id);
  if (object != NULL)
    object->pins++;
}

void kv_table_unpin(KvTable *table, QfsObjectId id) {
  Object *object = object_find(table, id);
  if (object != NULL && --object->pins == 0 && object->is_dropped)
    g_hash_table_remove(table->objects, &id.unique);
}

void kv_table_discard(KvTable *table, QfsObjectId id) {
  Object *object = object_find(table, id);
  if (object != NULL && object->pins > 0)
    object->is_dropped = TRUE;
  else
    g_hash_table_remove(table->objects, &id.unique);
}

static gint compare_indexes(gconstpointer a, gconstpointer b) {
  const guint64 left = *(const guint64 *)a, right = *(const guint64 *)b;
  return (left > right) - (left < right);
}

static void write_chunks(KvTable *table, QfsRecord *record, QfsLayout *plan) {
  Object *object = object_use(table, record->object);
  object->write = qfs_record_newest_write(record);
  if (plan == NULL)
    return;
  g_autoptr(GList) stored = g_list_sort(g_hash_table_get_keys(object->chunks), compare_indexes);
  for (const GList *at = stored; at != NULL; at = at->next) {
    const guint64 index = *(const guint64 *)at->data;
    if (index >= plan->clear_from && index < plan->clear_end)
      g_assert_true(qfs_layout_clear(plan, index));
  }
  for (guint i = 0; i < plan->chunks->len; i++) {
    const QfsLayoutChunk *planned = &g_array_index(plan->chunks, QfsLayoutChunk, i);
    const QfsChunk *previous = g_hash_table_lookup(object->chunks, &planned->index);
    GBytes *base = previous != NULL ? previous->data : NULL;
    QfsChunk *chunk = g_new(QfsChunk, 1);
    *chunk = (QfsChunk){.index = planned->index, .data = qfs_layout_chunk_data(planned, base)};
    qfs_layout_count(plan, planned, base, chunk->data);
    g_hash_table_replace(object->chunks, &chunk->index, chunk);
  }
  record->attr.holes = qfs_layout_holes(plan);
}

static QfsStatus stage(KvTable *table, QfsRequest *request) {
  if (qfs_object_is_none(request->write.object))
    request->write.object = (QfsObjectId){1, ++table->last_write};
  Object *object = object_use(table, request->write.object);
  g_autoptr(GPtrArray) chunks =
      qfs_layout_split(request->write.object, request->write.offset, request->write.data);
  for (guint i = 0; i < chunks->len; i++) {
    QfsChunk *chunk = g_steal_pointer(&chunks->pdata[i]);
    g_hash_table_replace(object->chunks, &chunk->index, chunk);
  }
  return QFS_OK;
}

static QfsStatus read_bytes(const KvTable *table, QfsRequest *request) {
  const QfsRecord *record = request->read.version;
  const Object *object = object_find(table, record->object);
  if (record->tail_offset > 0 &&
      (object == NULL || object->write != qfs_record_newest_write(record)))
    return QFS_STALE;
  const guint64 offset = MIN(request->read.offset, record->attr.size);
  const guint64 length = MIN(request->read.length, record->attr.size - offset);
  g_autoptr(GPtrArray) chunks = g_ptr_array_new();
  for (guint64 i = offset / QFS_CHUNK_SIZE;
       i * QFS_CHUNK_SIZE < MIN(offset + length, record->tail_offset); i++)
    g_ptr_array_add(chunks, g_hash_table_lookup(object->chunks, &i));
  request->read.data =
      qfs_layout_assemble(record, offset, length, (QfsChunk *const *)chunks->pdata, chunks->len);
  return QFS_OK;
}

/* ---- records ---- */

static int compare_keys(gconstpointer a, gconstpointer b, gpointer data) {
  return qfs_key_order(a, b);
}

KvTable *kv_table_new(void) {
  KvTable *table = g_new0(KvTable, 1);
  table->records = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)qfs_record_unref);
  table->places = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, g_free);
  table->objects = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, object_free);
  table->snapshots = qfs_snapshot_list_new();
  table->copies = g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)kv_table_free);
  table->last_number = QFS_ROOT_NUMBER;
  return table;
}

void kv_table_free(KvTable *table) {
  g_tree_unref(table->records);
  g_hash_table_unref(table->places);
  g_hash_table_unref(table->objects);
  g_array_unref(table->snapshots);
  g_hash_table_unref(table->copies);
  g_free(table);
}

static guint64 kv_table_number(KvTable *table) {
  return ++table->last_number;
}

GTree *kv_table_records(const KvTable *table) {
  return table->records;
}

guint kv_table_objects(const KvTable *table) {
  return g_hash_table_size(table->objects);
}

static const QfsRecord *find_numbered(const KvTable *table, guint64 number) {
  const char *place = g_hash_table_lookup(table->places, &number);
  const QfsRecord *record = place != NULL ? g_tree_lookup(table->records, place) : NULL;
  return qfs_record_exists(record) && record->number == number ? record : NULL;
}

/* Returns the entry that follows `key` in the same directory, or NULL if there is none. */
static const QfsRecord *find_after(const KvTable *table, const char *key, guint list_flags) {
  const char *name;
  gsize dir_len, its_dir_len;
  qfs_key_split(key, &dir_len, &name);
  for (GTreeNode *node = g_tree_upper_bound(table->records, key); node != NULL;
       node = g_tree_node_next(node)) {
    const QfsRecord *record = g_tree_node_value(node);
    qfs_key_split(record->key, &its_dir_len, &name);
    if (its_dir_len != dir_len || memcmp(record->key, key, dir_len) != 0)
      break;
    if (qfs_record_exists(record) || (list_flags & QFS_LIST_TOMBSTONES))
      return record;
  }
  return NULL;
}

static QfsStatus list(const KvTable *table, QfsRequest *request) {
  g_autofree char *start =
      qfs_key_join(request->key, request->list.after != NULL ? request->list.after : "");
  const QfsRecord *next = find_after(table, start, request->flags.list);
  request->list.entries = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  for (; next != NULL && request->list.entries->len < request->list.limit;
       next = find_after(table, next->key, request->flags.list)) {
    QfsRecord *entry = qfs_record_copy(next);
    if (entry->kind == QFS_KIND_VALUE) {
      g_bytes_unref(entry->tail);
      entry->tail = qfs_bytes_none();
    }
    g_ptr_array_add(request->list.entries, entry);
  }
  request->list.more = next != NULL;
  return QFS_OK;
}

static void commit(KvTable *table, const QfsTxn *txn) {
  for (guint i = 0; i < txn->n_writes; i++) {
    QfsRecord *record = txn->writes[i].record;
    g_assert_true(g_tree_lookup(table->records, record->key) == txn->writes[i].base);
    /* A written record must be newer than the record that it replaces. */
    g_assert_cmpint(qfs_record_compare(record, txn->writes[i].base), >, 0);
    if (!qfs_object_is_none(record->object))
      write_chunks(table, record, txn->plan);
    if (qfs_txn_drops_object(txn, i))
      kv_table_discard(table, txn->writes[i].base->object);
    g_tree_replace(table->records, record->key, qfs_record_ref(record));
    if (qfs_record_exists(record) && !qfs_record_is_link(record))
      g_hash_table_replace(table->places, g_memdup2(&record->number, sizeof record->number),
                           g_strdup(record->key));
  }
}

/* ---- transactions ---- */

typedef struct {
  enum { KEY, NUMBERED, DIRECTORY, FIRST_ENTRY } question;
  char *key;
  guint64 number;
  QfsHold hold;
  QfsRecord *answer;
} Read;

struct KvCall {
  QfsTxn txn; /* Must be the first field, because the QfsTxn pointer is cast to KvCall. */
  KvTable *table;
  KvHost *host;
  QfsRequest *request;
  /* The reads so far, in the order in which the rule requested them. Given the same answers, a
   * rule requests the same reads again. */
  GArray *reads;
  guint n_asked; /* Number of reads that the current run of the rule has consumed. */
};

static void read_clear(gpointer data) {
  g_free(((Read *)data)->key);
  qfs_record_unref(((Read *)data)->answer);
}

static const QfsRecord *look(const KvTable *table, const Read *read) {
  if (read->question == KEY)
    return g_tree_lookup(table->records, read->key);
  if (read->question == FIRST_ENTRY)
    return find_after(table, read->key, 0);
  const QfsRecord *record = find_numbered(table, read->number);
  return read->question == DIRECTORY && record != NULL && record->kind != QFS_KIND_DIRECTORY
             ? NULL
             : record;
}

/* Returns TRUE if the result of `read` is still valid at commit time. The check is no stricter
 * than kv.h promises, so that a rule that protects too few of its reads fails in tests. */
static gboolean still_holds(const KvTable *table, const Read *read) {
  const QfsRecord *now = look(table, read), *then = read->answer;
  if (read->question == DIRECTORY && read->hold == QFS_HOLD_NOTHING)
    return TRUE;
  if (now == NULL || then == NULL || read->question == KEY || read->question == NUMBERED)
    return now == then;
  return read->hold != QFS_HOLD_PARENT || qfs_key_dir(now->key) == qfs_key_dir(then->key);
}

/* Returns TRUE and the recorded answer if the rule has made this read before. A new read
 * simulates a round trip. It returns FALSE, and its answer is available in the next run of the
 * rule. */
static gboolean ask(QfsTxn *txn, Read read, const QfsRecord **out) {
  KvCall *call = (KvCall *)txn;
  if (call->n_asked < call->reads->len) {
    *out = g_array_index(call->reads, Read, call->n_asked++).answer;
    return TRUE;
  }
  const QfsRecord *answer = look(call->table, &read);
  read.answer = answer != NULL ? qfs_record_ref(answer) : NULL;
  read.key = g_strdup(read.key);
  g_array_append_val(call->reads, read);
  return FALSE;
}

static gboolean ask_keys(QfsTxn *txn, const char *const *keys, guint n, const QfsRecord **out) {
  for (guint i = 0; i < n; i++)
    if (!ask(txn, (Read){KEY, .key = (char *)keys[i]}, &out[i]))
      return FALSE;
  return TRUE;
}

static gboolean ask_numbered(QfsTxn *txn, guint64 number, const QfsRecord **out) {
  return ask(txn, (Read){NUMBERED, .number = number}, out);
}

static gboolean ask_directory(QfsTxn *txn, guint64 number, QfsHold hold, const QfsRecord **out) {
  return ask(txn, (Read){DIRECTORY, .number = number, .hold = hold}, out);
}

static gboolean ask_is_empty(QfsTxn *txn, guint64 number, gboolean *out) {
  g_autofree char *start = qfs_key_in(number, "");
  const QfsRecord *first;
  if (!ask(txn, (Read){FIRST_ENTRY, .key = start}, &first))
    return FALSE;
  *out = first == NULL;
  return TRUE;
}

static gboolean ask_timestamp(QfsTxn *txn, guint64 *out) {
  *out = ++((KvCall *)txn)->host->clock;
  return TRUE;
}

static gboolean ask_number(QfsTxn *txn, guint64 *out) {
  *out = kv_table_number(((KvCall *)txn)->table);
  return TRUE;
}

static gint64 ask_wall_ns(QfsTxn *txn) {
  return txn->request->now_ns;
}

static void name_chunks(QfsTxn *txn, QfsRecord *record, const QfsRecord *base) {
  const guint64 write = ++((KvCall *)txn)->table->last_write;
  if (qfs_object_is_none(record->object))
    record->object = (QfsObjectId){1, write};
  g_bytes_unref(record->spans);
  record->spans = qfs_spans_new(0, write);
}

KvCall *kv_call_new(KvTable *table, KvHost *host, QfsRequest *request) {
  static const QfsTxnOps questions = {
      .get = ask_keys,
      .numbered = ask_numbered,
      .directory = ask_directory,
      .is_empty = ask_is_empty,
      .timestamp = ask_timestamp,
      .number = ask_number,
      .wall_ns = ask_wall_ns,
      .name_chunks = name_chunks,
      .has_history = TRUE,
  };
  KvCall *call = g_new(KvCall, 1);
  *call = (KvCall){.txn.ops = &questions, .table = table, .host = host, .request = request};
  call->reads = g_array_new(FALSE, FALSE, sizeof(Read));
  g_array_set_clear_func(call->reads, read_clear);
  return call;
}

void kv_call_free(KvCall *call) {
  qfs_txn_reset(&call->txn, NULL);
  g_array_unref(call->reads);
  g_free(call);
}

const QfsTxn *kv_call_decision(const KvCall *call) {
  return &call->txn;
}

static KvStep take_step(KvCall *call) {
  qfs_txn_reset(&call->txn, call->request);
  call->n_asked = 0;
  qfs_files_decide(&call->txn);
  if (call->n_asked < call->reads->len)
    return KV_STEP_READ;
  for (guint i = 0; i < call->reads->len; i++) {
    if (!still_holds(call->table, &g_array_index(call->reads, Read, i))) {
      g_array_set_size(call->reads, 0);
      return KV_STEP_CONFLICT;
    }
  }
  commit(call->table, &call->txn);
  return KV_STEP_DECIDED;
}

KvStep kv_call_step(KvCall *call, KvFault fault) {
  const gboolean arrives = fault == KV_FAULT_NONE || fault == KV_FAULT_ANSWER_LOST;
  const KvStep step = arrives ? take_step(call) : KV_STEP_FAILED;
  if (fault != KV_FAULT_NONE) {
    call->request->status = fault == KV_FAULT_REFUSED ? QFS_NO_QUORUM : QFS_UNKNOWN;
    return step == KV_STEP_DECIDED ? step : KV_STEP_FAILED;
  }
  if (step == KV_STEP_DECIDED) {
    qfs_txn_fill_in(&call->txn, call->request);
    call->request->status = call->txn.status;
  }
  return step;
}

static QfsStatus transact(KvTable *table, KvHost *host, QfsRequest *request) {
  KvCall *call = kv_call_new(table, host, request);
  while (kv_call_step(call, KV_FAULT_NONE) != KV_STEP_DECIDED)
    continue;
  kv_call_free(call);
  return request->status;
}

/* ---- history: a snapshot is a full copy of the table ---- */

static gboolean copy_record(gpointer key, gpointer record, gpointer copy) {
  g_tree_insert(((KvTable *)copy)->records, key, qfs_record_ref(record));
  return FALSE;
}

static void copy_chunk(gpointer index, gpointer chunk, gpointer object) {
  QfsChunk *copy = qfs_chunk_copy(chunk);
  g_hash_table_insert(((Object *)object)->chunks, &copy->index, copy);
}

static void copy_object(gpointer unique, gpointer object, gpointer copy) {
  Object *twin = object_use(copy, (QfsObjectId){1, *(const guint64 *)unique});
  twin->write = ((const Object *)object)->write;
  g_hash_table_foreach(((const Object *)object)->chunks, copy_chunk, twin);
}

static QfsStatus make_snapshot(KvTable *table, QfsRequest *request) {
  KvTable *copy = kv_table_new();
  g_tree_foreach(table->records, copy_record, copy);
  g_hash_table_foreach(table->objects, copy_object, copy);
  request->snapshots.id = ++table->last_write;
  g_hash_table_insert(table->copies, GSIZE_TO_POINTER(request->snapshots.id), copy);
  const QfsSnapshot snapshot = {.position = request->snapshots.id,
                                .time_s = request->now_ns / 1000000000,
                                .name = request->key};
  qfs_snapshot_list_add(table->snapshots, &snapshot);
  return QFS_OK;
}

static QfsStatus serve_snapshots(KvTable *table, QfsRequest *request) {
  const QfsSnapshot *named = qfs_snapshot_list_find_by_name(table->snapshots, request->key);
  switch (request->snapshots.action) {
  case QFS_SNAPSHOTS_CHANGES:
  case QFS_SNAPSHOTS_SET_UNDO:
  case QFS_SNAPSHOTS_FIND:
  case QFS_SNAPSHOTS_OPEN_VIEW:
  case QFS_SNAPSHOTS_CLOSE_VIEW:
    return QFS_UNSUPPORTED;
  case QFS_SNAPSHOTS_LIST:
    request->snapshots.list = qfs_snapshot_list_new();
    for (guint i = 0; i < table->snapshots->len; i++)
      qfs_snapshot_list_add(request->snapshots.list,
                            &g_array_index(table->snapshots, QfsSnapshot, i));
    break;
  case QFS_SNAPSHOTS_CREATE:
    return named != NULL ? QFS_EXISTS : make_snapshot(table, request);
  case QFS_SNAPSHOTS_REMOVE:
    if (named == NULL)
      return QFS_NOT_FOUND;
    g_hash_table_remove(table->copies, GSIZE_TO_POINTER(named->position));
    g_array_remove_index(table->snapshots,
                         (guint)(named - (const QfsSnapshot *)table->snapshots->data));
    break;
  case QFS_SNAPSHOTS_REMOVE_AUTOMATIC: /* This table takes no automatic snapshots. */
  case QFS_SNAPSHOTS_HOLD:
  case QFS_SNAPSHOTS_RELEASE:
  case QFS_SNAPSHOTS_MEASURE:
    break;
  }
  return QFS_OK;
}

/* ---- requests ---- */

static QfsStatus serve(KvTable *table, KvHost *host, QfsRequest *request) {
  const guint64 id =
      request->type == QFS_REQUEST_SNAPSHOTS ? request->snapshots.id : request->snapshot;
  if (id != 0)
    table = g_hash_table_lookup(table->copies, GSIZE_TO_POINTER(id));
  if (table == NULL)
    return QFS_STALE;
  switch (request->type) {
  case QFS_REQUEST_SNAPSHOTS:
    return serve_snapshots(table, request);
  case QFS_REQUEST_READ:
    return read_bytes(table, request);
  case QFS_REQUEST_SEEK:
    request->read.offset =
        MIN(request->flags.seek & QFS_SEEK_HOLE ? G_MAXUINT64 : request->read.offset,
            request->read.version->attr.size);
    return QFS_OK;
  case QFS_REQUEST_LIST:
    return list(table, request);
  case QFS_REQUEST_SYNC:
    return QFS_OK;
  case QFS_REQUEST_GC:
  case QFS_REQUEST_SCRUB:
  case QFS_REQUEST_NODE:
    return QFS_INVALID;
  case QFS_REQUEST_WRITE:
    return request->flags.write & QFS_WRITE_STAGE ? stage(table, request)
                                                  : transact(table, host, request);
  default:
    return transact(table, host, request);
  }
}

void kv_table_serve(KvTable *table, KvHost *host, QfsRequest *request) {
  request->status = serve(table, host, request);
}
