/* Tests the events file (fs/control/events.h) and the change feed (cluster/change_feed.h). The
 * file must drop only whole lines and notify readers that fall behind. The feed must deliver
 * each change once and in order. */
#include "fs/control/events.h"
#include "storage/record/author.h"

#include <errno.h>
#include <string.h>

/* The poll tokens that were returned, prefixed with '+' if data is readable and '-' otherwise. */
static GPtrArray *returned;

static void on_wake(gpointer token, gboolean readable, gpointer user_data) {
  g_ptr_array_add(returned, g_strconcat(readable ? "+" : "-", token, NULL));
}

static void set_up(void) {
  g_clear_pointer(&returned, g_ptr_array_unref);
  returned = g_ptr_array_new_with_free_func(g_free);
}

static void add(QfsEvents *events, QfsChangeKind kind, guint64 timestamp, const char *key,
                const char *old_key) {
  g_autoptr(QfsRecord) record = qfs_record_new_tombstone(key, timestamp);
  qfs_events_add(events, &(QfsChange){kind, record, old_key, NULL, FALSE});
}

/* The time that `reads` substitutes for the real time at the start of each line. */
#define T "2000-01-01T00:00:00Z "

static void reads(QfsEventsReader *reader, guint64 offset, gsize size, const char *expected) {
  g_autoptr(GBytes) data = NULL;
  g_assert_cmpint(qfs_events_read(reader, offset, size, &data), ==, 0);
  g_autofree char *text = g_strndup(g_bytes_get_data(data, NULL), g_bytes_get_size(data));
  g_autoptr(GRegex) time = g_regex_new("\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\dZ ", 0, 0, NULL);
  g_autofree char *normalized = g_regex_replace_literal(time, text, -1, 0, T, 0, NULL);
  g_assert_cmpstr(normalized, ==, expected);
}

/* Each change produces exactly one line, whatever bytes its names contain. */
static void test_a_change_is_one_line(void) {
  set_up();
  QfsEvents *events = qfs_events_new(1000, on_wake, NULL);
  QfsEventsReader *reader = qfs_events_open(events);
  add(events, QFS_CHANGE_PUT, G_MAXUINT64, "a/b c", NULL);
  add(events, QFS_CHANGE_MKDIR, 1, "", NULL);
  add(events, QFS_CHANGE_DELETE, 2, "x\ny\\z\x01\xc3\xa4\t", NULL);
  add(events, QFS_CHANGE_RENAME, 3, "new\tname", "old name");
  const char *text = T "18446744073709551615 put a/b c\n" T "1 mkdir .\n" T
                       "2 delete x\\ny\\\\z\\0001\xc3\xa4\\t\n" T "3 rename old name\tnew\\tname\n";
  reads(reader, 0, 1000, text);
  g_assert_cmpuint(qfs_events_size(events), ==, strlen(text));
  reads(reader, strlen(text), 1000, "");
  reads(reader, strlen(text) + 50, 1000, "");
  reads(reader, strlen(T) + 4, 5, "67440");
  qfs_events_close(reader);
  qfs_events_free(events);
}

/* A path that is too long or partial yields a short line that names an ancestor. */
static void test_a_path_that_is_too_long_is_lost(void) {
  set_up();
  QfsEvents *events = qfs_events_new(QFS_EVENTS_LINE_MAX, on_wake, NULL);
  QfsEventsReader *reader = qfs_events_open(events);
  g_autofree char *longest = g_strnfill(QFS_EVENTS_PATH_MAX / 5, '\1');
  g_autofree char *too_long = g_strconcat(longest, "x", NULL);
  g_autofree char *below = g_strconcat("a/b\t/", longest, NULL);
  add(events, QFS_CHANGE_RENAME, G_MAXUINT64, longest, longest);
  g_assert_cmpuint(qfs_events_size(events), >, 2 * QFS_EVENTS_PATH_MAX);
  g_assert_cmpint(qfs_events_start_at(reader, &(QfsEventsPosition){0}), ==, 0);
  add(events, QFS_CHANGE_PUT, 1, too_long, NULL);
  add(events, QFS_CHANGE_RENAME, 2, below, "src");
  add(events, QFS_CHANGE_LINK, 3, "new", below);
  qfs_events_add_as(events, &(QfsChange){.kind = QFS_CHANGE_PUT},
                    &(QfsEventsPlace){.path = "top", .is_partial = TRUE}, NULL);
  reads(reader, 0, 1000,
        T "0 lost 1\t.\n" T "0 lost 1\tsrc\ta/b\\t\n" T "0 lost 1\ta/b\\t\tnew\n" T
          "0 lost 1\ttop\n");
  qfs_events_close(reader);
  qfs_events_free(events);
}

