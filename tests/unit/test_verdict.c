/* Tests the verdict at the top of `quorumfs status`. It must describe the store's health
 * correctly and suggest the least destructive remedy that works. */
#include "fs/control/status/disks.h"
#include "fs/control/status/verdict.h"

#include <string.h>

/* Returns the status of a healthy store with five nodes and three replicas. */
static QfsEngineStatus *healthy(void) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  status->nodes = status->nodes_in_force = status->wanted_nodes = 5;
  status->replicas = status->wanted_replicas = 3;
  status->placed = 0x1f;
  status->write_quorum = 2;
  status->quorum = TRUE;
  for (guint i = 0; i < 5; i++) {
    status->node[i].state = QFS_NODE_STATE_UP;
    status->node[i].dir = g_strdup_printf("/disk%u/qfs", i + 1);
  }
  return status;
}

/* Asserts the verdict for `status`, and frees `status`. The expected `remedies` are joined by
 * '|', with "quorumfs" in place of this program's path. They are not checked if NULL. */
static void assert_verdict(QfsEngineStatus *status, ControlHealth health, const char *summary,
                           const char *remedies) {
  g_autoptr(ControlVerdict) verdict = control_verdict_new(status, "/mnt/my kv");
  qfs_engine_status_free(status);
  g_autofree char *joined = g_strjoinv("|", verdict->remedies);
  g_autoptr(GRegex) program = g_regex_new("/\\S*/test_verdict", 0, 0, NULL);
  g_autofree char *said = g_regex_replace_literal(program, joined, -1, 0, "quorumfs", 0, NULL);
  g_assert_cmpint(verdict->health, ==, health);
  g_assert_cmpstr(verdict->summary, ==, summary);
  if (remedies != NULL)
    g_assert_cmpstr(said, ==, remedies);
}

static void test_healthy(void) {
  assert_verdict(healthy(), CONTROL_HEALTHY, "all 5 nodes are up; any 2 may fail", "");
  QfsEngineStatus *one = healthy();
  one->nodes = one->nodes_in_force = one->wanted_nodes = one->replicas = one->wanted_replicas =
      one->placed = 1;
  assert_verdict(one, CONTROL_HEALTHY, "the only node is up; no node may fail", "");
}

/* Asserts the description of a disk layout. `disks` has one digit per node, which identifies
 * that node's disk. */
static void assert_disks(const char *disks, guint replicas, const char *expected) {
  QfsEngineStatus *status = healthy();
  status->nodes = status->nodes_in_force = (guint)strlen(disks);
  status->placed = ((QfsNodeSet)1 << status->nodes) - 1;
  status->replicas = replicas;
  for (guint i = 0; i < status->nodes; i++) {
    status->node[i].state = QFS_NODE_STATE_UP;
    status->node[i].replica.disk = (guint64)disks[i];
    status->node[i].replica.disk_total = 1 << 30;
  }
  g_autofree char *said = qfs_disks_describe(status);
  qfs_engine_status_free(status);
  g_assert_cmpstr(said, ==, expected);
}

static void test_disks(void) {
  assert_disks("11111", 3, "all nodes are on one, which must not fail");
  assert_disks("12345", 3, "one for each node; any 2 of 5 may fail");
  assert_disks("123", 2, "one for each node; any 1 of 3 may fail");
  assert_disks("12344", 3, "nodes 4 and 5 share one; any 1 of 4 may fail");
  assert_disks("12121", 3, "nodes 1, 3 and 5 share one, nodes 2 and 4 share one; none may fail");
  assert_disks("12341156", 3, "nodes 1, 5 and 6 share one; none may fail");
  assert_disks("1122334", 4,
               "nodes 1 and 2 share one, nodes 3 and 4 share one, nodes 5 and 6 share one; any 1 "
               "of 4 may fail");
}

