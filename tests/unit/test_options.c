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
  g_assert_cmpuint(options->engine.tombstone_grace_s, ==, 86400);
  g_assert_cmpuint(options->engine.scrub_period_s, ==, 86400);
  g_assert_false(options->engine.sync);
  g_autofree char *store = g_build_filename(g_get_user_data_dir(), "quorumfs", "default", NULL);
  g_assert_cmpstr(options->engine.store, ==, store);
}

static void test_replicas_follow_nodes(void) {
  static const guint expected[][2] = {{1, 1}, {2, 1}, {3, 2}, {4, 2},
                                      {5, 3}, {6, 3}, {7, 4}, {64, 32}};
  for (gsize i = 0; i < G_N_ELEMENTS(expected); i++) {
    g_autofree char *list = g_strdup_printf("nodes=%u", expected[i][0]);
    g_autoptr(QfsOptions) options = parse(list);
    g_assert_true(qfs_options_resolve_counts(options, NULL));
    g_assert_cmpuint(options->engine.replicas, ==, expected[i][1]);
  }
}

static void test_everything(void) {
  g_autoptr(QfsOptions) options =
      parse("store=/s,nodes=7,replicas=5,node2=/disk2/q,node7=/"
            "disk7,sync,timeout=100,tombstone_grace=0,scrub_period=60,cached_names=7,"
            "faults,engine=embedded");
  g_assert_true(qfs_options_resolve_counts(options, NULL));
  g_assert_cmpstr(options->engine.store, ==, "/s");
  g_assert_cmpuint(options->engine.nodes, ==, 7);
  g_assert_cmpuint(options->engine.replicas, ==, 5);
  g_assert_null(options->engine.node_dirs[0]);
  g_assert_cmpstr(options->engine.node_dirs[1], ==, "/disk2/q");
  g_assert_cmpstr(options->engine.node_dirs[6], ==, "/disk7");
  g_assert_true(options->engine.sync);
  g_assert_true(options->engine.faults);
  g_assert_cmpuint(options->engine.timeout_ms, ==, 100);
  g_assert_cmpuint(options->engine.tombstone_grace_s, ==, 0);
  g_assert_cmpuint(options->engine.scrub_period_s, ==, 60);
  g_assert_cmpuint(options->cached_names, ==, 7);
}

static void test_size(void) {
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
    g_assert_cmpuint(options->engine.size_max, ==, cases[i].bytes);
  }
  assert_refused("size=4194305T", "size=4194305T");
  assert_refused("size=G", "not a number of bytes");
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

static void test_metrics(void) {
  g_autoptr(QfsOptions) none = parse("nodes=3");
  g_assert_cmpuint(none->metrics_len, ==, 0);
  assert_listens("9400", "127.0.0.1", 9400);
  assert_listens("0", "127.0.0.1", 0);
  assert_listens("0.0.0.0:65535", "0.0.0.0", 65535);
  assert_listens("[::1]:9400", "::1", 9400);
}

static void test_last_wins(void) {
  g_autoptr(QfsOptions) options =
      parse("nodes=3,store=/a,sync,nodes=7,store=/b,async,node1=/x,node1=/y");
  g_assert_cmpuint(options->engine.nodes, ==, 7);
  g_assert_cmpstr(options->engine.store, ==, "/b");
  g_assert_cmpstr(options->engine.node_dirs[0], ==, "/y");
  g_assert_false(options->engine.sync);
  g_assert_true(qfs_options_add(options, "nodes=9", NULL));
  g_assert_cmpuint(options->engine.nodes, ==, 9);
}

static void test_escapes(void) {
  g_autoptr(QfsOptions) options = parse("store=/a\\,b\\\\c d,fsname=x\\,y");
  g_assert_cmpstr(options->engine.store, ==, "/a,b\\c d");
  g_assert_true(options->fsname_given);
  g_autofree char *fuse = qfs_options_fuse_string(options);
  g_assert_nonnull(strstr(fuse, "fsname=x\\,y"));
}

