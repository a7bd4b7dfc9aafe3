/* Tests the verdict at the top of `quorumfs status`. It must describe the store's health
 * correctly and suggest the least destructive remedy that works. */
#include "cluster/engine_status.h"
#include "fs/control/status/disks.h"
#include "fs/control/status/verdict.h"

#include <errno.h>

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

static void test_healthy_store_reports_its_fault_tolerance(void) {
  assert_verdict(healthy(), CONTROL_HEALTHY, "all 5 nodes are up; any 2 may fail", "");
  QfsEngineStatus *one = healthy();
  one->nodes = one->nodes_in_force = one->wanted_nodes = one->replicas = one->wanted_replicas =
      one->placed = 1;
  assert_verdict(one, CONTROL_HEALTHY,
                 "the only node is up; the store cannot tolerate a node failure", "");
}

static void test_hung_disk_stops_writes(void) {
  QfsEngineStatus *status = healthy();
  status->node[1].blocks_writes = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "writes and syncs are waiting, because the storage of node 2 is not responding",
                 "check the disks and the kernel's log; the store resumes when they respond");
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

static void test_reports_how_many_disks_may_fail(void) {
  assert_disks("11111", 3, "all nodes share one disk; if it fails, all data is lost");
  assert_disks("12345", 3, "each node has its own disk; any 2 of the 5 disks may fail");
  assert_disks("123", 2, "each node has its own disk; any 1 of the 3 disks may fail");
  assert_disks("12344", 3, "nodes 4 and 5 share a disk; any 1 of the 4 disks may fail");
  assert_disks("12121", 3,
               "nodes 1, 3 and 5 share a disk, nodes 2 and 4 share a disk; one disk failure can "
               "stop the store");
  assert_disks("12341156", 3, "nodes 1, 5 and 6 share a disk; one disk failure can stop the store");
  assert_disks("1122334", 4,
               "nodes 1 and 2 share a disk, nodes 3 and 4 share a disk, nodes 5 and 6 share a "
               "disk; any 1 of the 4 disks may fail");
}

static void test_failing_job(void) {
  QfsEngineStatus *status = healthy();
  status->failing_job = g_strdup("a repair keeps failing on node 2: disk full");
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; a repair keeps failing on node 2: disk full",
                 "check the disk of the node on which the background work fails");
}

static void test_stalled_job(void) {
  for (int is_expected = 0; is_expected <= 1; is_expected++) {
    QfsEngineStatus *status = healthy();
    status->stalled_job = g_strdup("a repair has made no progress");
    status->is_stall_expected = is_expected;
    assert_verdict(status, is_expected ? CONTROL_HEALTHY : CONTROL_DEGRADED,
                   "all 5 nodes are up; any 2 may fail; a repair has made no progress", "");
  }
}

static void test_lost_files(void) {
  QfsEngineStatus *status = healthy();
  status->lost_files = 1;
  status->lost_names = g_strsplit("a b", "|", -1);
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; 1 file has data with no intact replica",
                 "restore the damaged files from a backup, or delete them: 'a b'");
  status = healthy();
  status->lost_files = 5;
  status->lost_names = g_strsplit("a|b/c|d", "|", -1);
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; 5 files have data with no intact replica",
                 "restore the damaged files from a backup, or delete them: a, b/c, d and 2 more; "
                 "find them under lost_names with: quorumfs status --json '/mnt/my kv'");
  status = healthy();
  status->node[1].state = QFS_NODE_STATE_DOWN;
  status->lost_files = 1;
  status->lost_names = g_strsplit("a", "|", -1);
  assert_verdict(
      status, CONTROL_DEGRADED,
      "node 2 is down; the store can tolerate 1 more failure; 1 file has data with no intact "
      "replica",
      "start node 2 with: quorumfs nodes '/mnt/my kv' 2 up|if they remain after the missing nodes "
      "are back or replaced, restore the damaged files from a backup, or delete them: a");
}

