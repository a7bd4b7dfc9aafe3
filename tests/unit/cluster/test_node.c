/* Tests one node on a SQLite replica in a temporary directory, with faults injected between the
 * node and the replica. */
#include "cluster/embedded/node/node.h"
#include "cluster/embedded/protocol/placement.h"
#include "cluster/embedded/runtime/reader_pool.h"
#include "storage/sqlite/pages/page_checksum.h"

#include <glib/gstdio.h>
#include <sqlite3.h>

/* The replica's real operations. The f_* functions wrap them to inject faults. */

static const QfsReplicaOps *real;
/* If nonzero, the replica call with this number fails, where 1 is the next call. */
static int countdown;
static QfsReplicaError fault_code;
/* Simulated disk space figures for the replica's stats, or NULL for the real ones. */
static const QfsReplicaStats *disk;
static const char *fault_key; /* record_apply always fails for this key with a full disk. */
static guint commits, durable_commits, rollbacks;
static guint looks; /* Number of calls of the replica's `stats` operation. */
static gboolean in_transaction;
static GString *chunk_order; /* If not NULL, receives the index of each chunk that is stored. */

static gboolean trip(GError **error) {
  if (countdown == 0 || --countdown > 0)
    return FALSE;
  g_set_error(error, QFS_REPLICA_ERROR, (gint)fault_code, "injected");
  return TRUE;
}

static gboolean f_begin(QfsReplica *self, GError **error) {
  if (trip(error))
    return FALSE;
  g_assert_false(in_transaction);
  in_transaction = TRUE;
  return real->begin(self, error);
}

static gboolean f_commit(QfsReplica *self, gboolean durable, GError **error) {
  if (trip(error) || !real->commit(self, durable, error))
    return FALSE;
  in_transaction = FALSE;
  commits++;
  durable_commits += durable ? 1 : 0;
  return TRUE;
}

static void f_rollback(QfsReplica *self) {
  in_transaction = FALSE;
  rollbacks++;
  real->rollback(self);
}

static gboolean f_record_apply(QfsReplica *self, const QfsRecord *record, gboolean force,
                               QfsApplyResult *out_result, GError **error) {
  if (g_strcmp0(record->key, fault_key) == 0) {
    g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE, "disk full");
    return FALSE;
  }
  return !trip(error) && real->record_apply(self, record, force, out_result, error);
}

static gboolean f_meta_store(QfsReplica *self, const QfsNodeMeta *meta, GError **error) {
  return !trip(error) && real->meta_store(self, meta, error);
}

static gboolean f_record_get(QfsReplica *self, const char *key, QfsRecord **out, GError **error) {
  return !trip(error) && real->record_get(self, key, out, error);
}

static gboolean f_chunk_put(QfsReplica *self, const QfsChunk *chunk, GError **error) {
  if (chunk_order != NULL)
    g_string_append_printf(chunk_order, "%u", (guint)chunk->index);
  return !trip(error) && real->chunk_put(self, chunk, error);
}

static gboolean f_checkpoint(QfsReplica *self, gboolean everything, GError **error) {
  return !trip(error) && real->checkpoint(self, everything, error);
}

static gboolean f_object_drop(QfsReplica *self, QfsObjectId object, guint limit, gboolean *out_more,
                              GError **error) {
  return !trip(error) && real->object_drop(self, object, limit, out_more, error);
}

static gboolean f_stats(QfsReplica *self, QfsReplicaStats *out, GError **error) {
  looks++;
  if (trip(error) || !real->stats(self, out, error))
    return FALSE;
  if (disk != NULL) {
    out->disk_free = disk->disk_free;
    out->shortage = disk->shortage;
    out->reusable = disk->reusable;
    out->pending_bytes = disk->pending_bytes;
  }
  return TRUE;
}

/* Fixture. */

typedef struct {
  QfsEnv env; /* Must be the first field, because the QfsEnv pointer is cast to Fixture. */
  char *dir;
  QfsReplicaOps faulty;
  QfsNode *node;
  guint64 incarnation;
  guint64 epoch;
  GPtrArray *batch, *replies;
} Fixture;

static void collect(QfsEnv *env, QfsMessage *reply) {
  g_assert_false(in_transaction); /* A node may reply only after its transaction has ended. */
  g_ptr_array_add(((Fixture *)env)->replies, reply);
}

static void open_node(Fixture *f) {
  g_autoptr(GError) error = NULL;
  QfsReplica *replica = qfs_sqlite_replica_open(f->dir, 2, TRUE, FALSE, &error);
  g_assert_no_error(error);
  real = replica->ops;
  f->faulty = *real;
  f->faulty.begin = f_begin;
  f->faulty.commit = f_commit;
  f->faulty.rollback = f_rollback;
  f->faulty.record_apply = f_record_apply;
  f->faulty.meta_store = f_meta_store;
  f->faulty.record_get = f_record_get;
  f->faulty.chunk_put = f_chunk_put;
  f->faulty.checkpoint = f_checkpoint;
  f->faulty.object_drop = f_object_drop;
  f->faulty.stats = f_stats;
  replica->ops = &f->faulty;
  f->node = qfs_node_new(&f->env, 2, ++f->incarnation, replica, &error);
  g_assert_no_error(error);
  g_assert_nonnull(f->node);
}

static void reopen_node(Fixture *f) {
  qfs_node_free(f->node);
  countdown = 0;
  fault_key = NULL;
  open_node(f);
}

static void set_up(Fixture *f, gconstpointer data) {
  countdown = 0;
  disk = NULL;
  fault_key = NULL;
  commits = durable_commits = rollbacks = 0;
  in_transaction = FALSE;
  f->env.reply = collect;
  f->dir = g_dir_make_tmp("qfs-node-XXXXXX", NULL);
  f->batch = g_ptr_array_new();
  f->replies = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_message_free);
  open_node(f);
}

static void tear_down(Fixture *f, gconstpointer data) {
  qfs_node_free(f->node);
  g_ptr_array_unref(f->batch);
  g_ptr_array_unref(f->replies);
  g_autoptr(GDir) dir = g_dir_open(f->dir, 0, NULL);
  const char *name = NULL;
  while ((name = g_dir_read_name(dir)) != NULL) {
    g_autofree char *path = g_build_filename(f->dir, name, NULL);
    g_unlink(path);
  }
  g_rmdir(f->dir);
  g_free(f->dir);
}

