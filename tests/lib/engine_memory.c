/* engine_memory.c - implements the in-memory test engine that engine_memory.h describes. */
#include "tests/lib/engine_memory.h"

#include "cluster/engine_status.h"
#include "tests/lib/kv_table.h"

typedef struct {
  QfsEngine engine;
  GMutex lock;
  KvTable *table;        /* The contents of the store. Guarded by `lock`. */
  KvHost host;           /* The only host that uses the table. Guarded by `lock`. */
  gboolean quorum;       /* FALSE makes all changes fail. Guarded by `lock`. */
  gboolean stops;        /* See qfs_memory_engine_stop_after_write. Guarded by `lock`. */
  QfsStatus fail_status; /* Status of injected write failures. Guarded by `lock`. */
  guint fail_count;      /* Number of writes that are still to fail. Guarded by `lock`. */
  guint delay_us;        /* Delay before a change is answered. Guarded by `lock`. */
  GCond changed;         /* Signalled when the delay changes or a read is held. */
  guint waiting;         /* Number of unanswered changes. Guarded by `lock`. */
  gboolean holds_reads;  /* TRUE while READ requests are held. Guarded by `lock`. */
  GQueue held;           /* The held READ requests (QfsRequest). Guarded by `lock`. */
  const char *held_name; /* The name whose next GET is to be held, or NULL. Guarded by `lock`. */
  QfsRequest *held_get;  /* That GET, once it has arrived. Guarded by `lock`. */
  GAsyncQueue *queue;
  GThread *thread;
} Memory;

static QfsRequest stop_request;

static gboolean is_change(const QfsRequest *r) {
  return r->type != QFS_REQUEST_GET && r->type != QFS_REQUEST_READ && r->type != QFS_REQUEST_LIST &&
         r->type != QFS_REQUEST_SEEK;
}

static void answer(Memory *m, QfsRequest *r) {
  g_mutex_lock(&m->lock);
  if ((is_change(r) || m->stops) && !m->quorum) {
    r->status = QFS_NO_QUORUM;
  } else if (r->type == QFS_REQUEST_WRITE && m->fail_count > 0) {
    m->fail_count--;
    r->status = m->fail_status;
  } else {
    kv_table_serve(m->table, &m->host, r);
    if (m->stops && r->type == QFS_REQUEST_WRITE)
      m->quorum = FALSE;
  }
  g_mutex_unlock(&m->lock);
  r->done(r, r->user_data);
}

static void wait_for_delay(Memory *m) {
  const gint64 since_us = g_get_monotonic_time();
  g_mutex_lock(&m->lock);
  while (g_get_monotonic_time() < since_us + m->delay_us)
    g_cond_wait_until(&m->changed, &m->lock, since_us + m->delay_us);
  g_mutex_unlock(&m->lock);
}

static gpointer memory_main(gpointer data) {
  Memory *m = data;
  for (;;) {
    QfsRequest *r = g_async_queue_pop(m->queue);
    if (r == &stop_request)
      return NULL;
    wait_for_delay(m);
    answer(m, r);
    g_mutex_lock(&m->lock);
    m->waiting--;
    g_mutex_unlock(&m->lock);
  }
}

/* --- QfsEngineOps --- */

static gboolean takes_get(Memory *m, QfsRequest *r) {
  g_autoptr(GMutexLocker) locker = g_mutex_locker_new(&m->lock);
  if (m->held_name == NULL || r->type != QFS_REQUEST_GET || r->key == NULL ||
      !g_str_has_suffix(r->key, m->held_name))
    return FALSE;
  m->held_name = NULL;
  m->held_get = r;
  g_cond_broadcast(&m->changed);
  return TRUE;
}

static void memory_submit(QfsEngine *engine, QfsRequest *r) {
  Memory *m = (Memory *)engine;
  if (takes_get(m, r))
    return;
  g_mutex_lock(&m->lock);
  const gboolean is_held = r->type == QFS_REQUEST_READ && m->holds_reads;
  const gboolean waits = is_change(r) && (m->delay_us > 0 || m->waiting > 0);
  if (is_held) {
    g_queue_push_tail(&m->held, r);
    g_cond_broadcast(&m->changed);
  }
  if (waits) {
    m->waiting++;
    g_async_queue_push(m->queue, r);
  }
  g_mutex_unlock(&m->lock);
  if (!waits && !is_held)
    answer(m, r);
}