static void test_lost_files(void) {
  QfsEngineStatus *status = healthy();
  status->lost_files = 1;
  status->lost_names = g_strsplit("a b", "|", -1);
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; no good copy is left of data in 1 file",
                 "restore from a backup, or delete: 'a b'");
  status = healthy();
  status->lost_files = 5;
  status->lost_names = g_strsplit("a|b/c|d", "|", -1);
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; no good copy is left of data in 5 files",
                 "restore from a backup, or delete: a, b/c, d and 2 more, the lost_names of: "
                 "quorumfs status --json '/mnt/my kv'");
}

/* Returns a healthy status in which `disks` has one digit per node for that node's disk. Nodes
 * can end up sharing the system disk if their directories are recreated after their own disks
 * fail. */
static QfsEngineStatus *on_disks(const char *disks, const char *store_dir) {
  QfsEngineStatus *status = healthy();
  status->store_dir = g_strdup(store_dir);
  for (guint i = 0; i < 5; i++) {
    status->node[i].replica.disk = (guint64)disks[i];
    status->node[i].replica.disk_total = 1 << 30;
  }
  return status;
}

static void test_shared_disk(void) {
  assert_verdict(on_disks("11134", "/srv/kv"), CONTROL_DEGRADED,
                 "all 5 nodes are up; nodes 1, 2 and 3 share a disk, which must not fail",
                 "give node 3 a disk of its own: unmount, and mount with -o node3=DIR, where DIR "
                 "is on that disk");
  assert_verdict(on_disks("11334", "/srv/kv"), CONTROL_HEALTHY,
                 "all 5 nodes are up; any 2 may fail", "");
  QfsEngineStatus *status = on_disks("11111", "/srv/kv");
  /* In the default layout, all nodes are in the store's directory, and sharing one disk is
   * expected. */
  for (guint i = 0; i < 5; i++) {
    g_free(status->node[i].dir);
    status->node[i].dir = g_strdup_printf("/srv/kv/node-%u", i + 1);
  }
  assert_verdict(status, CONTROL_HEALTHY, "all 5 nodes are up; any 2 may fail", "");
}

/* The verdict keeps warning about possible data loss after three evicted nodes have been
 * rebuilt. */
static void test_given_up(void) {
  QfsEngineStatus *status = healthy();
  status->evicted_nodes = 0x7;
  status->evicted_ms = G_GINT64_CONSTANT(1766491200000); /* 2025-12-23 at noon UTC. */
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; files may be missing or old since "
                 "2025-12-23, when nodes 1, 2 and 3 were given up",
                 "restore what is missing from a backup; then this ends the message: echo seen > "
                 "'/mnt/my kv'/.quorumfs/status");
}

static void test_down(void) {
  QfsEngineStatus *status = healthy();
  status->node[1].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_DEGRADED, "node 2 is down; one more may fail",
                 "quorumfs nodes '/mnt/my kv' 2 up");
  status = healthy();
  status->node[1].state = QFS_NODE_STATE_DOWN;
  status->node[3].state = QFS_NODE_STATE_CRASHED;
  assert_verdict(status, CONTROL_DEGRADED, "nodes 2 and 4 are down; no other may fail",
                 "quorumfs nodes '/mnt/my kv' 2 up|quorumfs nodes '/mnt/my kv' 4 up");
}

/* After the store shrinks from five nodes to three, a removed node that is down is not reported
 * as a fault. */
static void test_left(void) {
  QfsEngineStatus *status = healthy();
  status->nodes_in_force = status->wanted_nodes = 3;
  status->replicas = status->wanted_replicas = 2;
  status->placed = 0x7;
  status->node[4].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_HEALTHY, "all 3 nodes are up; any one may fail", "");
}

static void test_failed_disk(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].reason =
      g_strdup("/disk3/qfs/replica.db: commit: database or disk is full (SQLite 13)");
  assert_verdict(status, CONTROL_DEGRADED, "node 3 failed: its disk is full; one more may fail",
                 "make room on the disk of /disk3/qfs; node 3 then returns by itself");
}

static void assert_remedy(const char *reason, const char *summary, const char *remedy) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].reason = g_strdup(reason);
  assert_verdict(status, CONTROL_DEGRADED, summary, remedy);
}

