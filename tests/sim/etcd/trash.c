/* trash.c - scenarios for the trash of the etcd engine. check_hosts.c checks it in the random runs. */
#include "operator.h"

#include "cluster/engine_status.h"
#include "storage/record/history_key.h"
#include "tests/sim/scenarios/harness.h"

#include <sys/stat.h>

#define HISTORY_S 120
#define QUOTA_BYTES (16 << 20)
#define LIMIT_BYTES qfs_etcd_usable_bytes(QUOTA_BYTES)
#define MEDIUM_BYTES 60000
#define SWEPT_MS 10000 /* The time after which a sweep has covered all changes. */
#define PAGE 2

#define ASSERT_OK(status) g_assert_cmpint(status, ==, QFS_OK)

G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRequest, qfs_request_free)

static QfsRequest *request_new(QfsRequestType type, const char *key) {
  return qfs_request_new(type, key, NULL, NULL);
}

static void configure(Site *site, Host *host, QfsSetting setting, guint64 value) {
  QfsSettings changes = {0};
  qfs_settings_set(&changes, setting, value);
  g_autoptr(QfsRequest) request = qfs_configure_request_new(&changes, NULL, NULL);
  ASSERT_OK(site_submit(site, host, request));
}

static Host *mount_with_trash(Site *site, MountFlags flags) {
  Host *host = site_mount(site, &site->live, flags);
  configure(site, host, QFS_SETTING_HISTORY, HISTORY_S);
  return host;
}

static void command(Site *site, Host *host, QfsSnapshotAction action, guint64 snapshot) {
  g_autoptr(QfsRequest) request = request_new(QFS_REQUEST_SNAPSHOTS, NULL);
  request->snapshots.action = action;
  request->snapshots.id = snapshot;
  ASSERT_OK(site_submit(site, host, request));
}

static void link_to(Site *site, Host *host, const char *key, const char *name) {
  g_autoptr(QfsRequest) request = request_new(QFS_REQUEST_LINK, key);
  request->link.key2 = g_strdup(name);
  ASSERT_OK(site_submit(site, host, request));
}

static void put_and_remove(Site *site, Host *host, const char *key, gsize size) {
  ASSERT_OK(site_put(site, host, key, size));
  ASSERT_OK(site_remove(site, host, key));
}

static QfsTrashStatus status_of(Host *host) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  status->multihost = qfs_multihost_status_new();
  etcd_host_status(host->product, status);
  const QfsTrashStatus trash = status->multihost->trash;
  qfs_engine_status_free(status);
  return trash;
}

/* Returns a new array with the entries of a directory, under their history keys. */
static GPtrArray *list_entries(Site *site, Host *host, guint64 directory) {
  GPtrArray *entries = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  g_autofree char *dir = qfs_dir_text(directory), *key = g_strconcat(QFS_HISTORY_PREFIX, dir, NULL);
  for (gboolean more = TRUE; more;) {
    g_autoptr(QfsRequest) list = request_new(QFS_REQUEST_LIST, key);
    if (entries->len > 0)
      list->list.after =
          g_strdup(qfs_key_name(((QfsRecord *)entries->pdata[entries->len - 1])->key));
    list->list.limit = PAGE;
    ASSERT_OK(site_submit(site, host, list));
    more = list->list.more;
    g_ptr_array_extend_and_steal(entries, g_steal_pointer(&list->list.entries));
  }
  return entries;
}

/* Reads an entry, checks that it has the bytes of site_put, and appends "NAME:SIZE" to `text`. */
static void describe_entry(Site *site, Host *host, const QfsRecord *entry, GString *text) {
  guint64 until;
  g_autofree char *key = qfs_history_key_original(entry->key, &until);
  g_autoptr(QfsRequest) get = request_new(QFS_REQUEST_GET, key),
                        read = request_new(QFS_REQUEST_READ, NULL);
  get->snapshot = read->snapshot = QFS_SNAPSHOT_TRASH | until;
  g_string_append_printf(text, "%s%s:", text->len > 0 ? " " : "", key);
  if (site_submit(site, host, get) == QFS_STALE) {
    g_string_append(text, qfs_record_exists(entry) ? "stale" : "lost");
    return;
  }
  ASSERT_OK(get->status);
  read->read.version = qfs_record_ref(get->record);
  read->read.length = get->record->attr.size;
  ASSERT_OK(site_submit(site, host, read));
  g_autofree char *bytes = g_strnfill(read->read.length, 'x');
  g_assert_cmpmem(g_bytes_get_data(read->read.data, NULL), g_bytes_get_size(read->read.data), bytes,
                  read->read.length);
  g_string_append_printf(text, "%" G_GUINT64_FORMAT, read->read.length);
}