static QfsEngineStatus *memory_status(QfsEngine *engine) {
  Memory *m = (Memory *)engine;
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  status->nodes = status->nodes_in_force = status->wanted_nodes = 1;
  status->replicas = status->wanted_replicas = status->write_quorum = 1;
  g_mutex_lock(&m->lock);
  status->quorum = m->quorum;
  g_mutex_unlock(&m->lock);
  status->node[0].state = QFS_NODE_STATE_UP;
  status->node[0].replica.disk_total = G_GUINT64_CONSTANT(1) << 34;
  status->node[0].replica.disk_free = G_GUINT64_CONSTANT(1) << 33;
  return status;
}

static void memory_pin(QfsEngine *engine, QfsObjectId id) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  kv_table_pin(m->table, id);
  g_mutex_unlock(&m->lock);
}

static void memory_unpin(QfsEngine *engine, QfsObjectId id) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  kv_table_unpin(m->table, id);
  g_mutex_unlock(&m->lock);
}

static void memory_discard(QfsEngine *engine, QfsObjectId id) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  kv_table_discard(m->table, id);
  g_mutex_unlock(&m->lock);
}

static gboolean memory_close(QfsEngine *engine, guint timeout_ms) {
  Memory *m = (Memory *)engine;
  qfs_memory_engine_set_delay(engine, 0);
  g_async_queue_push(m->queue, &stop_request);
  g_thread_join(m->thread);
  g_async_queue_unref(m->queue);
  kv_table_free(m->table);
  g_cond_clear(&m->changed);
  g_mutex_clear(&m->lock);
  g_free(m);
  return TRUE;
}

static const QfsEngineOps memory_ops = {
    .submit = memory_submit,
    .status = memory_status,
    .pin = memory_pin,
    .unpin = memory_unpin,
    .discard = memory_discard,
    .close = memory_close,
};

QfsEngine *qfs_memory_engine_new(void) {
  Memory *m = g_new0(Memory, 1);
  m->engine.ops = &memory_ops;
  m->engine.config.store = (char *)"memory";
  m->engine.config.timeout_ms = 2000;
  m->engine.config.nodes = m->engine.config.replicas = 1;
  g_mutex_init(&m->lock);
  g_cond_init(&m->changed);
  m->table = kv_table_new();
  m->quorum = TRUE;
  m->queue = g_async_queue_new();
  m->thread = g_thread_new("memory-engine", memory_main, m);
  return &m->engine;
}

void qfs_memory_engine_set_quorum(QfsEngine *engine, gboolean quorum) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  m->quorum = quorum;
  m->stops = FALSE;
  g_mutex_unlock(&m->lock);
}

void qfs_memory_engine_stop_after_write(QfsEngine *engine) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  m->stops = TRUE;
  g_mutex_unlock(&m->lock);
}

void qfs_memory_engine_set_delay(QfsEngine *engine, guint delay_us) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  m->delay_us = delay_us;
  g_cond_broadcast(&m->changed);
  g_mutex_unlock(&m->lock);
}

void qfs_memory_engine_hold_reads(QfsEngine *engine, gboolean hold) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  m->holds_reads = hold;
  GQueue ready = m->held;
  g_queue_init(&m->held);
  g_mutex_unlock(&m->lock);
  for (QfsRequest *r = g_queue_pop_head(&ready); r != NULL; r = g_queue_pop_head(&ready))
    answer(m, r);
}

void qfs_memory_engine_await_read(QfsEngine *engine) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  while (g_queue_is_empty(&m->held))
    g_cond_wait(&m->changed, &m->lock);
  g_mutex_unlock(&m->lock);
}

void qfs_memory_engine_hold_get(QfsEngine *engine, const char *name) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  m->held_name = name;
  while (m->held_get == NULL)
    g_cond_wait(&m->changed, &m->lock);
  g_mutex_unlock(&m->lock);
}

void qfs_memory_engine_serve_get(QfsEngine *engine) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  kv_table_serve(m->table, &m->host, m->held_get);
  g_mutex_unlock(&m->lock);
}

void qfs_memory_engine_deliver_get(QfsEngine *engine) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  QfsRequest *r = g_steal_pointer(&m->held_get);
  g_mutex_unlock(&m->lock);
  r->done(r, r->user_data);
}

void qfs_memory_engine_fail(QfsEngine *engine, QfsStatus status, guint count) {
  Memory *m = (Memory *)engine;
  g_mutex_lock(&m->lock);
  m->fail_status = status;
  m->fail_count = count;
  g_mutex_unlock(&m->lock);
}
