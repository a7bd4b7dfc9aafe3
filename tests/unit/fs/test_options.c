/* Tests that every mount option is parsed, and that every invalid one is refused with a one-line
 * message. */
#include "fs/daemon/options.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>

static QfsOptions *parse(const char *list) {
  QfsOptions *options = qfs_options_new();
  g_autoptr(GError) error = NULL;
  g_assert_true(qfs_options_add(options, list, &error));
  g_assert_no_error(error);
  g_assert_true(qfs_options_finish(options, &error));
  g_assert_no_error(error);
  return options;
}

/* Asserts that the option list is refused with a one-line message that contains `part`. */
static void assert_refused(const char *list, const char *part) {
  g_autoptr(QfsOptions) options = qfs_options_new();
  g_autoptr(GError) error = NULL;
  gboolean ok = qfs_options_add(options, list, &error) && qfs_options_finish(options, &error) &&
                qfs_options_resolve_counts(options, &error);
  if (ok)
    g_test_message("'%s' was accepted", list);
  g_assert_false(ok);
  g_assert_error(error, QFS_OPTIONS_ERROR, 0);
  g_assert_null(strchr(error->message, '\n'));
  if (strstr(error->message, part) == NULL)
    g_test_message("'%s' lacks '%s'", error->message, part);
  g_assert_nonnull(strstr(error->message, part));
}

static void test_defaults(void) {
  g_autoptr(QfsOptions) options = parse("");
  g_assert_true(qfs_options_resolve_counts(options, NULL));
  g_assert_cmpuint(options->engine.nodes, ==, 5);
  g_assert_cmpuint(options->engine.replicas, ==, 3);
  g_assert_cmpuint(options->engine.timeout_ms, ==, 2000);
  g_assert_cmpuint(qfs_settings_get(&options->settings, QFS_SETTING_TOMBSTONE_GRACE), ==, 86400);
  g_assert_cmpuint(qfs_settings_get(&options->settings, QFS_SETTING_SCRUB_INTERVAL), ==, 86400);
  g_assert_false(qfs_settings_get(&options->settings, QFS_SETTING_SYNC));
  g_autofree char *store = g_build_filename(g_get_user_data_dir(), "quorumfs", "default", NULL);
  g_assert_cmpstr(options->engine.store, ==, store);
}

static void test_replicas_follow_nodes(void) {
  static const guint expected[][2] = {{1, 1}, {2, 2}, {3, 2}, {4, 2},
                                      {5, 3}, {6, 3}, {7, 4}, {64, 32}};
  for (gsize i = 0; i < G_N_ELEMENTS(expected); i++) {
    g_autofree char *list = g_strdup_printf("nodes=%u", expected[i][0]);
    g_autoptr(QfsOptions) options = parse(list);
    g_assert_true(qfs_options_resolve_counts(options, NULL));
    g_assert_cmpuint(options->engine.replicas, ==, expected[i][1]);
  }
}

static void test_every_option_is_parsed(void) {
  g_autoptr(QfsOptions) options =
      parse("store=/s,nodes=7,replicas=5,node2=/disk2/q,node7=/"
            "disk7,sync,timeout=100ms,tombstone_grace=0,scrub_interval=60s,inode_cache=7,"
            "faults,engine=embedded");
  g_assert_true(qfs_options_resolve_counts(options, NULL));
  g_assert_cmpstr(options->engine.store, ==, "/s");
  g_assert_cmpuint(options->engine.nodes, ==, 7);
  g_assert_cmpuint(options->engine.replicas, ==, 5);
  g_assert_null(options->engine.node_dirs[0]);
  g_assert_cmpstr(options->engine.node_dirs[1], ==, "/disk2/q");
  g_assert_cmpstr(options->engine.node_dirs[6], ==, "/disk7");
  g_assert_true(qfs_settings_get(&options->settings, QFS_SETTING_SYNC));
  g_assert_true(options->engine.faults);
  g_assert_cmpuint(options->engine.timeout_ms, ==, 100);
  g_assert_cmpuint(qfs_settings_get(&options->settings, QFS_SETTING_TOMBSTONE_GRACE), ==, 0);
  g_assert_cmpuint(qfs_settings_get(&options->settings, QFS_SETTING_SCRUB_INTERVAL), ==, 60);
  g_assert_cmpuint(options->cached_names, ==, 7);
}

