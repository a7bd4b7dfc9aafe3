/* session.c - the loop that takes requests from the kernel.
 *
 * One thread at a time listens; what a RELEASE will publish is announced before the next request
 * is read (the kernel sends RELEASE after close(2) returned, so `: > k; echo x > k` would lose the
 * echo otherwise).
 *
 * The listener carries out what it received itself and then listens again: waking another thread
 * for it costs more than most requests. It hands the listening over before it works when that pays:
 * there is a backlog and there are processors for it, or the request moves many bytes, or it is the
 * first after a pause, or goes on after its answer (a listing that reads ahead). A thread that
 * sleeps looks every RESCUE_US, while requests come, whether the listener got stuck in its request.
 * Before the listener sleeps in poll it spins: an answer to a process that asks again at once comes
 * twice as fast. Between its looks it lets others have its processor: the kernel often wakes who
 * was answered on the very one that answered.
 *
 * While requests wait the listener batches: the nodes are left asleep, and when no request waits
 * any more, or after BATCH_US, it does their work for all that it submitted. To wake a thread costs
 * more than what it then does for one.
 *
 * The disk of a node may keep a thread that does its work for as long as it hangs; not all of them
 * (cluster/replicas/runtime/effects.h). So no thread does that while it listens, or has a request
 * that is not submitted yet; and the end does not wait for it.
 *
 * Over io_uring (uring.h) this loop gets only FORGET and INTERRUPT. The threads of the queues serve the
 * rest, and always do the nodes' work. There a request waits for earlier ones
 * only where it needs to (request_order.h).
 *
 * Stopping: an eventfd wakes the listener, whatever files are open. Notifications under way may
 * wait for pages whose READ only this loop answers, so it serves until they are through, at most
 * STOP_US.
 *
 * Threading: stop from anywhere; the rest by the owner of the QfsFs.
 */
#include "fs/file/handle.h"
#include "fs/fuse/notify.h"
#include "fs/fuse/request_order.h"
#include "fs/fuse/transport.h"
#include "fs/multihost/path_walk.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define SPIN_US 75
/* Requests keep coming while the last one is no older than this. */
#define ACTIVE_US 10000
#define RESCUE_US 1000
/* So many requests in a row that were waiting already are a backlog; a few are usual, since the
 * kernel sends RELEASE beside what comes next. With two processors sharing the work was measured to
 * cost half the throughput, with one client as with four. */
#define BACKLOG 16
#define BACKLOG_PROCESSORS_MIN 4
/* With fewer in a row a thread does the nodes' work for its request at once; with more it
 * batches. */
#define INLINE_BACKLOG 3
/* ... and for so long after somebody else's request had to wait for that. */
#define INLINE_PAUSE_US 10000
/* Nodes are left asleep no longer than this, and than a quick request takes. */
#define BATCH_US 200
/* A READ of more bytes than this may be worth another thread. */
#define HEAVY_READ 65536
#define STOP_US 500000
/* So long the end waits for threads that are kept by disks. */
#define HELD_UP_US 1000000
#define BUFFERS_MAX 8
/* From here on a WRITE's bytes stay in the receive buffer and the thread gets another one. */
#define TAKE_MIN 65536

typedef struct {
  QfsSession *session;
  struct fuse_buf buf; /* mem: malloc'ed by libfuse, of its size */
  gboolean taken;      /* the current request's bytes went to a GBytes */
  pid_t pid;           /* whose request the current one is */
  guint opcode;
  gboolean is_of_queue; /* of io_uring: it is no listener */
  gboolean may_run_inline;
  gint64 now;        /* when the current request came */
  gint64 since_us;   /* qfs_session_since_us */
  gint64 batched_us; /* since when nodes are left asleep; 0: none are */
  gboolean releases; /* ... which ends with the current request */
} Worker;