static QfsMessage *add(Fixture *f, QfsMessageType type) {
  QfsMessage *message = qfs_message_new(type, 2);
  message->incarnation = f->incarnation;
  message->epoch = f->epoch;
  message->cookie = 100 + f->batch->len;
  g_ptr_array_add(f->batch, message);
  return message;
}

static void run(Fixture *f) {
  g_ptr_array_set_size(f->replies, 0);
  qfs_node_handle(f->node, f->batch);
  g_assert_cmpuint(f->batch->len, ==, 0);
}

static QfsMessage *reply(Fixture *f, guint i) {
  g_assert_cmpuint(i, <, f->replies->len);
  QfsMessage *message = g_ptr_array_index(f->replies, i);
  g_assert_true(message->is_reply);
  g_assert_cmpuint(message->incarnation, ==, f->incarnation);
  return message;
}

static QfsRecord *value(const char *key, guint64 timestamp, guint64 seq, const char *text) {
  QfsRecord *record = qfs_record_new(key);
  record->kind = QFS_KIND_VALUE;
  record->timestamp = timestamp;
  record->seq = record->birth = seq;
  record->attr.mode = 0100644;
  record->attr.size = strlen(text);
  g_bytes_unref(record->tail);
  record->tail = g_bytes_new(text, strlen(text));
  record->digest = qfs_digest(text, strlen(text));
  return record;
}

static QfsMessage *add_put(Fixture *f, const char *key, guint64 timestamp, guint64 seq,
                           const char *text) {
  QfsMessage *message = add(f, QFS_MESSAGE_APPLY);
  message->records = qfs_records_new();
  g_ptr_array_add(message->records, value(key, timestamp, seq, text));
  return message;
}

static QfsMessage *add_chunks(Fixture *f, QfsMessageType type, QfsObjectId object, guint64 version,
                              guint n, const char *text) {
  QfsMessage *message = add(f, type);
  message->chunks = qfs_chunks_new();
  for (guint i = 0; i < n; i++) {
    QfsChunk *chunk = g_new0(QfsChunk, 1);
    *chunk = (QfsChunk){.object = object, .index = i, .version = version, .seq = 1};
    chunk->data = text != NULL ? g_bytes_new(text, strlen(text)) : NULL;
    g_ptr_array_add(message->chunks, chunk);
  }
  return message;
}

/* Returns the timestamp of the node's record for `key`, or 0 if there is none. */
static guint64 held(Fixture *f, const char *key) {
  add(f, QFS_MESSAGE_READ)->key = g_strdup(key);
  run(f);
  const QfsMessage *answer = reply(f, 0);
  g_assert_cmpint(answer->status, ==, QFS_OK);
  return answer->records->len > 0 ? ((QfsRecord *)g_ptr_array_index(answer->records, 0))->timestamp
                                  : 0;
}

static guint chunks_held(Fixture *f, guint64 after_seq) {
  QfsMessage *scan = add(f, QFS_MESSAGE_SCAN_CHUNKS);
  scan->scan.after_seq = after_seq;
  scan->scan.limit = 10000;
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_false(reply(f, 0)->scan.has_more);
  return reply(f, 0)->chunks->len;
}

static QfsNodeMeta meta_of(Fixture *f) {
  add(f, QFS_MESSAGE_HELLO);
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  return *reply(f, 0)->hello.meta;
}

static void add_view(Fixture *f, guint64 epoch) {
  QfsMessage *message = add(f, QFS_MESSAGE_VIEW);
  message->epoch = epoch;
  message->sync.view = g_new0(QfsView, 1);
  message->sync.view->nodes = 3;
  message->sync.view->replicas = 3;
  message->sync.view->epoch = epoch;
}

/* Tests. */

static void test_hello_returns_the_stored_state(Fixture *f, gconstpointer data) {
  /* A new node answers HELLO with its number and no view. A repeated HELLO gets the same answer. */
  for (guint i = 0; i < 2; i++) {
    const QfsNodeMeta meta = meta_of(f);
    g_assert_cmpuint(meta.node, ==, 2);
    g_assert_false(meta.has_view);
    g_assert_cmpuint(meta.promised_epoch, ==, 0);
    g_assert_cmpuint(reply(f, 0)->stats.disk_total, >, 0);
  }
}

static void test_replica_of_another_node_is_refused(Fixture *f, gconstpointer data) {
  /* A node refuses and closes a replica that belongs to another node. The error marks the
   * replica as foreign, which calls for a quarantine. */
  qfs_node_free(g_steal_pointer(&f->node));
  g_autoptr(GError) error = NULL;
  QfsReplica *replica = qfs_sqlite_replica_open(f->dir, 2, FALSE, FALSE, &error);
  g_assert_no_error(error);
  g_assert_null(qfs_node_new(&f->env, 3, 1, replica, &error));
  g_assert_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_FOREIGN);
  open_node(f);
}

static void test_requests_from_older_epochs_are_refused(Fixture *f, gconstpointer data) {
  /* Storing a view is a durable promise to refuse older epochs. The promise already applies to
   * later requests in the same batch. */
  f->epoch = 4;
  add_put(f, "a", 10, 1, "old");
  add_view(f, 5);
  add_put(f, "a", 20, 2, "late");
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 2)->status, ==, QFS_STALE);
  g_assert_cmpuint(reply(f, 2)->epoch, ==, 5);
  g_assert_cmpuint(commits, ==, 1);
  g_assert_cmpuint(durable_commits, ==, 1);

  reopen_node(f);
  add_view(f, 4);
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_STALE);
  const QfsNodeMeta meta = meta_of(f);
  g_assert_true(meta.has_view);
  g_assert_cmpuint(meta.promised_epoch, ==, 5);
  g_assert_cmpuint(meta.view.epoch, ==, 5);
  g_assert_cmpuint(meta.generation, ==, 5);
  f->epoch = 5;
  g_assert_cmpuint(held(f, "a"), ==, 10);
}