static void test_sizes_have_units(void) {
  static const struct {
    const char *value;
    guint64 bytes;
  } cases[] = {{"0", 0},
               {"5000", 5000},
               {"3K", 3 << 10},
               {"7m", 7 << 20},
               {"10G", G_GUINT64_CONSTANT(10) << 30},
               {"2T", G_GUINT64_CONSTANT(2) << 40},
               {"4194304T", G_GUINT64_CONSTANT(1) << 62}};
  for (gsize i = 0; i < G_N_ELEMENTS(cases); i++) {
    g_autofree char *list = g_strconcat("size=", cases[i].value, NULL);
    g_autoptr(QfsOptions) options = parse(list);
    g_assert_cmpuint(qfs_settings_get(&options->settings, QFS_SETTING_SIZE), ==, cases[i].bytes);
  }
  assert_refused("size=4194305T", "size=4194305T");
  assert_refused("size=G", "expected a size");
  assert_refused("size", "needs a value");
}

static void assert_listens(const char *value, const char *host, guint port) {
  g_autofree char *list = g_strconcat("metrics=", value, NULL), *found = NULL;
  g_autoptr(QfsOptions) options = parse(list);
  char text[64];
  guint16 found_port;
  if (options->metrics.ss_family == AF_INET6) {
    const struct sockaddr_in6 *address = (const struct sockaddr_in6 *)&options->metrics;
    inet_ntop(AF_INET6, &address->sin6_addr, text, sizeof text);
    found_port = g_ntohs(address->sin6_port);
  } else {
    const struct sockaddr_in *address = (const struct sockaddr_in *)&options->metrics;
    inet_ntop(AF_INET, &address->sin_addr, text, sizeof text);
    found_port = g_ntohs(address->sin_port);
  }
  g_assert_cmpstr(text, ==, host);
  g_assert_cmpuint(found_port, ==, port);
}

static void test_metrics_address_is_parsed(void) {
  g_autoptr(QfsOptions) none = parse("nodes=3");
  g_assert_cmpuint(none->metrics_len, ==, 0);
  assert_listens("9400", "127.0.0.1", 9400);
  assert_listens("0", "127.0.0.1", 0);
  assert_listens("0.0.0.0:65535", "0.0.0.0", 65535);
  assert_listens("[::1]:9400", "::1", 9400);
}

static void test_last_occurrence_wins(void) {
  g_autoptr(QfsOptions) options =
      parse("nodes=3,store=/a,sync,nodes=7,store=/b,async,node1=/x,node1=/y");
  g_assert_cmpuint(options->engine.nodes, ==, 7);
  g_assert_cmpstr(options->engine.store, ==, "/b");
  g_assert_cmpstr(options->engine.node_dirs[0], ==, "/y");
  g_assert_false(qfs_settings_get(&options->settings, QFS_SETTING_SYNC));
  g_assert_true(qfs_options_add(options, "nodes=9", NULL));
  g_assert_cmpuint(options->engine.nodes, ==, 9);
}

static void test_commas_and_backslashes_can_be_escaped(void) {
  g_autoptr(QfsOptions) options = parse("store=/a\\,b\\\\c d,fsname=x\\,y");
  g_assert_cmpstr(options->engine.store, ==, "/a,b\\c d");
  g_assert_true(options->fsname_given);
  g_autofree char *fuse = qfs_options_fuse_string(options, 255);
  g_assert_nonnull(strstr(fuse, "fsname=x\\,y"));
}

static void test_relative_paths_become_absolute(void) {
  g_autoptr(QfsOptions) options = parse("store=some/../dir,node1=n1");
  g_autofree char *store = g_canonicalize_filename("dir", NULL);
  g_autofree char *node = g_canonicalize_filename("n1", NULL);
  g_assert_cmpstr(options->engine.store, ==, store);
  g_assert_cmpstr(options->engine.node_dirs[0], ==, node);
  g_autoptr(QfsOptions) home = parse("store=~/kv");
  g_autofree char *in_home = g_build_filename(g_get_home_dir(), "kv", NULL);
  g_assert_cmpstr(home->engine.store, ==, in_home);
}