static void assert_trash(Site *site, Host *host, const char *expected) {
  g_autoptr(GPtrArray) entries = list_entries(site, host, QFS_ROOT_NUMBER);
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < entries->len; i++)
    describe_entry(site, host, entries->pdata[i], text);
  g_assert_cmpstr(text->str, ==, expected);
}

static guint count_keys(const Site *site, const char *table) {
  g_autoptr(GArray) rows = server_rows(site->live.server, table, G_MAXINT64);
  return rows->len;
}

static void assert_nothing_is_left(const Site *site) {
  static const char *const tables[] = {ETCD_TRASH, ETCD_TRASH_TAILS, ETCD_HOLDS, ETCD_OBJECTS,
                                       ETCD_BLOBS};
  g_autofree char *objects = site_objects(site, FALSE);
  g_assert_cmpstr(objects, ==, "");
  for (guint i = 0; i < G_N_ELEMENTS(tables); i++)
    g_assert_cmpuint(count_keys(site, tables[i]), ==, 0);
}

/* ---- What is kept, and for how long ---- */

static void test_entries_outlive_their_host_and_expire(void) {
  for (MountFlags flags = 0; flags <= MOUNT_NO_BUCKET; flags += MOUNT_NO_BUCKET) {
    g_autoptr(Site) site = site_new();
    Host *remover = mount_with_trash(site, flags), *other = site_mount(site, &site->live, flags);
    other->skew_ms = 3600 * 1000;
    put_and_remove(site, remover, "\1", 1);
    put_and_remove(site, remover, "medium", 1000);
    ASSERT_OK(site_put(site, remover, "large", SITE_LARGE_BYTES));
    put_and_remove(site, remover, "large", SITE_LARGE_BYTES + 1);
    remover->is_dead = TRUE;
    site_unmount(site, remover);
    site_run(site, SITE_COLLECTED_MS);
    server_compact(site->live.server, site->live.server->revision);
    assert_trash(site, other, "\1:1 large:196608 large:196609 medium:1000");
    g_assert_cmpuint(status_of(other).entries, ==, 4);
    site_run(site, HISTORY_S * 1000 + SWEPT_MS);
    assert_nothing_is_left(site);
    g_assert_cmpuint(status_of(other).entries + status_of(other).discarded, ==, 0);
  }
}

static void test_partly_expired_removal_is_marked(void) {
  for (guint pause_s = 8; pause_s <= 12; pause_s += 4) {
    g_autoptr(Site) site = site_new();
    Host *host = mount_with_trash(site, 0);
    put_and_remove(site, host, "first", 1);
    site_run(site, pause_s * 1000);
    put_and_remove(site, host, "second", 1);
    site_run(site, (HISTORY_S - 3) * 1000);
    configure(site, host, QFS_SETTING_HISTORY, 2 * HISTORY_S);
    site_run(site, HISTORY_S * 1000);
    assert_trash(site, host, pause_s < QFS_REMOVAL_PAUSE_S ? "..:lost second:1" : "second:1");
    site_run(site, HISTORY_S * 1000);
    assert_nothing_is_left(site);
  }
}

static void test_name_keeps_few_entries(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0);
  for (gsize size = 1; size <= 6; size++)
    ASSERT_OK(site_put(site, host, "busy", size));
  assert_trash(site, host, "busy:1 busy:2 busy:3");
  for (gsize size = 1; size <= 6; size++)
    put_and_remove(site, host, "often", size);
  site_run(site, SWEPT_MS);
  assert_trash(site, host,
               "busy:1 busy:2 busy:3 often:lost often:lost often:lost often:4 often:5 often:6");
}