/* Returns a healthy status in which `disks` has one digit per node for that node's disk. The nodes
 * have directories of their own unless `is_default` puts them in the store's directory. */
static QfsEngineStatus *on_disks(const char *disks, gboolean is_default) {
  QfsEngineStatus *status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  for (guint i = 0; i < 5; i++) {
    status->node[i].replica.disk = (guint64)disks[i];
    status->node[i].replica.disk_total = 1 << 30;
    if (is_default) {
      g_free(status->node[i].dir);
      status->node[i].dir = g_strdup_printf("/srv/kv/node-%u", i + 1);
    }
  }
  return status;
}

/* A layout gets the same verdict however the directories of the nodes were configured. */
static void test_warns_about_nodes_that_share_a_disk(void) {
  for (gboolean is_default = FALSE; is_default <= TRUE; is_default++) {
    assert_verdict(on_disks("11111", is_default), CONTROL_HEALTHY,
                   "all 5 nodes are up; any 2 may fail (warning: all nodes share one disk)", "");
    assert_verdict(on_disks("11134", is_default), CONTROL_HEALTHY,
                   "all 5 nodes are up; any 2 may fail (warning: nodes 1, 2 and 3 share one disk)",
                   "");
    assert_verdict(on_disks("11334", is_default), CONTROL_HEALTHY,
                   "all 5 nodes are up; any 2 may fail", "");
  }
  QfsEngineStatus *status = on_disks("11111", TRUE);
  g_autofree char *advice = qfs_disks_advice(status);
  g_assert_cmpstr(advice, ==, "to survive a disk failure, put at most 2 nodes on each disk");
  status->node[1].state = QFS_NODE_STATE_DOWN;
  assert_verdict(
      status, CONTROL_DEGRADED,
      "node 2 is down; the store can tolerate 1 more failure (warning: all nodes share one disk)",
      NULL);
  /* Nodes that are being removed cause no warning. */
  status = on_disks("12344", FALSE);
  status->wanted_nodes = 3;
  status->wanted_replicas = 2;
  assert_verdict(status, CONTROL_HEALTHY,
                 "all 5 nodes are up, nodes 4 and 5 are being removed; any 2 may fail", "");
}

/* The verdict keeps warning about possible data loss after three evicted nodes have been
 * rebuilt. */
static void test_warns_about_data_loss_after_evictions(void) {
  QfsEngineStatus *status = healthy();
  status->evicted_nodes = 0x7;
  status->evicted_ms = G_GINT64_CONSTANT(1766491200000); /* 2025-12-23 at noon UTC. */
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; files may be missing or outdated because "
                 "nodes 1, 2 and 3 were evicted or damaged on 2025-12-23",
                 "look for missing files in lost+found, if the store has that directory, and "
                 "restore the others from a backup, then clear this warning with: echo seen "
                 "> '/mnt/my kv'/.quorumfs/status");
}

static void test_recommends_starting_stopped_nodes(void) {
  QfsEngineStatus *status = healthy();
  status->node[1].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_DEGRADED, "node 2 is down; the store can tolerate 1 more failure",
                 "start node 2 with: quorumfs nodes '/mnt/my kv' 2 up");
  status = healthy();
  status->node[1].state = QFS_NODE_STATE_DOWN;
  status->node[3].state = QFS_NODE_STATE_CRASHED;
  assert_verdict(status, CONTROL_DEGRADED,
                 "nodes 2 and 4 are down; the store cannot tolerate another failure",
                 "start nodes 2 and 4 with: quorumfs nodes '/mnt/my kv' 2 4 up");
}

/* After the store shrinks from five nodes to three, a removed node that is down is not reported
 * as a fault. */
static void test_removed_node_is_not_a_fault(void) {
  QfsEngineStatus *status = healthy();
  status->nodes_in_force = status->wanted_nodes = 3;
  status->replicas = status->wanted_replicas = 2;
  status->placed = 0x7;
  status->node[4].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_HEALTHY, "all 3 nodes are up; any 1 may fail", "");
}

