/* Tests which positions in listings are forgotten when memory runs out (fs/inode/dir_page.h). */
#include "fs/inode/dir_page.h"

#include "storage/record/record.h"

#define NAMES 500
#define FLOOD_PAGES 200 /* Their names take 24 MiB. */

static void fill(QfsDirPage *page, guint64 offset, uid_t uid) {
  GPtrArray *entries = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  for (guint i = 0; i < NAMES; i++) {
    g_autofree char *key = g_strdup_printf("%0250u", i);
    g_ptr_array_add(entries, qfs_record_new(key));
  }
  qfs_dir_page_set(page, offset, entries, g_strdup("next"), uid);
}

static QfsSeek seek_in_new_handle(const QfsDirPage *page, guint64 offset) {
  g_autofree char *after = NULL;
  return qfs_dir_page_seek(&(QfsDirPage){.cookies = page->cookies, .dir = page->dir}, offset,
                           &after);
}

static void test_a_flood_costs_only_its_user_old_positions(void) {
  QfsCookies *cookies = qfs_cookies_new();
  QfsDirPage modest = {.cookies = cookies, .dir = 1}, reader = modest, flood = modest;
  fill(&modest, 0, 1000);
  fill(&reader, 0, 1001);
  const guint64 from = reader.base + NAMES - 1;
  fill(&reader, from, 1001);
  for (guint i = 0; i < FLOOD_PAGES; i++)
    fill(&flood, 0, 1001);
  g_assert_cmpint(seek_in_new_handle(&modest, modest.base), ==, QFS_SEEK_FETCH);
  g_assert_cmpint(seek_in_new_handle(&flood, flood.base), ==, QFS_SEEK_FETCH);
  g_assert_cmpint(seek_in_new_handle(&reader, from), ==, QFS_SEEK_STALE);
  g_assert_cmpint(seek_in_new_handle(&reader, reader.base), ==, QFS_SEEK_STALE);

  /* The open handle reads on, although its positions are forgotten. */
  g_autofree char *after = NULL;
  g_assert_cmpint(qfs_dir_page_seek(&reader, from, &after), ==, QFS_SEEK_FOUND);
  g_assert_cmpint(qfs_dir_page_seek(&reader, reader.base + 6, &after), ==, QFS_SEEK_FOUND);
  g_assert_cmpuint(reader.at, ==, 7);
  g_assert_cmpint(qfs_dir_page_seek(&reader, reader.base + NAMES - 1, &after), ==, QFS_SEEK_FETCH);
  g_assert_cmpstr(after, ==, "next");
  qfs_dir_page_clear(&modest);
  qfs_dir_page_clear(&reader);
  qfs_dir_page_clear(&flood);
  qfs_cookies_free(cookies);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/dir-page/a-flood-costs-only-its-user-old-positions",
                  test_a_flood_costs_only_its_user_old_positions);
  return g_test_run();
}