static void test_relative_paths(void) {
  g_autoptr(QfsOptions) options = parse("store=some/../dir,node1=n1");
  g_autofree char *store = g_canonicalize_filename("dir", NULL);
  g_autofree char *node = g_canonicalize_filename("n1", NULL);
  g_assert_cmpstr(options->engine.store, ==, store);
  g_assert_cmpstr(options->engine.node_dirs[0], ==, node);
  g_autoptr(QfsOptions) home = parse("store=~/kv");
  g_autofree char *in_home = g_build_filename(g_get_home_dir(), "kv", NULL);
  g_assert_cmpstr(home->engine.store, ==, in_home);
}

static void test_passed_on(void) {
  g_autoptr(QfsOptions) options =
      parse("store=/a\\,b,allow_other,ro,noexec,nosuid,nodev,noatime,default_permissions");
  g_autofree char *fuse = qfs_options_fuse_string(options);
  g_assert_true(options->allow_other);
  g_assert_cmpstr(fuse, ==, "fsname=/a\\,b,allow_other,ro,noexec,nosuid,nodev,noatime");
}

static void test_ignored(void) {
  g_autoptr(QfsOptions) options = parse(
      "defaults,auto,noauto,_netdev,nofail,user,nouser,users,x-systemd.automount,X-mount.mkdir,"
      "comment=hello,relatime,subtype=other,,");
  g_assert_cmpuint(options->fuse->len, ==, 0);
}

static void test_refused(void) {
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
      {"store=", "directory"},
      {"node1=", "directory"},
      {"node1", "needs a value"},
      {"replicas=0", "replicas=0"},
      {"nodes=3,replicas=4", "only 3 nodes"},
      {"replicas=6", "only 5 nodes"},
      {"nodes=3,node4=/x", "only 3 nodes"},
      {"node0=/x", "unknown"},
      {"node65=/x", "unknown"},
      {"node01=/x", "unknown"},
      {"node1=/x,node3=/y/../x", "same directory"},
      {"timeout=99", "timeout=99"},
      {"timeout=600001", "timeout"},
      {"timeout=1s", "1s"},
      {"tombstone_grace=-1", "-1"},
      {"scrub_period=often", "often"},
      {"engine=etcd", "needs the members"},
      {"engine=zookeeper", "zookeeper"},
      {"wibble", "'wibble'"},
      {"wibble=1", "'wibble="},
      {"ephemeral,store=/x", "exclude"},
      {"ephemeral,node1=/x", "exclude"},
      {"remount", "remount"},
      {"max_write=4096", "max_write"},
      {"sync=1", "sync="},
      {"Nodes=3", "Nodes"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(cases); i++)
    assert_refused(cases[i][0], cases[i][1]);
}

