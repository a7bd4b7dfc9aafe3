/* Tests that every QfsStatus maps to the errno that the documentation specifies. */
#include "fs/util/errno_map.h"

#include <errno.h>

static const struct {
  QfsStatus status;
  int error;
} table[] = {
    {QFS_OK, 0},
    {QFS_NOT_FOUND, ENOENT},
    {QFS_EXISTS, EEXIST},
    {QFS_NOT_DIRECTORY, ENOTDIR},
    {QFS_IS_DIRECTORY, EISDIR},
    {QFS_NOT_EMPTY, ENOTEMPTY},
    {QFS_STALE, ESTALE},
    {QFS_NO_QUORUM, EHOSTDOWN},
    {QFS_UNKNOWN, ETIMEDOUT},
    {QFS_IO, EIO},
    {QFS_NO_SPACE, ENOSPC},
    {QFS_NAME_TOO_LONG, ENAMETOOLONG},
    {QFS_TOO_BIG, EFBIG},
    {QFS_OVERFLOW, EOVERFLOW},
    {QFS_INVALID, EINVAL},
    {QFS_CANCELED, EINTR},
    {QFS_BUSY, EBUSY},
    {QFS_TOO_MANY_LINKS, EMLINK},
    {QFS_DENIED, EACCES},
    {QFS_UNSUPPORTED, EOPNOTSUPP},
    {QFS_PROGRAM_RUNS, ETXTBSY},
    {QFS_ETCD_LIMIT, EFBIG},
    {QFS_EXPIRED, ENOENT},
    {QFS_TOO_LATE, ETIME},
    {QFS_TOO_OLD, ERANGE},
    {QFS_NO_LOCKS, ENOLCK},
};

static void test_every_status_has_its_errno(void) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    g_assert_cmpint(qfs_status_to_errno(table[i].status), ==, table[i].error);
  /* Check that the table is complete. Its statuses must be consecutive and end with the last
   * one. */
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    g_assert_cmpint((int)table[i].status, ==, (int)i);
  g_assert_cmpint((int)QFS_NO_LOCKS + 1, ==, (int)G_N_ELEMENTS(table));
}

static void test_never_misleading(void) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++) {
    int error = qfs_status_to_errno(table[i].status);
    g_assert_true((error == EACCES) == (table[i].status == QFS_DENIED));
    g_assert_cmpint(error, !=, ENOTCONN);
    g_assert_true((error == EINTR) == (table[i].status == QFS_CANCELED));
    g_assert_true((error == 0) == (table[i].status == QFS_OK));
  }
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/errno-map/every-status-has-its-errno", test_every_status_has_its_errno);
  g_test_add_func("/fs/errno-map/no-status-maps-to-a-misleading-errno", test_never_misleading);
  return g_test_run();
}
