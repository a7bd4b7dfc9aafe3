/* test_author.c - a record's author survives its encoding, and stays apart from its extended attributes. */
#include "storage/record/author.h"
#include "storage/record/expiry.h"
#include "storage/record/trash_entry.h"

static QfsAuthor user_at(guint32 uid, const char *host) {
  return (QfsAuthor){QFS_AUTHOR_USER, uid, g_quark_from_string(host)};
}

static QfsRecord *version_by(QfsAuthor author) {
  QfsRecord *record = qfs_record_new("key");
  record->kind = QFS_KIND_VALUE;
  record->timestamp = 0x0102030400000005;
  qfs_author_set(record, author);
  return record;
}

static void add_xattr(QfsRecord *record, const char *name, const char *value) {
  GBytes *list;
  g_assert_cmpint(
      qfs_xattrs_change(record->xattrs, name, value, strlen(value), QFS_XATTR_SET, &list), ==, 0);
  qfs_set_bytes(&record->xattrs, list);
}

static GByteArray *stored_form(const QfsRecord *record) {
  const gsize len = qfs_stored_xattrs_size(record);
  GByteArray *stored = g_byte_array_new_take(g_malloc(len + 1), len);
  g_assert_true(qfs_stored_xattrs_write(record, stored->data) == stored->data + len);
  return stored;
}

static QfsRecord *decode(const GByteArray *stored) {
  QfsRecord *record = version_by((QfsAuthor){0});
  qfs_stored_xattrs_read(record, stored->data, stored->len);
  g_assert_cmpuint(qfs_stored_xattrs_net_size(stored->data, stored->len), ==,
                   g_bytes_get_size(record->xattrs));
  return record;
}

static void assert_is(QfsAuthor author, const char *expected) {
  const QfsAuthorText text = qfs_author_text(author);
  g_assert_cmpstr(text.text, ==, expected);
}

static void test_the_documented_bytes(void) {
  static const char expected[] = "\4!who\0\0\0\x0d"
                                 "\1\2\3\1"
                                 "\1\0\0\3\xe8\3web";
  g_autoptr(QfsRecord) record = version_by(user_at(1000, "web"));
  g_autoptr(GByteArray) stored = stored_form(record);
  g_assert_cmpmem(stored->data, stored->len, expected, sizeof expected - 1);
  g_assert_cmpuint(qfs_record_value_bytes(record), ==, 0);
}

static void test_it_is_stored_among_other_attributes(void) {
  g_autofree char *host = g_strnfill(QFS_AUTHOR_HOST_MAX, 'h'),
                  *text = g_strconcat("4294967295@", host, NULL);
  g_autoptr(QfsRecord) entry = version_by(user_at(G_MAXUINT32, host)),
                       successor = version_by(user_at(G_MAXUINT32, host));
  add_xattr(entry, "user.a", "b");
  add_xattr(entry, QFS_XATTR_DEADLINE, "0000000000000007");
  qfs_trash_entry_mark(entry, successor, 0, 1);
  g_autoptr(GByteArray) stored = stored_form(entry);
  g_autoptr(QfsRecord) read = decode(stored), as_earlier_releases = version_by((QfsAuthor){0});
  g_assert_true(g_bytes_equal(read->xattrs, entry->xattrs));
  assert_is(qfs_author_of(read), text);
  assert_is(qfs_remover_of(read), text);

  gsize len;
  as_earlier_releases->attr = entry->attr;
  qfs_set_bytes(&as_earlier_releases->xattrs, g_bytes_new(stored->data, stored->len));
  g_assert_cmpuint(qfs_record_checksum(as_earlier_releases), ==, qfs_record_checksum(entry));
  g_assert_cmpint(qfs_expiry_of(as_earlier_releases), ==, 7);
  g_assert_nonnull(qfs_xattrs_find(as_earlier_releases->xattrs, "user.a", &len));
}

static void test_a_copy_with_another_timestamp_has_none(void) {
  g_autoptr(QfsRecord) base = version_by(user_at(7, NULL)), next = qfs_record_copy(base);
  next->timestamp++;
  assert_is(qfs_author_of(next), "");
  g_autoptr(QfsRecord) maintained = qfs_record_copy(next);
  qfs_author_keep(maintained, next);
  g_assert_cmpint(qfs_record_compare(maintained, next), ==, 0);
  qfs_author_keep(next, base);
  assert_is(qfs_author_of(next), "7");
}

/* A checksum is computed from the decoded record, so even a malformed list must be reproduced. */
static void test_any_bytes_are_reproduced(void) {
  g_autoptr(QfsRecord) entry = version_by(user_at(1, "a")), successor = version_by(user_at(2, "b"));
  add_xattr(entry, QFS_XATTR_OPENED, "x");
  add_xattr(entry, "user.a", "y");
  qfs_remover_set(entry, successor);
  const gsize len = qfs_stored_xattrs_size(entry);
  for (guint at = 0; at < len; at++) {
    for (guint byte = 0; byte <= 256; byte++) {
      g_autoptr(GByteArray) stored = stored_form(entry);
      if (byte < 256)
        stored->data[at] = (guint8)byte;
      else
        g_byte_array_set_size(stored, at);
      g_autoptr(QfsRecord) read = decode(stored);
      g_autoptr(GByteArray) again = stored_form(read);
      g_assert_cmpmem(again->data, again->len, stored->data, stored->len);
    }
  }
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/author/the-documented-bytes", test_the_documented_bytes);
  g_test_add_func("/author/it-is-stored-among-other-attributes",
                  test_it_is_stored_among_other_attributes);
  g_test_add_func("/author/a-copy-with-another-timestamp-has-none",
                  test_a_copy_with_another_timestamp_has_none);
  g_test_add_func("/author/any-bytes-are-reproduced", test_any_bytes_are_reproduced);
  return g_test_run();
}