static void test_a_promise_refuses_older_epochs_and_changes_no_view(Fixture *f,
                                                                    gconstpointer data) {
  /* A promise is durable and leaves the view unchanged. It makes the node refuse writes, views
   * and promises of older epochs. With `force`, it also raises the replica's generation. */
  f->epoch = 5;
  add_view(f, 5);
  add(f, QFS_MESSAGE_PROMISE)->promise.epoch = 7;
  run(f);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_OK);
  g_assert_cmpuint(durable_commits, ==, 1);
  reopen_node(f);
  const QfsNodeMeta meta = meta_of(f);
  g_assert_cmpuint(meta.promised_epoch, ==, 7);
  g_assert_cmpuint(meta.view.epoch, ==, 5);
  g_assert_cmpuint(meta.generation, ==, 5);
  f->epoch = 6;
  add_put(f, "a", 10, 1, "late");
  add_view(f, 6);
  add(f, QFS_MESSAGE_PROMISE)->promise.epoch = 6;
  run(f);
  for (guint i = 0; i < 3; i++) {
    g_assert_cmpint(reply(f, i)->status, ==, QFS_STALE);
    g_assert_cmpuint(reply(f, i)->epoch, ==, 7);
  }
  f->epoch = 7;
  add(f, QFS_MESSAGE_PROMISE)->promise.epoch = 7; /* Repeating the same promise succeeds. */
  add_view(f, 7);
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_OK);
  QfsMessage *believed = add(f, QFS_MESSAGE_PROMISE);
  believed->promise.epoch = 8;
  believed->promise.is_usable = TRUE;
  run(f);
  reopen_node(f);
  g_assert_cmpuint(meta_of(f).generation, ==, 8);
  g_assert_cmpuint(meta_of(f).view.epoch, ==, 7);
}

static void test_apply_returns_the_newer_timestamp(Fixture *f, gconstpointer data) {
  /* Applying an older version changes nothing. */
  add_put(f, "a", 20, 2, "new");
  add_put(f, "a", 10, 1, "old");
  add_put(f, "a", 20, 2, "new");
  run(f);
  g_assert_cmpuint(held(f, "a"), ==, 20);
}

static void test_remove_deletes_only_the_specified_version(Fixture *f, gconstpointer data) {
  /* REMOVE deletes a row only if it is still the specified version. Removing a missing row
   * succeeds. */
  add_put(f, "a", 10, 1, "1");
  run(f);
  static const guint64 timestamps[] = {9, 11, 10, 10};
  static const guint64 left[] = {10, 10, 0, 0};
  for (guint i = 0; i < G_N_ELEMENTS(left); i++) {
    QfsMessage *remove_row = add(f, QFS_MESSAGE_REMOVE);
    remove_row->key = g_strdup("a");
    remove_row->records = qfs_records_new();
    g_ptr_array_add(remove_row->records, value("a", timestamps[i], 1, "1"));
    run(f);
    g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
    g_assert_cmpuint(held(f, "a"), ==, left[i]);
  }
}

static void test_batch_is_one_transaction(Fixture *f, gconstpointer data) {
  /* A batch is one transaction, which is durable if any request asks for that. Reads see the
   * earlier writes of their batch and start no transaction. A request without a cookie gets no
   * reply. */
  add_put(f, "a", 10, 1, "1");
  add(f, QFS_MESSAGE_READ)->key = g_strdup("a");
  add_put(f, "b", 10, 2, "2")->durable = TRUE;
  add_put(f, "c", 10, 3, "3")->cookie = 0;
  run(f);
  g_assert_cmpuint(commits, ==, 1);
  g_assert_cmpuint(durable_commits, ==, 1);
  g_assert_cmpuint(f->replies->len, ==, 3);
  g_assert_cmpuint(reply(f, 1)->records->len, ==, 1);
  g_assert_cmpuint(reply(f, 2)->cookie, ==, 102);
  g_assert_cmpuint(held(f, "c"), ==, 10);
  g_assert_cmpuint(commits, ==, 1);
}

static void test_message_for_an_earlier_incarnation_is_dropped(Fixture *f, gconstpointer data) {
  /* A HELLO with a higher incarnation starts a new session. Later messages for an earlier
   * incarnation are dropped without a reply. */
  add_put(f, "a", 10, 1, "1");
  add(f, QFS_MESSAGE_HELLO)->incarnation = ++f->incarnation;
  add_put(f, "b", 10, 2, "2")->incarnation = f->incarnation - 1;
  add(f, QFS_MESSAGE_HELLO)->incarnation = f->incarnation - 1;
  add_put(f, "c", 10, 3, "3");
  run(f);
  g_assert_cmpuint(f->replies->len, ==, 3);
  g_assert_cmpuint(((QfsMessage *)g_ptr_array_index(f->replies, 0))->incarnation, ==,
                   f->incarnation - 1);
  g_assert_cmpint(reply(f, 1)->type, ==, QFS_MESSAGE_HELLO);
  g_assert_cmpint(reply(f, 2)->type, ==, QFS_MESSAGE_APPLY);
  g_assert_cmpuint(held(f, "a"), ==, 10);
  g_assert_cmpuint(held(f, "b"), ==, 0);
  g_assert_cmpuint(held(f, "c"), ==, 10);
}