struct QfsSession {
  QfsFs *fs;
  int stop_fd;
  GMutex lock;
  GCond wake;
  gboolean listening; /* lock: some thread is the listener */
  gboolean offered;   /* lock: ... none is, and a sleeping thread was woken to be it */
  guint sleeping;     /* lock: threads in g_cond_wait */
  /* lock: of these, who do not look by themselves whether the listener got stuck: none while
   * requests come */
  guint dozing;
  guint backlog_max; /* constant */
  guint backlog;     /* the listener's: requests in a row that were waiting already */
  /* atomic: pid whose request, the last one, was served by an inline thread; 0: none */
  gint inline_for;
  gint64 inline_from_us; /* the listener's */
  gboolean ended;        /* lock; set by the listener */
  guint running;         /* lock: threads */
  GCond over;            /* one of them ended */
  gboolean failed;       /* lock */
  gint64 last_us;        /* lock: when the last request came; else the listener's own */
  gint64 stop_by_us;     /* the listener's: 0, or the end of the serving after a stop */
  gint stopping;         /* atomic */
  gint announced;        /* atomic: ready was called */
  gint rests;            /* atomic: the listener sleeps, and reads no request */
  gint64 drained_us;     /* atomic: when the listener last found no request waiting */
};

static __thread Worker *current_worker;

/* --- receive buffers: process-wide pool, since a GBytes may outlive the session --- */

static GMutex buffers_lock;
static void *buffers[BUFFERS_MAX]; /* buffers_lock */
static guint n_buffers;            /* buffers_lock */

static void buffer_release(gpointer mem) {
  g_mutex_lock(&buffers_lock);
  if (n_buffers < BUFFERS_MAX) {
    buffers[n_buffers++] = mem;
    mem = NULL;
  }
  g_mutex_unlock(&buffers_lock);
  free(mem);
}

static void *buffer_take(void) {
  g_mutex_lock(&buffers_lock);
  void *mem = n_buffers > 0 ? buffers[--n_buffers] : NULL;
  g_mutex_unlock(&buffers_lock);
  return mem;
}

GBytes *qfs_session_take_bytes(const char *bytes, gsize size) {
  Worker *worker = current_worker;
  if (size < TAKE_MIN || worker == NULL || worker->taken)
    return g_bytes_new(bytes, size);
  worker->taken = TRUE;
  return g_bytes_new_with_free_func(bytes, size, buffer_release, worker->buf.mem);
}

QfsInline qfs_session_runs_inline(void) {
  Worker *worker = current_worker;
  if (worker == NULL)
    return QFS_INLINE_NOTHING;
  if (worker->may_run_inline) {
    if (!worker->is_of_queue)
      g_atomic_int_set(&worker->session->inline_for, worker->pid);
    return QFS_INLINE_ALL;
  }
  if (worker->batched_us == 0)
    worker->batched_us = worker->now;
  return QFS_INLINE_BATCH;
}

gint64 qfs_session_request(guint *out_opcode) {
  const Worker *worker = current_worker;
  if (worker == NULL)
    return g_get_monotonic_time();
  if (out_opcode != NULL)
    *out_opcode = worker->opcode;
  return worker->now;
}

gint64 qfs_session_since_us(void) {
  return current_worker != NULL ? current_worker->since_us : 0;
}

static void release_nodes(Worker *worker) {
  if (worker->batched_us == 0)
    return;
  worker->batched_us = 0;
  qfs_engine_release(worker->session->fs->engine);
}

gboolean qfs_session_has_read(QfsSession *session, gint64 until_us) {
  struct pollfd device = {.fd = fuse_session_fd(session->fs->se), .events = POLLIN};
  QfsUring *uring = qfs_transport_uring(session->fs);
  if (uring != NULL && qfs_uring_queues(uring) > 0)
    return qfs_uring_has_read(uring, until_us);
  /* One that is being copied from the kernel is not told by poll(2). */
  return __atomic_load_n(&session->drained_us, __ATOMIC_SEQ_CST) > until_us ||
         (poll(&device, 1, 0) == 0 && g_atomic_int_get(&session->rests));
}