static void test_full_disk_remedy_is_to_free_space(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].cause = QFS_CAUSE(FULL);
  assert_verdict(
      status, CONTROL_DEGRADED,
      "node 3 failed: its disk is full; the store can tolerate 1 more failure",
      "free up space on the disk that holds /disk3/qfs; node 3 then restarts automatically");
}

static void assert_remedy(QfsCause cause, const char *summary, const char *remedy) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].cause = cause;
  assert_verdict(status, CONTROL_DEGRADED, summary, remedy);
}

/* If the disk did not cause a node's failure, the remedy must not point at the disk. */
static void test_disk_is_not_blamed_for_other_failures(void) {
  assert_remedy(
      QFS_CAUSE(OTHER_NODE),
      "node 3 failed: its files belong to another node; the store can tolerate 1 more failure",
      "put the node's own directory or disk back at the path of any node; node 3 then restarts "
      "automatically");
  assert_remedy(qfs_cause_of_errno(EMFILE),
                "node 3 failed: the daemon has run out of file descriptors (ulimit -n); the store "
                "can tolerate 1 more failure",
                "raise the daemon's resource limit and remount, or stop the programs that exhaust "
                "it; node 3 then restarts automatically");
}

/* Returns the verdict on a store in which node 3 and store.conf fail with this cause and message. */
static char *verdict_on(QfsCause cause, const char *message) {
  QfsEngineStatus *status = healthy();
  g_autoptr(GError) error = NULL;
  qfs_replica_fail(&error, QFS_REPLICA_ERROR_IO, cause, "%s", message);
  g_prefix_error(&error, "%s: ", message);
  status->store_dir = g_strdup("/srv/kv");
  status->store_fault = g_error_copy(error);
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].cause = qfs_cause_of(error);
  status->node[2].reason = g_strdup(error->message);
  g_autoptr(ControlVerdict) verdict = control_verdict_new(status, "/mnt");
  qfs_engine_status_free(status);
  g_assert_nonnull(verdict->remedies[0]);
  GString *text = g_string_new(NULL);
  control_verdict_append(text, verdict);
  return g_string_free(text, FALSE);
}

/* Each cause has its own verdict, which no wording of the error changes. */
static void test_wording_of_an_error_changes_nothing(void) {
  static const char *const wordings[] = {"/home/fuller/quota: the disk is full",
                                         "replica.db-wal is missing",
                                         "/disk3 is in use by another process (process 99)",
                                         "rewriting the database needs 7 MiB",
                                         "use a newer quorumfs",
                                         "Eingabe-/Ausgabefehler"};
  g_autoptr(GHashTable) verdicts = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
  for (QfsCauseKind kind = QFS_CAUSE_OTHER; kind <= QFS_CAUSE_DELAY; kind++) {
    const QfsCause cause = {.kind = kind, .bytes = kind == QFS_CAUSE_SALVAGE_SPACE ? 5 << 20 : 0};
    char *expected = verdict_on(cause, "");
    for (gsize i = 0; i < G_N_ELEMENTS(wordings); i++) {
      g_autofree char *found = verdict_on(cause, wordings[i]);
      g_assert_cmpstr(found, ==, expected);
    }
    g_assert_true(g_hash_table_add(verdicts, expected));
  }
}

/* After a downgrade of quorumfs, the verdict must recommend the newer version instead of an
 * eviction, because no data is lost. */
static void test_newer_file_format_remedy_is_to_upgrade(void) {
  QfsEngineStatus *status = healthy();
  status->nodes = status->nodes_in_force = status->wanted_nodes = status->replicas =
      status->wanted_replicas = status->placed = 1;
  status->quorum = FALSE;
  status->node[0].state = QFS_NODE_STATE_FAILED;
  status->node[0].cause = QFS_CAUSE(NEWER);
  status->waited_for = 1;
  status->waits_for = g_strdup("node 1");
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "node 1 failed: its files were written by a newer quorumfs; writes fail until 1 of 1 nodes "
      "are up, and "
      "reads fail too",
      "remount with the version of quorumfs that last wrote to the store, or a later one");
}

