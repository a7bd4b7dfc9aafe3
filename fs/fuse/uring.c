/* uring.c - the queues and threads that serve FUSE requests over io_uring.
 *
 * An entry is a buffer through which the kernel delivers one request at a time. It passes
 * through the following states, and is WAITING only if its reply is produced asynchronously.
 *   STARTING -> ARMED -> SERVING -> (WAITING ->) ARMED ... -> ENDED
 *
 * Each queue has its own lock. A supervisor thread, the "keeper", starts a new thread when all
 * threads of a queue are busy or when a finished reply is stuck behind a blocked thread. It also
 * triggers an extra request (a "prod") when a queue may hold requests that no entry has fetched.
 * See uring.h.
 */
#include "fs/fuse/uring.h"

#include <errno.h>
#include <liburing.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sched.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#define SPIN_US 75
#define RESCUE_US 1000
#define TAKE_OVER_US 20000
/* For this long after a request, the supervisor thread checks the queues every RESCUE_US. */
#define ACTIVE_US 10000
#define EARLIER_US 100000
/* Delay before a dummy request is sent to make the kernel deliver requests that are stuck in a
 * queue. The dummy request briefly blocks umount(8), and an ordinary reply usually makes it
 * unnecessary before the delay ends. */
#define PROD_AFTER_US 50000
/* If the dummy request that should unblock a queue has not arrived after this time, it is
 * assumed not to have reached this mount. */
#define PROD_US G_USEC_PER_SEC
#define HANG_UP_US G_USEC_PER_SEC
/* Number of bytes reserved for a request's headers in front of the payload buffer. */
#define HEADER_SPACE 4096
/* The rings do not use IORING_SETUP_DEFER_TASKRUN. With that flag, a request destined for a
 * killed thread would wait until the thread's ring is closed, and would block the unmount. No
 * ring is closed as long as any thread is blocked on a disk. */
#define RING_FLAGS (IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_COOP_TASKRUN)
#define RING_SIZE 4

/* --- Definitions from FUSE protocol 7.42, which the headers of Debian 12 lack --- */

enum { COMMAND_REGISTER = 1, COMMAND_COMMIT_AND_FETCH = 2 };

typedef struct {
  union {
    struct fuse_in_header in;
    struct fuse_out_header out;
    char common[128];
  };
  char of_operation[128];
  guint64 flags, commit_id;
  guint32 payload_len, padding;
  guint64 reserved;
} Headers;

typedef struct {
  guint64 flags, commit_id;
  guint16 queue;
} Command;

/* --- State of the queues and their entries --- */

typedef enum { STARTING, ARMED, SERVING, WAITING, ENDED, N_STATES } State;
typedef struct Queue Queue;

typedef struct {
  Queue *queue;
  Headers headers;
  /* The two buffers registered with the kernel: `headers` and the payload. */
  struct iovec buffers[2];
  int wake_fd; /* An eventfd that wakes the entry's thread so that it checks its ring. */
  /* Atomic: ID of the client thread whose reply is ready but not yet passed to the kernel, or 0. */
  gint answered_thread;
  /* The queue's lock protects all remaining fields. */
  State state;
  /* Incremented whenever a thread takes over this entry, so that the previous thread can tell
   * that it no longer owns the entry. */
  guint owner;
  guint64 unique;
  pid_t caller;
  /* Time at which the reply became ready, or 0 if no reply is waiting to be sent. */
  gint64 answered_us;
  gint64 emptied_us; /* This entry holds no unread request that the kernel sent before this time. */
  GCond answered;
} Entry;

struct Queue {
  QfsUring *uring;
  guint index;
  /* The queue's first entry, which was registered before any request arrived; constant. */
  const Entry *first;
  GMutex lock;
  GPtrArray *entries;       /* Under lock: all entries (request buffers) of this queue. */
  guint in_state[N_STATES]; /* Under lock: number of the queue's entries in each state. */
  /* Under lock: time at which an additional entry was last registered with the kernel, or 0 if
   * the queue has only its first entry. */
  gint64 registered_us;
  /* Under lock: TRUE if a dummy request has been triggered since `registered_us` to unblock the
   * queue. */
  gboolean is_prodded;
  /* Under lock: time at which the queue last received a request or a new thread. */
  gint64 taken_us;
  /* Under lock: all requests that the kernel put into this queue before this time have been
   * fetched. */
  gint64 emptied_us;
};

