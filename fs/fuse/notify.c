/* notify.c - the queues and threads that send cache invalidations to the kernel.
 *
 * Each of the three pools has its own leaf lock, and one queue for each inode that has jobs. The
 * queues take turns. Normally a pool runs one job at a time, while a spare thread watches. If that
 * job blocks, the spare thread continues with the other queues and starts a new spare.
 */
#include "fs/fuse/notify.h"
#include "storage/record/hash.h"

#include <linux/fuse.h>
#include <string.h>
#include <unistd.h>

/* A job that has run for this long counts as blocked. */
#define BLOCKED_US 1000
/* Maximum number of threads in a pool, and so of the kernel locks that it can wait for at once. */
#define THREADS_MAX 1024
#define IDLE_THREADS_MAX 2
/* Identifies the queue of the jobs that need no kernel lock. No inode has this number. */
#define NO_INODE 0
/* The code of FUSE_NOTIFY_PRUNE, which older headers lack, and the first version that has it. */
#define NOTIFY_PRUNE 9
#define PROTOCOL_OF_LINUX_6_18 45

typedef enum {
  JOB_PAGES,
  JOB_ATTR,
  JOB_ENTRY,
  JOB_ENTRY_EXPIRE,
  JOB_PRUNE,
  JOB_FENCE,
  JOB_POLL
} JobKind;

typedef struct {
  JobKind kind;
  fuse_ino_t ino;
  /* For JOB_PAGES: the byte range to drop. If both are 0, all pages are dropped. */
  guint64 offset, size;
  char *name;
  fuse_ino_t deleted; /* For JOB_ENTRY: the file that has lost its last name, or 0. */
  QfsNotifyThen then;
  gpointer data;
} Job;

/* The jobs that need the kernel's locks of one inode. A queue exists only while it has jobs. */
typedef struct {
  fuse_ino_t ino;
  GQueue jobs;         /* A job stays at the head while it runs. */
  const Job *running;  /* The job that runs, or NULL. */
  GHashTable *by_name; /* Maps a name to the last job for that entry. Created on demand. */
} Queue;

typedef struct {
  QfsNotify *notify;
  const char *name;
  GMutex lock; /* Protects the remaining fields and the queues. */
  GCond wake, ended;
  GHashTable *queues; /* Maps an inode number to its Queue. */
  GQueue ready;       /* The queues of which no job is running. */
  /* The job that started last, or NULL if it has ended, and the time when it counts as blocked. */
  const Job *latest;
  gint64 blocked_at_us;
  guint threads, busy_threads;
  gboolean stop; /* Makes the threads exit when no queue is ready. */
} Pool;

struct QfsNotify {
  QfsFs *fs;
  gint quiet; /* Atomic: when set, no more notifications are sent to the kernel. */
  Pool pages, names, polls;
};

static int expire_entry(struct fuse_session *se, const Job *job) {
#ifdef QFS_FUSE_EXPIRE_HAS_FLAGS
  return fuse_lowlevel_notify_expire_entry(se, job->ino, job->name, strlen(job->name),
                                           FUSE_LL_EXPIRE_ONLY);
#else
  return fuse_lowlevel_notify_expire_entry(se, job->ino, job->name, strlen(job->name));
#endif
}

/* Sends FUSE_NOTIFY_PRUNE, for which libfuse 3.14 has no function. */
static void prune(struct fuse_session *se, fuse_ino_t ino) {
  const struct {
    struct fuse_out_header header;
    guint32 count, unused[3];
    guint64 ino;
  } message = {.header = {.len = sizeof message, .error = NOTIFY_PRUNE}, .count = 1, .ino = ino};
  if (write(fuse_session_fd(se), &message, sizeof message) < 0)
    g_debug("the kernel has refused to prune an inode: %s", g_strerror(errno));
}