static void test_libfuse_options_are_passed_on(void) {
  g_autoptr(QfsOptions) options =
      parse("store=/a\\,b,allow_other,ro,noexec,nosuid,nodev,noatime,default_permissions");
  g_autofree char *fuse = qfs_options_fuse_string(options, 255);
  g_assert_true(options->allow_other);
  g_assert_cmpstr(fuse, ==, "fsname=/a\\,b,allow_other,ro,noexec,nosuid,nodev,noatime");
  for (int length = 255; length <= 256; length++) {
    g_autofree char *list = g_strdup_printf("store=/a/%0*d", length - 3, 0);
    g_autoptr(QfsOptions) with_long_path = parse(list);
    g_autofree char *name = qfs_options_fuse_string(with_long_path, 255);
    g_assert_cmpstr(name + strlen("fsname="), ==,
                    length == 255 ? list + strlen("store=") : "quorumfs");
  }
}

static void test_last_atime_option_wins(void) {
  g_autoptr(QfsOptions) on = parse("noatime,nodiratime,atime,diratime");
  g_autofree char *saved = qfs_options_others(on);
  g_assert_false(qfs_options_has_fuse(on, "noatime"));
  g_assert_false(on->nodiratime);
  g_assert_cmpstr(saved, ==, "relatime");
  g_autoptr(QfsOptions) off = parse("atime,diratime,noatime,nodiratime");
  g_assert_true(qfs_options_has_fuse(off, "noatime"));
  g_assert_true(off->nodiratime);
  g_assert_false(off->wants_atime);
}

static void test_fstab_options_are_ignored(void) {
  g_autoptr(QfsOptions) options = parse(
      "defaults,auto,noauto,_netdev,nofail,user,nouser,users,x-systemd.automount,X-mount.mkdir,"
      "comment=hello,relatime,subtype=other,,");
  g_assert_cmpuint(options->fuse->len, ==, 0);
}

