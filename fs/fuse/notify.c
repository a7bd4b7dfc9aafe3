/* notify.c - the queues and threads that send cache invalidations to the kernel. Each queue has
 * its own leaf lock. */
#include "fs/fuse/notify.h"

#include <string.h>

typedef enum { JOB_PAGES, JOB_ATTR, JOB_ENTRY, JOB_ENTRY_EXPIRE, JOB_FENCE, JOB_POLL } JobKind;

typedef struct {
  JobKind kind;
  fuse_ino_t ino;
  /* For JOB_PAGES: the byte range to drop. If both are 0, all pages are dropped. */
  guint64 offset, size;
  char *name;
  QfsNotifyThen then;
  gpointer data;
} Job;

typedef struct {
  QfsNotify *notify;
  GMutex lock;
  GCond wake;
  /* Queued jobs, protected by `lock`. A job stays at the head of the queue while it runs. */
  GQueue jobs;
  gboolean stop; /* Makes the thread exit when the queue is empty; protected by `lock`. */
  GThread *thread;
} Queue;

struct QfsNotify {
  QfsFs *fs;
  gint quiet; /* Atomic: when set, no more notifications are sent to the kernel. */
  Queue pages, names, polls;
};

static int expire_entry(struct fuse_session *se, const Job *job) {
#ifdef QFS_FUSE_EXPIRE_HAS_FLAGS
  return fuse_lowlevel_notify_expire_entry(se, job->ino, job->name, strlen(job->name),
                                           FUSE_LL_EXPIRE_ONLY);
#else
  return fuse_lowlevel_notify_expire_entry(se, job->ino, job->name, strlen(job->name));
#endif
}

