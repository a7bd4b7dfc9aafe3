/* read_ahead.c - scenarios in which a host fetches the data of listed files, or tombstones, in advance. */
#include "operator.h"

#include "tests/sim/scenarios/harness.h"

#define OLD_BYTES 1000
#define NEW_BYTES 2000
#define LATENCY_MS 100

static void list_root(Site *site, Host *host) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_LIST, "", NULL, NULL);
  request->list.limit = 100;
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  qfs_request_free(request);
}

static void assert_data(Site *site, Host *host, const char *key, gsize size) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_GET, key, NULL, NULL);
  g_assert_cmpint(site_submit(site, host, request), ==, QFS_OK);
  g_assert_cmpuint(g_bytes_get_size(request->record->tail), ==, size);
  qfs_request_free(request);
}

static void count_success(QfsRequest *request, gpointer successes) {
  *(guint *)successes += request->status == QFS_OK;
  qfs_request_free(request);
}

/* Replaces "c" and removes "d" `delay_ms` after the reader has begun a get of "b", which fetches their
 * data too. With `evicts`, further writes then push these changes out of the reader's cache. */
static void race(guint delay_ms, gboolean evicts) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  for (char key[] = "a"; *key <= 'e'; ++*key)
    g_assert_cmpint(site_put(site, writer, key, OLD_BYTES), ==, QFS_OK);
  Host *reader = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_SMALL_CACHE);
  list_root(site, reader);
  assert_data(site, reader, "a", OLD_BYTES);

  guint successes = 0;
  reader->latency_us = LATENCY_MS * MS;
  etcd_host_submit(reader->product,
                   qfs_request_new(QFS_REQUEST_GET, "b", count_success, &successes));
  site_run(site, delay_ms);
  reader->latency_us = MS; /* The watch can now overtake a reply that is under way. */
  g_assert_cmpint(site_put(site, writer, "c", NEW_BYTES), ==, QFS_OK);
  g_assert_cmpint(site_remove(site, writer, "d"), ==, QFS_OK);
  for (char key[] = "x"; evicts && *key <= 'y'; ++*key)
    g_assert_cmpint(site_put(site, writer, key, QFS_INLINE_MAX), ==, QFS_OK);
  site_run(site, 20 * LATENCY_MS);
  g_assert_cmpuint(successes, ==, 1);
  if (!evicts)
    g_assert_nonnull(
        etcd_mirror_get(&reader->product->mirror, etcd_file_key(ETCD_TAILS, "e").text));

  assert_data(site, reader, "c", NEW_BYTES);
  g_assert_cmpint(site_get(site, reader, "d"), ==, QFS_NOT_FOUND);
  assert_data(site, reader, "e", OLD_BYTES);
}

static void test_changes_during_the_fetch(void) {
  for (guint delay_ms = 0; delay_ms <= 4 * LATENCY_MS; delay_ms += LATENCY_MS / 4) {
    race(delay_ms, FALSE);
    race(delay_ms, TRUE);
  }
}

static gboolean has_all_tombstones(Host *host) {
  return etcd_mirror_get_unlisted(&host->product->mirror,
                                  etcd_file_key(ETCD_TOMBSTONES, "any").text) != NULL;
}

/* Creates and deletes "late" `delay_ms` after the creator has begun the change that lists the tombstones.
 * A put that missed a tombstone would never pass the condition of its commit. */
static void race_with_tombstones(guint delay_ms, gboolean evicts) {
  g_autoptr(Site) site = site_new();
  Host *writer = site_mount(site, &site->live, MOUNT_NO_BUCKET);
  g_assert_cmpint(site_put(site, writer, "early", 1), ==, QFS_OK);
  g_assert_cmpint(site_remove(site, writer, "early"), ==, QFS_OK);
  Host *creator = site_mount(site, &site->live, MOUNT_NO_BUCKET | MOUNT_SMALL_CACHE);
  list_root(site, creator);
  for (char key[] = "a"; *key <= 'e'; ++*key)
    g_assert_cmpint(site_put(site, creator, key, 1), ==, QFS_OK);
  g_assert_false(has_all_tombstones(creator));

  guint successes = 0;
  creator->latency_us = LATENCY_MS * MS;
  etcd_host_submit(creator->product,
                   qfs_request_new(QFS_REQUEST_REMOVE, "f", count_success, &successes));
  site_run(site, delay_ms);
  creator->latency_us = MS;
  g_assert_cmpint(site_put(site, writer, "late", 1), ==, QFS_OK);
  g_assert_cmpint(site_remove(site, writer, "late"), ==, QFS_OK);
  for (char key[] = "x"; evicts && *key <= 'y'; ++*key)
    g_assert_cmpint(site_put(site, writer, key, QFS_INLINE_MAX), ==, QFS_OK);
  site_run(site, 20 * LATENCY_MS);
  g_assert_cmpuint(successes, ==, 1);
  g_assert_true(evicts || has_all_tombstones(creator));

  g_assert_cmpint(site_put(site, creator, "early", OLD_BYTES), ==, QFS_OK);
  g_assert_cmpint(site_put(site, creator, "late", NEW_BYTES), ==, QFS_OK);
  assert_data(site, writer, "early", OLD_BYTES);
  assert_data(site, writer, "late", NEW_BYTES);
}

static void test_deletions_during_the_listing(void) {
  for (guint delay_ms = 0; delay_ms <= 4 * LATENCY_MS; delay_ms += LATENCY_MS / 4) {
    race_with_tombstones(delay_ms, FALSE);
    race_with_tombstones(delay_ms, TRUE);
  }
}

void read_ahead_add(void) {
  harness_add("/etcd/read-ahead/deletions-during-the-listing", test_deletions_during_the_listing);
  harness_add("/etcd/read-ahead/changes-during-the-fetch", test_changes_during_the_fetch);
}
