/* read_views.c - scenarios that get and list values in a read view while another host changes them. */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#define FILES 80

static QfsRequest *view_request(gboolean accepts_stale) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_SNAPSHOTS, NULL, NULL, NULL);
  request->snapshots.action = QFS_SNAPSHOTS_OPEN_VIEW;
  request->snapshots.is_quick = accepts_stale;
  return request;
}

static QfsSnapshotsRequest open_for_get(Site *site, Host *host) {
  QfsRequest *request = view_request(TRUE);
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  const QfsSnapshotsRequest view = request->snapshots;
  qfs_request_free(request);
  return view;
}

static guint64 open_view(Site *site, Host *host) {
  return open_for_get(site, host).id;
}

/* Frees the GET, and returns the size of its file or the negated status. */
static gint64 submit_for_size(Site *site, Host *host, QfsRequest *request) {
  const QfsStatus status = site_submit(site, host, request);
  const gint64 size =
      status == QFS_OK ? (gint64)g_bytes_get_size(request->record->tail) : -(gint64)status;
  qfs_request_free(request);
  return size;
}

static gint64 size_in(Site *site, Host *host, guint64 view, const char *key) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  request->snapshot = view;
  return submit_for_size(site, host, request);
}

static QfsRequest *list_request(guint64 view, const char *after, guint limit) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  request->snapshot = view;
  request->flags.list = QFS_LIST_VALUES;
  request->list.after = g_strdup(after);
  request->list.limit = limit;
  return request;
}

static char *name_of(guint i) {
  return g_strdup_printf("%03u", i);
}

/* Every fourth value is stored in its entry. */
static gsize size_of(guint i) {
  return i % 4 == 0 ? i + 1 : QFS_INLINE_MAX - i;
}

/* Checks a page that begins with file `first`, and returns the file after it. */
static guint check_page(const QfsRequest *page, guint first) {
  g_assert_cmpuint(page->list.entries->len, >, 0);
  for (guint i = 0; i < page->list.entries->len; i++) {
    const QfsRecord *entry = page->list.entries->pdata[i];
    g_autofree char *name = name_of(first + i);
    g_assert_cmpstr(entry->key, ==, name);
    g_assert_cmpuint(g_bytes_get_size(entry->tail), ==, size_of(first + i));
  }
  g_assert_cmpint(page->list.more, ==, first + page->list.entries->len < FILES);
  return first + page->list.entries->len;
}

static void test_pages_show_one_revision(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  Host *reader = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  reader->latency_us = 200 * MS;
  for (guint i = 0; i < FILES; i++) {
    g_autofree char *name = name_of(i);
    g_assert_cmpint(site_put(site, writer, name, size_of(i)), ==, QFS_OK);
  }
  const guint64 view = open_view(site, reader);
  g_assert_cmpint(site_put(site, writer, "000a", 1), ==, QFS_OK);
  g_assert_cmpint(site_put(site, writer, "001", 1000), ==, QFS_OK);
  g_assert_cmpint(site_remove(site, writer, "078"), ==, QFS_OK);

  /* The values need two pages. The first one leaves no room for another listing. */
  QfsRequest *first = list_request(view, NULL, 1000);
  first->list.others = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_request_free);
  g_ptr_array_add(first->list.others, list_request(view, NULL, 3));
  g_assert_cmpint(site_submit(site, reader, first), ==, QFS_OK);
  const guint next = check_page(first, 0);
  g_assert_cmpuint(next, <, FILES);
  g_assert_null(((QfsRequest *)first->list.others->pdata[0])->list.entries);

  g_autofree char *after = name_of(next - 1);
  QfsRequest *second = list_request(view, after, 1000);
  second->list.others = g_steal_pointer(&first->list.others);
  g_assert_cmpint(site_submit(site, reader, second), ==, QFS_OK);
  g_assert_cmpuint(check_page(second, next), ==, FILES);
  g_assert_cmpuint(check_page(second->list.others->pdata[0], 0), ==, 3);
  qfs_request_free(first);
  qfs_request_free(second);
}

static void test_compaction_ends_view(void) {
  g_autoptr(Site) site = site_new();
  Host *host = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  g_assert_cmpint(site_put(site, host, "a", 1), ==, QFS_OK);
  QfsRequest *request = list_request(open_view(site, host), NULL, 10);
  g_assert_cmpint(site_put(site, host, "a", 2), ==, QFS_OK);
  server_compact(site->live.server, (gint64)open_view(site, host));
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_STALE);
  qfs_request_free(request);
}

/* ---- Gets that announce their later keys ---- */

/* Gets the first of `keys` and announces the others, as a scan does. */
static gint64 scan_size(Site *site, Host *host, guint64 view, char *const *keys) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, keys[0], NULL, NULL);
  request->snapshot = view;
  request->get.ahead = keys + 1;
  return submit_for_size(site, host, request);
}

