/* Tests that the watcher takes over the pending work of a thread that is blocked on a disk. */
#include "cluster/embedded/runtime/effects.h"

#include <pthread.h>
#include <string.h>

#define DEADLINE_US (20 * G_USEC_PER_SEC)

typedef struct {
  QfsEffectsWatch *watch;
  gint woken;   /* Bitmask of the nodes that were woken. Atomic. */
  gint run;     /* Sum of the values of the effects that have run. Atomic. */
  gint at_disk; /* Number of threads that have tried to access the disk. Atomic. */
  gint answers; /* Set to TRUE when the simulated disk responds. Atomic. */
} World;

static void wake(gpointer owner, guint node) {
  g_atomic_int_or((guint *)&((World *)owner)->woken, 1u << node);
}

static void run(gpointer owner) {
  QfsEffect effect;
  while (qfs_effects_pop(qfs_effects_current(), &effect))
    g_atomic_int_add(&((World *)effect.owner)->run, GPOINTER_TO_INT(effect.what));
}

static void wait_for(gint *what, gint value) {
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_US;
  while (g_atomic_int_get(what) != value) {
    g_assert_cmpint(g_get_monotonic_time(), <, until_us);
    g_usleep(200);
  }
}

static void wait_for_name(const char *name) {
  const gint64 until_us = g_get_monotonic_time() + DEADLINE_US;
  char own[16] = "";
  while (pthread_getname_np(pthread_self(), own, sizeof own) != 0 || strcmp(own, name) != 0) {
    g_assert_cmpint(g_get_monotonic_time(), <, until_us);
    g_usleep(200);
  }
}

/* Queues the effects 1 and 2 and wake-ups for nodes 3 and 4, and then blocks on a simulated
 * disk. Returns whether the thread was allowed to access the disk. */
static gpointer hang(gpointer data) {
  World *world = data;
  QfsEffects *mine = qfs_effects_current();
  for (int i = 1; i <= 2; i++)
    qfs_effects_push(mine, &(QfsEffect){.owner = world, .what = GINT_TO_POINTER(i)});
  qfs_effects_defer_wake(mine, QFS_WAKE_LATER, world, 3);
  qfs_effects_defer_wake(mine, QFS_WAKE_BATCHED, world, 4);
  const gboolean may = qfs_effects_enter_disk(mine, world->watch, 3);
  g_atomic_int_inc(&world->at_disk);
  while (may && !g_atomic_int_get(&world->answers))
    g_usleep(200);
  if (may) {
    /* The thread's name shows other processes which disk blocks it, in case this process is
     * killed. */
    wait_for_name("qfs-visit-3");
    qfs_effects_leave_disk(mine);
    wait_for_name("hangs");
  }
  run(world); /* Run any effects that the watcher has not taken over. */
  while (qfs_effects_pop_wake(mine, QFS_WAKE_LATER) != 0 ||
         qfs_effects_pop_wake(mine, QFS_WAKE_BATCHED) != 0)
    g_atomic_int_inc(&world->run);
  return GINT_TO_POINTER(may);
}

static void test_another_thread_takes_over_from_a_hung_thread(void) {
  /* While a thread is blocked, the watcher runs its effects and wakes its nodes. The thread must
   * not repeat that work afterwards. */
  World world = {0};
  world.watch = qfs_effects_watch_new(&world, wake, run);
  /* Later rounds begin after the watcher has gone to sleep. */
  for (guint round = 0; round < 3; round++) {
    world.run = world.woken = world.answers = world.at_disk = 0;
    GThread *thread = g_thread_new("hangs", hang, &world);
    wait_for(&world.run, 3);
    wait_for(&world.woken, 1 << 3 | 1 << 4);
    g_atomic_int_set(&world.answers, TRUE);
    g_assert_true(GPOINTER_TO_INT(g_thread_join(thread)));
    g_assert_cmpint(world.run, ==, 3);
    g_usleep(round * 150000);
  }
  qfs_effects_watch_stop(world.watch);
  qfs_effects_watch_free(world.watch);
}

static void test_number_of_threads_in_disk_io_is_limited(void) {
  /* At most QFS_DISK_THREADS_MAX threads may block on disks. Any further thread is turned away
   * immediately. */
  World world = {0};
  GThread *threads[QFS_DISK_THREADS_MAX + 2];
  guint there = 0;
  world.watch = qfs_effects_watch_new(&world, wake, run);
  for (guint i = 0; i < G_N_ELEMENTS(threads); i++)
    threads[i] = g_thread_new("hangs", hang, &world);
  wait_for(&world.at_disk, G_N_ELEMENTS(threads));
  g_atomic_int_set(&world.answers, TRUE);
  for (guint i = 0; i < G_N_ELEMENTS(threads); i++)
    there += GPOINTER_TO_INT(g_thread_join(threads[i])) != 0;
  g_assert_cmpuint(there, ==, QFS_DISK_THREADS_MAX);
  qfs_effects_watch_stop(world.watch);
  qfs_effects_watch_free(world.watch);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/cluster/effects/another-thread-takes-over-from-a-hung-thread",
                  test_another_thread_takes_over_from_a_hung_thread);
  g_test_add_func("/cluster/effects/number-of-threads-in-disk-io-is-limited",
                  test_number_of_threads_in_disk_io_is_limited);
  return g_test_run();
}