static void run_job(QfsNotify *notify, Job *job) {
  struct fuse_session *se = notify->fs->se;
  if (!g_atomic_int_get(&notify->quiet)) {
    switch (job->kind) {
    case JOB_PAGES:
      fuse_lowlevel_notify_inval_inode(se, job->ino, (off_t)job->offset, (off_t)job->size);
      break;
    case JOB_ATTR:
      /* A negative offset invalidates only the attributes. */
      fuse_lowlevel_notify_inval_inode(se, job->ino, -1, 0);
      break;
    case JOB_ENTRY:
      if (job->deleted == 0 || fuse_lowlevel_notify_delete(se, job->ino, job->deleted, job->name,
                                                           strlen(job->name)) != 0)
        fuse_lowlevel_notify_inval_entry(se, job->ino, job->name, strlen(job->name));
      break;
    case JOB_ENTRY_EXPIRE:
      /* An older kernel cannot expire an entry without dropping it. */
      if (expire_entry(se, job) == -ENOSYS)
        fuse_lowlevel_notify_inval_entry(se, job->ino, job->name, strlen(job->name));
      break;
    case JOB_PRUNE:
      prune(se, job->ino);
      break;
    case JOB_POLL:
      fuse_lowlevel_notify_poll(job->data);
      break;
    case JOB_FENCE:
      break;
    }
  }
  if (job->then != NULL)
    job->then(job->data);
}

/* --- Pools --- */

static gpointer pool_main(gpointer data);

/* If no thread can be started, the other queues merely wait until a job ends. */
static void add_spare_thread_locked(Pool *pool) {
  if (pool->threads > pool->busy_threads || pool->threads == THREADS_MAX)
    return;
  GThread *thread = g_thread_try_new(pool->name, pool_main, pool, NULL);
  if (thread == NULL)
    return;
  pool->threads++;
  g_thread_unref(thread);
}

/* Waits until the calling thread should run a job, and returns the job's queue. Returns NULL if the
 * thread is no longer needed. */
static Queue *await_turn_locked(Pool *pool) {
  for (;;) {
    const gboolean has_work = !g_queue_is_empty(&pool->ready);
    if (has_work && (pool->latest == NULL || g_get_monotonic_time() >= pool->blocked_at_us))
      return g_queue_pop_head(&pool->ready);
    if (pool->threads - pool->busy_threads > IDLE_THREADS_MAX || (pool->stop && !has_work))
      return NULL;
    if (has_work)
      g_cond_wait_until(&pool->wake, &pool->lock, pool->blocked_at_us);
    else
      g_cond_wait(&pool->wake, &pool->lock);
  }
}

static Job *begin_job_locked(Pool *pool, Queue *queue) {
  Job *job = g_queue_peek_head(&queue->jobs);
  pool->latest = queue->running = job;
  pool->blocked_at_us = g_get_monotonic_time() + BLOCKED_US;
  pool->busy_threads++;
  add_spare_thread_locked(pool);
  if (!g_queue_is_empty(&pool->ready))
    g_cond_signal(&pool->wake);
  return job;
}

static void end_job_locked(Pool *pool, Queue *queue) {
  Job *job = g_queue_pop_head(&queue->jobs);
  pool->busy_threads--;
  if (pool->latest == job)
    pool->latest = NULL;
  queue->running = NULL;
  if (job->name != NULL && g_hash_table_lookup(queue->by_name, job->name) == job)
    g_hash_table_remove(queue->by_name, job->name);
  g_free(job->name);
  g_slice_free(Job, job);
  if (g_queue_is_empty(&queue->jobs))
    g_hash_table_remove(pool->queues, &queue->ino);
  else
    g_queue_push_tail(&pool->ready, queue);
}

static gpointer pool_main(gpointer data) {
  Pool *pool = data;
  g_mutex_lock(&pool->lock);
  for (Queue *queue; (queue = await_turn_locked(pool)) != NULL;) {
    Job *job = begin_job_locked(pool, queue);
    g_mutex_unlock(&pool->lock);
    run_job(pool->notify, job);
    g_mutex_lock(&pool->lock);
    end_job_locked(pool, queue);
  }
  pool->threads--;
  g_cond_broadcast(&pool->wake); /* Another thread may have to watch the latest job now. */
  g_cond_signal(&pool->ended);
  g_mutex_unlock(&pool->lock);
  return NULL;
}

static void queue_free(gpointer data) {
  Queue *queue = data;
  g_clear_pointer(&queue->by_name, g_hash_table_unref);
  g_slice_free(Queue, queue);
}

static void pool_start(Pool *pool, QfsNotify *notify, const char *name) {
  *pool = (Pool){.notify = notify, .name = name, .threads = 1};
  pool->queues = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, queue_free);
  g_mutex_init(&pool->lock);
  g_cond_init(&pool->wake);
  g_cond_init(&pool->ended);
  g_thread_unref(g_thread_new(name, pool_main, pool));
}

