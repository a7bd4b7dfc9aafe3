/* Tests which positions in listings are forgotten when memory runs out (fs/inode/dir_page.h). */
#include "fs/inode/dir_page.h"

#include "storage/record/record.h"

#define NAMES 500
#define FLOOD_PAGES 200 /* Their names take 24 MiB. */

static GPtrArray *names_from(guint first) {
  GPtrArray *entries = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  for (guint i = first; i < first + NAMES; i++) {
    g_autofree char *key = g_strdup_printf("%0250u", i);
    g_ptr_array_add(entries, qfs_record_new(key));
  }
  return entries;
}

static void fill(QfsDirPage *page, guint64 offset, guint first, uid_t uid) {
  qfs_dir_page_set(page, offset, names_from(first), g_strdup("next"), uid);
}

static guint64 position(const QfsDirPage *page, guint i) {
  return g_array_index(page->positions, guint64, i);
}

static QfsSeek seek_in_new_handle(const QfsDirPage *page, guint64 offset) {
  g_autofree char *after = NULL;
  return qfs_dir_page_seek(&(QfsDirPage){.cookies = page->cookies, .dir = page->dir}, offset,
                           &(QfsDirSearch){0}, &after);
}

static void test_a_flood_costs_only_its_user_old_positions(void) {
  QfsCookies *cookies = qfs_cookies_new();
  QfsDirPage modest = {.cookies = cookies, .dir = 1}, reader = {.cookies = cookies, .dir = 2},
             flood = {.cookies = cookies, .dir = 3}, renewed = {.cookies = cookies, .dir = 4};
  fill(&modest, 0, 0, 1001); /* Both users list these names. */
  fill(&modest, 0, 0, 1000);
  fill(&reader, 0, 0, 1001);
  const guint64 from = position(&reader, NAMES - 1);
  fill(&reader, from, NAMES, 1001);
  for (guint i = 0; i < FLOOD_PAGES; i++) {
    if (i % 70 == 0)
      fill(&renewed, 0, 0, 1001);
    fill(&flood, 0, i * NAMES, 1001);
    g_assert_cmpint(seek_in_new_handle(&renewed, position(&renewed, 0)), ==, QFS_SEEK_FETCH);
  }
  g_assert_cmpint(seek_in_new_handle(&modest, position(&modest, 0)), ==, QFS_SEEK_FETCH);
  g_assert_cmpint(seek_in_new_handle(&flood, position(&flood, 0)), ==, QFS_SEEK_FETCH);
  g_assert_cmpint(seek_in_new_handle(&reader, from), ==, QFS_SEEK_SEARCH);
  g_assert_cmpint(seek_in_new_handle(&reader, position(&reader, 0)), ==, QFS_SEEK_SEARCH);

  /* The open handle reads on, although its positions are forgotten. */
  g_autofree char *after = NULL;
  QfsDirSearch search = {0};
  g_assert_cmpint(qfs_dir_page_seek(&reader, from, &search, &after), ==, QFS_SEEK_FOUND);
  g_assert_cmpint(qfs_dir_page_seek(&reader, position(&reader, 6), &search, &after), ==,
                  QFS_SEEK_FOUND);
  g_assert_cmpuint(reader.at, ==, 7);
  g_assert_cmpint(qfs_dir_page_seek(&reader, position(&reader, NAMES - 1), &search, &after), ==,
                  QFS_SEEK_FETCH);
  g_assert_cmpstr(after, ==, "next");
  qfs_dir_page_clear(&modest);
  qfs_dir_page_clear(&reader);
  qfs_dir_page_clear(&flood);
  qfs_dir_page_clear(&renewed);
  qfs_cookies_free(cookies);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/dir-page/a-flood-costs-only-its-user-old-positions",
                  test_a_flood_costs_only_its_user_old_positions);
  return g_test_run();
}
