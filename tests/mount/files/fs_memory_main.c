/* fs_memory_main.c - mounts the in-memory engine in the foreground.
 *
 *   fs_memory MOUNTPOINT [DELAY_US [OVERWRITE_WAIT_MS]]
 *
 * Tests control the engine with signals:
 * - SIGUSR1 removes the quorum, and SIGUSR2 restores it.
 * - SIGHUP makes the next two WRITE requests fail with an unknown outcome.
 * - SIGPWR makes all requests after the next WRITE fail, until SIGUSR2.
 * - SIGALRM switches the delay of changes off or on again.
 * - SIGURG starts to hold READ requests for large values, and prints "held" when one arrives.
 *   The next SIGURG releases them.
 * - SIGWINCH takes a lookup of the name "late" through three steps, and prints a line after each.
 *   The first signal holds the next lookup, the second computes its result, and the third delivers it.
 * - SIGINT and SIGTERM end the mount.
 */
#include "fs/fs.h"
#include "tests/lib/engine_memory.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

typedef struct {
  QfsEngine *engine;
  guint delay_us;
  GMutex lock;
  QfsFs *fs; /* The mounted filesystem, or NULL during shutdown. Guarded by `lock`. */
  sigset_t signals;
} Context;

static void step_lookup(QfsEngine *engine, guint step) {
  if (step == 0)
    qfs_memory_engine_hold_get(engine, "late");
  else if (step == 1)
    qfs_memory_engine_serve_get(engine);
  else
    qfs_memory_engine_deliver_get(engine);
  puts("stepped");
  fflush(stdout);
}

static gpointer wait_for_signals(gpointer data) {
  Context *context = data;
  gboolean is_quick = FALSE, holds_reads = FALSE;
  guint lookup_steps = 0;
  for (;;) {
    int number = 0;
    sigwait(&context->signals, &number);
    if (number == SIGUSR1 || number == SIGUSR2) {
      qfs_memory_engine_set_quorum(context->engine, number == SIGUSR2);
      continue;
    }
    if (number == SIGPWR) {
      qfs_memory_engine_stop_after_write(context->engine);
      puts("stopping");
      fflush(stdout);
      continue;
    }
    if (number == SIGHUP) {
      qfs_memory_engine_fail(context->engine, QFS_UNKNOWN, 2);
      puts("failing");
      fflush(stdout);
      continue;
    }
    if (number == SIGALRM) {
      is_quick = !is_quick;
      qfs_memory_engine_set_delay(context->engine, is_quick ? 0 : context->delay_us);
      puts(is_quick ? "quick" : "slow");
      fflush(stdout);
      continue;
    }
    if (number == SIGURG) {
      holds_reads = !holds_reads;
      qfs_memory_engine_hold_reads(context->engine, holds_reads);
      puts(holds_reads ? "holding" : "let go");
      fflush(stdout);
      if (holds_reads) {
        qfs_memory_engine_await_read(context->engine);
        puts("held");
        fflush(stdout);
      }
      continue;
    }
    if (number == SIGWINCH) {
      step_lookup(context->engine, lookup_steps++ % 3);
      continue;
    }
    g_mutex_lock(&context->lock);
    const gboolean ends = context->fs == NULL;
    if (!ends)
      qfs_fs_stop(context->fs);
    g_mutex_unlock(&context->lock);
    if (ends)
      return NULL;
  }
}

static void ready(gpointer data) {
  const Context *context = data;
  qfs_memory_engine_set_delay(context->engine, context->delay_us);
  puts("ready");
  fflush(stdout);
}

int main(int argc, char **argv) {
  if (argc < 2) {
    fputs("usage: fs_memory MOUNTPOINT [DELAY_US [OVERWRITE_WAIT_MS]]\n", stderr);
    return 2;
  }
  Context context = {.delay_us = argc > 2 ? (guint)atoi(argv[2]) : 0};
  sigemptyset(&context.signals);
  sigaddset(&context.signals, SIGINT);
  sigaddset(&context.signals, SIGTERM);
  sigaddset(&context.signals, SIGHUP);
  sigaddset(&context.signals, SIGPWR);
  sigaddset(&context.signals, SIGALRM);
  sigaddset(&context.signals, SIGURG);
  sigaddset(&context.signals, SIGUSR1);
  sigaddset(&context.signals, SIGUSR2);
  sigaddset(&context.signals, SIGWINCH);
  sigprocmask(SIG_BLOCK, &context.signals, NULL);
  context.engine = qfs_memory_engine_new();
  QfsFsConfig config = {.engine = context.engine,
                        .mountpoint = argv[1],
                        .overwrite_wait_ms = argc > 3 ? (guint)atoi(argv[3]) : 200,
                        .allow_other = getuid() == 0,
                        .debug = g_getenv("FS_MEMORY_DEBUG") != NULL,
                        .uid = getuid(),
                        .gid = getgid(),
                        .threads = g_getenv("FS_MEMORY_THREADS") != NULL
                                       ? (guint)atoi(g_getenv("FS_MEMORY_THREADS"))
                                       : 0,
                        .ready = ready,
                        .ready_data = &context};
  g_autoptr(GError) error = NULL;
  context.fs = qfs_fs_mount(&config, &error);
  if (context.fs == NULL) {
    fprintf(stderr, "%s\n", error->message);
    return 1;
  }
  GThread *signals = g_thread_new("signals", wait_for_signals, &context);
  int result = qfs_fs_run(context.fs);
  g_mutex_lock(&context.lock);
  QfsFs *fs = g_steal_pointer(&context.fs);
  g_mutex_unlock(&context.lock);
  qfs_fs_free(fs);         /* This may block until the engine answers the pending requests. */
  kill(getpid(), SIGTERM); /* Make the signal-handling thread exit. */
  g_thread_join(signals);
  qfs_engine_close(context.engine, 1000);
  return result == 0 ? 0 : 1;
}