static void test_intent_is_invisible_until_committed(Fixture *f, gconstpointer data) {
  /* An intent is durable, but its records are invisible until COMMIT applies them. A COMMIT
   * without records removes the intent. Duplicate messages are harmless. */
  for (guint i = 0; i < 2; i++) {
    QfsMessage *intent = add(f, QFS_MESSAGE_INTENT);
    intent->intent.id = 7;
    intent->durable = TRUE;
    intent->records = qfs_records_new();
    g_ptr_array_add(intent->records, value("a", 10, 1, "1"));
    g_ptr_array_add(intent->records, value("b", 10, 1, "2"));
  }
  run(f);
  reopen_node(f);
  g_assert_cmpuint(held(f, "a"), ==, 0);
  add(f, QFS_MESSAGE_INTENTS);
  run(f);
  g_assert_cmpuint(reply(f, 0)->intents.stored->len, ==, 1);
  const QfsIntent *stored = g_ptr_array_index(reply(f, 0)->intents.stored, 0);
  g_assert_cmpuint(stored->id, ==, 7);
  g_assert_cmpuint(stored->records->len, ==, 2);
  for (guint i = 0; i < 2; i++) {
    QfsMessage *commit = add(f, QFS_MESSAGE_COMMIT);
    commit->intent.id = 7;
    commit->records = qfs_records_new();
    g_ptr_array_add(commit->records, value("b", 10, 1, "2"));
  }
  add(f, QFS_MESSAGE_INTENTS); /* The intent is kept until its effect is durable on all replicas. */
  QfsMessage *end = add(f, QFS_MESSAGE_COMMIT);
  end->intent.id = 7;
  end->records = qfs_records_new();
  add(f, QFS_MESSAGE_INTENTS);
  run(f);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_OK);
  g_assert_cmpuint(reply(f, 2)->intents.stored->len, ==, 1);
  g_assert_cmpint(reply(f, 3)->status, ==, QFS_OK);
  g_assert_cmpuint(reply(f, 4)->intents.stored->len, ==, 0);
  g_assert_cmpuint(held(f, "b"), ==, 10);
  g_assert_cmpuint(held(f, "a"), ==, 0);
  /* A delayed duplicate must not restore the removed intent. */
  QfsMessage *late = add(f, QFS_MESSAGE_INTENT);
  late->intent.id = 7;
  late->records = qfs_records_new();
  g_ptr_array_add(late->records, value("a", 10, 1, "1"));
  add(f, QFS_MESSAGE_INTENTS);
  run(f);
  g_assert_cmpuint(reply(f, 1)->intents.stored->len, ==, 0);
}

static void test_chunks_are_read_and_trimmed_by_version(Fixture *f, gconstpointer data) {
  /* A chunk row is read by its exact version. DISCARD removes either all older versions or
   * exactly one. */
  const QfsObjectId object = {.placement = 3, .unique = 4};
  add_chunks(f, QFS_MESSAGE_CHUNKS, object, 10, 2, "old");
  add_chunks(f, QFS_MESSAGE_CHUNKS, object, 20, 1, "new");
  QfsMessage *get = add_chunks(f, QFS_MESSAGE_CHUNK_GET, object, 10, 1, NULL);
  g_assert_nonnull(get);
  run(f);
  g_assert_cmpuint(reply(f, 2)->chunks->len, ==, 1);
  g_assert_cmpuint(((QfsChunk *)g_ptr_array_index(reply(f, 2)->chunks, 0))->version, ==, 10);
  g_assert_cmpuint(chunks_held(f, 0), ==, 3);

  add_chunks(f, QFS_MESSAGE_DISCARD, object, 20, 1, NULL)->discard.rows = QFS_DISCARD_OLDER;
  add_chunks(f, QFS_MESSAGE_CHUNK_GET, object, 10, 1, NULL);
  add_chunks(f, QFS_MESSAGE_CHUNK_GET, object, 21, 1, NULL);
  run(f);
  g_assert_cmpuint(reply(f, 1)->chunks->len, ==, 0);
  /* CHUNK_GET does not fall back to an older version. */
  g_assert_cmpuint(reply(f, 2)->chunks->len, ==, 0);
  add_chunks(f, QFS_MESSAGE_DISCARD, object, 20, 1, NULL)->discard.rows = QFS_DISCARD_VERSION;
  run(f);
  g_assert_cmpuint(chunks_held(f, 0), ==, 1);
}

static void test_node_begins_a_write_at_its_own_third(Fixture *f, gconstpointer data) {
  g_autoptr(GString) order = chunk_order = g_string_new(NULL);
  add_chunks(f, QFS_MESSAGE_CHUNKS, (QfsObjectId){3, 4}, 10, 6, "x");
  /* These rows belong to two writes, so they keep their order. */
  const QfsMessage *rows = add_chunks(f, QFS_MESSAGE_CHUNKS, (QfsObjectId){3, 5}, 10, 3, "y");
  ((QfsChunk *)rows->chunks->pdata[2])->seq++;
  run(f);
  chunk_order = NULL;
  g_assert_cmpstr(order->str, ==, "450123012");
  g_assert_cmpuint(chunks_held(f, 0), ==, 9);
}

static void test_large_object_is_dropped_in_steps(Fixture *f, gconstpointer data) {
  /* A large object is removed in bounded steps while the node is idle, and other objects are
   * kept. A step that fails on a full disk is retried later. */
  const QfsObjectId object = {.placement = 3, .unique = 4}, other = {.placement = 3, .unique = 5};
  add_chunks(f, QFS_MESSAGE_CHUNKS, object, 10, 200, "x");
  add_chunks(f, QFS_MESSAGE_CHUNKS, other, 10, 3, "y");
  run(f);
  add_chunks(f, QFS_MESSAGE_DISCARD, object, 0, 1, NULL)->discard.rows = QFS_DISCARD_OBJECT;
  run(f);
  const guint first = chunks_held(f, 0);
  g_assert_cmpuint(first, >, 3);
  fault_code = QFS_REPLICA_ERROR_NO_SPACE;
  countdown = 3; /* The calls are checkpoint, begin and object_drop, so object_drop fails. */
  g_assert_cmpint(qfs_node_idle(f->node), >, 0);
  g_assert_cmpuint(chunks_held(f, 0), ==, first);
  guint steps = 1;
  while (qfs_node_idle(f->node) == 0)
    steps++;
  g_assert_cmpuint(steps, >, 1);
  g_assert_cmpuint(chunks_held(f, 0), ==, 3);
}

static void test_marks_only_rise_until_wiped(Fixture *f, gconstpointer data) {
  /* SYNC raises the node's marks durably and never lowers them. WIPE resets the marks but keeps
   * the clock's ceiling. */
  QfsMessage *sync = add(f, QFS_MESSAGE_SYNC);
  sync->sync.mark = 5;
  sync->sync.durable_mark = 4;
  sync->sync.ceiling = 1000;
  sync = add(f, QFS_MESSAGE_SYNC);
  sync->sync.mark = 3;
  sync->sync.ceiling = 2000;
  run(f);
  g_assert_cmpuint(durable_commits, ==, 1);
  reopen_node(f);
  QfsNodeMeta meta = meta_of(f);
  g_assert_cmpuint(meta.mark, ==, 5);
  g_assert_cmpuint(meta.durable_mark, ==, 4);
  g_assert_cmpuint(meta.ceiling, ==, 2000);

  add_put(f, "a", 10, 1, "1");
  add(f, QFS_MESSAGE_WIPE);
  run(f);
  meta = meta_of(f);
  g_assert_cmpuint(meta.mark, ==, 0);
  g_assert_cmpuint(meta.durable_mark, ==, 0);
  g_assert_cmpuint(meta.ceiling, ==, 2000);
  g_assert_cmpuint(held(f, "a"), ==, 0);
}

