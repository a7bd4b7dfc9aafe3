/* engine_etcd.c - implements engine.h for etcd with one thread that runs the host and its
 * network.
 *
 * Other threads queue their requests for this thread. It holds `state_lock` at all times, except
 * while it polls or runs a callback of the engine's user. Any thread can therefore read the live
 * status without waiting for the network or for one of the user's locks.
 */
#include "cluster/engine_status.h"
#include "cluster/etcd/host.h"
#include "cluster/etcd/runtime/open_store.h"
#include "cluster/etcd_module.h"

#include <signal.h>

typedef struct {
  enum { JOB_SUBMIT, JOB_DISCARD, JOB_CLOSE } kind;
  QfsRequest *request;
  QfsObjectId object;
  gint64 deadline_us; /* For JOB_CLOSE, the time by which closing must finish. */
} Job;

typedef struct {
  QfsEngine engine;
  GPtrArray *strings; /* Owns the copies of the strings in engine.config. */
  GThread *thread;
  GMainContext *context;
  GAsyncQueue *jobs;
  /* A queue that receives one item when the attempt to open the store has finished. `error` then
   * holds the result. */
  GAsyncQueue *opened;
  GError *error;

  GMutex state_lock;
  Network *network;
  EtcdHost *host;
  EtcdOpened store;
  GHashTable *dones; /* Maps each request in progress to its original `done` callback. */
  /* Time by which closing must finish, or 0 if the engine is not closing. */
  gint64 close_deadline_us;

  /* Protects the `listener` and `watcher` callbacks, and is held while either runs. This lock is
   * taken before state_lock. */
  GRecMutex callback_lock;
  QfsForeignFunc listener;
  QfsChangeFunc watcher;
  gpointer listener_data, watcher_data;
} Runtime;

/* The runtime of the current thread, set only on the engine's thread. It is for callbacks that
 * have no user data argument available. */
static _Thread_local Runtime *this_runtime;

/* ---- Callbacks to the engine's user ---- */

static void on_foreign(const QfsForeignWrite *writes, guint n, gpointer data) {
  Runtime *runtime = data;
  g_mutex_unlock(&runtime->state_lock);
  g_rec_mutex_lock(&runtime->callback_lock);
  if (runtime->listener != NULL)
    runtime->listener(writes, n, runtime->listener_data);
  g_rec_mutex_unlock(&runtime->callback_lock);
  g_mutex_lock(&runtime->state_lock);
}

static void on_change(const QfsChange *change, gpointer data) {
  Runtime *runtime = data;
  g_mutex_unlock(&runtime->state_lock);
  g_rec_mutex_lock(&runtime->callback_lock);
  if (runtime->watcher != NULL)
    runtime->watcher(change, runtime->watcher_data);
  g_rec_mutex_unlock(&runtime->callback_lock);
  g_mutex_lock(&runtime->state_lock);
}

static void on_done(QfsRequest *request, gpointer user_data) {
  Runtime *runtime = this_runtime;
  request->done = (QfsRequestDone)g_hash_table_lookup(runtime->dones, request);
  g_hash_table_remove(runtime->dones, request);
  g_mutex_unlock(&runtime->state_lock);
  request->done(request, user_data);
  g_mutex_lock(&runtime->state_lock);
}

/* ---- The engine's thread ---- */

static gboolean is_closing(const Runtime *runtime) {
  return runtime->close_deadline_us != 0;
}

static void submit_to_host(Runtime *runtime, QfsRequest *request) {
  g_hash_table_insert(runtime->dones, request, (gpointer)request->done);
  request->done = on_done;
  if (is_closing(runtime)) {
    request->status = QFS_NO_QUORUM;
    on_done(request, request->user_data);
  } else {
    etcd_host_submit(runtime->host, request);
  }
}

static gboolean has_jobs(GSource *source) {
  return g_async_queue_length(this_runtime->jobs) > 0;
}

static gboolean prepare_jobs(GSource *source, int *timeout_ms) {
  return has_jobs(source);
}

/* Runs the jobs that are currently queued. Jobs that arrive meanwhile wait for the next
 * iteration of the main loop, so that the sockets are not starved. */
static gboolean run_jobs(GSource *source, GSourceFunc unused, gpointer user_data) {
  Runtime *runtime = this_runtime;
  for (int left = g_async_queue_length(runtime->jobs); left > 0; left--) {
    g_autofree Job *job = g_async_queue_pop(runtime->jobs);
    if (job->kind == JOB_SUBMIT)
      submit_to_host(runtime, job->request);
    else if (job->kind == JOB_CLOSE)
      runtime->close_deadline_us = job->deadline_us;
    else if (!is_closing(runtime))
      etcd_host_discard(runtime->host, job->object);
  }
  return G_SOURCE_CONTINUE;
}