static void carry_out(QfsNotify *notify, Job *job) {
  struct fuse_session *se = notify->fs->se;
  if (!g_atomic_int_get(&notify->quiet)) {
    switch (job->kind) {
    case JOB_PAGES:
      fuse_lowlevel_notify_inval_inode(se, job->ino, (off_t)job->offset, (off_t)job->size);
      break;
    case JOB_ATTR:
      fuse_lowlevel_notify_inval_inode(se, job->ino, -1, 0);
      break;
    case JOB_ENTRY:
      fuse_lowlevel_notify_inval_entry(se, job->ino, job->name, strlen(job->name));
      break;
    case JOB_ENTRY_EXPIRE:
      if (expire_entry(se, job) == -ENOSYS)
        fuse_lowlevel_notify_inval_entry(se, job->ino, job->name, strlen(job->name));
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

static gpointer queue_main(gpointer data) {
  Queue *queue = data;
  g_mutex_lock(&queue->lock);
  for (;;) {
    Job *job = g_queue_peek_head(&queue->jobs);
    if (job == NULL) {
      if (queue->stop)
        break;
      g_cond_wait(&queue->wake, &queue->lock);
      continue;
    }
    g_mutex_unlock(&queue->lock);
    carry_out(queue->notify, job);
    g_mutex_lock(&queue->lock);
    g_queue_pop_head(&queue->jobs);
    g_free(job->name);
    g_slice_free(Job, job);
  }
  g_mutex_unlock(&queue->lock);
  return NULL;
}

static void queue_start(Queue *queue, QfsNotify *notify, const char *name) {
  queue->notify = notify;
  g_mutex_init(&queue->lock);
  g_cond_init(&queue->wake);
  g_queue_init(&queue->jobs);
  queue->thread = g_thread_new(name, queue_main, queue);
}

static void queue_end(Queue *queue) {
  g_mutex_lock(&queue->lock);
  queue->stop = TRUE;
  g_cond_signal(&queue->wake);
  g_mutex_unlock(&queue->lock);
  g_thread_join(queue->thread);
  g_mutex_clear(&queue->lock);
  g_cond_clear(&queue->wake);
}

static gboolean queue_is_idle(Queue *queue) {
  g_mutex_lock(&queue->lock);
  gboolean idle = g_queue_is_empty(&queue->jobs);
  g_mutex_unlock(&queue->lock);
  return idle;
}

static void post_job(Queue *queue, Job values) {
  Job *job = g_slice_new(Job);
  *job = values;
  g_mutex_lock(&queue->lock);
  g_queue_push_tail(&queue->jobs, job);
  g_cond_signal(&queue->wake);
  g_mutex_unlock(&queue->lock);
}

static void post(Queue *queue, JobKind kind, fuse_ino_t ino, const char *name, QfsNotifyThen then,
                 gpointer data) {
  post_job(queue,
           (Job){.kind = kind, .ino = ino, .name = g_strdup(name), .then = then, .data = data});
}

QfsNotify *qfs_notify_new(QfsFs *fs) {
  QfsNotify *notify = g_new0(QfsNotify, 1);
  notify->fs = fs;
  queue_start(&notify->pages, notify, "qfs-pages");
  queue_start(&notify->names, notify, "qfs-names");
  queue_start(&notify->polls, notify, "qfs-polls");
  return notify;
}

void qfs_notify_quiesce(QfsNotify *notify) {
  g_atomic_int_set(&notify->quiet, 1);
}

gboolean qfs_notify_is_idle(QfsNotify *notify) {
  return queue_is_idle(&notify->pages) && queue_is_idle(&notify->names);
}

void qfs_notify_free(QfsNotify *notify) {
  if (notify == NULL)
    return;
  qfs_notify_quiesce(notify);
  queue_end(&notify->pages);
  queue_end(&notify->names);
  queue_end(&notify->polls);
  g_free(notify);
}

void qfs_notify_pages(QfsNotify *notify, fuse_ino_t ino, QfsNotifyThen then, gpointer data) {
  post(&notify->pages, JOB_PAGES, ino, NULL, then, data);
}

void qfs_notify_range(QfsNotify *notify, fuse_ino_t ino, guint64 offset, gsize size) {
  post_job(&notify->pages, (Job){.kind = JOB_PAGES, .ino = ino, .offset = offset, .size = size});
}

void qfs_notify_attr(QfsNotify *notify, fuse_ino_t ino) {
  post(&notify->names, JOB_ATTR, ino, NULL, NULL, NULL);
}

void qfs_notify_invalidate_attr_now(QfsNotify *notify, fuse_ino_t ino) {
  if (!g_atomic_int_get(&notify->quiet))
    fuse_lowlevel_notify_inval_inode(notify->fs->se, ino, -1, 0);
}

void qfs_notify_store(QfsNotify *notify, fuse_ino_t ino, guint64 offset, guint8 byte) {
  struct fuse_bufvec bytes = FUSE_BUFVEC_INIT(1);
  bytes.buf[0].mem = &byte;
  if (!g_atomic_int_get(&notify->quiet))
    fuse_lowlevel_notify_store(notify->fs->se, ino, (off_t)offset, &bytes, 0);
}

void qfs_notify_entry(QfsNotify *notify, fuse_ino_t dir, const char *name, gboolean expire_only) {
  post(&notify->names, expire_only ? JOB_ENTRY_EXPIRE : JOB_ENTRY, dir, name, NULL, NULL);
}

gboolean qfs_notify_is_dropping_entry(QfsNotify *notify, fuse_ino_t dir, const char *name) {
  gboolean found = FALSE;
  g_mutex_lock(&notify->names.lock);
  for (const GList *l = notify->names.jobs.head; l != NULL && !found; l = l->next) {
    const Job *job = l->data;
    found = job->ino == dir && g_strcmp0(job->name, name) == 0;
  }
  g_mutex_unlock(&notify->names.lock);
  return found;
}

void qfs_notify_after_pages(QfsNotify *notify, QfsNotifyThen then, gpointer data) {
  post(&notify->pages, JOB_FENCE, 0, NULL, then, data);
}

void qfs_notify_after_names(QfsNotify *notify, QfsNotifyThen then, gpointer data) {
  post(&notify->names, JOB_FENCE, 0, NULL, then, data);
}

static void destroy_poll(gpointer data) {
  fuse_pollhandle_destroy(data);
}

void qfs_notify_poll(QfsNotify *notify, struct fuse_pollhandle *ph) {
  post(&notify->polls, JOB_POLL, 0, NULL, destroy_poll, ph);
}

/* --- Fences: waiting first for all queued page invalidations, then for all name invalidations
 * --- */

typedef struct {
  QfsNotify *notify;
  QfsNotifyThen then;
  gpointer data;
} Fence;

static void fence_half(gpointer data) {
  Fence *fence = data;
  qfs_notify_after_names(fence->notify, fence->then, fence->data);
  g_slice_free(Fence, fence);
}

void qfs_notify_fence(QfsNotify *notify, QfsNotifyThen then, gpointer data) {
  Fence *fence = g_slice_new(Fence);
  *fence = (Fence){.notify = notify, .then = then, .data = data};
  post(&notify->pages, JOB_FENCE, 0, NULL, fence_half, fence);
}