static void pool_end(Pool *pool) {
  g_mutex_lock(&pool->lock);
  pool->stop = TRUE;
  g_cond_broadcast(&pool->wake);
  while (pool->threads > 0)
    g_cond_wait(&pool->ended, &pool->lock);
  g_mutex_unlock(&pool->lock);
}

static void pool_clear(Pool *pool) {
  g_hash_table_unref(pool->queues);
  g_mutex_clear(&pool->lock);
  g_cond_clear(&pool->wake);
  g_cond_clear(&pool->ended);
}

static gboolean pool_is_idle(Pool *pool) {
  g_mutex_lock(&pool->lock);
  const gboolean idle = g_hash_table_size(pool->queues) == 0;
  g_mutex_unlock(&pool->lock);
  return idle;
}

static Queue *post_locked(Pool *pool, fuse_ino_t ino, Job values) {
  Queue *queue = g_hash_table_lookup(pool->queues, &ino);
  if (queue == NULL) {
    queue = g_slice_new0(Queue);
    queue->ino = ino;
    g_hash_table_insert(pool->queues, &queue->ino, queue);
    g_queue_push_tail(&pool->ready, queue);
    g_cond_signal(&pool->wake);
  }
  g_queue_push_tail(&queue->jobs, g_slice_dup(Job, &values));
  return queue;
}

static void post(Pool *pool, fuse_ino_t ino, Job values) {
  g_mutex_lock(&pool->lock);
  post_locked(pool, ino, values);
  g_mutex_unlock(&pool->lock);
}

/* --- Notifications --- */

QfsNotify *qfs_notify_new(QfsFs *fs) {
  QfsNotify *notify = g_new0(QfsNotify, 1);
  notify->fs = fs;
  pool_start(&notify->pages, notify, "qfs-pages");
  pool_start(&notify->names, notify, "qfs-names");
  pool_start(&notify->polls, notify, "qfs-polls");
  return notify;
}

void qfs_notify_quiesce(QfsNotify *notify) {
  g_atomic_int_set(&notify->quiet, 1);
}

gboolean qfs_notify_is_idle(QfsNotify *notify) {
  return pool_is_idle(&notify->pages) && pool_is_idle(&notify->names);
}

void qfs_notify_free(QfsNotify *notify) {
  if (notify == NULL)
    return;
  qfs_notify_quiesce(notify);
  pool_end(&notify->pages);
  pool_end(&notify->names);
  pool_end(&notify->polls);
  pool_clear(&notify->pages);
  pool_clear(&notify->names);
  pool_clear(&notify->polls);
  g_free(notify);
}

void qfs_notify_pages(QfsNotify *notify, fuse_ino_t ino, QfsNotifyThen then, gpointer data) {
  post(&notify->pages, ino, (Job){.kind = JOB_PAGES, .ino = ino, .then = then, .data = data});
}

void qfs_notify_range(QfsNotify *notify, fuse_ino_t ino, guint64 offset, gsize size,
                      QfsNotifyThen then, gpointer data) {
  post(&notify->pages, ino,
       (Job){.kind = JOB_PAGES,
             .ino = ino,
             .offset = offset,
             .size = size,
             .then = then,
             .data = data});
}

gboolean qfs_notify_prune(QfsNotify *notify, fuse_ino_t ino) {
  if (notify->fs->protocol_minor < PROTOCOL_OF_LINUX_6_18)
    return FALSE;
  post(&notify->pages, ino, (Job){.kind = JOB_PRUNE, .ino = ino});
  return TRUE;
}

void qfs_notify_attr(QfsNotify *notify, fuse_ino_t ino) {
  post(&notify->names, NO_INODE, (Job){.kind = JOB_ATTR, .ino = ino});
}

void qfs_notify_invalidate_attr_now(QfsNotify *notify, fuse_ino_t ino) {
  if (!g_atomic_int_get(&notify->quiet))
    fuse_lowlevel_notify_inval_inode(notify->fs->se, ino, -1, 0);
}

void qfs_notify_store(QfsNotify *notify, fuse_ino_t ino, guint64 offset, gconstpointer data,
                      gsize size) {
  struct fuse_bufvec bytes = FUSE_BUFVEC_INIT(size);
  bytes.buf[0].mem = (gpointer)data;
  if (!g_atomic_int_get(&notify->quiet))
    fuse_lowlevel_notify_store(notify->fs->se, ino, (off_t)offset, &bytes, 0);
}