struct QfsUring {
  int device;
  gsize payload_max;
  QfsUringHooks hooks;
  guint n_queues;
  Queue *queues;
  cpu_set_t allowed; /* The CPUs on which this process may run. */
  GThread *keeper;
  /* Atomic: the latest time for which a caller has asked whether all earlier requests have been
   * read. */
  gint64 wanted_us;
  gint serving; /* Atomic: number of threads that are currently serving a request. */
  /* These flags are accessed atomically. */
  gint is_stopped, has_hung_up, is_refused, has_served, keeper_dozes;

  /* A thread that needs both this lock and a queue's lock must take this lock first. */
  GMutex lock;
  GCond changed, keeper_wake;
  /* Under lock: number of running queue threads, and number of threads that have created their
   * ring. */
  guint threads, ready;
  gboolean is_started; /* Under lock: TRUE once qfs_uring_start has been called. */
};

static __thread Entry *served_entry;

static gint64 wanted_us(QfsUring *uring) {
  return __atomic_load_n(&uring->wanted_us, __ATOMIC_SEQ_CST);
}

static void signal_cond(QfsUring *uring, GCond *cond) {
  g_mutex_lock(&uring->lock);
  g_cond_broadcast(cond);
  g_mutex_unlock(&uring->lock);
}

static void set_state_locked(Entry *entry, State state) {
  entry->queue->in_state[entry->state]--;
  entry->queue->in_state[state]++;
  entry->state = state;
}

static void arm_locked(Entry *entry) {
  set_state_locked(entry, ARMED);
  entry->answered_us = 0;
  entry->unique = 0;
}

/* --- The io_uring instance of each thread --- */

typedef struct {
  struct io_uring ring;
  Entry *entry;
  guint owner;
  /* Time at which this thread last sent a reply to the kernel, or 0 if it never has. */
  gint64 committed_us;
} Thread;

static struct io_uring_sqe *next_sqe(Thread *thread) {
  struct io_uring_sqe *sqe = io_uring_get_sqe(&thread->ring);
  g_assert(sqe != NULL); /* The ring is large enough for one FUSE command and one poll request. */
  memset(sqe, 0, 2 * sizeof *sqe);
  return sqe;
}

static void prepare_command(Thread *thread, guint32 operation) {
  Entry *entry = thread->entry;
  const Command command = {.commit_id = entry->headers.commit_id,
                           .queue = (guint16)entry->queue->index};
  struct io_uring_sqe *sqe = next_sqe(thread);
  io_uring_prep_rw(IORING_OP_URING_CMD, sqe, entry->queue->uring->device, entry->buffers, 2, 0);
  sqe->cmd_op = operation;
  memcpy((char *)sqe + offsetof(struct io_uring_sqe, cmd), &command, sizeof command);
  io_uring_sqe_set_data(sqe, entry);
}

/* Returns TRUE if the absence of a request in this thread's entry proves that the whole queue is
 * empty. A newly registered entry does not receive requests that were already waiting. After a
 * registration, the proof therefore normally requires a reply to have been sent, which fetches
 * such requests. */
static gboolean speaks_for_queue_locked(const Thread *thread, gint64 now_us) {
  const Queue *queue = thread->entry->queue;
  return thread->committed_us > queue->registered_us || queue->emptied_us >= queue->registered_us ||
         now_us - queue->registered_us > PROD_US;
}

/* Returns TRUE if this thread should poll for a request instead of sleeping, in order to confirm
 * that its entry or its queue holds no unread request. */
static gboolean is_asked(const Thread *thread, gint64 now_us) {
  Queue *queue = thread->entry->queue;
  g_mutex_lock(&queue->lock);
  const gint64 asked_us = wanted_us(queue->uring);
  const gboolean is = asked_us >= thread->entry->emptied_us ||
                      (MAX(asked_us, queue->registered_us) >= queue->emptied_us &&
                       speaks_for_queue_locked(thread, now_us));
  g_mutex_unlock(&queue->lock);
  return is;
}

static void note_empty(const Thread *thread, gint64 until_us) {
  Queue *queue = thread->entry->queue;
  g_mutex_lock(&queue->lock);
  thread->entry->emptied_us = until_us;
  if (speaks_for_queue_locked(thread, until_us))
    queue->emptied_us = MAX(queue->emptied_us, until_us);
  g_mutex_unlock(&queue->lock);
  signal_cond(queue->uring, &queue->uring->changed);
}

static void watch_wake_fd(Thread *thread) {
  eventfd_t count;
  eventfd_read(thread->entry->wake_fd, &count);
  io_uring_prep_poll_add(next_sqe(thread), thread->entry->wake_fd, POLLIN);
}