/* A reply has shown the reader a revision that its watch has not delivered. */
static void test_lagging_mirror_is_not_used(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0), *reader = site_mount(site, &site->live, 0);
  char *keys[] = {"a", NULL};
  g_assert_cmpint(site_put(site, writer, "a", 1), ==, QFS_OK);
  g_assert_cmpint(scan_size(site, reader, open_view(site, reader), keys), ==, 1);
  reader->watch.func = NULL;
  g_assert_cmpint(site_put(site, writer, "a", 2), ==, QFS_OK);
  const guint64 view = open_view(site, writer);
  etcd_mirror_confirm(&reader->product->mirror, site->live.now_us);
  site_run(site, 10);
  g_assert_cmpint(reader->product->mirror.applied, <, (gint64)view);
  g_assert_cmpint(scan_size(site, reader, view, keys), ==, 2);
}

static void test_lost_hard_link_is_an_error(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  char *keys[] = {"a", "b", NULL};
  g_assert_cmpint(site_put(site, writer, "a", 1), ==, QFS_OK);
  QfsRequest *link = qfs_request_new(QFS_REQUEST_LINK, "a", NULL, NULL);
  link->link.key2 = g_strdup("b");
  g_assert_cmpint(site_submit(site, writer, link), ==, QFS_OK);
  qfs_request_free(link);
  g_assert_cmpint(scan_size(site, writer, open_view(site, writer), keys), ==, 1);

  g_autoptr(QfsRecord) name = judge_record(&site->live, "a", site->live.server->revision);
  g_autofree char *file = qfs_record_link_target(name);
  g_autoptr(EtcdTxn) loss = etcd_txn_new();
  etcd_delete(loss->then, etcd_file_key(ETCD_ENTRIES, file).text, NULL);
  g_ptr_array_unref(server_txn(site->live.server, loss).ranges);
  network_spread(&site->live);
  Host *reader = site_mount(site, &site->live, 0);
  const guint64 view = open_view(site, reader);
  for (guint i = 0; keys[i] != NULL; i++)
    g_assert_cmpint(scan_size(site, reader, view, keys + i), ==, -QFS_IO);
}

static guint count_permits(Site *site) {
  site_run(site, 100);
  g_autoptr(GArray) rows = server_rows(site->live.server, ETCD_READ_PERMITS, G_MAXINT64);
  return rows->len;
}

static void test_view_takes_no_permit(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  char *keys[] = {"a", "b", "c", NULL};
  for (guint i = 0; keys[i] != NULL; i++)
    g_assert_cmpint(site_put(site, writer, keys[i], 1), ==, QFS_OK);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_PERMITS);
  const guint64 view = open_view(site, reader);
  for (guint i = 0; keys[i] != NULL; i++)
    g_assert_cmpint(scan_size(site, reader, view, keys + i), ==, 1);
  g_assert_cmpuint(count_permits(site), ==, 0);
  for (guint i = 0; keys[i] != NULL; i++)
    g_assert_cmpint(site_get(site, reader, keys[i]), ==, QFS_OK);
  g_assert_cmpuint(count_permits(site), ==, 1);
}

/* A request fails unless its whole reply arrives in time, so no reply may take a slow link over a second. */
static void test_replies_suit_a_slow_link(void) {
  const guint64 bytes_per_second = 400000;
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  g_auto(GStrv) keys = g_new0(char *, FILES + 1);
  for (guint i = 0; i < FILES; i++) {
    keys[i] = name_of(i);
    g_assert_cmpint(site_put(site, writer, keys[i], QFS_INLINE_MAX), ==, QFS_OK);
  }
  Host *reader = site_mount(site, &site->live, 0);
  const guint64 view = open_view(site, reader);
  for (guint i = 0; i < FILES; i++)
    g_assert_cmpint(scan_size(site, reader, view, keys + i), ==, QFS_INLINE_MAX);
  g_assert_cmpuint(reader->largest_reply, >, 2 * QFS_INLINE_MAX);
  g_assert_cmpuint(reader->largest_reply, <, bytes_per_second);
}

/* ---- Views of the copy in memory ---- */

static Host *mount_with_copy(Site *site) {
  Host *host = site_mount(site, &site->live, MOUNT_READ_ONLY_USER | MOUNT_STALE_READS);
  for (guint i = 0; host->product->mirror.copy.state != ETCD_COPY_WHOLE; i++, site_run(site, 1))
    g_assert_cmpuint(i, <, 10000);
  return host;
}

static void test_copy_serves_an_outage(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  for (guint i = 0; i < FILES; i++) {
    g_autofree char *name = name_of(i);
    g_assert_cmpint(site_put(site, writer, name, size_of(i)), ==, QFS_OK);
  }
  Host *reader = mount_with_copy(site);
  reader->cut_until_us = G_MAXINT64;
  site_run(site, SITE_STALE_MS / 2);
  const guint64 view = open_view(site, reader);
  g_assert_cmpint(size_in(site, reader, view, "001"), ==, (gint64)size_of(1));
  g_assert_cmpint(size_in(site, reader, view, "absent"), ==, -QFS_NOT_FOUND);
  for (guint next = 0; next < FILES;) {
    g_autofree char *after = next > 0 ? name_of(next - 1) : NULL;
    QfsRequest *page = list_request(view, after, 1000);
    g_assert_cmpint(site_submit(site, reader, page), ==, QFS_OK);
    next = check_page(page, next);
    qfs_request_free(page);
  }

  site_run(site, SITE_STALE_MS / 2);
  QfsRequest *late = view_request(TRUE);
  g_assert_cmpint(site_submit(site, reader, late), ==, QFS_NO_QUORUM);
  qfs_request_free(late);
}