void qfs_session_hand_over(void) {
  QfsSession *session = current_worker != NULL ? current_worker->session : NULL;
  if (session == NULL || current_worker->is_of_queue)
    return;
  g_mutex_lock(&session->lock);
  if (!session->listening && session->sleeping > 0) {
    session->offered = TRUE;
    g_cond_signal(&session->wake);
  }
  g_mutex_unlock(&session->lock);
}

/* Nobody waits for the answer, or it is no request of its own. */
static gboolean is_by_the_way(const struct fuse_in_header *header) {
  return header->opcode == FUSE_RELEASE || header->opcode == FUSE_RELEASEDIR ||
         header->opcode == FUSE_FORGET || header->opcode == FUSE_BATCH_FORGET ||
         header->opcode == FUSE_INTERRUPT;
}

/* May the thread that serves this request do the work of nodes for it? Others' requests must not
 * queue up behind that. */
static void decide_on_running_inline(Worker *worker, gboolean waited, gint64 now) {
  QfsSession *session = worker->session;
  const struct fuse_in_header *header = worker->buf.mem;
  const pid_t inline_for = g_atomic_int_get(&session->inline_for);
  worker->pid = (pid_t)header->pid;
  if (!waited && inline_for != 0 && worker->pid != inline_for && !is_by_the_way(header))
    session->inline_from_us = now + INLINE_PAUSE_US;
  worker->may_run_inline = session->backlog < INLINE_BACKLOG && now >= session->inline_from_us;
  if (!is_by_the_way(header))
    g_atomic_int_set(&session->inline_for, 0);
}

/* --- receiving --- */

static void announce(gconstpointer request, gpointer data) {
  QfsFs *fs = data;
  const struct fuse_in_header *header = request;
  qfs_control_count_request(fs->control, header->opcode);
  if (qfs_is_past_ino(header->nodeid))
    return;
  if (header->opcode == FUSE_WRITE &&
      header->len >= sizeof *header + sizeof(struct fuse_write_in)) {
    const struct fuse_write_in *write = (const void *)(header + 1);
    qfs_handle_announce_write(fs, write->fh);
  }
  /* write(2) may begin with them */
  if (header->opcode == FUSE_GETXATTR || header->opcode == FUSE_GETATTR)
    qfs_handle_announce_question(fs, header->nodeid, (pid_t)header->pid);
  if (header->opcode != FUSE_RELEASE ||
      header->len < sizeof *header + sizeof(struct fuse_release_in))
    return;
  const struct fuse_release_in *release = (const void *)(header + 1);
  qfs_handle_announce_release(fs, release->fh);
}

/* After a stop: TRUE when the loop may end. */
static gboolean may_end(QfsSession *session) {
  gint64 now = g_get_monotonic_time();
  if (session->stop_by_us == 0) {
    qfs_notify_quiesce(session->fs->notify);
    session->stop_by_us = now + STOP_US;
  }
  return now >= session->stop_by_us || qfs_notify_is_idle(session->fs->notify);
}

/* Sleeps until there is something to do. */
static void wait_for_request(QfsSession *session) {
  struct pollfd fds[2] = {{.fd = fuse_session_fd(session->fs->se), .events = POLLIN},
                          {.fd = session->stop_fd, .events = POLLIN}};
  gboolean stopping = g_atomic_int_get(&session->stopping);
  g_atomic_int_set(&session->rests, 1);
  poll(fds, stopping ? 1 : 2, stopping ? 5 : -1);
  g_atomic_int_set(&session->rests, 0);
}

/* Requests keep coming, and nothing is under way whose threads need the processor. */
static gboolean spin_pays(const QfsSession *session, gint64 now) {
  return now - session->last_us < ACTIVE_US && g_atomic_int_get(&session->fs->in_flight) == 0 &&
         qfs_transport_uring(session->fs) == NULL;
}

/* Reads one request into worker->buf. *out_waited: it came after this call began. -EAGAIN: there is
 * none now, and nodes are left asleep. Else <=0: no more will come. */