static gboolean on_tick(gpointer data) {
  Runtime *runtime = data;
  if (runtime->network == NULL)
    return G_SOURCE_CONTINUE;
  const Members *members = runtime->network->members;
  network_tick(runtime->network);
  if (runtime->host == NULL || is_closing(runtime))
    return G_SOURCE_CONTINUE;
  if (members->loss != NULL)
    etcd_host_stop(runtime->host, members->loss);
  etcd_host_tick(runtime->host);
  return G_SOURCE_CONTINUE;
}

static gint poll_unlocked(GPollFD *fds, guint count, gint timeout_ms) {
  g_mutex_unlock(&this_runtime->state_lock);
  const gint ready = g_poll(fds, count, timeout_ms);
  const int saved = errno;
  g_mutex_lock(&this_runtime->state_lock);
  errno = saved;
  return ready;
}

static void set_up_loop(Runtime *runtime) {
  static GSourceFuncs funcs = {.prepare = prepare_jobs, .check = has_jobs, .dispatch = run_jobs};
  g_autoptr(GSource) jobs = g_source_new(&funcs, sizeof(GSource));
  g_autoptr(GSource) ticks = g_timeout_source_new(ETCD_TICK_MS);
  g_source_set_callback(ticks, on_tick, runtime, NULL);
  g_source_attach(jobs, runtime->context);
  g_source_attach(ticks, runtime->context);
  g_main_context_set_poll_func(runtime->context, poll_unlocked);
}

static QfsEngineStatus *status_locked(Runtime *runtime) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  status->multihost = qfs_multihost_status_new();
  g_strlcpy(status->store, runtime->store.uuid, sizeof status->store);
  status->multihost->is_new = runtime->store.is_new;
  etcd_host_status(runtime->host, status);
  network_status(runtime->network, status);
  return status;
}

/* Returns TRUE if the mount may begin. A takeover is complete only when the bucket records it. */
static gboolean has_joined(const Runtime *runtime) {
  const gboolean must_own =
      runtime->engine.config.etcd.takes_over && runtime->network->bucket != NULL;
  return etcd_host_is_ready(runtime->host) && (!must_own || etcd_host_owns_bucket(runtime->host));
}

static gboolean is_cancelled(const Runtime *runtime) {
  const QfsEtcdConfig *config = &runtime->engine.config.etcd;
  return config->is_cancelled != NULL && config->is_cancelled(config->cancel_data);
}

/* Runs the host until it has joined, has timed out or is cancelled. The wait for a silent host does
 * not count, because it lasts as long as that host's lease. */
static void await_joining(Runtime *runtime) {
  const gint64 timeout_us = 2 * etcd_open_timeout_us(&runtime->engine.config);
  gint64 deadline_us = qfs_boottime_us() + timeout_us;
  gboolean has_warned = FALSE;
  while (!has_joined(runtime) && !etcd_host_is_stopped(runtime->host) && !is_cancelled(runtime) &&
         network_turn(deadline_us)) {
    g_autofree char *silent = etcd_host_awaited_for_time(runtime->host);
    if (silent == NULL)
      continue;
    deadline_us = qfs_boottime_us() + timeout_us;
    if (!has_warned)
      g_warning("no host confirms the store's time; waiting until host %s responds or its lease "
                "expires",
                silent);
    has_warned = TRUE;
  }
}

static gboolean join_store(Runtime *runtime, GError **error) {
  const QfsEngineConfig *config = &runtime->engine.config;
  runtime->host =
      etcd_host_new(&runtime->network->env, config, runtime->network->members->shared.format,
                    on_foreign, on_change, runtime);
  if (runtime->store.may_only_read)
    etcd_host_note_read_only_user(runtime->host);
  if (runtime->store.is_copy)
    etcd_host_note_copy(runtime->host, runtime->store.owner_revision);
  if (runtime->network->unchecked_marker != NULL)
    etcd_host_note_bucket_outage(runtime->host);
  /* A new store has nothing that could expire, and a read-only mount deletes nothing. */
  if (!runtime->store.is_new && !config->is_read_only)
    etcd_host_note_clock_lead(runtime->host, runtime->store.clock_lead_s);
  on_tick(runtime);
  await_joining(runtime);
  QfsEngineStatus *status = status_locked(runtime);
  const char *fault = is_cancelled(runtime) ? "interrupted" : status->multihost->last_fault;
  gboolean may_serve = FALSE;
  if (!has_joined(runtime) || status->multihost->is_lost)
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "cannot register this host with the store: %s",
                fault != NULL ? fault : "etcd did not respond in time");
  else if (status->multihost->ownership != QFS_OWNERSHIP_OWNER &&
           runtime->network->bucket != NULL && !config->is_read_only)
    etcd_refuse_copy(error, "the S3 bucket belongs to a cluster with other changes");
  else
    may_serve = TRUE;
  if (may_serve && status->multihost->bucket_fault != NULL)
    g_warning("large files are unavailable until the object store works again: %s",
              status->multihost->bucket_fault);
  qfs_engine_status_free(status);
  return may_serve;
}