static void test_sync_without_a_mark_collects_no_statistics(Fixture *f, gconstpointer data) {
  /* A SYNC without a mark, which fsync(2) waits for, does not collect file and disk statistics.
   * The SYNC of a sync round does. */
  add_put(f, "a", 10, 1, "1");
  run(f);
  durable_commits = looks = 0;
  add(f, QFS_MESSAGE_SYNC);
  run(f);
  g_assert_cmpuint(durable_commits, ==, 1);
  g_assert_cmpuint(looks, ==, 0);
  add(f, QFS_MESSAGE_SYNC)->sync.mark = 1;
  run(f);
  g_assert_cmpuint(looks, ==, 1);
  g_assert_cmpuint(reply(f, 0)->stats.records, ==, 1);
}

static void test_duplicate_wipe_keeps_newer_data(Fixture *f, gconstpointer data) {
  /* A repeated WIPE does not remove data that was written after the first one. A WIPE that was
   * rolled back is executed again when its batch is retried one request at a time. */
  add_put(f, "a", 10, 1, "1");
  run(f);
  fault_key = "big";
  add(f, QFS_MESSAGE_WIPE);
  add_put(f, "big", 10, 2, "2");
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_NO_SPACE);
  g_assert_cmpuint(held(f, "a"), ==, 0);
  add_put(f, "b", 10, 3, "3");
  add(f, QFS_MESSAGE_WIPE);
  run(f);
  g_assert_cmpuint(held(f, "b"), ==, 10);
}

/* Returns the next key, numbered from *from on, that node 2 owns (or does not own, if `owned` is
 * FALSE) in a store with three nodes and one replica. */
static char *next_key(gboolean owned, guint *from) {
  for (;;) {
    char *key = g_strdup_printf("k%04u", (*from)++);
    if (owned ==
        qfs_node_set_has(qfs_placement_replica_set(qfs_key_hash(key), qfs_node_set_all(3), 1), 2))
      return key;
    g_free(key);
  }
}

static void test_scans_are_limited(Fixture *f, gconstpointer data) {
  /* A scan returns records in order of sequence number, up to its limit. */
  char *key[6] = {NULL};
  guint from = 0;
  for (guint i = 1; i <= 5; i++) {
    key[i] = next_key(i > 3, &from);
    add_put(f, key[i], 10, i, "v");
  }
  QfsMessage *scan = add(f, QFS_MESSAGE_SCAN_RECORDS);
  scan->scan.after_seq = 2;
  scan->key = g_strdup(key[2]);
  scan->scan.limit = 2;
  run(f);
  g_assert_cmpuint(reply(f, 5)->records->len, ==, 2);
  g_assert_true(reply(f, 5)->scan.has_more);
  g_assert_cmpstr(((QfsRecord *)g_ptr_array_index(reply(f, 5)->records, 0))->key, ==, key[3]);

  for (guint i = 1; i <= 5; i++)
    g_free(key[i]);
}

static QfsRecord *tombstone_of(const char *key, guint64 timestamp, guint64 seq) {
  QfsRecord *tombstone = qfs_record_new_tombstone(key, timestamp);
  tombstone->seq = tombstone->birth = seq;
  return tombstone;
}

static QfsMessage *add_purge(Fixture *f, const char *key, guint64 timestamp, guint64 seq,
                             gboolean itself) {
  QfsMessage *purge = add(f, QFS_MESSAGE_PURGE);
  purge->records = qfs_records_new();
  g_ptr_array_add(purge->records, tombstone_of(key, timestamp, seq));
  purge->purge.up_to_seq = 8;
  purge->purge.includes_equal = itself;
  return purge;
}

static void test_purge_removes_older_versions_before_the_tombstone(Fixture *f, gconstpointer data) {
  /* PURGE first removes versions older than the tombstone, and with `force` also the tombstone
   * itself. It never removes a newer version. */
  add_put(f, "old", 10, 1, "v");
  add_put(f, "new", 30, 9, "v");
  QfsMessage *apply = add(f, QFS_MESSAGE_APPLY);
  apply->records = qfs_records_new();
  g_ptr_array_add(apply->records, tombstone_of("gone", 20, 2));
  run(f);
  for (guint i = 0; i < 2; i++) {
    add_purge(f, "old", 20, 2, i == 1);
    add_purge(f, "gone", 20, 2, i == 1);
    add_purge(f, "new", 20, 2, i == 1);
    run(f);
    g_assert_cmpuint(held(f, "old"), ==, 0);
    g_assert_cmpuint(held(f, "gone"), ==, i == 0 ? 20 : 0);
    g_assert_cmpuint(held(f, "new"), ==, 30);
  }
  /* A tombstone that other nodes have already collected is replaced by a later write, but not by an
   * earlier one, even if a recovery has given that a higher sequence number. */
  apply = add(f, QFS_MESSAGE_APPLY);
  apply->records = qfs_records_new();
  g_ptr_array_add(apply->records, tombstone_of("stayed", 20, 5));
  QfsRecord *earlier = add_put(f, "stayed", 15, 4, "earlier")->records->pdata[0];
  earlier->seq = 7;
  run(f);
  g_assert_cmpuint(held(f, "stayed"), ==, 20);
  add_put(f, "stayed", 15, 6, "later");
  run(f);
  g_assert_cmpuint(held(f, "stayed"), ==, 15);
}

static gboolean fail_for_space(QfsReplica *self, gboolean everything, GError **error) {
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_NO_SPACE, "disk full");
  return FALSE;
}

static void test_check_on_full_disk(Fixture *f, gconstpointer data) {
  f->faulty.checkpoint = fail_for_space;
  add(f, QFS_MESSAGE_VERIFY_PAGES)->verify_pages.check = 1;
  run(f);
  g_assert_true(reply(f, 0)->verify_pages.is_pending);
  qfs_node_idle(f->node);
  add(f, QFS_MESSAGE_VERIFY_PAGES)->verify_pages.check = 1;
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_false(reply(f, 0)->verify_pages.is_pending);
}