static void test_unmounted_disk_remedy_is_to_mount_it(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].cause = QFS_CAUSE(MISSING);
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 3 failed: its directory is missing; the store can tolerate 1 more failure",
                 "mount the disk that holds /disk3/qfs; node 3 then restarts automatically|"
                 "only if that disk or directory is lost, provide /disk3 on a working disk, and "
                 "replace the node with: quorumfs nodes '/mnt/my kv' 3 replace");
}

/* A missing store directory produces only one remedy, even if a node's directory was inside it. */
static void test_missing_store_directory_is_reported_once(void) {
  QfsEngineStatus *status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  qfs_replica_fail(&status->store_fault, QFS_REPLICA_ERROR_ABSENT, QFS_CAUSE(MISSING), "absent");
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; any 2 may fail; the store's directory is missing",
                 "mount the disk that holds /srv/kv, or create /srv/kv if the disk is new; "
                 "store.conf is then recreated automatically");
  status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  qfs_replica_fail(&status->store_fault, QFS_REPLICA_ERROR_ABSENT, QFS_CAUSE(MISSING), "absent");
  status->node[4].state = QFS_NODE_STATE_FAILED;
  status->node[4].cause = QFS_CAUSE(MISSING);
  g_free(status->node[4].dir);
  status->node[4].dir = g_strdup("/srv/kv/node-5");
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 5 failed: its directory is missing; the store can tolerate 1 more failure; "
                 "the store's directory is missing",
                 "mount the disk that holds /srv/kv, or create /srv/kv if the disk is new; "
                 "store.conf is then recreated automatically");
  status = healthy();
  status->store_dir = g_strdup("/srv/kv");
  status->store_fault =
      g_error_new_literal(G_FILE_ERROR, G_FILE_ERROR_NOSPC, "cannot create store.conf");
  assert_verdict(
      status, CONTROL_DEGRADED,
      "all 5 nodes are up; any 2 may fail; store.conf is missing and cannot be recreated: its disk "
      "is full",
      "free up space on the disk that holds /srv/kv; store.conf is then recreated automatically");
}

/* The directories of three of five nodes were deleted. All nodes are open but none may serve, so
 * the verdict asks for the files or an eviction. */
static void test_lost_majority_needs_its_files_or_an_eviction(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 5; i++)
    status->node[i].state = QFS_NODE_STATE_CATCHING_UP;
  status->waited_for = 0x1c;
  status->waits_for = g_strdup("nodes 3 4 5");
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "waiting for data that may exist only on nodes 3, 4 and 5; some reads fail too",
      "if you still have the nodes' directories, unmount the store, put them back, and "
      "mount it again|only if the data of nodes 3, 4 and 5 is permanently lost, replace them with: "
      "quorumfs nodes '/mnt/my kv' 3 4 5 replace");
}