static void test_every_hard_link_finds_its_file(void) {
  static const char *const names[] = {"b", "c", "d", "e"};
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0);
  configure(site, host, QFS_SETTING_HISTORY_SIZE, SITE_LARGE_BYTES);
  ASSERT_OK(site_put(site, host, "a", SITE_LARGE_BYTES));
  for (guint i = 0; i < G_N_ELEMENTS(names); i++) {
    link_to(site, host, "a", names[i]);
    ASSERT_OK(site_remove(site, host, names[i]));
  }
  ASSERT_OK(site_remove(site, host, "a"));
  site_run(site, SITE_COLLECTED_MS);
  assert_trash(site, host, "a:196608 b:196608 c:196608 d:196608 e:196608");
}

static void test_later_write_is_never_shown(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0);
  ASSERT_OK(site_put(site, host, "file", SITE_LARGE_BYTES));
  link_to(site, host, "file", "link");
  ASSERT_OK(site_remove(site, host, "link"));
  g_autoptr(QfsRequest) write = request_new(QFS_REQUEST_WRITE, "file");
  write->write.data = g_bytes_new_static("y", 1);
  ASSERT_OK(site_submit(site, host, write));
  assert_trash(site, host, "link:stale");
}

static QfsRecord *make_directory(Site *site, Host *host, const char *key) {
  g_autoptr(QfsRequest) request = request_new(QFS_REQUEST_CREATE, key);
  request->create.kind = QFS_KIND_DIRECTORY;
  request->create.file.attr.mode = S_IFDIR | 0755;
  ASSERT_OK(site_submit(site, host, request));
  return g_steal_pointer(&request->record);
}

static void test_new_directory_inherits_no_entries(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0), *other = site_mount(site, &site->live, 0);
  g_autoptr(QfsRecord) first = make_directory(site, host, "directory");
  g_autofree char *key = qfs_key_in(first->number, "file");
  put_and_remove(site, host, key, 1);
  ASSERT_OK(site_remove(site, host, "directory"));
  g_autoptr(QfsRecord) second = make_directory(site, other, "directory");
  put_and_remove(site, host, key, 2);
  g_autoptr(GPtrArray) entries = list_entries(site, other, second->number);
  g_assert_cmpuint(entries->len, ==, 2);
  g_assert_cmpuint(((QfsRecord *)entries->pdata[0])->seq, <=, second->inherited_until);
  g_assert_cmpuint(((QfsRecord *)entries->pdata[1])->seq, >, second->inherited_until);
}

static void test_any_host_empties_it(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = mount_with_trash(site, 0), *other = site_mount(site, &site->live, 0);
  Host *reader = site_mount(site, &site->live, MOUNT_READ_ONLY);
  put_and_remove(site, collector, "large", SITE_LARGE_BYTES);
  command(site, reader, QFS_SNAPSHOTS_REMOVE_AUTOMATIC, 0);
  site_run(site, SWEPT_MS);
  assert_trash(site, reader, "large:196608");
  command(site, other, QFS_SNAPSHOTS_REMOVE_AUTOMATIC, 0);
  site_run(site, SITE_COLLECTED_MS);
  assert_nothing_is_left(site);
  g_assert_cmpuint(status_of(collector).entries, ==, 0);
}

/* ---- Limits ---- */

static void test_oldest_large_files_go_first(void) {
  g_autoptr(Site) site = site_new();
  Host *collector = mount_with_trash(site, 0), *host = site_mount(site, &site->live, 0);
  configure(site, host, QFS_SETTING_HISTORY_SIZE, 2 * SITE_LARGE_BYTES);
  command(site, host, QFS_SNAPSHOTS_HOLD, QFS_SNAPSHOT_TRASH);
  site_run(site, SWEPT_MS);
  put_and_remove(site, host, "small", 1);
  put_and_remove(site, host, "a", SITE_LARGE_BYTES);
  put_and_remove(site, host, "b", SITE_LARGE_BYTES);
  put_and_remove(site, host, "c", SITE_LARGE_BYTES);
  put_and_remove(site, host, "huge", 3 * SITE_LARGE_BYTES);
  site_run(site, SWEPT_MS);
  assert_trash(site, host, "a:196608 b:196608 c:196608 huge:lost small:1");
  command(site, host, QFS_SNAPSHOTS_RELEASE, QFS_SNAPSHOT_TRASH);
  site_run(site, SWEPT_MS);
  assert_trash(site, host, "a:lost b:196608 c:196608 huge:lost small:1");
  g_assert_cmpuint(status_of(host).entries, ==, 3);
  g_assert_cmpuint(status_of(host).discarded, ==, 1);
  g_assert_cmpuint(status_of(host).not_kept, ==, 1);
  g_assert_cmpuint(status_of(collector).not_kept_ms, >, 0);
}