/* If the disk did not cause a node's failure, the remedy must not point at the disk. */
static void test_other_faults(void) {
  assert_remedy("its directory holds the replica of node 2",
                "node 3 failed: its files belong to another node; one more may fail",
                "put its own directory, or its disk, in the place of any node; node 3 then returns "
                "by itself");
  assert_remedy(
      "/disk3/qfs/replica.db: cannot open the database (SQLite 14, Too many open files)",
      "node 3 failed: the daemon gets no more files (ulimit -n); one more may fail",
      "raise that limit, and mount again; or end what uses it up: node 3 then returns by itself");
}

/* Words such as "full" or "quota" in a directory name must not be mistaken for the cause of a
 * failure. */
static void test_names(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  g_free(status->node[2].dir);
  status->node[2].dir = g_strdup("/home/fuller/quota");
  status->node[2].reason =
      g_strdup("/home/fuller/quota/replica.db: file is not a database (SQLite 26)");
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 3 failed: its files are damaged; one more may fail", NULL);
  status = healthy();
  status->store_dir = g_strdup("/home/fuller/kv");
  status->store_fault = g_strdup("directory /home/fuller/kv is missing");
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; the store's directory is missing", NULL);
}

/* After a downgrade of quorumfs, the verdict must recommend the newer version instead of an
 * eviction, because no data is lost. */
static void test_newer(void) {
  QfsEngineStatus *status = healthy();
  status->nodes = status->nodes_in_force = status->wanted_nodes = status->replicas =
      status->wanted_replicas = status->placed = 1;
  status->quorum = FALSE;
  status->node[0].state = QFS_NODE_STATE_FAILED;
  status->node[0].reason =
      g_strdup("/disk1/qfs/replica.db: the replica has schema version 12, but this "
               "program supports only version 11; use a newer quorumfs");
  status->waited_for = 1;
  status->waits_for = g_strdup("node 1");
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "node 1 failed: its files were written by a newer quorumfs; writes need 1 of 1 nodes",
      "unmount, and mount with the version of quorumfs that wrote them, or a later one");
}

static void test_unmounted_disk(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].reason = g_strdup("directory /disk3 is missing");
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 3 failed: its directory is missing; one more may fail",
                 "mount the disk of /disk3/qfs, or make /disk3 if the disk is new; node 3 then "
                 "returns by itself");
}

/* A missing store directory produces only one remedy, even if a node's directory was inside it. */
static void test_lost_store(void) {
  QfsEngineStatus *status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  status->store_fault = g_strdup("directory /srv/kv is missing");
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; the store's directory is missing",
                 "mount the disk of /srv/kv, or make /srv/kv if the disk is new; its files are "
                 "then written again");
  status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  status->store_fault = g_strdup("directory /srv/kv is missing");
  status->node[4].state = QFS_NODE_STATE_FAILED;
  status->node[4].reason = g_strdup("directory /srv/kv is missing");
  g_free(status->node[4].dir);
  status->node[4].dir = g_strdup("/srv/kv/node-5");
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 5 failed: its directory is missing; one more may fail; the store's "
                 "directory is missing",
                 "mount the disk of /srv/kv, or make /srv/kv if the disk is new; its files are "
                 "then written again");
  status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  status->store_fault =
      g_strdup("Failed to create file “/srv/kv/store.conf.X”: No space left on device");
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; store.conf is gone, and cannot be written: "
                 "its disk is full",
                 "make room on the disk of /srv/kv; its files are then written again");
}

/* The directories of three of five nodes were deleted. All nodes are open but none may serve, so
 * the verdict asks for the files or an eviction. */