static void test_full_disk_fails_only_what_does_not_fit(Fixture *f, gconstpointer data) {
  /* On a full disk, only the requests that do not fit fail, and the node stays usable. */
  fault_key = "big";
  add_put(f, "a", 10, 1, "1");
  add_put(f, "big", 10, 2, "2");
  add(f, QFS_MESSAGE_READ)->key = g_strdup("a");
  add_put(f, "b", 10, 3, "3")->durable = TRUE;
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_NO_SPACE);
  g_assert_nonnull(reply(f, 1)->reason);
  g_assert_cmpint(reply(f, 2)->status, ==, QFS_OK);
  g_assert_cmpuint(reply(f, 2)->records->len, ==, 1);
  g_assert_cmpint(reply(f, 3)->status, ==, QFS_OK);
  g_assert_cmpuint(commits, ==, 2);
  g_assert_cmpuint(durable_commits, ==, 1);
  add_put(f, "big", 10, 4, "2");
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_NO_SPACE);
  /* A delayed duplicate of a refused request must be refused too, even if it would now fit. */
  fault_key = NULL;
  add_put(f, "big", 10, 4, "2");
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_NO_SPACE);
  g_assert_cmpuint(held(f, "big"), ==, 0);
  add_put(f, "big", 10, 5, "2")->cookie = 200;
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_cmpuint(held(f, "big"), ==, 10);
  /* The same holds for a write that frees space, and so is admitted on a full disk. */
  fault_key = "big";
  for (guint copy = 0; copy < 2; copy++) {
    QfsMessage *put = add_put(f, "big", 11, 6, "");
    put->cookie = 201;
    put->apply.makes_space = TRUE;
    run(f);
    g_assert_cmpint(reply(f, 0)->status, ==, QFS_NO_SPACE);
    fault_key = NULL;
  }
  g_assert_cmpuint(held(f, "big"), ==, 10);
}

typedef enum { NEW, OVERDUE, TOMBSTONE } Brings;

/* Sends the node 0.5 MiB of new data, 0.5 MiB that other nodes already have, or a tombstone, and
 * returns the status of the reply. The last three arguments simulate the free disk space, the
 * reusable space inside the replica's file, and the file's pending growth. */
static QfsStatus write_with_free_space(Fixture *f, Brings what, guint64 free_mib,
                                       guint64 reusable_mib, guint64 pending_mib) {
  static guint64 cookie = 1000;
  g_autofree char *data = g_strnfill(QFS_CHUNK_SIZE, 'x');
  const QfsReplicaStats said = {.disk_free = free_mib << 20,
                                .reusable = reusable_mib << 20,
                                .pending_bytes = pending_mib << 20};
  QfsMessage *message = what == TOMBSTONE
                            ? add_put(f, "gone", 10, 1, "")
                            : add_chunks(f, QFS_MESSAGE_CHUNKS, (QfsObjectId){1, 2}, 10, 8, data);
  if (what == TOMBSTONE)
    ((QfsRecord *)message->records->pdata[0])->kind = QFS_KIND_TOMBSTONE;
  message->may_use_reserve = what == OVERDUE;
  message->cookie = cookie++;
  disk = &said;
  run(f);
  disk = NULL;
  return reply(f, 0)->status;
}

static void test_disk_reserve_is_only_for_data_that_other_nodes_have(Fixture *f,
                                                                     gconstpointer data) {
  /* Checks when a node refuses writes for lack of space. With three replicas, 0.5 MiB of new
   * data needs up to 3.75 MiB plus a reserve of 4 MiB. If the replica's file has reusable space,
   * 1 MiB plus the size of one copy must stay free on the disk, for a node that has to catch up.
   * Deletes need no free space. */
  add_view(f, 1);
  f->epoch = 1;
  run(f);
  g_assert_cmpint(write_with_free_space(f, NEW, 20, 0, 0), ==, QFS_OK);
  g_assert_cmpint(write_with_free_space(f, NEW, 7, 0, 0), ==, QFS_NO_SPACE);
  g_assert_cmpint(write_with_free_space(f, NEW, 3, 30, 0), ==, QFS_OK);
  g_assert_cmpint(write_with_free_space(f, NEW, 2, 30, 0), ==, QFS_NO_SPACE);
  /* Other nodes on the same disk may have the same amount of pending growth. */
  g_assert_cmpint(write_with_free_space(f, NEW, 12, 0, 2), ==, QFS_NO_SPACE);
  g_assert_cmpint(write_with_free_space(f, OVERDUE, 3, 0, 0), ==, QFS_OK);
  g_assert_cmpint(write_with_free_space(f, OVERDUE, 3, 0, 2), ==, QFS_NO_SPACE);
  g_assert_cmpint(write_with_free_space(f, OVERDUE, 1, 0, 0), ==, QFS_NO_SPACE);
  g_assert_cmpint(write_with_free_space(f, TOMBSTONE, 0, 0, 0), ==, QFS_OK);
}

/* Sends row number `row` as a recovery does, to a node with a full disk. Returns the reply's status. */
static QfsStatus recover_row(Fixture *f, QfsMessageType type, guint row, gsize bytes,
                             QfsPageShortage shortage) {
  static guint64 seq;
  const QfsReplicaStats full = {.shortage = shortage};
  g_autofree char *data = g_strnfill(bytes, 'x'), *key = g_strdup_printf("k%u", row);
  seq++;
  QfsMessage *message = type == QFS_MESSAGE_APPLY
                            ? add_put(f, key, 10, seq, data)
                            : add_chunks(f, type, (QfsObjectId){1, row}, 10, 1, data);
  message->is_recovered = TRUE;
  message->cookie = 3000 + seq;
  disk = &full;
  run(f);
  disk = NULL;
  return reply(f, 0)->status;
}