static void test_loss_lasts_like_an_entry(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0);
  configure(site, host, QFS_SETTING_HISTORY_SIZE, SITE_LARGE_BYTES - 1);
  put_and_remove(site, host, "again", SITE_LARGE_BYTES);
  put_and_remove(site, host, "again", 1);
  for (guint i = 0; i < 5; i++)
    put_and_remove(site, host, "often", i == 0 ? 1 : SITE_LARGE_BYTES);
  site_run(site, SWEPT_MS);
  assert_trash(site, host,
               "again:lost again:1 often:1 often:lost often:lost often:lost often:lost");
  put_and_remove(site, host, "last", SITE_LARGE_BYTES);
  site_run(site, HISTORY_S * 1000 - SWEPT_MS / 2);
  /* The earlier rows have expired in two sweeps, of which the first has left an expiry mark. */
  assert_trash(site, host, "..:lost last:lost");
  site_run(site, 2 * SWEPT_MS);
  assert_nothing_is_left(site);
}

static void test_losses_take_bounded_space(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0);
  ASSERT_OK(site_put(site, host, "name", 1));
  ASSERT_OK(site_remove(site, host, "name"));
  for (guint i = 0; i <= QFS_LOSSES_MAX + 1; i++) {
    g_autofree char *key = i == 0 ? g_strdup("name") : g_strdup_printf("%u", i);
    site->live.server->put_bytes_max = G_MAXUINT;
    ASSERT_OK(site_put(site, host, key, 5000));
    site->live.server->put_bytes_max = 5000;
    ASSERT_OK(site_remove(site, host, key));
  }
  site_run(site, 2 * SWEPT_MS);
  assert_trash(site, host, ".:lost name:1 name:lost");
  site_run(site, HISTORY_S * 1000);
  assert_nothing_is_left(site);
}

static void test_takes_a_share_of_etcd(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = QUOTA_BYTES;
  Host *host = mount_with_trash(site, 0);
  configure(site, host, QFS_SETTING_COMPACT, 1);
  for (guint i = 0; i < LIMIT_BYTES / 3 / MEDIUM_BYTES; i++, site_run(site, 500)) {
    g_autofree char *key = g_strdup_printf("%03u", i);
    put_and_remove(site, host, key, MEDIUM_BYTES);
  }
  site_run(site, SWEPT_MS);
  const QfsTrashStatus status = status_of(host);
  g_assert_cmpuint(status.not_kept, ==, 0);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH_TAILS), ==, status.entries);
  g_assert_cmpuint(count_keys(site, ETCD_TRASH), ==, status.entries + status.discarded);
  g_assert_cmpuint(status.entries * MEDIUM_BYTES, <=, LIMIT_BYTES / 5);
  g_assert_cmpuint(status.entries * MEDIUM_BYTES, >=, LIMIT_BYTES / 10);
  g_assert_cmpuint(status.entries + status.discarded, ==, LIMIT_BYTES / 3 / MEDIUM_BYTES);
}

static void test_half_full_etcd_keeps_nothing(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = QUOTA_BYTES;
  Host *host = mount_with_trash(site, 0);
  for (guint i = 0; server_used_bytes(site->live.server) <= LIMIT_BYTES / 2; i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    ASSERT_OK(site_put(site, host, key, MEDIUM_BYTES));
  }
  site_run(site, SWEPT_MS);
  ASSERT_OK(site_remove(site, host, "0"));
  assert_trash(site, host, "0:lost");
  g_assert_true(status_of(host).is_suspended);
  qfs_record_unref(make_directory(site, host, "directory"));
  ASSERT_OK(site_remove(site, host, "directory"));
  g_autoptr(GPtrArray) entries = list_entries(site, host, QFS_ROOT_NUMBER);
  g_assert_cmpuint(entries->len, ==, 2);
  g_assert_cmpint(((QfsRecord *)entries->pdata[1])->kind, ==, QFS_KIND_DIRECTORY);
  g_assert_cmpuint(status_of(host).not_kept, ==, 1);
}

