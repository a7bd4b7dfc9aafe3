/* test_hash.c - tests storage/record/hash.h. The key belongs to a process, so each test computes
 * its hashes in child processes. */
#include "storage/record/hash.h"

#include <sys/wait.h>
#include <unistd.h>

static void fixed_key_gives_siphash(void) {
  if (!g_test_subprocess()) {
    g_test_trap_subprocess(NULL, 0, 0);
    g_test_trap_assert_passed();
    return;
  }
  /* These are the low 32 bits of CPython's hash of the bytes, with PYTHONHASHSEED=0. */
  qfs_hash_set_key(0, 0);
  g_assert_cmphex(qfs_str_hash("a"), ==, 0xb89b1813);
  g_assert_cmphex(qfs_str_hash("1234567"), ==, 0x94fdae81);
  g_assert_cmphex(qfs_str_hash("12345678"), ==, 0x30560a87);
  g_assert_cmphex(qfs_str_hash("a name of more than two words"), ==, 0xfee4f525);
  g_assert_cmphex(qfs_int64_hash("12345678"), ==, qfs_str_hash("12345678"));
}

static guint64 hashes_of_new_process(void) {
  int ends[2];
  guint64 hashes = 0;
  g_assert_no_errno(pipe(ends));
  const pid_t child = fork();
  g_assert_no_errno(child);
  if (child == 0) {
    hashes = (guint64)qfs_str_hash("a") << 32 | qfs_str_hash("b");
    _exit(write(ends[1], &hashes, sizeof hashes) < 0);
  }
  close(ends[1]);
  g_assert_cmpint(read(ends[0], &hashes, sizeof hashes), ==, sizeof hashes);
  close(ends[0]);
  g_assert_no_errno(waitpid(child, NULL, 0));
  return hashes;
}

static void each_process_draws_a_key(void) {
  g_assert_cmphex(hashes_of_new_process(), !=, hashes_of_new_process());
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/hash/fixed-key-gives-siphash", fixed_key_gives_siphash);
  g_test_add_func("/hash/each-process-draws-a-key", each_process_draws_a_key);
  return g_test_run();
}