/* Consumes the ring's completions. Returns the result of the entry's FUSE command, or -EAGAIN if
 * the entry is still waiting for a request. */
static int reap(Thread *thread) {
  struct io_uring_cqe *cqe;
  int result = -EAGAIN;
  while (io_uring_cq_ready(&thread->ring) > 0 && io_uring_peek_cqe(&thread->ring, &cqe) == 0) {
    if (io_uring_cqe_get_data(cqe) != NULL)
      result = cqe->res == -EAGAIN ? -EIO : cqe->res;
    else
      watch_wake_fd(thread);
    io_uring_cqe_seen(&thread->ring, cqe);
  }
  return result;
}

/* Passes the thread's entry (its request buffer) to the kernel and waits for a request. A
 * nonzero result means that no request will arrive.
 *
 * The thread spins before it sleeps, as in session.c. Spinning also keeps the kernel from moving
 * the client to an idle CPU, which helps because waking a CPU takes longer than serving a
 * request.
 */
static int receive(Thread *thread) {
  Entry *entry = thread->entry;
  QfsUring *uring = entry->queue->uring;
  const gint64 spin_until_us = g_get_monotonic_time() + SPIN_US;
  for (int result;;) {
    const gint64 began_us = g_get_monotonic_time();
    const gboolean ends = g_atomic_int_get(&uring->has_hung_up);
    const gboolean looks = is_asked(thread, began_us);
    const gboolean spins = began_us < spin_until_us || io_uring_sq_ready(&thread->ring) > 0;
    const int entered = ends || looks || spins ? io_uring_submit_and_get_events(&thread->ring)
                                               : io_uring_submit_and_wait(&thread->ring, 1);
    if (entered >= 0)
      g_atomic_int_set(&entry->answered_thread, 0);
    if ((result = reap(thread)) != -EAGAIN)
      return result;
    if (ends)
      return -ENOTCONN;
    if (entered < 0 && entered != -EINTR)
      g_usleep(RESCUE_US); /* The kernel is out of memory, so wait before retrying. */
    else if (entered >= 0 && looks)
      note_empty(thread, began_us);
    else if (spins)
      sched_yield();
  }
}

/* --- Serving one request --- */

/* Copies the request's headers directly in front of its payload, which produces the layout that
 * a read of /dev/fuse returns. Returns the start of the request. */
static struct fuse_in_header *lay_out(Entry *entry) {
  const Headers *headers = &entry->headers;
  const gsize own = MIN(headers->in.len - sizeof headers->in - headers->payload_len,
                        sizeof headers->of_operation);
  char *request = (char *)entry->buffers[1].iov_base - own - sizeof headers->in;
  memcpy(request, &headers->in, sizeof headers->in);
  memcpy(request + sizeof headers->in, headers->of_operation, own);
  return (struct fuse_in_header *)(gpointer)request;
}

static void put_answer_locked(Entry *entry, const struct iovec *parts, int n) {
  Headers *headers = &entry->headers;
  memcpy(&headers->out, parts[0].iov_base, sizeof headers->out);
  headers->payload_len = 0;
  if (headers->out.len - sizeof headers->out > entry->buffers[1].iov_len) {
    headers->out = (struct fuse_out_header){sizeof headers->out, -EIO, headers->out.unique};
    n = 1;
  }
  for (int i = 1; i < n; headers->payload_len += (guint32)parts[i++].iov_len)
    if (parts[i].iov_len > 0)
      memmove((char *)entry->buffers[1].iov_base + headers->payload_len, parts[i].iov_base,
              parts[i].iov_len);
  entry->answered_us = g_get_monotonic_time();
  g_atomic_int_set(&entry->answered_thread, entry->caller);
  if (entry->state == WAITING)
    g_cond_signal(&entry->answered);
}

static void refuse(Entry *entry, guint64 unique) {
  struct fuse_out_header out = {sizeof out, -ENOTCONN, unique};
  qfs_uring_answer(entry->queue->uring, &(struct iovec){&out, sizeof out}, 1);
}