static void test_lost_majority(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 5; i++)
    status->node[i].state = QFS_NODE_STATE_CATCHING_UP;
  status->waited_for = 0x1c;
  status->waits_for = g_strdup("nodes 3 4 5");
  assert_verdict(
      status, CONTROL_CANNOT_WRITE, "it waits for what only nodes 3, 4 and 5 may have",
      "if you still have their files: unmount, put them back in place, and mount|"
      "only if the files of node 3 are lost for good: quorumfs nodes '/mnt/my kv' 3 evict|"
      "only if the files of node 4 are lost for good: quorumfs nodes '/mnt/my kv' 4 evict|"
      "only if the files of node 5 are lost for good: quorumfs nodes '/mnt/my kv' 5 evict");
}

static void test_all_full(void) {
  QfsEngineStatus *status = healthy();
  for (guint i = 0; i < 5; i++)
    status->node[i].is_full = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE, "the disks are full; deletes go on, and make room",
                 "delete keys, or make room on the disks of the nodes");
  status = healthy();
  for (guint i = 0; i < 3; i++)
    status->node[i].is_nearly_full = TRUE;
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; the disks are nearly full, and long writes may fail",
                 "delete keys, or make room on the disks of nodes 1, 2 and 3");
  status = healthy();
  /* Three full nodes are too many for the other nodes to take over. */
  for (guint i = 0; i < 3; i++)
    status->node[i].is_full = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE, "the disks are full; deletes go on, and make room",
                 "delete keys, or make room on the disks of nodes 1, 2 and 3");
  status = healthy();
  status->node[2].is_full = TRUE;
  assert_verdict(status, CONTROL_DEGRADED, "all 5 nodes are up; room runs out for node 3",
                 "delete keys, or make room on the disk of node 3");
  status = healthy();
  status->node[2].is_nearly_full = status->node[2].is_irreplaceable = TRUE;
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; room runs out for node 3; the other disks lack the room to "
                 "take over, so some long writes fail",
                 "delete keys, or make room on the disk of node 3");
  status = healthy();
  status->node[2].is_full = status->node[2].is_irreplaceable = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "all 5 nodes are up; room runs out for node 3; the other disks lack the room to "
                 "take over, so some writes fail",
                 "delete keys, or make room on the disk of node 3");
}

/* When the store reaches the limit of the size= option, the remedy is to delete keys or raise
 * the limit, not to free disk space. */
static void test_size(void) {
  const char *remedy = "delete keys, or unmount, and mount with a size= of more than 4.0 MiB";
  QfsEngineStatus *status = healthy();
  status->size_max = 4 << 20;
  status->value_bytes = 3 << 20;
  assert_verdict(status, CONTROL_HEALTHY, "all 5 nodes are up; any 2 may fail", "");
  status = healthy();
  status->size_max = status->value_bytes = 4 << 20;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "the values take all of size=; deletes go on, and make room", remedy);
  status = healthy();
  status->size_max = 4 << 20;
  status->value_bytes = 4100000;
  status->quota_refused_bytes = 100000;
  assert_verdict(
      status, CONTROL_DEGRADED,
      "all 5 nodes are up; the values take nearly all of size=, and long writes may fail", remedy);
}

/* If the files of all nodes are lost, the verdict recommends a backup, because an eviction would
 * be refused. */
static void test_lost_all(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 5; i++)
    status->node[i].state = QFS_NODE_STATE_CATCHING_UP;
  status->waited_for = 0x1f;
  status->store_dir = g_strdup("/srv/my kv");
  assert_verdict(status, CONTROL_CANNOT_WRITE, "the files of all nodes are lost",
                 "if you still have their files: unmount, put them back in place, and mount|"
                 "else begin anew, and restore your backup: quorumfs umount '/mnt/my kv' && mv "
                 "'/srv/my kv' '/srv/my kv'.lost && "
                 "quorumfs mount -o 'store=/srv/my kv' '/mnt/my kv'");
  status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 5; i++)
    /* These nodes are only down and still have their data. */
    status->node[i].state = QFS_NODE_STATE_DOWN;
  status->waited_for = 0x1f;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "nodes 1, 2, 3, 4 and 5 are down; writes need 3 of 5 nodes", NULL);
}