static void test_recovery_leaves_pages_for_removals(Fixture *f, gconstpointer data) {
  static const QfsMessageType types[] = {QFS_MESSAGE_APPLY, QFS_MESSAGE_CHUNKS};
  for (guint i = 0; i < G_N_ELEMENTS(types); i++) {
    g_assert_cmpint(recover_row(f, types[i], 1, 50000, QFS_PAGES_LOW), ==, QFS_NO_SPACE);
    g_assert_cmpint(recover_row(f, types[i], 1, 50000, QFS_PAGES_ENOUGH), ==, QFS_OK);
    /* The node now has the row, which therefore needs no pages. */
    g_assert_cmpint(recover_row(f, types[i], 1, 50000, QFS_PAGES_LAST), ==, QFS_OK);
    g_assert_cmpint(recover_row(f, types[i], 2, 100, QFS_PAGES_LAST), ==, QFS_NO_SPACE);
    g_assert_cmpint(recover_row(f, types[i], 2, 100, QFS_PAGES_FEW), ==, QFS_OK);
  }
}

static void test_full_node_accepts_a_superseded_row(Fixture *f, gconstpointer data) {
  /* A recovery sends all unsynced versions of a key again. The node has only the newest one. */
  add_put(f, "k1", 20, 100, "newer");
  run(f);
  g_assert_cmpint(recover_row(f, QFS_MESSAGE_APPLY, 1, 50000, QFS_PAGES_LAST), ==, QFS_OK);
}

/* Returns how many consecutive 1,000-byte writes with may_use_reserve the node accepts on a
 * completely full disk. */
static guint small_copies_taken(Fixture *f) {
  static guint64 n;
  const QfsReplicaStats full = {0};
  g_autofree char *data = g_strnfill(1000, 'x');
  const guint64 first = n;
  disk = &full;
  do {
    n++;
    QfsMessage *message = add_put(f, "owed", 10 + n, n, data);
    message->may_use_reserve = TRUE;
    message->cookie = 5000 + n;
    run(f);
  } while (reply(f, 0)->status == QFS_OK && n - first < 1000);
  disk = NULL;
  return (guint)(n - first - 1);
}

static void test_full_disk_accepts_a_few_small_writes(Fixture *f, gconstpointer data) {
  /* Another program has used up the disk space reserve. The node still accepts a few small
   * writes that other nodes took before they noticed. It then accepts no more until space has
   * been available again. */
  const guint taken = small_copies_taken(f);
  g_assert_cmpuint(taken, >=, 16);
  g_assert_cmpuint(taken, <=, 32);
  g_assert_cmpuint(small_copies_taken(f), ==, 0);
  g_assert_cmpint(write_with_free_space(f, OVERDUE, 3, 0, 0), ==, QFS_OK);
  g_assert_cmpuint(small_copies_taken(f), ==, taken);
}

static void test_ample_free_space_is_checked_only_once(Fixture *f, gconstpointer data) {
  /* With ample disk space, the node checks the free space only once for many writes of any kind. */
  g_assert_cmpint(write_with_free_space(f, NEW, 100000, 0, 0), ==, QFS_OK);
  looks = 0;
  for (guint i = 0; i < 6; i++)
    g_assert_cmpint(write_with_free_space(f, i % 2 ? NEW : OVERDUE, 100000, 0, 0), ==, QFS_OK);
  g_assert_cmpuint(looks, ==, 0);
}

static void test_corruption_error_fails_the_node(Fixture *f, gconstpointer data) {
  /* A corruption error fails the node, which then refuses all requests until it is reopened. */
  add_put(f, "a", 10, 1, "1");
  run(f);
  fault_code = QFS_REPLICA_ERROR_CORRUPT;
  countdown = 1;
  add(f, QFS_MESSAGE_READ)->key = g_strdup("a");
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_IO);
  g_assert_cmpstr(reply(f, 0)->reason, ==, "injected");
  add(f, QFS_MESSAGE_PING);
  run(f);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_IO);
  g_assert_cmpint(qfs_node_idle(f->node), >, 0);
  reopen_node(f);
  g_assert_cmpuint(held(f, "a"), ==, 10);
}

static gboolean read_reports_corruption(QfsReaderPool *pool) {
  QfsRead *read = qfs_read_new(QFS_READ_NUMBERED, 2);
  qfs_reader_pool_run(pool, read);
  g_assert_cmpint(read->status, ==, QFS_IO);
  const gboolean corrupt = read->corrupt;
  qfs_read_free(read);
  return corrupt;
}

static void test_failed_checkpoint_is_no_corruption(Fixture *f, gconstpointer data) {
  /* After a failed sync, readers may find bad pages in an intact replica. The readers get a file of
   * their own here, because the watch would notice a change to that of the node. */
  g_autofree char *dir = g_dir_make_tmp("quorumfs-readers-XXXXXX", NULL);
  g_autofree char *path = g_build_filename(dir, "replica.db", NULL);
  g_autofree char *garbage = g_strnfill(8192, 'x');
  g_assert_true(g_file_set_contents(path, garbage, -1, NULL));
  QfsReaderPool *pool = qfs_reader_pool_new();
  qfs_reader_pool_open(pool, dir, qfs_node_watch(f->node));
  g_assert_true(read_reports_corruption(pool));
  fault_code = QFS_REPLICA_ERROR_IO;
  countdown = 1; /* The first call is the checkpoint. */
  qfs_node_idle(f->node);
  g_assert_false(read_reports_corruption(pool));
  qfs_reader_pool_free(pool);
  g_assert_cmpint(g_remove(path), ==, 0);
  g_assert_cmpint(g_rmdir(dir), ==, 0);
}