static void test_only_a_reader_with_a_position_gets_details(void) {
  set_up();
  QfsEvents *events = qfs_events_new(1000, on_wake, NULL);
  QfsEventsReader *plain = qfs_events_open_at_end(events), *detailed = qfs_events_open(events);
  g_assert_cmpint(qfs_events_start_at(detailed, &(QfsEventsPosition){0}), ==, 0);
  g_autoptr(QfsRecord) record = qfs_record_new_tombstone("k", 5);
  qfs_author_set(record, (QfsAuthor){QFS_AUTHOR_USER, 7, g_quark_from_string("web")});
  qfs_events_add(events, &(QfsChange){.kind = QFS_CHANGE_DELETE, .record = record});
  qfs_author_set(record, (QfsAuthor){.kind = QFS_AUTHOR_EXPIRY});
  qfs_events_add(events,
                 &(QfsChange){.kind = QFS_CHANGE_DELETE, .record = record, .is_expiry = TRUE});
  reads(plain, 0, 1000, T "5 delete k\n" T "5 delete k\n");
  reads(detailed, 0, 1000, T "5 delete k\f7@web\n" T "5 delete\vk\n");
  qfs_events_close(plain);
  qfs_events_close(detailed);
  qfs_events_free(events);
}

static void test_escaping_round_trips(void) {
  for (guint byte = 1; byte < 256; byte++) {
    char key[] = {'a', (char)byte, '0', '1', 0};
    g_autoptr(GString) escaped = g_string_new(NULL);
    qfs_events_escape(escaped, key);
    for (const char *c = escaped->str; *c != '\0'; c++)
      g_assert_true((guchar)*c >= 0x20 && *c != 0x7f && ((guchar)*c & 0xe0) != 0x80);
    g_autofree char *back = qfs_events_unescape(escaped->str, escaped->len);
    g_assert_cmpstr(back, ==, key);
  }
  /* Unescaping leaves invalid escape sequences unchanged. */
  g_autofree char *odd = qfs_events_unescape("\\q\\01\\", 6);
  g_assert_cmpstr(odd, ==, "\\q\\01\\");
}

/* The events file uses bounded memory by dropping its oldest lines. Its size still counts all
 * lines, and a read at offset 0 starts with the oldest remaining line. */
static void test_oldest_lines_are_dropped(void) {
  set_up();
  QfsEvents *events = qfs_events_new(211, on_wake, NULL);
  QfsEventsReader *reader = qfs_events_open(events);
  for (guint i = 0; i < 100; i++)
    /* A line has 30 bytes up to timestamp 99, and 31 bytes after that. */
    add(events, QFS_CHANGE_PUT, 10 + i, "k", NULL);
  g_assert_cmpuint(qfs_events_size(events), ==, 90 * 30 + 10 * 31);
  const char *left = T "104 put k\n" T "105 put k\n" T "106 put k\n" T "107 put k\n" T
                       "108 put k\n" T "109 put k\n";
  reads(reader, 0, 1000, left);
  reads(reader, strlen(left), 1000, "");
  /* This reader's offsets also count the lines that were dropped. */
  QfsEventsReader *tail = qfs_events_open(events);
  reads(tail, 90 * 30 + 9 * 31, 1000, T "109 put k\n");
  g_autoptr(GBytes) data = NULL;
  g_assert_cmpint(qfs_events_read(tail, 30, 10, &data), ==, ENODATA);
  qfs_events_close(tail);
  qfs_events_close(reader);
  qfs_events_free(events);
}

/* A reader that falls behind gets a line with the number of lost events, and then continues with
 * the oldest remaining line. */