static void test_files_in_use(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].reason = g_strdup("/disk3/qfs is in use by another process (process 4711)");
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 3 failed: another process uses its files; one more may fail",
                 "process 4711 still uses /disk3/qfs; node 3 returns by itself when it has ended");
  status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].reason =
      g_strdup("/disk3/qfs is in use by process 4711, which cannot exit until the disk responds");
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 3 failed: its disk does not answer; one more may fail",
                 "process 4711 still uses /disk3/qfs; node 3 returns by itself when it has ended");
}

static void test_returning_needs_nothing(void) {
  QfsEngineStatus *status = healthy();
  status->node[4].state = QFS_NODE_STATE_REBUILDING;
  assert_verdict(status, CONTROL_DEGRADED, "node 5 is being rebuilt; one more may fail", "");
}

/* While the replica count is being raised, the verdict bases the fault tolerance on the current
 * count instead of the target. */
static void test_moving(void) {
  QfsEngineStatus *status = healthy();
  status->replicas = 1;
  assert_verdict(status, CONTROL_DEGRADED,
                 "files are being copied to more nodes; no node may fail until then", "");
  status = healthy();
  status->replicas = 2;
  assert_verdict(status, CONTROL_DEGRADED,
                 "files are being copied to more nodes; any one may fail until then", "");
  status = healthy(); /* A store that is shrinking is healthy. */
  status->wanted_nodes = 3;
  status->wanted_replicas = 2;
  assert_verdict(status, CONTROL_HEALTHY, "all 5 nodes are up; any 2 may fail", "");
}

/* With two replicas per key and one node down, some keys have a single replica until other nodes
 * have taken over. */
static void test_taking_over(void) {
  QfsEngineStatus *status = healthy();
  status->replicas = status->wanted_replicas = 2;
  status->node[1].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_DEGRADED, "node 2 is down; no other may fail",
                 "quorumfs nodes '/mnt/my kv' 2 up");
  status = healthy();
  status->replicas = status->wanted_replicas = 2;
  status->node[1].state = QFS_NODE_STATE_DOWN;
  status->placed = 0x1d;
  assert_verdict(status, CONTROL_DEGRADED, "node 2 is down; one more may fail",
                 "quorumfs nodes '/mnt/my kv' 2 up");
}

static void test_no_majority(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 3; i++)
    status->node[i].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "nodes 1, 2 and 3 are down; writes need 3 of 5 nodes",
                 "quorumfs nodes '/mnt/my kv' 1 up|quorumfs nodes '/mnt/my kv' 2 up|quorumfs nodes "
                 "'/mnt/my kv' 3 up");
}

/* Eviction is the last remedy in the list, and it names the node that the store is waiting for. */
static void test_waits(void) {
  QfsEngineStatus *status = healthy();
  status->node[0].state = QFS_NODE_STATE_DOWN;
  status->node[3].state = QFS_NODE_STATE_FAILED;
  status->waited_for = (QfsNodeSet)1 << 3;
  status->waits_for = g_strdup("node 4");
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "some files cannot be read or written until node 4 returns with its files; "
      "node 4 failed: its storage failed (the log tells how), node 1 is down",
      "quorumfs nodes '/mnt/my kv' 1 up|"
      "check the disk of /disk4/qfs: is it mounted and writable? node 4 then returns by itself|"
      "only if the files of node 4 are lost for good: quorumfs nodes '/mnt/my kv' 4 evict");
}

static void test_time_left(void) {
  static const struct {
    gint64 seconds;
    const char *words;
  } table[] = {{-1, NULL},
               {0, "some seconds left"},
               {9, "some seconds left"},
               {44, "about 40 seconds left"},
               {119, "about 120 seconds left"},
               {150, "about 3 minutes left"},
               {9000, "about 3 hours left"},
               {48 * 3600, "about 2 days left"}};
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++) {
    g_autofree char *words = control_time_left(table[i].seconds);
    g_assert_cmpstr(words, ==, table[i].words);
  }
}