static void test_reports_that_full_disks_refuse_writes(void) {
  QfsEngineStatus *status = healthy();
  for (guint i = 0; i < 5; i++)
    status->node[i].is_full = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "the disks are full; files can still be read and deleted",
                 "delete files from the store, or free up space on the disks of the nodes");
  status = healthy();
  status->node[2].is_full = TRUE;
  status->node[2].replica.tombstones = 100000;
  assert_verdict(status, CONTROL_DEGRADED, "all 5 nodes are up; disk space is low on node 3",
                 "delete files from the store, or free up space on the disk of node 3|the "
                 "tombstones of deleted files use space; purge them early with: quorumfs gc "
                 "'/mnt/my kv'");
  status = healthy();
  for (guint i = 0; i < 3; i++)
    status->node[i].is_nearly_full = TRUE;
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; the disks are nearly full, so large writes may fail",
                 "delete files from the store, or free up space on the disks of nodes 1, 2 and 3");
  status = healthy();
  /* Three full nodes are too many for the other nodes to take over. */
  for (guint i = 0; i < 3; i++)
    status->node[i].is_full = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "the disks are full; files can still be read and deleted",
                 "delete files from the store, or free up space on the disks of nodes 1, 2 and 3");
  status = healthy();
  status->node[2].is_full = TRUE;
  assert_verdict(status, CONTROL_DEGRADED, "all 5 nodes are up; disk space is low on node 3",
                 "delete files from the store, or free up space on the disk of node 3");
  status = healthy();
  status->node[2].is_nearly_full = status->node[2].is_irreplaceable = TRUE;
  assert_verdict(status, CONTROL_DEGRADED,
                 "all 5 nodes are up; disk space is low on node 3; the other disks are too full to "
                 "take over, so some large writes fail",
                 "delete files from the store, or free up space on the disk of node 3");
  status = healthy();
  status->node[2].is_full = status->node[2].is_irreplaceable = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "all 5 nodes are up; disk space is low on node 3; the other disks are too full to "
                 "take over, so some writes fail",
                 "delete files from the store, or free up space on the disk of node 3");
}

/* When the store reaches the limit of the size setting, the remedy is to delete keys or raise
 * the limit, not to free disk space. */
static void test_size_limit_remedy_is_to_delete_or_raise_it(void) {
  const char *remedy = "delete files, or raise the size limit of 4.0 MiB with: quorumfs config "
                       "'/mnt/my kv' size=SIZE";
  QfsEngineStatus *status = healthy();
  status->size_max = 4 << 20;
  status->value_bytes = 3 << 20;
  assert_verdict(status, CONTROL_HEALTHY, "all 5 nodes are up; any 2 may fail", "");
  status = healthy();
  status->size_max = status->value_bytes = 4 << 20;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "the store has reached its size limit; files can still be read and deleted",
                 remedy);
  status = healthy();
  status->size_max = 4 << 20;
  status->value_bytes = 4100000;
  status->quota_refused_bytes = 100000;
  assert_verdict(
      status, CONTROL_DEGRADED,
      "all 5 nodes are up; the store is close to its size limit, so large writes may fail", remedy);
}

/* If the files of all nodes are lost, the verdict recommends a backup, because an eviction would
 * be refused. */
static void test_loss_of_all_nodes_needs_a_backup(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 5; i++)
    status->node[i].state = QFS_NODE_STATE_CATCHING_UP;
  status->waited_for = 0x1f;
  status->store_dir = g_strdup("/srv/my kv");
  assert_verdict(status, CONTROL_CANNOT_WRITE, "all nodes have lost their data",
                 "if you still have the nodes' directories, unmount the store, put them back, and "
                 "mount it again|otherwise, restore your backup into a new store, which you can "
                 "create with: quorumfs umount '/mnt/my kv' && mv '/srv/my kv' '/srv/my kv'.lost "
                 "&& quorumfs mount -o 'store=/srv/my kv' '/mnt/my kv'");
  status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 5; i++)
    /* These nodes are only down and still have their data. */
    status->node[i].state = QFS_NODE_STATE_DOWN;
  status->waited_for = 0x1f;
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "nodes 1, 2, 3, 4 and 5 are down; writes fail until 3 of 5 nodes are up, and reads fail too",
      NULL);
}

static void test_locked_replica_names_the_process(void) {
  QfsEngineStatus *status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].cause = (QfsCause){.kind = QFS_CAUSE_IN_USE, .pid = 4711};
  assert_verdict(
      status, CONTROL_DEGRADED,
      "node 3 failed: another process is using its files; the store can tolerate 1 more failure",
      "process 4711 is still using /disk3/qfs; node 3 restarts automatically when that process "
      "exits");
  status = healthy();
  status->node[2].state = QFS_NODE_STATE_FAILED;
  status->node[2].cause = (QfsCause){.kind = QFS_CAUSE_HUNG, .pid = 4711};
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 3 failed: its disk has hung; the store can tolerate 1 more failure",
                 "process 4711 is still using /disk3/qfs; node 3 restarts automatically when that "
                 "process exits");
}