static int listen_once(Worker *worker, gboolean *out_waited) {
  QfsSession *session = worker->session;
  gint64 spin_until = 0;
  for (;;) {
    if (g_atomic_int_get(&session->stopping) && may_end(session))
      return 0;
    const gint64 began_us = g_get_monotonic_time();
    int res = fuse_session_receive_buf(session->fs->se, &worker->buf);
    if (res == -EINTR)
      continue;
    if (res != -EAGAIN) /* 0: unmounted */
      return res;
    *out_waited = TRUE;
    __atomic_store_n(&session->drained_us, began_us, __ATOMIC_SEQ_CST);
    if (worker->batched_us != 0)
      return -EAGAIN;
    gint64 now = g_get_monotonic_time();
    if (spin_until == 0)
      spin_until = spin_pays(session, now) ? now + SPIN_US : now;
    if (now < spin_until) {
      sched_yield();
      continue;
    }
    wait_for_request(session);
    spin_until = 0;
  }
}

/* Waits until there is no listener: at once for a thread that comes from its request; for one that
 * slept, until the listening is offered to it, or the listener is stuck. Lock held. FALSE: the loop
 * ended. */
static gboolean become_listener_locked(QfsSession *session) {
  gboolean slept = FALSE;
  while (!session->ended) {
    gint64 now = g_get_monotonic_time();
    if (!session->listening &&
        (!slept || session->offered || now - session->last_us >= RESCUE_US / 2))
      break;
    slept = TRUE;
    session->sleeping++;
    if (now - session->last_us < ACTIVE_US)
      g_cond_wait_until(&session->wake, &session->lock, now + RESCUE_US);
    else {
      session->dozing++;
      g_cond_wait(&session->wake, &session->lock);
      session->dozing--;
    }
    session->sleeping--;
  }
  session->offered = FALSE;
  session->listening = TRUE;
  return !session->ended;
}

static gboolean is_heavy(const struct fuse_buf *buf) {
  const struct fuse_in_header *header = buf->mem;
  const struct fuse_read_in *read = (const void *)(header + 1);
  return header->len > TAKE_MIN ||
         (header->opcode == FUSE_READ && buf->size >= sizeof *header + sizeof *read &&
          read->size > HEAVY_READ);
}

/* It waits for no disk, as a rule, and moves few bytes. */
static gboolean is_quick(const struct fuse_buf *buf) {
  const struct fuse_in_header *header = buf->mem;
  const struct fuse_open_in *open = (const void *)(header + 1);
  switch (header->opcode) {
  case FUSE_WRITE:
    return header->len <= TAKE_MIN;
  case FUSE_OPEN:
    return buf->size >= sizeof *header + sizeof *open && (open->flags & O_TRUNC) != 0;
  case FUSE_CREATE:
    return TRUE;
  default:
    return is_by_the_way(header);
  }
}

/* FALSE: the loop ended. */
static gboolean become_listener(Worker *worker) {
  QfsSession *session = worker->session;
  g_mutex_lock(&session->lock);
  /* it will wait, or end */
  if ((session->listening || session->ended) && worker->batched_us != 0) {
    g_mutex_unlock(&session->lock);
    release_nodes(worker);
    g_mutex_lock(&session->lock);
  }
  const gboolean listens = become_listener_locked(session);
  g_mutex_unlock(&session->lock);
  return listens;
}

/* Others may listen meanwhile. */
static void release_before_sleep(Worker *worker) {
  QfsSession *session = worker->session;
  g_mutex_lock(&session->lock);
  session->listening = FALSE;
  g_mutex_unlock(&session->lock);
  release_nodes(worker);
}