/* Returns the status of a healthy multi-host store with three etcd members and two hosts. */
static QfsEngineStatus *shared(void) {
  QfsEngineStatus *status = g_new0(QfsEngineStatus, 1);
  status->quorum = TRUE;
  status->multihost = qfs_multihost_status_new();
  for (guint i = 0; i < 3; i++) {
    QfsMemberStatus member = {.endpoint = g_strdup_printf("http://%u", i), .is_leader = i == 0};
    g_array_append_val(status->multihost->members, member);
  }
  for (guint i = 0; i < 2; i++) {
    QfsHostStatus host = {.name = g_strdup_printf("host%u:/kv", i)};
    g_array_append_val(status->multihost->hosts, host);
  }
  return status;
}

static void test_shared(void) {
  assert_verdict(shared(), CONTROL_HEALTHY,
                 "3 of 3 etcd members serve; 2 hosts have the store mounted", "");
  QfsEngineStatus *status = shared();
  status->quorum = FALSE;
  assert_verdict(status, CONTROL_CANNOT_WRITE, "this host has no session, and asks for a new one",
                 "");
  status = shared();
  status->multihost->lost_locks = 2;
  g_array_index(status->multihost->hosts, QfsHostStatus, 1).is_awaited = TRUE;
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "this host lost its locks on 2 files; changes wait until host1:/kv answers or its lease ends",
      "end or restart the programs that held them; .quorumfs/log names those that have noticed");
  status = shared();
  status->multihost->db_bytes = 85;
  status->multihost->quota_bytes = 100;
  status->multihost->revision = 7;
  assert_verdict(status, CONTROL_DEGRADED, "etcd uses 85% of its quota",
                 "etcdctl compact --physical 7; etcdctl defrag --cluster && etcdctl alarm disarm|"
                 "if etcd has users: run that as its user root|"
                 "if that frees too little: restart the members with a higher "
                 "--quota-backend-bytes, and do it again");
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/verdict/healthy-store-tells-its-margin", test_healthy);
  g_test_add_func("/verdict/disks-that-may-fail", test_disks);
  g_test_add_func("/verdict/closed-nodes-are-taken-up", test_down);
  g_test_add_func("/verdict/nodes-that-left-are-no-fault", test_left);
  g_test_add_func("/verdict/disk-that-has-too-many-nodes", test_shared_disk);
  g_test_add_func("/verdict/nodes-that-took-data-along", test_given_up);
  g_test_add_func("/verdict/lost-files", test_lost_files);
  g_test_add_func("/verdict/full-disk-needs-room", test_failed_disk);
  g_test_add_func("/verdict/names-of-directories-are-no-faults", test_names);
  g_test_add_func("/verdict/files-of-a-newer-version-are-not-lost", test_newer);
  g_test_add_func("/verdict/unmounted-disk-is-to-be-mounted", test_unmounted_disk);
  g_test_add_func("/verdict/lost-directory-of-the-store-is-told-once", test_lost_store);
  g_test_add_func("/verdict/size-that-is-reached", test_size);
  g_test_add_func("/verdict/files-in-use-name-the-process", test_files_in_use);
  g_test_add_func("/verdict/all-lost-needs-a-backup", test_lost_all);
  g_test_add_func("/verdict/what-is-not-the-disks-fault", test_other_faults);
  g_test_add_func("/verdict/lost-majority-waits-for-its-files", test_lost_majority);
  g_test_add_func("/verdict/full-disks-take-no-writes", test_all_full);
  g_test_add_func("/verdict/returning-node-needs-nothing", test_returning_needs_nothing);
  g_test_add_func("/verdict/replicas-count-when-they-are-there", test_moving);
  g_test_add_func("/verdict/nodes-that-are-away-take-replicas-along", test_taking_over);
  g_test_add_func("/verdict/no-majority-cannot-write", test_no_majority);
  g_test_add_func("/verdict/evicting-is-the-last-resort", test_waits);
  g_test_add_func("/verdict/time-left-in-words", test_time_left);
  g_test_add_func("/fs/verdict/a-store-in-etcd", test_shared);
  return g_test_run();
}