static void test_invalid_options_get_a_one_line_error(void) {
  static const char *const cases[][2] = {
      {"nodes=0", "nodes=0"},
      {"nodes=65", "nodes=65"},
      {"nodes=", "nodes="},
      {"nodes=five", "five"},
      {"nodes=-1", "-1"},
      {"nodes=+5", "+5"},
      {"nodes= 5", "nodes"},
      {"nodes=5x", "5x"},
      {"nodes=99999999999999999999", "nodes"},
      {"nodes", "needs a value"},
      {"store", "needs a value"},
      {"store=", "needs a value: store=DIR"},
      {"node1=", "needs a value: node1=DIR"},
      {"node1", "needs a value"},
      {"replicas=0", "replicas=0"},
      {"nodes=3,replicas=4", "only 3 nodes"},
      {"replicas=6", "only 5 nodes"},
      {"nodes=3,node4=/x", "only 3 nodes"},
      {"node0=/x", "unknown"},
      {"node65=/x", "unknown"},
      {"node01=/x", "unknown"},
      {"node1=/x,node3=/y/../x", "same directory"},
      {"timeout=99ms", "timeout=99ms"},
      {"timeout=600001ms", "timeout"},
      {"timeout=11m", "timeout=11m: expected a duration from 100ms to 10m"},
      {"tombstone_grace=-1", "-1"},
      {"scrub_interval=often", "often"},
      {"engine=etcd", "requires the URLs of the etcd members"},
      {"engine=zookeeper", "zookeeper"},
      {"wibble", "'wibble'"},
      {"wibble=1", "unknown option 'wibble'; see"},
      {"histroy=7d", "unknown option 'histroy'; did you mean 'history'?"},
      {"allow_others", "did you mean 'allow_other'?"},
      {"nodes1=/disk", "did you mean 'node1'?"},
      {"readonly", "did you mean 'ro'?"},
      {"replica=3", "did you mean 'replicas'?"},
      {"history=1500ms", "in whole seconds"},
      {"nosync=1", "takes no value"},
      {"nohistory", "unknown"},
      {"ro=1", "takes no value"},
      {"fsname", "needs a value"},
      {"ephemeral,store=/x", "cannot be used together"},
      {"ephemeral,node1=/x", "cannot be used together"},
      {"remount", "remount"},
      {"max_write=4096", "max_write"},
      {"sync=2", "sync=2: expected 'on' or 'off'"},
      {"Nodes=3", "Nodes"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(cases); i++)
    assert_refused(cases[i][0], cases[i][1]);
}

static void test_existing_store_provides_the_defaults(void) {
  g_autoptr(GError) error = NULL;
  g_autoptr(QfsOptions) options = parse("store=/s");
  qfs_options_adopt_store(options, 7, 3);
  g_assert_true(qfs_options_resolve_counts(options, &error));
  g_assert_cmpuint(options->engine.nodes, ==, 7);
  g_assert_cmpuint(options->engine.replicas, ==, 3);
  g_autoptr(QfsOptions) same = parse("store=/s,nodes=7");
  qfs_options_adopt_store(same, 7, 3);
  g_assert_cmpuint(same->engine.replicas, ==, 3);
  /* An explicit node count overrides that of the existing store. */
  g_autoptr(QfsOptions) other = parse("store=/s,nodes=5");
  qfs_options_adopt_store(other, 7, 3);
  g_assert_cmpuint(other->engine.nodes, ==, 5);
  g_assert_cmpuint(other->engine.replicas, ==, 3);
  g_autoptr(QfsOptions) fewer = parse("store=/s,nodes=2");
  qfs_options_adopt_store(fewer, 7, 3);
  g_assert_false(qfs_options_resolve_counts(fewer, &error));
  g_assert_error(error, QFS_OPTIONS_ERROR, 0);
  g_clear_error(&error);
}

#define ETCD "engine=etcd,endpoints=https://a:2379+https://[::1]:2379/,"

static void test_etcd_has_its_own_defaults(void) {
  g_autoptr(QfsOptions) options = parse(ETCD);
  const QfsEtcdConfig *etcd = &options->engine.etcd;
  const char *const endpoints[] = {"https://a:2379", "https://[::1]:2379", NULL};
  g_assert_true(qfs_options_resolve_counts(options, NULL));
  g_assert_cmpstrv(etcd->endpoints, endpoints);
  g_assert_cmpstr(etcd->prefix, ==, "/quorumfs");
  g_assert_true(etcd->lease_s == 10 &&
                (guint)qfs_settings_get(&options->engine.settings, QFS_SETTING_GC_DELAY) == 60 &&
                (guint)qfs_settings_get(&options->engine.settings, QFS_SETTING_COMPACT) == 300);
  g_assert_true(options->engine.store == NULL && options->engine.nodes == 0);
  g_assert_cmpuint(options->engine.timeout_ms, ==, 5000);
  g_assert_true(qfs_options_has_fuse(options, "noatime"));
}

static void test_etcd_options_are_parsed_and_stored(void) {
  g_autoptr(QfsOptions) given = parse(
      ETCD "prefix=/kv/,cacert=/a,cert=/b,key=c,login=d,user=x,password_file=/e,s3=s3+https://f/"
           "g/h,s3_region=i,s3_cacert=/j,s3_key_file=/"
           "k,read_leases,ro,stale_reads=1ms,lease=2s,gc_delay=3s,compact=4s,relatime,"
           "etcd_quota=8G");
  g_autofree char *list = qfs_options_others(given), *key = g_canonicalize_filename("c", NULL);
  g_autoptr(QfsOptions) options = parse(list);
  const QfsEtcdConfig *etcd = &options->engine.etcd;
  g_autofree char *all = g_strdup_printf(
      "%s %s %s %s %s %s %s %s %s %d %u %u %u %u", etcd->prefix, etcd->cacert, etcd->cert,
      etcd->user, etcd->password_file, etcd->s3_url, etcd->s3_region, etcd->s3_cacert,
      etcd->s3_key_file, etcd->read_leases, etcd->stale_reads_ms, etcd->lease_s,
      (guint)qfs_settings_get(&options->engine.settings, QFS_SETTING_GC_DELAY),
      (guint)qfs_settings_get(&options->engine.settings, QFS_SETTING_COMPACT));
  g_assert_cmpstr(all, ==, "/kv /a /b d /e s3+https://f/g/h i /j /k 1 1 2 3 4");
  g_assert_cmpstr(etcd->key, ==, key);
  g_assert_cmpuint(qfs_settings_get(&options->engine.settings, QFS_SETTING_ETCD_QUOTA), ==,
                   G_GUINT64_CONSTANT(8) << 30);
  g_assert_null(strstr(list, "key=c"));
  g_assert_false(qfs_options_has_fuse(options, "noatime"));
}

static void test_invalid_etcd_options_are_refused(void) {
  static const char *const cases[][2] = {
      {"endpoints=http://a", "requires engine=etcd"},
      {"read_leases", "requires engine=etcd"},
      {"nodes=3," ETCD, "option nodes does not apply to engine=etcd"},
      {ETCD "size=1G", "option size does not apply"},
      {ETCD "snapshot_interval=1s", "option snapshot_interval does not apply"},
      {"gc_delay=1h", "option gc_delay requires engine=etcd"},
      {ETCD "faults", "does not apply"},
      {ETCD "stale_reads=1s", "use read_leases"},
      {ETCD "ro,stale_reads=1s,rw", "requires ro"},
      {ETCD "allow_suid", "not safe"},
      {"suid," ETCD, "not safe"},
      {ETCD "endpoints=a:2379", "expected URLs"},
      {ETCD "endpoints=http://a+", "expected URLs"},
      {ETCD "endpoints=http://a,http://b", "joined by '+'"},
      {ETCD "endpoints=http://a+https://b", "cannot mix"},
      {ETCD "endpoints=http://a,cacert=/c", "https://"},
      {ETCD "cert=/c", "must be given together"},
      {ETCD "password_file=/p", "requires login="},
      {ETCD "s3_region=r", "require s3="},
      {ETCD "s3=s3+https://host", "BUCKET"},
      {ETCD "prefix=/", "a path"},
      {ETCD "lease=1s", "from 2"},
      {ETCD "gc_delay=2s", "from 3"},
      {ETCD "lease", "needs a value"},
      {ETCD "uid=1000", "use chown and chmod"},
      {ETCD "read_leases=1", "takes no value"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(cases); i++)
    assert_refused(cases[i][0], cases[i][1]);
}

static void test_secrets_are_refused_and_not_echoed(void) {
  static const char *const lists[] = {
      "password=hunter2",
      "login=me:hunter2",
      "endpoints=https://me:hunter2@a",
      "endpoints=https://me:hunter2,x@a",
      "endpoints=https://a,https://me:hunter2@b",
      "s3=s3+https://me:hunter2@a/b",
      "s3=s3+https://a/b?key=hunter2",
      "s3_key_file=me:hunter2",
      "encryption_key_file=hunter2hunter2hunter2hunter2hunter2hunter2A=",
      "secret_key=hunter2",
      "key=-----BEGIN hunter2"};
  for (gsize i = 0; i < G_N_ELEMENTS(lists); i++) {
    g_autoptr(QfsOptions) options = qfs_options_new();
    g_autoptr(GError) error = NULL;
    g_assert_false(qfs_options_add(options, lists[i], &error));
    g_assert_null(strstr(error->message, "hunter2"));
  }
}

static void assert_settings(const QfsSettings *settings, const char *expected) {
  g_autofree char *list = qfs_settings_to_list(settings);
  g_assert_cmpstr(list, ==, expected);
}

static void test_only_given_settings_are_set(void) {
  static const char *const cases[][2] = {
      {"nodes=3,timeout=1s", ""},
      {"sync,size=1.5G,history=30d", "sync=on,size=1.5G,history=30d"},
      {"sync,sync=off", "sync=off"},
      {"nosync", "sync=off"},
      {"history=3600s,snapshot_interval=3600ms", "history=1h,snapshot_interval=3600ms"},
      {"ro,history=0,history_size=1M,size=1M,scrub_interval=0", "scrub_interval=0"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(cases); i++) {
    g_autoptr(QfsOptions) options = parse(cases[i][0]);
    assert_settings(&options->settings, cases[i][1]);
  }
}

static void test_repeated_settings(void) {
  g_autoptr(QfsOptions) embedded = parse("sync,timeout=1s,tombstone_grace=60s,user=me");
  g_autoptr(QfsOptions) etcd = parse("engine=etcd,endpoints=http://a,sync,tombstone_grace=60s");
  g_autofree char *of_embedded = qfs_options_others(embedded), *of_etcd = qfs_options_others(etcd);
  g_assert_cmpstr(of_embedded, ==, "timeout=1s");
  g_assert_cmpstr(of_etcd, ==, "engine=etcd,endpoints=http://a,sync=on,tombstone_grace=1m");
  assert_settings(&etcd->engine.settings, "sync=on,tombstone_grace=1m");
}

static void test_assignments_are_all_or_nothing(void) {
  static const char *const invalid[] = {"size=1G history=x", "size=1G sync",
                                        "size=1G nodes=3",   "size=1G wibble=1",
                                        "size=1G nosync=1",  "size=1G history=7"};
  QfsSettings settings = {0};
  g_assert_true(qfs_options_parse_settings(&settings, "sync=on,size=2G history=1w\n", NULL));
  for (gsize i = 0; i < G_N_ELEMENTS(invalid); i++)
    g_assert_false(qfs_options_parse_settings(&settings, invalid[i], NULL));
  assert_settings(&settings, "sync=on,size=2G,history=7d");
}

static void test_help_fits_in_80_columns(void) {
  g_autofree char *help = qfs_options_help();
  g_auto(GStrv) lines = g_strsplit(help, "\n", -1);
  for (char **line = lines; *line != NULL; line++)
    g_assert_cmpuint(strlen(*line), <=, 80);
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/options/defaults", test_defaults);
  g_test_add_func("/fs/options/default-replica-count-depends-on-node-count",
                  test_replicas_follow_nodes);
  g_test_add_func("/fs/options/every-option-is-parsed", test_every_option_is_parsed);
  g_test_add_func("/fs/options/sizes-have-units", test_sizes_have_units);
  g_test_add_func("/fs/options/metrics-address-is-parsed", test_metrics_address_is_parsed);
  g_test_add_func("/fs/options/last-occurrence-wins", test_last_occurrence_wins);
  g_test_add_func("/fs/options/commas-and-backslashes-can-be-escaped",
                  test_commas_and_backslashes_can_be_escaped);
  g_test_add_func("/fs/options/relative-paths-become-absolute",
                  test_relative_paths_become_absolute);
  g_test_add_func("/fs/options/libfuse-options-are-passed-on", test_libfuse_options_are_passed_on);
  g_test_add_func("/fs/options/last-atime-option-wins", test_last_atime_option_wins);
  g_test_add_func("/fs/options/fstab-options-are-ignored", test_fstab_options_are_ignored);
  g_test_add_func("/fs/options/invalid-options-get-a-one-line-error",
                  test_invalid_options_get_a_one_line_error);
  g_test_add_func("/fs/options/existing-store-provides-the-defaults",
                  test_existing_store_provides_the_defaults);
  g_test_add_func("/fs/options/etcd-has-its-own-defaults", test_etcd_has_its_own_defaults);
  g_test_add_func("/fs/options/etcd-options-are-parsed-and-stored",
                  test_etcd_options_are_parsed_and_stored);
  g_test_add_func("/fs/options/invalid-etcd-options-are-refused",
                  test_invalid_etcd_options_are_refused);
  g_test_add_func("/fs/options/secrets-are-refused-and-not-echoed",
                  test_secrets_are_refused_and_not_echoed);
  g_test_add_func("/fs/options/only-given-settings-are-set", test_only_given_settings_are_set);
  g_test_add_func("/fs/options/a-remount-repeats-settings-only-for-etcd", test_repeated_settings);
  g_test_add_func("/fs/options/assignments-are-all-or-nothing",
                  test_assignments_are_all_or_nothing);
  g_test_add_func("/fs/options/help-fits-in-80-columns", test_help_fits_in_80_columns);
  return g_test_run();
}