static void test_bad_checksum_fails_only_requests_for_that_record(Fixture *f, gconstpointer data) {
  /* A record that does not match its checksum fails only the requests that read that record. */
  add_put(f, "a", 10, 1, "1");
  add_put(f, "b", 10, 2, "2");
  add(f, QFS_MESSAGE_SYNC)->durable = TRUE; /* Flush the records into the SQLite tables. */
  run(f);
  g_autofree char *path = g_build_filename(f->dir, "replica.db", NULL);
  sqlite3 *db = NULL;
  g_assert_cmpint(sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, qfs_page_checksum_vfs()), ==,
                  SQLITE_OK);
  g_assert_cmpint(sqlite3_exec(db, "UPDATE record SET mode = 1 WHERE name = 'a'", NULL, NULL, NULL),
                  ==, SQLITE_OK);
  sqlite3_close(db);
  reopen_node(f); /* Reopening clears the node's cache of the rows that it wrote. */
  add_put(f, "b", 11, 3, "3");
  add(f, QFS_MESSAGE_READ)->key = g_strdup("a");
  add(f, QFS_MESSAGE_READ)->key = g_strdup("b");
  add(f, QFS_MESSAGE_INSPECT)->key = g_strdup("a");
  run(f);
  g_assert_cmpint(reply(f, 1)->status, ==, QFS_IO);
  g_assert_cmpstr(reply(f, 1)->bad->key, ==, "a");
  g_assert_false(reply(f, 1)->corrupt);
  g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 2)->status, ==, QFS_OK);
  g_assert_cmpint(reply(f, 3)->status, ==, QFS_OK);
  const guint64 fingerprint = reply(f, 3)->inspect.fingerprint;
  g_assert_cmpuint(held(f, "b"), ==, 11);
  g_assert_cmpuint(fingerprint, !=, 0);
  for (guint i = 0; i < 2; i++) { /* The second REPAIR finds that the row is already repaired. */
    QfsMessage *repair = add(f, QFS_MESSAGE_REPAIR);
    repair->key = g_strdup("a");
    repair->repair.fingerprint = fingerprint;
    repair->records = qfs_records_new();
    g_ptr_array_add(repair->records, value("a", 11 + i, 4, "4"));
    run(f);
    g_assert_cmpint(reply(f, 0)->status, ==, QFS_OK);
    g_assert_cmpint(reply(f, 0)->repair.was_replaced, ==, i == 0);
    g_assert_cmpuint(held(f, "a"), ==, 11);
  }
}

static void test_fault_at_each_call(Fixture *f, gconstpointer data) {
  /* Fails each storage call of a batch in turn. Every request of the batch must get the error,
   * and none of its changes may be kept. The node must refuse further requests, and must serve
   * the same batch after it is reopened. */
  const QfsObjectId object = {.placement = 3, .unique = 4};
  f->epoch = 5;
  guint call = 0;
  gboolean failed = TRUE;
  while (failed) {
    add_view(f, 5);
    add_put(f, "a", 10, 1, "1");
    add_put(f, "a", 5, 1, "0");
    add_chunks(f, QFS_MESSAGE_CHUNKS, object, 10, 2, "x");
    add(f, QFS_MESSAGE_PING);
    add_chunks(f, QFS_MESSAGE_DISCARD, object, 0, 1, NULL)->discard.rows = QFS_DISCARD_OBJECT;
    fault_code = QFS_REPLICA_ERROR_IO;
    countdown = (int)++call;
    rollbacks = 0;
    run(f);
    failed = countdown == 0;
    g_assert_cmpuint(f->replies->len, ==, 6);
    for (guint i = 0; i < 6; i++)
      g_assert_cmpint(reply(f, i)->status, ==, failed ? QFS_IO : QFS_OK);
    if (failed) {
      g_assert_cmpuint(rollbacks, ==, call == 1 ? 0 : 1);
      add(f, QFS_MESSAGE_HELLO);
      run(f);
      g_assert_cmpint(reply(f, 0)->status, ==, QFS_IO);
    }
    reopen_node(f);
    g_assert_cmpuint(held(f, "a"), ==, failed ? 0 : 10);
    g_assert_cmpuint(chunks_held(f, 0), ==, 0);
    g_assert_cmpuint(meta_of(f).promised_epoch, ==, failed ? 0 : 5);
  }
  g_assert_cmpuint(call, >, 8);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
#define ADD(path, test) g_test_add("/cluster/node/" path, Fixture, NULL, set_up, test, tear_down)
  ADD("hello-returns-the-stored-state", test_hello_returns_the_stored_state);
  ADD("replica-of-another-node-is-refused", test_replica_of_another_node_is_refused);
  ADD("requests-from-older-epochs-are-refused", test_requests_from_older_epochs_are_refused);
  ADD("a-promise-refuses-older-epochs-and-changes-no-view",
      test_a_promise_refuses_older_epochs_and_changes_no_view);
  ADD("apply-returns-the-newer-timestamp", test_apply_returns_the_newer_timestamp);
  ADD("remove-deletes-only-the-specified-version", test_remove_deletes_only_the_specified_version);
  ADD("batch-is-one-transaction", test_batch_is_one_transaction);
  ADD("message-for-an-earlier-incarnation-is-dropped",
      test_message_for_an_earlier_incarnation_is_dropped);
  ADD("intent-is-invisible-until-committed", test_intent_is_invisible_until_committed);
  ADD("chunks-are-read-and-trimmed-by-version", test_chunks_are_read_and_trimmed_by_version);
  ADD("node-begins-a-write-at-its-own-third", test_node_begins_a_write_at_its_own_third);
  ADD("large-object-is-dropped-in-steps", test_large_object_is_dropped_in_steps);
  ADD("marks-only-rise-until-wiped", test_marks_only_rise_until_wiped);
  ADD("sync-without-a-mark-collects-no-statistics",
      test_sync_without_a_mark_collects_no_statistics);
  ADD("duplicate-wipe-keeps-newer-data", test_duplicate_wipe_keeps_newer_data);
  ADD("scans-are-limited", test_scans_are_limited);
  ADD("purge-removes-older-versions-before-the-tombstone",
      test_purge_removes_older_versions_before_the_tombstone);
  ADD("full-disk-does-not-stall-the-check-of-pages", test_check_on_full_disk);
  ADD("full-disk-fails-only-what-does-not-fit", test_full_disk_fails_only_what_does_not_fit);
  ADD("disk-reserve-is-only-for-data-that-other-nodes-have",
      test_disk_reserve_is_only_for_data_that_other_nodes_have);
  ADD("ample-free-space-is-checked-only-once", test_ample_free_space_is_checked_only_once);
  ADD("full-disk-accepts-a-few-small-writes", test_full_disk_accepts_a_few_small_writes);
  ADD("recovery-leaves-pages-for-removals", test_recovery_leaves_pages_for_removals);
  ADD("full-node-accepts-a-superseded-row", test_full_node_accepts_a_superseded_row);
  ADD("corruption-error-fails-the-node", test_corruption_error_fails_the_node);
  ADD("failed-checkpoint-is-no-corruption", test_failed_checkpoint_is_no_corruption);
  ADD("bad-checksum-fails-only-requests-for-that-record",
      test_bad_checksum_fails_only_requests_for_that_record);
  ADD("fault-at-each-storage-call-changes-nothing", test_fault_at_each_call);
#undef ADD
  return g_test_run();
}