static void test_copy_mixes_no_revisions(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0);
  g_assert_cmpint(site_put(site, writer, "changed", 1), ==, QFS_OK);
  Host *reader = mount_with_copy(site);
  const guint64 view = open_view(site, reader);
  g_assert_cmpint(site_put(site, writer, "changed", 2), ==, QFS_OK);
  g_assert_cmpint(site_put(site, writer, "new", 3), ==, QFS_OK);
  site_run(site, 100);
  g_assert_cmpint(size_in(site, reader, view, "changed"), ==, 1);
  g_assert_cmpint(size_in(site, reader, view, "new"), ==, -QFS_NOT_FOUND);

  reader->cut_until_us = G_MAXINT64;
  g_assert_cmpint(size_in(site, reader, view, "changed"), ==, -QFS_NO_QUORUM);
  QfsRequest *page = list_request(view, NULL, 10);
  g_assert_cmpint(site_submit(site, reader, page), ==, QFS_NO_QUORUM);
  qfs_request_free(page);
  g_assert_cmpint(size_in(site, reader, open_view(site, reader), "changed"), ==, 2);
}

/* Another host may have renewed the key, so the present version, by which a reader checks a stale view,
 * must not look expired. */
static void test_copy_expires_nothing(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0), *reader = mount_with_copy(site);
  QfsRequest *put = qfs_request_new(QFS_REQUEST_WRITE, "lease", NULL, NULL);
  put->flags.write = QFS_WRITE_CREATE | QFS_WRITE_REPLACE | QFS_WRITE_PUT | QFS_WRITE_TTL;
  put->write.data = g_bytes_new_static("x", 1);
  put->write.deadline_ms = etcd_host_now_ns(writer->product) / 1000000 + 2000;
  g_assert_cmpint(site_submit(site, writer, put), ==, QFS_OK);
  qfs_request_free(put);
  site_run(site, 100);
  reader->cut_until_us = G_MAXINT64;
  g_assert_cmpint(size_in(site, reader, open_view(site, reader), "lease"), ==, 1);
  site_run(site, 3000);
  g_assert_true(open_for_get(site, reader).is_incomplete);
  g_assert_cmpint(size_in(site, reader, 0, "lease"), ==, -QFS_NO_QUORUM);
}

static void test_stale_only_on_request(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0), *reader = mount_with_copy(site);
  site_run(site, 2000);
  reader->cut_until_us = site->live.now_us + 1000 * MS;
  g_assert_cmpint(site_put(site, writer, "new", 3), ==, QFS_OK);
  g_assert_true(open_for_get(site, reader).is_incomplete);
  QfsRequest *current = view_request(FALSE);
  g_assert_cmpint(site_submit(site, reader, current), ==, QFS_OK);
  g_assert_false(current->snapshots.is_incomplete);
  g_assert_cmpint(size_in(site, reader, current->snapshots.id, "new"), ==, 3);
  qfs_request_free(current);
}

/* A renewal ends only a stale view, so a busy writer must not meet any. */
static void test_busy_store_is_confirmed(void) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, 0), *reader = mount_with_copy(site);
  for (guint i = 1; i < 20; i++) {
    g_assert_cmpint(site_put(site, writer, "key", i), ==, QFS_OK);
    site_run(site, 100);
    g_assert_false(open_for_get(site, reader).is_incomplete);
  }
}

void read_views_add(void) {
  harness_add("/etcd/read-views/lagging-mirror-is-not-used", test_lagging_mirror_is_not_used);
  harness_add("/etcd/read-views/lost-hard-link-is-an-error", test_lost_hard_link_is_an_error);
  harness_add("/etcd/read-views/view-takes-no-permit", test_view_takes_no_permit);
  harness_add("/etcd/read-views/replies-suit-a-slow-link", test_replies_suit_a_slow_link);
  harness_add("/etcd/read-views/copy-serves-an-outage", test_copy_serves_an_outage);
  harness_add("/etcd/read-views/copy-mixes-no-revisions", test_copy_mixes_no_revisions);
  harness_add("/etcd/read-views/copy-expires-nothing", test_copy_expires_nothing);
  harness_add("/etcd/read-views/stale-only-on-request", test_stale_only_on_request);
  harness_add("/etcd/read-views/busy-store-is-confirmed", test_busy_store_is_confirmed);
  harness_add("/etcd/read-views/pages-show-one-revision", test_pages_show_one_revision);
  harness_add("/etcd/read-views/compaction-ends-view", test_compaction_ends_view);
}