static void test_returning_needs_nothing(void) {
  QfsEngineStatus *status = healthy();
  status->node[4].state = QFS_NODE_STATE_REBUILDING;
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 5 is being rebuilt; the store can tolerate 1 more failure", "");
}

static void test_growth_is_not_a_rebuild(void) {
  QfsEngineStatus *status = healthy();
  status->node[4].state = QFS_NODE_STATE_REBUILDING;
  status->added_nodes = QFS_NODE_BIT(5);
  status->placed = 0xf;
  status->resizing = TRUE;
  status->resize_progress = 62;
  assert_verdict(status, CONTROL_DEGRADED,
                 "the store is growing to 5 nodes (62%); the store can tolerate 1 more failure",
                 "");
}

/* While the replica count is being raised, the verdict bases the fault tolerance on the current
 * count instead of the target. */
static void test_tolerance_uses_the_current_replica_count(void) {
  QfsEngineStatus *status = healthy();
  status->replicas = 1;
  assert_verdict(status, CONTROL_DEGRADED,
                 "files are being copied to more nodes; the store cannot tolerate a node failure "
                 "until that is done",
                 "");
  status = healthy();
  status->replicas = 2;
  assert_verdict(status, CONTROL_DEGRADED,
                 "files are being copied to more nodes; any 1 may fail until that is done", "");
  status = healthy(); /* A store that is shrinking is healthy. */
  status->wanted_nodes = 3;
  status->wanted_replicas = 2;
  assert_verdict(status, CONTROL_HEALTHY,
                 "all 5 nodes are up, nodes 4 and 5 are being removed; any 2 may fail", "");
}

/* With two replicas per key and one node down, some keys have a single replica until other nodes
 * have taken over. */
static void test_unavailable_node_reduces_redundancy(void) {
  QfsEngineStatus *status = healthy();
  status->replicas = status->wanted_replicas = 2;
  status->node[1].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 2 is down; the store cannot tolerate another failure",
                 "start node 2 with: quorumfs nodes '/mnt/my kv' 2 up");
  status = healthy();
  status->replicas = status->wanted_replicas = 2;
  status->node[1].state = QFS_NODE_STATE_DOWN;
  status->placed = 0x1d;
  assert_verdict(status, CONTROL_DEGRADED, "node 2 is down; the store can tolerate 1 more failure",
                 "start node 2 with: quorumfs nodes '/mnt/my kv' 2 up");
}

static void test_reports_that_writes_fail_without_a_majority(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  for (guint i = 0; i < 3; i++)
    status->node[i].state = QFS_NODE_STATE_DOWN;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "nodes 1, 2 and 3 are down; writes fail until 3 of 5 nodes are up, and listings "
                 "and some reads fail too",
                 "start nodes 1, 2 and 3 with: quorumfs nodes '/mnt/my kv' 1 2 3 up");
}

/* Eviction is the last remedy in the list, and it names the node that the store is waiting for. */
static void test_evicting_is_the_last_resort(void) {
  QfsEngineStatus *status = healthy();
  status->node[0].state = QFS_NODE_STATE_DOWN;
  status->node[3].state = QFS_NODE_STATE_FAILED;
  status->waited_for = (QfsNodeSet)1 << 3;
  status->waits_for = g_strdup("node 4");
  status->node[3].eviction_loss = g_strdup("about 7 files");
  status->quorum = FALSE;
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "writes fail and some files cannot be read until node 4 returns with its data; node 4 "
      "failed: "
      "storage error (see the log), node 1 is down",
      "start node 1 with: quorumfs nodes '/mnt/my kv' 1 up|check that the disk that holds "
      "/disk4/qfs is mounted and writable; node 4 then restarts automatically|only if the data of "
      "node 4 is permanently lost, replace it, which may discard about 7 files, with: quorumfs "
      "nodes "
      "'/mnt/my kv' 4 replace --force");
}