/* The next request into worker->buf. FALSE: no more will come. */
static gboolean receive(Worker *worker) {
  QfsSession *session = worker->session;
  gboolean waited = FALSE;
  int res = -EAGAIN;
  while (res == -EAGAIN) {
    if (!become_listener(worker))
      return FALSE;
    res = listen_once(worker, &waited);
    if (res == -EAGAIN)
      release_before_sleep(worker);
  }
  gint64 now = g_get_monotonic_time();
  if (res > 0)
    announce(worker->buf.mem, session->fs);

  g_mutex_lock(&session->lock);
  session->backlog = waited ? 0 : session->backlog + 1;
  if (res > 0)
    decide_on_running_inline(worker, waited, now);
  gboolean hand_over = session->backlog >= session->backlog_max ||
                       now - session->last_us > ACTIVE_US || (res > 0 && is_heavy(&worker->buf));
  session->last_us = now;
  session->listening = FALSE;
  if (res <= 0) {
    session->ended = TRUE;
    session->failed = res < 0;
    g_cond_broadcast(&session->wake);
    g_cond_signal(&session->over);
  } else {
    session->offered = session->offered || (hand_over && session->sleeping > 0);
    if (session->dozing > 0) /* all: each that listens next may get stuck, too */
      g_cond_broadcast(&session->wake);
    else if (session->offered)
      g_cond_signal(&session->wake);
  }
  g_mutex_unlock(&session->lock);
  worker->now = now;
  worker->releases = res <= 0 || now - worker->batched_us >= BATCH_US || !is_quick(&worker->buf);
  return res > 0;
}

/* --- over io_uring --- */

static void serve_from_queue(gpointer request, gpointer data) {
  QfsFs *fs = data;
  const struct fuse_in_header *header = request;
  Worker worker = {.session = fs->session,
                   .buf = {.size = header->len, .mem = request},
                   .taken = TRUE, /* the buffer is the entry's */
                   .opcode = header->opcode,
                   .is_of_queue = TRUE,
                   .may_run_inline = TRUE,
                   .now = g_get_monotonic_time()};
  if (qfs_request_needs_order(fs, header))
    qfs_uring_wait_for_earlier(qfs_transport_uring(fs), header->unique);
  current_worker = &worker;
  fuse_session_process_buf(fs->se, &worker.buf);
  current_worker = NULL;
}

/* By another process: a thread that waits for its own daemon could not be killed. */
static void prod(gpointer data) {
  const QfsFs *fs = data;
  char *argv[] = {(char *)"/usr/bin/stat", (char *)"-f", fs->mountpoint, NULL},
       *no_variables = NULL;
  g_autoptr(GError) error = NULL;
  if (!g_spawn_async("/", argv, &no_variables,
                     G_SPAWN_STDOUT_TO_DEV_NULL | G_SPAWN_STDERR_TO_DEV_NULL, NULL, NULL, NULL,
                     &error))
    g_warning("a request may wait until the next one comes: %s", error->message);
}

/* What comes by /dev/fuse in any case. */
static void prepare_for_queues(QfsFs *fs, const struct fuse_in_header *header) {
  const struct fuse_interrupt_in *interrupt = (const void *)(header + 1);
  if (header->opcode == FUSE_INIT)
    qfs_transport_choose(fs, header, &(QfsUringHooks){announce, serve_from_queue, prod, fs});
  else if (header->opcode == FUSE_INTERRUPT && qfs_transport_uring(fs) != NULL)
    qfs_uring_wait_for_earlier(qfs_transport_uring(fs), interrupt->unique + 1);
}

/* --- serving --- */

static gpointer serve(gpointer data) {
  Worker *worker = data;
  QfsSession *session = worker->session;
  QfsFs *fs = session->fs;
  current_worker = worker;
  for (;;) {
    if (worker->buf.mem == NULL)
      worker->buf.mem = buffer_take();
    if (!receive(worker))
      break;
    worker->taken = FALSE;
    worker->opcode = ((const struct fuse_in_header *)worker->buf.mem)->opcode;
    prepare_for_queues(fs, worker->buf.mem);
    const gint64 batched_us = worker->batched_us;
    if (fs->is_shared)
      worker->since_us = qfs_walks_note_request(fs, &worker->buf);
    fuse_session_process_buf(fs->se, &worker->buf);
    if (batched_us != 0 && worker->releases)
      release_nodes(worker);
    if (worker->taken)
      worker->buf.mem = NULL;
    /* The first request is INIT, and it has been answered. */
    if (!g_atomic_int_get(&session->announced) &&
        g_atomic_int_compare_and_exchange(&session->announced, 0, 1))
      qfs_fs_serving(fs);
  }
  release_nodes(worker);
  current_worker = NULL;
  if (worker->buf.mem != NULL)
    buffer_release(worker->buf.mem);
  g_mutex_lock(&session->lock);
  session->running--;
  g_cond_signal(&session->over);
  g_mutex_unlock(&session->lock);
  return NULL;
}

