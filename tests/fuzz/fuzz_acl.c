/* fuzz_acl.c - fuzzes the parsers for extended attribute lists and access control lists, which
 * may come from a replica or from a user. */
#include "fs/inode/access.h"
#include "fuzz.h"
#include "storage/record/acl.h"
#include "storage/record/xattrs.h"

static gboolean is_member(gid_t gid, gconstpointer user_data) {
  return gid % 2 == 0;
}

static void try_acl(const guint8 *value, gsize len, mode_t mode) {
  if (!qfs_acl_is_valid(value, len))
    return;
  mode_t by_list = mode;
  qfs_acl_to_mode(value, len, &by_list);
  g_assert_cmpuint(by_list & ~0777u, ==, mode & ~0777u);
  /* A user who is granted a set of permissions must also be granted every subset. */
  for (guint want = 0; want < 8; want++)
    for (guint less = 0;
         less < want && qfs_acl_allows(value, len, 1000, 1000, want, is_member, NULL); less++)
      g_assert_true((less & want) != less ||
                    qfs_acl_allows(value, len, 1000, 1000, less, is_member, NULL));
}

int LLVMFuzzerTestOneInput(const guint8 *data, gsize size) {
  FuzzInput input = {data, data + size};
  const mode_t mode = (mode_t)fuzz_number(&input, 2);
  const gsize len = fuzz_number(&input, 1);
  g_autoptr(GBytes) value = fuzz_bytes(&input, len);
  g_autoptr(GBytes) list = fuzz_bytes(&input, G_MAXSIZE);
  gsize value_len, found_len = 0;
  const guint8 *bytes = g_bytes_get_data(value, &value_len);
  try_acl(bytes, value_len, mode);
  /* A malformed attribute list must be readable up to the point where it becomes invalid. */
  g_autoptr(GByteArray) names = qfs_xattrs_names(list, mode & 1);
  g_assert_true(names->len == 0 || names->data[names->len - 1] == '\0');
  static const char *const lists[] = {QFS_XATTR_ACCESS_ACL, QFS_ACL_DEFAULT, "user.x"};
  for (gsize i = 0; i < G_N_ELEMENTS(lists); i++) {
    const guint8 *found = qfs_xattrs_find(list, lists[i], &found_len);
    if (found != NULL)
      try_acl(found, found_len, mode);
    g_autoptr(GBytes) changed = NULL;
    if (qfs_xattrs_change(list, lists[i], bytes, value_len, QFS_XATTR_SET, &changed) != 0)
      continue;
    found = qfs_xattrs_find(changed, lists[i], &found_len);
    g_assert_true(found != NULL && found_len == value_len &&
                  (value_len == 0 || memcmp(found, bytes, value_len) == 0));
    mode_t made = mode;
    fuzz_drop(qfs_acl_chmod(changed, mode));
    fuzz_drop(qfs_acl_inherit(changed, mode & 0777, &made));
  }
  return 0;
}