static void test_working_nodes_are_not_called_lost(void) {
  QfsEngineStatus *status = healthy();
  status->quorum = FALSE;
  status->waited_for = 0x1f;
  for (guint i = 0; i < 4; i++) {
    status->node[i].state = QFS_NODE_STATE_OPENING;
    status->node[i].is_busy = TRUE;
  }
  status->node[0].task = QFS_TASK_CONVERTING;
  status->node[0].progress = 40;
  status->node[1].task = status->node[2].task = QFS_TASK_QUEUED;
  status->node[4].state = QFS_NODE_STATE_CRASHED;
  assert_verdict(
      status, CONTROL_CANNOT_WRITE,
      "node 5 is down, node 1 is converting its database (40%), nodes 2 and 3 are waiting for "
      "their turn, node 4 is starting; writes fail until 3 of 5 nodes are up, and reads fail too",
      "start node 5 with: quorumfs nodes '/mnt/my kv' 5 up");
}

/* A node that rewrites its corrupt database has not failed, and the user need not act. */
static void test_salvage_needs_no_action(void) {
  QfsEngineStatus *status = healthy();
  status->node[1].state = QFS_NODE_STATE_OPENING;
  status->node[1].is_salvaging = TRUE;
  status->node[1].cause = QFS_CAUSE(DELETED);
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 2 is being rebuilt; the store can tolerate 1 more failure", "");
  status = healthy();
  status->node[1].state = QFS_NODE_STATE_OPENING;
  status->node[1].is_salvaging = TRUE;
  assert_verdict(status, CONTROL_DEGRADED,
                 "node 2 is recovering from corruption; the store can tolerate 1 more failure", "");
  status = healthy();
  status->node[1].state = QFS_NODE_STATE_OPENING;
  status->node[1].is_salvaging = TRUE;
  status->waited_for = (QfsNodeSet)1 << 1;
  status->quorum = FALSE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "writes fail and some files cannot be read until node 2 returns with its data; "
                 "node 2 is recovering from corruption",
                 "");
}