static void serve(Entry *entry) {
  Queue *queue = entry->queue;
  QfsUring *uring = queue->uring;
  struct fuse_in_header *request = lay_out(entry);
  g_atomic_int_inc(&uring->serving);
  const gboolean is_stopped = g_atomic_int_get(&uring->is_stopped);
  if (!is_stopped)
    uring->hooks.announce(request, uring->hooks.data);
  g_mutex_lock(&queue->lock);
  set_state_locked(entry, SERVING);
  entry->unique = request->unique;
  entry->caller = (pid_t)request->pid;
  queue->taken_us = g_get_monotonic_time();
  const gboolean is_awaited = wanted_us(uring) >= entry->emptied_us;
  g_mutex_unlock(&queue->lock);
  if (is_awaited)
    signal_cond(uring, &uring->changed);
  if (!g_atomic_int_get(&uring->has_served))
    g_atomic_int_set(&uring->has_served, 1);
  if (g_atomic_int_get(&uring->keeper_dozes))
    signal_cond(uring, &uring->keeper_wake);
  served_entry = entry;
  if (is_stopped)
    refuse(entry, request->unique);
  else
    uring->hooks.serve(request, uring->hooks.data);
  served_entry = NULL;
  g_atomic_int_add(&uring->serving, -1);
}

static void add_entry(Queue *queue);

/* Waits until the reply to the thread's current request is ready. If no other thread is left to
 * serve the queue meanwhile, starts one. Returns FALSE if another thread has taken over the
 * entry, or if the connection is closing and no reply will come. */
static gboolean await_answer(Thread *thread) {
  Entry *entry = thread->entry;
  Queue *queue = entry->queue;
  g_mutex_lock(&queue->lock);
  while (entry->owner == thread->owner && entry->answered_us == 0 &&
         !g_atomic_int_get(&queue->uring->has_hung_up)) {
    const gboolean was_serving = entry->state == SERVING;
    set_state_locked(entry, WAITING);
    if (was_serving && queue->in_state[WAITING] + queue->in_state[ENDED] == queue->entries->len) {
      g_mutex_unlock(&queue->lock);
      add_entry(queue);
      g_mutex_lock(&queue->lock);
    } else {
      g_cond_wait(&entry->answered, &queue->lock);
    }
  }
  const gboolean commits = entry->owner == thread->owner && entry->answered_us != 0;
  if (commits)
    arm_locked(entry);
  g_mutex_unlock(&queue->lock);
  return commits;
}

/* --- Queue threads --- */

static void move_to_processor(const Queue *queue) {
  cpu_set_t set = queue->uring->allowed;
  if (queue->index < CPU_SETSIZE && CPU_ISSET(queue->index, &set)) {
    CPU_ZERO(&set);
    CPU_SET(queue->index, &set);
  }
  /* A failure is ignored, because running on another CPU is only slower. */
  sched_setaffinity(0, sizeof set, &set);
}

static void wait_for_start(QfsUring *uring) {
  g_mutex_lock(&uring->lock);
  uring->ready++;
  g_cond_broadcast(&uring->changed);
  while (!uring->is_started && !g_atomic_int_get(&uring->has_hung_up))
    g_cond_wait(&uring->changed, &uring->lock);
  g_mutex_unlock(&uring->lock);
}

/* Prepares a new thread's first command, which either registers a new entry with the kernel or
 * sends the finished reply of a blocked thread. Returns FALSE if the blocked thread has
 * meanwhile resumed and sent the reply itself. */
static gboolean arm_first(Thread *thread) {
  Entry *entry = thread->entry;
  g_mutex_lock(&entry->queue->lock);
  const gboolean is_new = entry->state == STARTING;
  const gboolean takes = is_new || (entry->state == SERVING && entry->answered_us != 0);
  if (takes) {
    thread->owner = ++entry->owner;
    arm_locked(entry);
  }
  g_mutex_unlock(&entry->queue->lock);
  if (!takes)
    return FALSE;
  QfsUring *uring = entry->queue->uring;
  prepare_command(thread, is_new ? COMMAND_REGISTER : COMMAND_COMMIT_AND_FETCH);
  if (is_new && entry != entry->queue->first) {
    io_uring_submit(&thread->ring);
    g_mutex_lock(&entry->queue->lock);
    entry->queue->registered_us = g_get_monotonic_time();
    entry->queue->is_prodded = FALSE;
    g_mutex_unlock(&entry->queue->lock);
    signal_cond(uring, &uring->keeper_wake);
  }
  return TRUE;
}

static void serve_until_end(Thread *thread) {
  QfsUring *uring = thread->entry->queue->uring;
  int result;
  watch_wake_fd(thread);
  while ((result = receive(thread)) == 0) {
    serve(thread->entry);
    if (!await_answer(thread))
      return;
    prepare_command(thread, COMMAND_COMMIT_AND_FETCH);
    thread->committed_us = g_get_monotonic_time();
  }
  if (result == -ENOTCONN || result == -ECONNABORTED)
    g_atomic_int_set(&uring->is_stopped, 1);
  else if (!g_atomic_int_get(&uring->has_served))
    g_atomic_int_set(&uring->is_refused, 1);
}

