/* test_handle_groups.c - tests the groups in which an inode lists its handles. */
#include "fs/inode/handle_groups.h"

#define HANDLES 1000

static guint count(const QfsInode *inode, QfsHandleGroup group) {
  guint n = 0;
  QFS_FOR_EACH_HANDLE (handle, inode, group)
    n++;
  return n;
}

static QfsHandle *open_cached_readers(QfsInode *inode) {
  QfsHandle *handles = g_new(QfsHandle, HANDLES);
  for (guint i = 0; i < HANDLES; i++) {
    handles[i] = (QfsHandle){.inode = inode, .kind = QFS_HANDLE_READER, .cached = TRUE};
    qfs_handle_list_locked(&handles[i]);
  }
  return handles;
}

static void close_all(QfsHandle *handles) {
  for (guint i = 0; i < HANDLES; i++)
    qfs_handle_unlist_locked(&handles[i]);
  g_free(handles);
}

static void test_search_skips_idle_handles(void) {
  g_test_message("A search visits the one writer of a file, but none of its many idle readers.");
  QfsInode inode = {0};
  QfsHandle *readers = open_cached_readers(&inode);
  for (QfsHandleGroup group = 0; group < QFS_HANDLE_GROUPS; group++)
    g_assert_cmpuint(count(&inode, group), ==, 0);
  QfsHandle writer = {.inode = &inode, .kind = QFS_HANDLE_WRITER};
  qfs_handle_list_locked(&writer);
  writer.truncation.state = QFS_WRITER_PENDING;
  qfs_handle_regroup_locked(&writer);
  g_assert_cmpuint(count(&inode, QFS_GROUP_DIRECT_WRITERS), ==, 1);
  g_assert_cmpuint(count(&inode, QFS_GROUP_DEFERRING), ==, 1);

  g_test_message("A closed handle stays out of all groups, even if its state changes.");
  qfs_handle_unlist_locked(&writer);
  writer.truncation.state = QFS_WRITER_FAILED;
  qfs_handle_regroup_locked(&writer);
  g_assert_cmpuint(count(&inode, QFS_GROUP_DEFERRING), ==, 0);
  close_all(readers);
  g_assert_null(inode.handle_groups);
}

static void test_loop_may_regroup(void) {
  g_test_message("A loop visits every member, even if it moves each one out of the group.");
  QfsInode inode = {0};
  QfsHandle *readers = open_cached_readers(&inode);
  for (guint i = 0; i < HANDLES; i += 2) {
    readers[i].hold = QFS_OVERWRITE_HOLD_READ;
    qfs_handle_regroup_locked(&readers[i]);
  }
  g_assert_cmpuint(count(&inode, QFS_GROUP_READ_HOLDS), ==, HANDLES / 2);
  QFS_FOR_EACH_HANDLE (handle, &inode, QFS_GROUP_READ_HOLDS) {
    handle->hold = QFS_OVERWRITE_HOLD_NONE;
    qfs_handle_regroup_locked(handle);
  }
  g_assert_cmpuint(count(&inode, QFS_GROUP_READ_HOLDS), ==, 0);
  close_all(readers);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/handle-groups/search-skips-idle-handles", test_search_skips_idle_handles);
  g_test_add_func("/fs/handle-groups/loop-may-regroup", test_loop_may_regroup);
  return g_test_run();
}