static void test_remaining_time_is_human_readable(void) {
  static const struct {
    gint64 seconds;
    const char *words;
  } table[] = {{-1, NULL},
               {0, "a few seconds left"},
               {9, "a few seconds left"},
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

static void test_etcd_store(void) {
  assert_verdict(shared(), CONTROL_HEALTHY,
                 "3 of 3 etcd members are up; 2 hosts have the store mounted", "");
  QfsEngineStatus *status = shared();
  status->quorum = FALSE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "this host has lost its etcd session and is starting a new one", "");
  status = shared();
  status->multihost->lost_locks = 2;
  g_array_index(status->multihost->hosts, QfsHostStatus, 1).is_awaited = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "this host lost its locks on 2 files; writes are delayed until host host1:/kv "
                 "responds or its lease expires",
                 "stop or restart the programs that held the lost locks; .quorumfs/log lists those "
                 "that have had an error");
  status = shared();
  status->multihost->is_nearly_full = TRUE;
  assert_verdict(status, CONTROL_CANNOT_WRITE,
                 "etcd is nearly full, so only deletions are accepted",
                 "delete files and run 'quorumfs gc', or restart the etcd members with a higher "
                 "--quota-backend-bytes");
  status = shared();
  status->multihost->db_bytes = 96;
  status->multihost->quota_bytes = 100;
  status->multihost->revision = 7;
  assert_verdict(status, CONTROL_DEGRADED, "etcd uses 96% of its quota",
                 "free up space in etcd with: etcdctl compact --physical 7; etcdctl defrag "
                 "--cluster && etcdctl alarm disarm|if etcd has authentication enabled, run those "
                 "commands as its root user|if that frees too little space, restart the etcd "
                 "members with a higher --quota-backend-bytes and repeat the commands");
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/verdict/healthy-store-reports-its-fault-tolerance",
                  test_healthy_store_reports_its_fault_tolerance);
  g_test_add_func("/verdict/reports-how-many-disks-may-fail", test_reports_how_many_disks_may_fail);
  g_test_add_func("/verdict/recommends-starting-stopped-nodes",
                  test_recommends_starting_stopped_nodes);
  g_test_add_func("/verdict/removed-node-is-not-a-fault", test_removed_node_is_not_a_fault);
  g_test_add_func("/verdict/warns-about-nodes-that-share-a-disk",
                  test_warns_about_nodes_that_share_a_disk);
  g_test_add_func("/verdict/warns-about-data-loss-after-evictions",
                  test_warns_about_data_loss_after_evictions);
  g_test_add_func("/verdict/lost-files", test_lost_files);
  g_test_add_func("/verdict/failing-job", test_failing_job);
  g_test_add_func("/verdict/stalled-job", test_stalled_job);
  g_test_add_func("/verdict/full-disk-remedy-is-to-free-space",
                  test_full_disk_remedy_is_to_free_space);
  g_test_add_func("/verdict/wording-of-an-error-changes-nothing",
                  test_wording_of_an_error_changes_nothing);
  g_test_add_func("/verdict/newer-file-format-remedy-is-to-upgrade",
                  test_newer_file_format_remedy_is_to_upgrade);
  g_test_add_func("/verdict/unmounted-disk-remedy-is-to-mount-it",
                  test_unmounted_disk_remedy_is_to_mount_it);
  g_test_add_func("/verdict/missing-store-directory-is-reported-once",
                  test_missing_store_directory_is_reported_once);
  g_test_add_func("/verdict/size-limit-remedy-is-to-delete-or-raise-it",
                  test_size_limit_remedy_is_to_delete_or_raise_it);
  g_test_add_func("/verdict/locked-replica-names-the-process",
                  test_locked_replica_names_the_process);
  g_test_add_func("/verdict/loss-of-all-nodes-needs-a-backup",
                  test_loss_of_all_nodes_needs_a_backup);
  g_test_add_func("/verdict/disk-is-not-blamed-for-other-failures",
                  test_disk_is_not_blamed_for_other_failures);
  g_test_add_func("/verdict/lost-majority-needs-its-files-or-an-eviction",
                  test_lost_majority_needs_its_files_or_an_eviction);
  g_test_add_func("/verdict/reports-that-full-disks-refuse-writes",
                  test_reports_that_full_disks_refuse_writes);
  g_test_add_func("/verdict/returning-node-needs-no-action", test_returning_needs_nothing);
  g_test_add_func("/verdict/tolerance-uses-the-current-replica-count",
                  test_tolerance_uses_the_current_replica_count);
  g_test_add_func("/verdict/unavailable-node-reduces-redundancy",
                  test_unavailable_node_reduces_redundancy);
  g_test_add_func("/verdict/reports-that-writes-fail-without-a-majority",
                  test_reports_that_writes_fail_without_a_majority);
  g_test_add_func("/verdict/working-nodes-are-not-called-lost",
                  test_working_nodes_are_not_called_lost);
  g_test_add_func("/verdict/salvage-needs-no-action", test_salvage_needs_no_action);
  g_test_add_func("/verdict/evicting-is-the-last-resort", test_evicting_is_the_last_resort);
  g_test_add_func("/verdict/remaining-time-is-human-readable",
                  test_remaining_time_is_human_readable);
  g_test_add_func("/verdict/growth-is-not-a-rebuild", test_growth_is_not_a_rebuild);
  g_test_add_func("/fs/verdict/etcd-store", test_etcd_store);
  g_test_add_func("/verdict/hung-disk-stops-writes", test_hung_disk_stops_writes);
  return g_test_run();
}