static void end_thread(Thread *thread) {
  Entry *entry = thread->entry;
  QfsUring *uring = entry->queue->uring;
  g_mutex_lock(&uring->lock);
  g_mutex_lock(&entry->queue->lock);
  if (entry->owner == thread->owner)
    set_state_locked(entry, ENDED);
  g_mutex_unlock(&entry->queue->lock);
  uring->threads--;
  g_cond_broadcast(&uring->changed);
  g_cond_signal(&uring->keeper_wake);
  g_mutex_unlock(&uring->lock);
}

static gpointer run(gpointer data) {
  /* thread.owner starts at 0, which matches only an entry that no thread has owned yet. */
  Thread thread = {.entry = data};
  Queue *queue = thread.entry->queue;
  move_to_processor(queue);
  if (io_uring_queue_init(RING_SIZE, &thread.ring, RING_FLAGS) == 0) {
    wait_for_start(queue->uring);
    if (!g_atomic_int_get(&queue->uring->has_hung_up) && arm_first(&thread))
      serve_until_end(&thread);
    io_uring_queue_exit(&thread.ring);
  }
  end_thread(&thread);
  return NULL;
}

static void add_thread(Entry *entry) {
  QfsUring *uring = entry->queue->uring;
  g_mutex_lock(&uring->lock);
  uring->threads++;
  g_mutex_unlock(&uring->lock);
  GThread *thread = g_thread_try_new("qfs-uring", run, entry, NULL);
  if (thread != NULL)
    g_thread_unref(thread);
  else
    end_thread(&(Thread){.entry = entry});
}

static void entry_free(gpointer data) {
  Entry *entry = data;
  munmap((char *)entry->buffers[1].iov_base - HEADER_SPACE,
         HEADER_SPACE + entry->buffers[1].iov_len);
  close(entry->wake_fd);
  g_cond_clear(&entry->answered);
  g_free(entry);
}

/* Allocates an entry (a request buffer) for the queue. Returns NULL if memory or file
 * descriptors are exhausted. */