static Job *last_job_locked(const Queue *queue, const char *name) {
  return queue != NULL && queue->by_name != NULL ? g_hash_table_lookup(queue->by_name, name) : NULL;
}

/* A job that has not started also serves later requests for its name. Otherwise the queue of a
 * directory that stays locked would grow without limit. */
static void post_entry(QfsNotify *notify, fuse_ino_t dir, const char *name, gboolean expire_only,
                       fuse_ino_t deleted) {
  Pool *pool = &notify->names;
  g_mutex_lock(&pool->lock);
  Queue *queue = g_hash_table_lookup(pool->queues, &dir);
  Job *job = last_job_locked(queue, name);
  if (job == NULL || job == queue->running) {
    queue =
        post_locked(pool, dir, (Job){.kind = JOB_ENTRY_EXPIRE, .ino = dir, .name = g_strdup(name)});
    job = g_queue_peek_tail(&queue->jobs);
    if (queue->by_name == NULL)
      queue->by_name = g_hash_table_new(qfs_str_hash, g_str_equal);
    g_hash_table_replace(queue->by_name, job->name, job);
  }
  if (!expire_only)
    job->kind = JOB_ENTRY;
  if (deleted != 0)
    job->deleted = deleted;
  g_mutex_unlock(&pool->lock);
}

void qfs_notify_entry(QfsNotify *notify, fuse_ino_t dir, const char *name, gboolean expire_only) {
  post_entry(notify, dir, name, expire_only, 0);
}

void qfs_notify_delete(QfsNotify *notify, fuse_ino_t dir, const char *name, fuse_ino_t file) {
  post_entry(notify, dir, name, FALSE, file);
}

gboolean qfs_notify_is_dropping_entry(QfsNotify *notify, fuse_ino_t dir, const char *name) {
  Pool *pool = &notify->names;
  g_mutex_lock(&pool->lock);
  const gboolean found = last_job_locked(g_hash_table_lookup(pool->queues, &dir), name) != NULL;
  g_mutex_unlock(&pool->lock);
  return found;
}

static void destroy_poll(gpointer data) {
  fuse_pollhandle_destroy(data);
}

void qfs_notify_poll(QfsNotify *notify, struct fuse_pollhandle *ph) {
  post(&notify->polls, NO_INODE, (Job){.kind = JOB_POLL, .then = destroy_poll, .data = ph});
}

/* --- Waiting for notifications --- */

void qfs_notify_after_pages(QfsNotify *notify, fuse_ino_t ino, QfsNotifyThen then, gpointer data) {
  post(&notify->pages, ino, (Job){.kind = JOB_FENCE, .then = then, .data = data});
}

void qfs_notify_after_entries(QfsNotify *notify, fuse_ino_t dir, QfsNotifyThen then,
                              gpointer data) {
  post(&notify->names, dir, (Job){.kind = JOB_FENCE, .then = then, .data = data});
}

/* A g_atomic_rc_box that each awaited queue refers to. Releasing the last reference calls
 * `then`. */
typedef struct {
  QfsNotifyThen then;
  gpointer data;
} Fence;

static void fence_passed(gpointer data) {
  const Fence *fence = data;
  fence->then(fence->data);
}

static void fence_release(gpointer fence) {
  g_atomic_rc_box_release_full(fence, fence_passed);
}

static void fence_add(Fence *fence, Pool *pool, fuse_ino_t ino) {
  g_mutex_lock(&pool->lock);
  if (g_hash_table_contains(pool->queues, &ino))
    post_locked(
        pool, ino,
        (Job){.kind = JOB_FENCE, .then = fence_release, .data = g_atomic_rc_box_acquire(fence)});
  g_mutex_unlock(&pool->lock);
}

void qfs_notify_fence(QfsNotify *notify, const fuse_ino_t *inos, guint n, QfsNotifyThen then,
                      gpointer data) {
  Fence *fence = g_atomic_rc_box_new(Fence);
  *fence = (Fence){then, data};
  fence_add(fence, &notify->names, NO_INODE);
  for (guint i = 0; i < n; i++) {
    fence_add(fence, &notify->pages, inos[i]);
    fence_add(fence, &notify->names, inos[i]);
  }
  fence_release(fence);
}