static void test_slow_reader_is_notified_of_lost_events(void) {
  set_up();
  QfsEvents *events = qfs_events_new(211, on_wake, NULL);
  QfsEventsReader *whole = qfs_events_open(events), *half = qfs_events_open(events);
  for (guint i = 0; i < 4; i++)
    add(events, QFS_CHANGE_PUT, 10 + i, "k", NULL);
  reads(whole, 0, 60, T "10 put k\n" T "11 put k\n");
  reads(half, 0, 84, T "10 put k\n" T "11 put k\n" T "12 ");
  for (guint i = 0; i < 10; i++)
    add(events, QFS_CHANGE_PUT, 20 + i, "k", NULL); /* Only the lines 23 to 29 remain afterwards. */
  reads(whole, 60, 1000, T "0 lost 5\n");
  reads(whole, 90, 83, T "23 put k\n" T "24 put k\n" T "25");
  reads(whole, 173, 1000, " put k\n" T "26 put k\n" T "27 put k\n" T "28 put k\n" T "29 put k\n");
  reads(half, 84, 24, "\n" T "0 ");
  reads(half, 108, 100, "lost 5\n");
  /* This drops line 23, so the reader falls behind again. */
  add(events, QFS_CHANGE_PUT, 30, "k", NULL);
  reads(half, 115, 1000, T "0 lost 1\n");
  reads(half, 145, 30, T "24 put k\n");
  qfs_events_close(whole);
  qfs_events_close(half);
  qfs_events_free(events);
}

/* Each poll token is returned exactly once, when data becomes readable, another token replaces
 * it, or the reader is closed. */
static void test_each_poll_token_is_returned_once(void) {
  set_up();
  QfsEvents *events = qfs_events_new(211, on_wake, NULL);
  QfsEventsReader *reader = qfs_events_open(events), *other = qfs_events_open(events);
  g_assert_false(qfs_events_poll(reader, (gpointer) "a"));
  g_assert_false(qfs_events_poll(reader, (gpointer) "b"));
  g_assert_false(qfs_events_poll(other, (gpointer) "c"));
  g_assert_cmpuint(returned->len, ==, 1);
  g_assert_cmpstr(returned->pdata[0], ==, "-a");
  qfs_events_close(other);
  g_assert_cmpstr(returned->pdata[1], ==, "-c");
  add(events, QFS_CHANGE_PUT, 1, "k", NULL);
  g_assert_cmpuint(returned->len, ==, 3);
  g_assert_cmpstr(returned->pdata[2], ==, "+b");
  g_assert_true(qfs_events_poll(reader, (gpointer) "d"));
  g_assert_cmpstr(returned->pdata[3], ==, "-d");
  reads(reader, 0, 100, T "1 put k\n");
  g_assert_false(qfs_events_poll(reader, NULL));
  add(events, QFS_CHANGE_PUT, 2, "k", NULL);
  g_assert_true(qfs_events_poll(reader, NULL));
  g_assert_cmpuint(returned->len, ==, 4);
  qfs_events_close(reader);
  qfs_events_free(events);
}

/* ---- the change feed ---- */

#define THREADS 4
#define CHANGES 5000

typedef struct {
  QfsChangeFeed *feed;
  GMutex lock; /* Serialises the pushes, as the coordinator's lock does. */
  guint64 pushed;
  /* Number of changes delivered. Only one thread at a time calls the watcher that updates it. */
  guint64 delivered;
  gint inside;
} Feed;

static void on_change(const QfsChange *change, gpointer user_data) {
  Feed *feed = user_data;
  g_assert_true(g_atomic_int_compare_and_exchange(&feed->inside, 0, 1));
  g_assert_cmpuint(change->record->timestamp, ==, feed->delivered + 1);
  __atomic_store_n(&feed->delivered, feed->delivered + 1, __ATOMIC_RELAXED);
  g_atomic_int_set(&feed->inside, 0);
}