static gboolean start(Runtime *runtime, GError **error) {
  g_autoptr(GError) failure = NULL;
  runtime->network = network_new(&runtime->engine.config, &failure);
  if (runtime->network == NULL) {
    g_set_error_literal(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG, failure->message);
    return FALSE;
  }
  if (!etcd_open_store(runtime->network, &runtime->store, error))
    return FALSE;
  return runtime->engine.config.etcd.retirement != NULL || join_store(runtime, error);
}

static gboolean is_sending(const Network *network) {
  return network->calls.under_way.length > 0 ||
         (network->bucket != NULL && bucket_is_uploading(network->bucket));
}

static void leave_store(Runtime *runtime) {
  watch_stop(&runtime->network->watch);
  etcd_host_close(runtime->host);
  while (is_sending(runtime->network) && network_turn(runtime->close_deadline_us))
    continue;
  network_abort(runtime->network);
  while (has_jobs(NULL))
    run_jobs(NULL, NULL, NULL);
  g_clear_pointer(&runtime->host, etcd_host_free);
}

static gpointer run_thread(gpointer data) {
  Runtime *runtime = this_runtime = data;
  g_main_context_push_thread_default(runtime->context);
  g_mutex_lock(&runtime->state_lock);
  set_up_loop(runtime);
  start(runtime, &runtime->error);
  g_async_queue_push(runtime->opened, runtime);
  while (!is_closing(runtime))
    network_turn(G_MAXINT64);
  if (runtime->host != NULL)
    leave_store(runtime);
  g_clear_pointer(&runtime->network, network_free);
  g_mutex_unlock(&runtime->state_lock);
  g_main_context_pop_thread_default(runtime->context);
  return NULL;
}

/* ---- The operations of QfsEngineOps ---- */

static Runtime *runtime_of(QfsEngine *engine) {
  return (Runtime *)engine;
}

static void enqueue(Runtime *runtime, Job job) {
  g_async_queue_push(runtime->jobs, g_memdup2(&job, sizeof job));
  if (this_runtime != runtime)
    g_main_context_wakeup(runtime->context);
}

static void op_submit(QfsEngine *engine, QfsRequest *request) {
  enqueue(runtime_of(engine), (Job){.kind = JOB_SUBMIT, .request = request});
}

static void op_discard(QfsEngine *engine, QfsObjectId object) {
  enqueue(runtime_of(engine), (Job){.kind = JOB_DISCARD, .object = object});
}

static QfsEngineStatus *op_status(QfsEngine *engine) {
  Runtime *runtime = runtime_of(engine);
  g_mutex_lock(&runtime->state_lock);
  QfsEngineStatus *status = status_locked(runtime);
  g_mutex_unlock(&runtime->state_lock);
  return status;
}

static QfsSettings op_settings(QfsEngine *engine) {
  Runtime *runtime = runtime_of(engine);
  g_mutex_lock(&runtime->state_lock);
  const QfsSettings settings = etcd_host_settings(runtime->host);
  g_mutex_unlock(&runtime->state_lock);
  return settings;
}

static void op_pin(QfsEngine *engine, QfsObjectId object) {
  etcd_host_pin(runtime_of(engine)->host, object);
}

static void op_unpin(QfsEngine *engine, QfsObjectId object) {
  etcd_host_unpin(runtime_of(engine)->host, object);
}

static void op_watch(QfsEngine *engine, QfsChangeFunc func, gpointer user_data) {
  Runtime *runtime = runtime_of(engine);
  g_rec_mutex_lock(&runtime->callback_lock);
  runtime->watcher = func;
  runtime->watcher_data = user_data;
  g_rec_mutex_unlock(&runtime->callback_lock);
}

static void op_listen(QfsEngine *engine, QfsForeignFunc func, gpointer user_data) {
  Runtime *runtime = runtime_of(engine);
  g_rec_mutex_lock(&runtime->callback_lock);
  runtime->listener = func;
  runtime->listener_data = user_data;
  g_rec_mutex_unlock(&runtime->callback_lock);
}