/* --- life --- */

QfsSession *qfs_session_new(QfsFs *fs) {
  QfsSession *session = g_new0(QfsSession, 1);
  session->fs = fs;
  session->backlog_max = g_get_num_processors() < BACKLOG_PROCESSORS_MIN ? G_MAXUINT : BACKLOG;
  session->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  g_mutex_init(&session->lock);
  g_cond_init(&session->wake);
  g_cond_init(&session->over);
  return session;
}

/* FALSE: disks keep some of the threads. */
static gboolean wait_for_threads(QfsSession *session) {
  gint64 until_us = G_MAXINT64;
  g_mutex_lock(&session->lock);
  while (session->running > 0 && g_get_monotonic_time() < until_us) {
    if (session->ended && until_us == G_MAXINT64)
      until_us = g_get_monotonic_time() + HELD_UP_US;
    if (until_us == G_MAXINT64)
      g_cond_wait(&session->over, &session->lock); /* the listener ends first */
    else
      g_cond_wait_until(&session->over, &session->lock, until_us);
  }
  const gboolean all = session->running == 0;
  g_mutex_unlock(&session->lock);
  return all;
}

int qfs_session_run(QfsSession *session) {
  QfsFs *fs = session->fs;
  int fd = fuse_session_fd(fs->se);
  fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
  Worker *workers = g_new0(Worker, fs->threads);
  GThread **threads = g_new0(GThread *, fs->threads);
  for (guint i = 0; i < fs->threads; i++)
    workers[i].session = session;

  sigset_t all, before; /* signals are the calling thread's business */
  sigfillset(&all);
  sigdelset(&all, SIGBUS); /* caught where it happens: storage/sqlite/shm_guard.h */
  pthread_sigmask(SIG_SETMASK, &all, &before);
  session->running = fs->threads;
  for (guint i = 0; i < fs->threads; i++)
    threads[i] = g_thread_new("qfs-session", serve, &workers[i]);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
  const gboolean have_ended = wait_for_threads(session);
  if (qfs_transport_uring(fs) != NULL)
    qfs_uring_stop(qfs_transport_uring(fs), HELD_UP_US);
  if (!have_ended) /* they go on with all that when their disks answer */
    return session->failed ? -1 : 0;
  for (guint i = 0; i < fs->threads; i++)
    g_thread_join(threads[i]);
  g_free(threads);
  g_free(workers);
  return session->failed ? -1 : 0;
}

void qfs_session_stop(QfsSession *session) {
  guint64 one = 1;
  int saved = errno;
  g_atomic_int_set(&session->stopping, 1);
  if (write(session->stop_fd, &one, sizeof one) < 0) {
    /* Full: it was asked for already. */
  }
  errno = saved;
}

gboolean qfs_session_is_held_up(QfsSession *session) {
  g_mutex_lock(&session->lock);
  const gboolean held_up = session->running > 0;
  g_mutex_unlock(&session->lock);
  QfsUring *uring = qfs_transport_uring(session->fs);
  return held_up || (uring != NULL && qfs_uring_is_held_up(uring));
}

void qfs_session_hang_up(QfsSession *session) {
  if (qfs_transport_uring(session->fs) != NULL)
    qfs_uring_hang_up(qfs_transport_uring(session->fs));
}

void qfs_session_free(QfsSession *session) {
  if (session == NULL)
    return;
  g_clear_pointer(&session->fs->uring, qfs_uring_free);
  close(session->stop_fd);
  g_mutex_clear(&session->lock);
  g_cond_clear(&session->wake);
  g_cond_clear(&session->over);
  g_free(session);
}