static void test_old_revisions_give_way_first(void) {
  g_autoptr(Site) site = site_new();
  site->live.server->quota_bytes = QUOTA_BYTES;
  Host *host = mount_with_trash(site, MOUNT_DEFAULT_SETTINGS);
  for (guint i = 0; i < QUOTA_BYTES / MEDIUM_BYTES; i++, site_run(site, 300)) {
    ASSERT_OK(site_put(site, host, "state", MEDIUM_BYTES));
    put_and_remove(site, host, "document", 1);
  }
  g_assert_cmpuint(status_of(host).not_kept + status_of(host).discarded, ==, 0);
}

static void test_early_compaction_follows_change(void) {
  g_autoptr(Site) site = site_new();
  const Server *server = site->live.server;
  site->live.server->quota_bytes = QUOTA_BYTES;
  Host *host = mount_with_trash(site, MOUNT_DEFAULT_SETTINGS);
  for (guint i = 0; i <= LIMIT_BYTES / 2 / MEDIUM_BYTES; i++) {
    g_autofree char *key = g_strdup_printf("%u", i);
    ASSERT_OK(site_put(site, host, key, MEDIUM_BYTES));
  }
  site_run(site, 2 * SWEPT_MS);
  const gint64 compacted = server->compacted;
  site_run(site, 2 * SWEPT_MS);
  g_assert_cmpint(server->compacted, ==, compacted);
  g_assert_true(status_of(host).is_suspended);
  for (char key[] = "0"; *key <= '9'; ++*key)
    ASSERT_OK(site_remove(site, host, key));
  site_run(site, SWEPT_MS);
  g_assert_false(status_of(host).is_suspended);
  g_assert_cmpuint(count_keys(site, ETCD_TOMBSTONES), ==, 10);
}

static void test_entry_never_fails_a_deletion(void) {
  g_autoptr(Site) site = site_new();
  Host *host = mount_with_trash(site, 0);
  ASSERT_OK(site_put(site, host, "medium", MEDIUM_BYTES));
  site->live.server->put_bytes_max = MEDIUM_BYTES;
  ASSERT_OK(site_remove(site, host, "medium"));
  put_and_remove(site, host, "small", 1);
  assert_trash(site, host, "medium:lost small:1");
  g_assert_cmpuint(status_of(host).not_kept, ==, 1);
}

void trash_add(void) {
  harness_add("/etcd/trash/entries-outlive-their-host-and-expire",
              test_entries_outlive_their_host_and_expire);
  harness_add("/etcd/trash/partly-expired-removal-is-marked",
              test_partly_expired_removal_is_marked);
  harness_add("/etcd/trash/name-keeps-few-entries", test_name_keeps_few_entries);
  harness_add("/etcd/trash/every-hard-link-finds-its-file", test_every_hard_link_finds_its_file);
  harness_add("/etcd/trash/later-write-is-never-shown", test_later_write_is_never_shown);
  harness_add("/etcd/trash/new-directory-inherits-no-entries",
              test_new_directory_inherits_no_entries);
  harness_add("/etcd/trash/any-host-empties-it", test_any_host_empties_it);
  harness_add("/etcd/trash/oldest-large-files-go-first", test_oldest_large_files_go_first);
  harness_add("/etcd/trash/loss-lasts-like-an-entry", test_loss_lasts_like_an_entry);
  harness_add("/etcd/trash/losses-take-bounded-space", test_losses_take_bounded_space);
  harness_add("/etcd/trash/takes-a-share-of-etcd", test_takes_a_share_of_etcd);
  harness_add("/etcd/trash/half-full-etcd-keeps-nothing", test_half_full_etcd_keeps_nothing);
  harness_add("/etcd/trash/old-revisions-give-way-first", test_old_revisions_give_way_first);
  harness_add("/etcd/trash/early-compaction-follows-change", test_early_compaction_follows_change);
  harness_add("/etcd/trash/entry-never-fails-a-deletion", test_entry_never_fails_a_deletion);
}