/* Returns a constant cache generation number. This engine does not need one, because it
 * invalidates caches through the change listener and the `current_us` operation. */
static guint64 op_validity(QfsEngine *engine) {
  return 1;
}

static gint64 op_current_us(QfsEngine *engine, const char *key, gint64 since_us) {
  return etcd_host_current_us(runtime_of(engine)->host, key, since_us);
}

static gint64 op_now_ns(QfsEngine *engine) {
  return etcd_host_now_ns(runtime_of(engine)->host);
}

static gint64 op_due_ms(QfsEngine *engine, gint64 deadline_ms) {
  return etcd_host_due_ms(runtime_of(engine)->host, deadline_ms);
}

static gboolean op_has_lost_lock(QfsEngine *engine, guint64 number) {
  return etcd_host_has_lost_lock(runtime_of(engine)->host, number);
}

static gboolean op_close(QfsEngine *engine, guint timeout_ms) {
  Runtime *runtime = runtime_of(engine);
  enqueue(runtime,
          (Job){.kind = JOB_CLOSE, .deadline_us = qfs_boottime_us() + (gint64)timeout_ms * 1000});
  g_thread_join(runtime->thread);
  g_main_context_unref(runtime->context);
  g_async_queue_unref(runtime->jobs);
  g_async_queue_unref(runtime->opened);
  g_hash_table_unref(runtime->dones);
  g_mutex_clear(&runtime->state_lock);
  g_rec_mutex_clear(&runtime->callback_lock);
  g_strfreev(engine->config.etcd.endpoints);
  g_ptr_array_unref(runtime->strings);
  g_free(runtime);
  return TRUE;
}

static const QfsEngineOps ops = {
    .submit = op_submit,
    .status = op_status,
    .settings = op_settings,
    .pin = op_pin,
    .unpin = op_unpin,
    .discard = op_discard,
    .watch = op_watch,
    .validity = op_validity,
    .close = op_close,
    .listen = op_listen,
    .current_us = op_current_us,
    .now_ns = op_now_ns,
    .due_ms = op_due_ms,
    .has_lost_lock = op_has_lost_lock,
};

/* ---- Opening the engine ---- */

static void copy_config(Runtime *runtime, const QfsEngineConfig *config) {
  QfsEngineConfig *copy = &runtime->engine.config;
  QfsEtcdConfig *etcd = &copy->etcd;
  *copy = *config;
  memset(copy->node_dirs, 0, sizeof copy->node_dirs);
  etcd->endpoints = g_strdupv(etcd->endpoints);
  char **const strings[] = {&copy->store,
                            &etcd->prefix,
                            &etcd->cacert,
                            &etcd->cert,
                            &etcd->key,
                            &etcd->user,
                            &etcd->password_file,
                            &etcd->s3_url,
                            &etcd->s3_region,
                            &etcd->s3_cacert,
                            &etcd->s3_key_file,
                            &etcd->host_name,
                            &etcd->encryption_key_file};
  runtime->strings = g_ptr_array_new_with_free_func(g_free);
  for (guint i = 0; i < G_N_ELEMENTS(strings); i++) {
    *strings[i] = g_strdup(*strings[i]);
    g_ptr_array_add(runtime->strings, *strings[i]);
  }
}

/* Starts the engine's thread with signals blocked, so that the program's other threads handle
 * them. SIGSEGV and SIGBUS stay unblocked because they report crashes. */
static void start_thread(Runtime *runtime) {
  sigset_t blocked, before;
  sigfillset(&blocked);
  sigdelset(&blocked, SIGSEGV);
  sigdelset(&blocked, SIGBUS);
  pthread_sigmask(SIG_BLOCK, &blocked, &before);
  runtime->thread = g_thread_new("qfs-etcd", run_thread, runtime);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static QfsEngine *open_engine(const QfsEngineConfig *config, GError **error) {
  Runtime *runtime = g_new0(Runtime, 1);
  runtime->engine.ops = &ops;
  copy_config(runtime, config);
  runtime->context = g_main_context_new();
  runtime->jobs = g_async_queue_new();
  runtime->opened = g_async_queue_new();
  runtime->dones = g_hash_table_new(NULL, NULL);
  g_mutex_init(&runtime->state_lock);
  g_rec_mutex_init(&runtime->callback_lock);
  start_thread(runtime);
  g_async_queue_pop(runtime->opened);
  if (runtime->error == NULL)
    return &runtime->engine;
  g_propagate_error(error, runtime->error);
  op_close(&runtime->engine, config->timeout_ms);
  return NULL;
}

const QfsEtcdModule qfs_etcd_module = {qfs_module_build, open_engine};