static Entry *entry_new(Queue *queue) {
  const gsize len = queue->uring->payload_max;
  const int wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  char *bytes = wake_fd < 0 ? MAP_FAILED
                            : mmap(NULL, HEADER_SPACE + len, PROT_READ | PROT_WRITE,
                                   MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (bytes == MAP_FAILED) {
    if (wake_fd >= 0)
      close(wake_fd);
    return NULL;
  }
  Entry *entry = g_new(Entry, 1);
  *entry =
      (Entry){.queue = queue,
              .buffers = {{&entry->headers, sizeof entry->headers}, {bytes + HEADER_SPACE, len}},
              .wake_fd = wake_fd};
  g_cond_init(&entry->answered);
  return entry;
}

/* Returns an entry that was never used because its thread could not be started, or NULL if there
 * is none. */
static Entry *unused_entry_locked(const Queue *queue) {
  for (guint i = 0; queue->in_state[ENDED] > 0 && i < queue->entries->len; i++) {
    Entry *entry = queue->entries->pdata[i];
    if (entry->state == ENDED && entry->owner == 0)
      return entry;
  }
  return NULL;
}

/* Adds an entry (a request buffer) and a thread for it to the queue. If this fails, the
 * supervisor thread retries later. */
static void add_entry(Queue *queue) {
  g_mutex_lock(&queue->lock);
  Entry *entry = unused_entry_locked(queue);
  if (entry != NULL) {
    set_state_locked(entry, STARTING);
  } else if ((entry = entry_new(queue)) != NULL) {
    if (queue->entries->len == 0)
      queue->first = entry;
    g_ptr_array_add(queue->entries, entry);
    queue->in_state[STARTING]++;
  }
  queue->taken_us = g_get_monotonic_time();
  g_mutex_unlock(&queue->lock);
  if (entry != NULL)
    add_thread(entry);
}

/* --- The supervisor thread ("keeper") --- */

/* Returns TRUE if all threads of the queue are busy and it needs another one. That is the case
 * if the queue has fetched no request for RESCUE_US. It is also the case if a caller has waited
 * that long to learn whether the queue is empty, which only an idle thread can determine. */
static gboolean needs_entry_locked(const Queue *queue, gint64 now_us) {
  const gint64 asked_us = wanted_us(queue->uring);
  return queue->in_state[ARMED] + queue->in_state[STARTING] == 0 &&
         (now_us - queue->taken_us >= RESCUE_US ||
          (asked_us >= queue->emptied_us && now_us - asked_us >= RESCUE_US));
}

/* Returns an entry whose reply has been ready for TAKE_OVER_US while its thread is blocked, or
 * NULL. The caller starts a new thread to send that reply. */
static Entry *held_up_locked(const Queue *queue, gint64 now_us) {
  for (guint i = 0; queue->in_state[SERVING] > 0 && i < queue->entries->len; i++) {
    Entry *entry = queue->entries->pdata[i];
    if (entry->state == SERVING && entry->answered_us != 0 &&
        now_us - entry->answered_us >= TAKE_OVER_US) {
      entry->answered_us = now_us;
      return entry;
    }
  }
  return NULL;
}

/* Returns TRUE if the queue needs a dummy request. Requests that were already waiting when a new
 * entry was registered stay in the kernel until the next reply is sent, and the dummy request
 * causes such a reply. */
static gboolean lacks_prod_locked(const Queue *queue) {
  return queue->registered_us > queue->emptied_us && !queue->is_prodded;
}

static void prod_if_due(Queue *queue) {
  QfsUring *uring = queue->uring;
  g_mutex_lock(&queue->lock);
  const gboolean is_due =
      lacks_prod_locked(queue) && (wanted_us(uring) >= queue->emptied_us ||
                                   g_get_monotonic_time() - queue->registered_us >= PROD_AFTER_US);
  queue->is_prodded |= is_due;
  g_mutex_unlock(&queue->lock);
  if (!is_due)
    return;
  move_to_processor(queue);
  uring->hooks.nudge(uring->hooks.data);
  sched_setaffinity(0, sizeof uring->allowed, &uring->allowed);
}

static void keep_queue(Queue *queue) {
  const gint64 now_us = g_get_monotonic_time();
  g_mutex_lock(&queue->lock);
  const gboolean needs_entry = needs_entry_locked(queue, now_us);
  Entry *held_up = held_up_locked(queue, now_us);
  g_mutex_unlock(&queue->lock);
  if (held_up != NULL)
    add_thread(held_up);
  else if (needs_entry && !g_atomic_int_get(&queue->uring->is_stopped))
    add_entry(queue);
  prod_if_due(queue);
}

static gboolean is_at_rest(QfsUring *uring) {
  const gint64 since_us = g_get_monotonic_time() - ACTIVE_US;
  gboolean is_idle = TRUE;
  for (guint i = 0; is_idle && i < uring->n_queues; i++) {
    Queue *queue = &uring->queues[i];
    g_mutex_lock(&queue->lock);
    is_idle = queue->in_state[ARMED] > 0 && queue->in_state[SERVING] == 0 &&
              queue->taken_us < since_us && !lacks_prod_locked(queue);
    g_mutex_unlock(&queue->lock);
  }
  return is_idle;
}

static gpointer keep(gpointer data) {
  QfsUring *uring = data;
  g_mutex_lock(&uring->lock);
  while (!g_atomic_int_get(&uring->has_hung_up) && !g_atomic_int_get(&uring->is_refused)) {
    g_atomic_int_set(&uring->keeper_dozes, 1);
    if (is_at_rest(uring))
      g_cond_wait(&uring->keeper_wake, &uring->lock);
    g_atomic_int_set(&uring->keeper_dozes, 0);
    g_mutex_unlock(&uring->lock);
    g_usleep(RESCUE_US);
    for (guint i = 0; i < uring->n_queues; i++)
      keep_queue(&uring->queues[i]);
    g_mutex_lock(&uring->lock);
  }
  g_mutex_unlock(&uring->lock);
  return NULL;
}

/* --- Replies --- */

/* Returns the entry that holds the request with ID `unique`, and leaves its queue locked.
 * Returns NULL if no entry holds that request. */
static Entry *find_and_lock(QfsUring *uring, guint64 unique) {
  const guint first = served_entry != NULL ? served_entry->queue->index : 0;
  for (guint i = 0; unique != 0 && i < uring->n_queues; i++) {
    Queue *queue = &uring->queues[(first + i) % uring->n_queues];
    g_mutex_lock(&queue->lock);
    for (guint k = 0; k < queue->entries->len; k++)
      if (((Entry *)queue->entries->pdata[k])->unique == unique)
        return queue->entries->pdata[k];
    g_mutex_unlock(&queue->lock);
  }
  return NULL;
}

gboolean qfs_uring_answer(QfsUring *uring, const struct iovec *parts, int n) {
  Entry *entry = find_and_lock(uring, ((const struct fuse_out_header *)parts[0].iov_base)->unique);
  if (entry == NULL)
    return FALSE;
  put_answer_locked(entry, parts, n);
  g_mutex_unlock(&entry->queue->lock);
  return TRUE;
}

gboolean qfs_uring_holds_answer(QfsUring *uring, pid_t thread) {
  gboolean holds = FALSE;
  for (guint i = 0; thread != 0 && !holds && i < uring->n_queues; i++) {
    Queue *queue = &uring->queues[i];
    g_mutex_lock(&queue->lock);
    for (guint k = 0; k < queue->entries->len; k++)
      holds |= g_atomic_int_get(&((Entry *)queue->entries->pdata[k])->answered_thread) == thread;
    g_mutex_unlock(&queue->lock);
  }
  return holds;
}

/* --- Ordering requests across queues --- */

/* Returns TRUE if all requests that the kernel put into this queue before `until_us` have been
 * read. Only an idle thread can confirm that, so this function wakes the idle threads that have
 * not checked since then. */
static gboolean was_read(Queue *queue, gint64 until_us) {
  g_mutex_lock(&queue->lock);
  gboolean is_read = queue->emptied_us > until_us;
  for (guint i = 0; i < queue->entries->len; i++) {
    const Entry *entry = queue->entries->pdata[i];
    if (entry->state == ARMED && MIN(entry->emptied_us, queue->emptied_us) <= until_us) {
      is_read = FALSE;
      eventfd_write(entry->wake_fd, 1);
    }
  }
  g_mutex_unlock(&queue->lock);
  return is_read;
}

gboolean qfs_uring_has_read(QfsUring *uring, gint64 until_us) {
  gboolean is_read = TRUE;
  for (gint64 was = wanted_us(uring); was < until_us;)
    if (__atomic_compare_exchange_n(&uring->wanted_us, &was, until_us, FALSE, __ATOMIC_SEQ_CST,
                                    __ATOMIC_SEQ_CST))
      break;
  for (guint i = 0; i < uring->n_queues; i++)
    is_read &= was_read(&uring->queues[i], until_us);
  return is_read || g_atomic_int_get(&uring->is_stopped) || g_atomic_int_get(&uring->is_refused);
}

static gboolean serves_earlier(Queue *queue, guint64 unique) {
  gboolean serves = FALSE;
  g_mutex_lock(&queue->lock);
  for (guint i = 0; queue->in_state[SERVING] > 0 && i < queue->entries->len; i++) {
    const Entry *entry = queue->entries->pdata[i];
    serves |= entry->state == SERVING && entry->answered_us == 0 && entry->unique < unique;
  }
  g_mutex_unlock(&queue->lock);
  return serves;
}

void qfs_uring_wait_for_earlier(QfsUring *uring, guint64 unique) {
  const gint64 arrived_us = g_get_monotonic_time();
  g_mutex_lock(&uring->lock);
  while (!qfs_uring_has_read(uring, arrived_us))
    g_cond_wait_until(&uring->changed, &uring->lock, g_get_monotonic_time() + RESCUE_US);
  g_mutex_unlock(&uring->lock);
  const gint64 read_us = g_get_monotonic_time();
  for (guint i = 0; i < uring->n_queues; i++)
    for (gint64 waited_us; serves_earlier(&uring->queues[i], unique) &&
                           (waited_us = g_get_monotonic_time() - read_us) < EARLIER_US;)
      if (waited_us < SPIN_US)
        sched_yield();
      else
        g_usleep(SPIN_US);
}

/* --- Starting and stopping the queues --- */

/* Returns the number of request queues that the kernel creates (one per possible CPU), or 0 if
 * it is unknown. The kernel would wait forever if the daemon left one queue unserved. */
static guint count_queues(void) {
  g_autofree char *text = NULL;
  if (!g_file_get_contents("/sys/devices/system/cpu/possible", &text, NULL, NULL))
    return 0;
  g_strchomp(text);
  guint64 last = 0;
  return strcmp(text, "0") == 0 ||
                 (g_str_has_prefix(text, "0-") &&
                  g_ascii_string_to_unsigned(text + 2, 10, 0, G_MAXUINT16, &last, NULL))
             ? (guint)last + 1
             : 0;
}

static gboolean are_all_ready(QfsUring *uring) {
  g_mutex_lock(&uring->lock);
  while (uring->ready < uring->threads)
    g_cond_wait(&uring->changed, &uring->lock);
  const gboolean all = uring->ready == uring->n_queues;
  g_mutex_unlock(&uring->lock);
  return all;
}

QfsUring *qfs_uring_new(int device, gsize payload_max, const QfsUringHooks *hooks,
                        const char **out_why) {
  QfsUring *uring = g_new(QfsUring, 1);
  *uring =
      (QfsUring){.device = device, .payload_max = payload_max, .hooks = *hooks, .wanted_us = -1};
  g_mutex_init(&uring->lock);
  g_cond_init(&uring->changed);
  g_cond_init(&uring->keeper_wake);
  /* The process must be allowed on every CPU, because unblocking a queue requires sending a request
   * from that queue's CPU. */
  const gboolean has_all_cpus = sched_getaffinity(0, sizeof uring->allowed, &uring->allowed) == 0 &&
                                CPU_COUNT(&uring->allowed) == sysconf(_SC_NPROCESSORS_ONLN);
  if (has_all_cpus)
    uring->n_queues = count_queues();
  uring->queues = g_new0(Queue, uring->n_queues);
  for (guint i = 0; i < uring->n_queues; i++) {
    uring->queues[i] = (Queue){uring, i, .entries = g_ptr_array_new_with_free_func(entry_free)};
    g_mutex_init(&uring->queues[i].lock);
    add_entry(&uring->queues[i]);
  }
  if (uring->n_queues > 0 && are_all_ready(uring))
    return uring;
  *out_why =
      uring->n_queues > 0 ? "this process is not permitted to use io_uring"
      : has_all_cpus
          ? "cannot determine the number of CPUs, which io_uring requires"
          : "the CPU affinity of this process does not include every CPU, which io_uring requires";
  qfs_uring_hang_up(uring);
  qfs_uring_free(uring);
  return NULL;
}

void qfs_uring_start(QfsUring *uring) {
  g_mutex_lock(&uring->lock);
  uring->is_started = TRUE;
  g_cond_broadcast(&uring->changed);
  g_mutex_unlock(&uring->lock);
  uring->keeper = g_thread_new("qfs-queues", keep, uring);
}

guint qfs_uring_queues(QfsUring *uring) {
  return g_atomic_int_get(&uring->is_refused) ? 0 : uring->n_queues;
}

gboolean qfs_uring_has_blocked_threads(QfsUring *uring) {
  return g_atomic_int_get(&uring->serving) > 0;
}

void qfs_uring_stop(QfsUring *uring, gint64 timeout_us) {
  const gint64 until_us = g_get_monotonic_time() + timeout_us;
  g_atomic_int_set(&uring->is_stopped, 1);
  while (qfs_uring_has_blocked_threads(uring) && g_get_monotonic_time() < until_us)
    g_usleep(RESCUE_US);
}

static void wait_for_threads(QfsUring *uring, gint64 until_us) {
  g_mutex_lock(&uring->lock);
  while (uring->threads > 0 && g_cond_wait_until(&uring->changed, &uring->lock, until_us)) {
  }
  g_mutex_unlock(&uring->lock);
}

void qfs_uring_hang_up(QfsUring *uring) {
  g_atomic_int_set(&uring->has_hung_up, 1);
  signal_cond(uring, &uring->changed);
  signal_cond(uring, &uring->keeper_wake);
  g_clear_pointer(&uring->keeper, g_thread_join);
  for (guint i = 0; i < uring->n_queues; i++) {
    Queue *queue = &uring->queues[i];
    g_mutex_lock(&queue->lock);
    for (guint k = 0; k < queue->entries->len; k++) {
      g_cond_signal(&((Entry *)queue->entries->pdata[k])->answered);
      eventfd_write(((Entry *)queue->entries->pdata[k])->wake_fd, 1);
    }
    g_mutex_unlock(&queue->lock);
  }
  wait_for_threads(uring, g_get_monotonic_time() + HANG_UP_US);
}

void qfs_uring_free(QfsUring *uring) {
  wait_for_threads(uring, G_MAXINT64);
  for (guint i = 0; i < uring->n_queues; i++) {
    g_ptr_array_unref(uring->queues[i].entries);
    g_mutex_clear(&uring->queues[i].lock);
  }
  g_free(uring->queues);
  g_cond_clear(&uring->changed);
  g_cond_clear(&uring->keeper_wake);
  g_mutex_clear(&uring->lock);
  g_free(uring);
}