static void test_existing_store(void) {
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

static void test_etcd_defaults(void) {
  g_autoptr(QfsOptions) options = parse(ETCD);
  const QfsEtcdConfig *etcd = &options->engine.etcd;
  const char *const endpoints[] = {"https://a:2379", "https://[::1]:2379", NULL};
  g_assert_true(qfs_options_resolve_counts(options, NULL));
  g_assert_cmpstrv(etcd->endpoints, endpoints);
  g_assert_cmpstr(etcd->prefix, ==, "/quorumfs");
  g_assert_true(etcd->lease_s == 10 && etcd->garbage_delay_s == 60 && etcd->compact_s == 300);
  g_assert_true(options->engine.store == NULL && options->engine.nodes == 0);
  g_assert_cmpuint(options->engine.timeout_ms, ==, 5000);
  g_assert_true(qfs_options_has_fuse(options, "noatime"));
}

static void test_etcd_remembered(void) {
  g_autoptr(QfsOptions) given =
      parse(ETCD "prefix=/kv/,cacert=/a,cert=/b,key=c,user=d,password_file=/e,chunks=s3+https://f/"
                 "g/h,chunks_region=i,chunks_cacert=/j,chunks_key_file=/"
                 "k,read_leases,stale_reads=1,lease=2,garbage_delay=3,compact=4,relatime");
  g_autofree char *list = qfs_options_others(given), *key = g_canonicalize_filename("c", NULL);
  g_autoptr(QfsOptions) options = parse(list);
  const QfsEtcdConfig *etcd = &options->engine.etcd;
  g_autofree char *all = g_strdup_printf(
      "%s %s %s %s %s %s %s %s %s %d %u %u %u %u", etcd->prefix, etcd->cacert, etcd->cert,
      etcd->user, etcd->password_file, etcd->chunks, etcd->chunks_region, etcd->chunks_cacert,
      etcd->chunks_key_file, etcd->read_leases, etcd->stale_reads_ms, etcd->lease_s,
      etcd->garbage_delay_s, etcd->compact_s);
  g_assert_cmpstr(all, ==, "/kv /a /b d /e s3+https://f/g/h i /j /k 1 1 2 3 4");
  g_assert_cmpstr(etcd->key, ==, key);
  g_assert_null(strstr(list, "key=c"));
  g_assert_false(qfs_options_has_fuse(options, "noatime"));
}

static void test_etcd_refused(void) {
  static const char *const cases[][2] = {
      {"endpoints=http://a", "needs engine=etcd"},
      {"read_leases", "needs engine=etcd"},
      {"nodes=3," ETCD, "option nodes is for the embedded engine"},
      {ETCD "faults", "does not apply"},
      {ETCD "endpoints=a:2379", "expected URLs"},
      {ETCD "endpoints=http://a+", "expected URLs"},
      {ETCD "endpoints=http://a,http://b", "joined by '+'"},
      {ETCD "endpoints=http://a+https://b", "or none"},
      {ETCD "endpoints=http://a,cacert=/c", "https://"},
      {ETCD "cert=/c", "need each other"},
      {ETCD "password_file=/p", "needs user="},
      {ETCD "chunks_region=r", "need chunks="},
      {ETCD "chunks=s3+https://host", "BUCKET"},
      {ETCD "prefix=/", "a path"},
      {ETCD "lease=1", "from 2"},
      {ETCD "garbage_delay=2", "from 3"},
      {ETCD "lease", "needs a value"},
      {ETCD "read_leases=1", "takes no value"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(cases); i++)
    assert_refused(cases[i][0], cases[i][1]);
}

static void test_secrets(void) {
  static const char *const lists[] = {"password=hunter2",
                                      "user=me:hunter2",
                                      "endpoints=https://me:hunter2@a",
                                      "endpoints=https://me:hunter2,x@a",
                                      "endpoints=https://a,https://me:hunter2@b",
                                      "chunks=s3+https://me:hunter2@a/b",
                                      "chunks=s3+https://a/b?key=hunter2",
                                      "chunks_key_file=me:hunter2",
                                      "secret_key=hunter2",
                                      "key=-----BEGIN hunter2"};
  for (gsize i = 0; i < G_N_ELEMENTS(lists); i++) {
    g_autoptr(QfsOptions) options = qfs_options_new();
    g_autoptr(GError) error = NULL;
    g_assert_false(qfs_options_add(options, lists[i], &error));
    g_assert_null(strstr(error->message, "hunter2"));
  }
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/fs/options/defaults", test_defaults);
  g_test_add_func("/fs/options/default-replica-count-depends-on-node-count",
                  test_replicas_follow_nodes);
  g_test_add_func("/fs/options/every-option-is-parsed", test_everything);
  g_test_add_func("/fs/options/sizes-have-units", test_size);
  g_test_add_func("/fs/options/metrics-address-is-parsed", test_metrics);
  g_test_add_func("/fs/options/last-occurrence-wins", test_last_wins);
  g_test_add_func("/fs/options/commas-and-backslashes-can-be-escaped", test_escapes);
  g_test_add_func("/fs/options/relative-paths-become-absolute", test_relative_paths);
  g_test_add_func("/fs/options/libfuse-options-are-passed-on", test_passed_on);
  g_test_add_func("/fs/options/fstab-options-are-ignored", test_ignored);
  g_test_add_func("/fs/options/invalid-options-get-a-one-line-error", test_refused);
  g_test_add_func("/fs/options/existing-store-provides-the-defaults", test_existing_store);
  g_test_add_func("/fs/options/etcd-has-its-own-defaults", test_etcd_defaults);
  g_test_add_func("/fs/options/etcd-options-are-parsed-and-stored", test_etcd_remembered);
  g_test_add_func("/fs/options/invalid-etcd-options-are-refused", test_etcd_refused);
  g_test_add_func("/fs/options/secrets-are-refused-and-not-echoed", test_secrets);
  return g_test_run();
}