static gpointer push_some(gpointer data) {
  Feed *feed = data;
  for (guint i = 0; i < CHANGES; i++) {
    g_mutex_lock(&feed->lock);
    guint64 own = ++feed->pushed;
    g_autoptr(QfsRecord) record = qfs_record_new_tombstone("k", own);
    g_assert_true(qfs_change_feed_push(feed->feed,
                                       &(QfsChange){.kind = QFS_CHANGE_DELETE, .record = record}));
    g_mutex_unlock(&feed->lock);
    qfs_change_feed_deliver(feed->feed);
    /* When qfs_change_feed_deliver returns, the watcher must have received this thread's change. */
    g_assert_cmpuint(__atomic_load_n(&feed->delivered, __ATOMIC_RELAXED), >=, own);
  }
  return NULL;
}

static void test_feed_keeps_order(void) {
  Feed feed = {.feed = qfs_change_feed_new()};
  g_autoptr(QfsRecord) record = qfs_record_new_tombstone("k", 1);
  const QfsChange change = {.kind = QFS_CHANGE_DELETE, .record = record};
  g_mutex_init(&feed.lock);
  /* A push returns FALSE while no watcher is registered. */
  g_assert_false(qfs_change_feed_push(feed.feed, &change));
  qfs_change_feed_watch(feed.feed, on_change, &feed);
  GThread *threads[THREADS];
  for (guint i = 0; i < THREADS; i++)
    threads[i] = g_thread_new("push", push_some, &feed);
  for (guint i = 0; i < THREADS; i++)
    g_thread_join(threads[i]);
  g_assert_cmpuint(feed.delivered, ==, THREADS * CHANGES);
  qfs_change_feed_watch(feed.feed, NULL, NULL);
  g_assert_false(qfs_change_feed_push(feed.feed, &change));
  qfs_change_feed_deliver(feed.feed);
  qfs_change_feed_free(feed.feed);
  g_mutex_clear(&feed.lock);
}

static void test_a_reader_resumes_exactly_or_fails(void) {
  QfsEvents *events = qfs_events_new(100, on_wake, NULL); /* Holds three lines. */
  QfsEventsReader *reader = qfs_events_open(events);
  QfsEventsPosition at = {0};
  g_assert_cmpint(qfs_events_start_at(reader, &at), ==, 0);
  for (guint i = 1; i <= 5; i++)
    add(events, QFS_CHANGE_PUT, i, "k", NULL);
  reads(reader, 0, 100, T "0 lost 2\n");
  g_assert_cmpint(qfs_events_start_at(reader, &(QfsEventsPosition){at.log, 2}), ==, 0);
  reads(reader, 0, 100, T "3 put k\n" T "4 put k\n" T "5 put k\n");
  g_assert_cmpint(qfs_events_start_at(reader, &(QfsEventsPosition){at.log, 4}), ==, 0);
  g_assert_cmpint(qfs_events_start_at(reader, &(QfsEventsPosition){at.log, 1}), ==, ENODATA);
  g_assert_cmpint(qfs_events_start_at(reader, &(QfsEventsPosition){at.log, 6}), ==, ESTALE);
  g_assert_cmpint(qfs_events_start_at(reader, &(QfsEventsPosition){at.log ^ 2, 3}), ==, ESTALE);
  reads(reader, 0, 100, T "5 put k\n");
  qfs_events_close(reader);
  qfs_events_free(events);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/events/a-change-is-one-line", test_a_change_is_one_line);
  g_test_add_func("/fs/events/a-path-that-is-too-long-is-lost",
                  test_a_path_that_is_too_long_is_lost);
  g_test_add_func("/events/only-a-reader-with-a-position-gets-details",
                  test_only_a_reader_with_a_position_gets_details);
  g_test_add_func("/fs/events/escaping-round-trips", test_escaping_round_trips);
  g_test_add_func("/fs/events/oldest-lines-are-dropped", test_oldest_lines_are_dropped);
  g_test_add_func("/fs/events/slow-reader-is-notified-of-lost-events",
                  test_slow_reader_is_notified_of_lost_events);
  g_test_add_func("/fs/events/a-reader-resumes-exactly-or-fails",
                  test_a_reader_resumes_exactly_or_fails);
  g_test_add_func("/fs/events/each-poll-token-is-returned-once",
                  test_each_poll_token_is_returned_once);
  g_test_add_func("/cluster/change/concurrent-changes-are-delivered-once-and-in-order",
                  test_feed_keeps_order);
  int status = g_test_run();
  g_clear_pointer(&returned, g_ptr_array_unref);
  return status;
}
