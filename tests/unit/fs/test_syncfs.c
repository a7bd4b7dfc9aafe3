/* test_syncfs.c - tests the translation of SYNCFS, which only recent kernels send. */
#include "fs/fuse/syncfs.h"

#include <linux/fuse.h>
#include <unistd.h>

/* Returns the node ID of the FSYNCDIR that a SYNCFS of `thread` becomes. */
static guint64 synced_node(pid_t thread) {
  struct {
    struct fuse_in_header header;
    struct fuse_fsync_in fsync;
  } request = {.header = {.len = sizeof request.header + sizeof(guint64),
                          .opcode = QFS_FUSE_SYNCFS,
                          .unique = 6,
                          .nodeid = FUSE_ROOT_ID,
                          .pid = (guint32)thread},
               .fsync = {.fsync_flags = G_MAXUINT32}};
  struct fuse_buf buf = {.mem = &request, .size = request.header.len};
  qfs_syncfs_translate(&buf);
  g_assert_cmpuint(request.header.opcode, ==, FUSE_FSYNCDIR);
  g_assert_cmpuint(request.header.unique, ==, 6);
  g_assert_cmpuint(request.header.len, ==, sizeof request);
  g_assert_cmpuint(buf.size, ==, sizeof request);
  g_assert_cmpuint(request.fsync.fsync_flags, ==, 0);
  return request.header.nodeid;
}

static void other_processes_sync_the_root(void) {
  g_assert_cmpuint(synced_node(getppid()), ==, FUSE_ROOT_ID);
  g_assert_cmpuint(synced_node(0), ==, FUSE_ROOT_ID); /* A caller in an outer PID namespace. */
}

static void the_daemon_syncs_nothing(void) {
  g_assert_cmpuint(synced_node(gettid()), ==, 0);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/syncfs/other-processes-sync-the-root", other_processes_sync_the_root);
  g_test_add_func("/fs/syncfs/the-daemon-syncs-nothing", the_daemon_syncs_nothing);
  return g_test_run();
}
