/* prometheus.c - generates .quorumfs/metrics in the Prometheus text format, version 0.0.4. */
#include "fs/control/control_private.h"
#include "fs/control/metrics/counters.h"
#include "fs/control/status/verdict.h"
#include "fs/version.h"

static void header(GString *out, const char *name, const char *type, const char *help) {
  g_string_append_printf(out, "# HELP quorumfs_%s %s\n# TYPE quorumfs_%s %s\n", name, help, name,
                         type);
}

static void sample(GString *out, const char *name, const char *labels, guint64 value) {
  g_string_append_printf(out, "quorumfs_%s%s %" G_GUINT64_FORMAT "\n", name, labels, value);
}

static void single(GString *out, const char *name, const char *type, guint64 value,
                   const char *help) {
  header(out, name, type, help);
  sample(out, name, "", value);
}

static void counters(GString *out, const QfsEngineCounters *count) {
  for (guint i = 0; i < control_n_counters; i++) {
    const ControlCounter *counter = &control_counters[i];
    if (counter->help != NULL)
      header(out, counter->metric, "counter", counter->help);
    if (counter->metric != NULL)
      sample(out, counter->metric, counter->labels, control_counter_value(counter, count));
  }
}

static const char *const opcodes[CONTROL_OPCODES] = {
    [0] = "other",     [1] = "lookup",        [2] = "forget",          [3] = "getattr",
    [4] = "setattr",   [5] = "readlink",      [6] = "symlink",         [8] = "mknod",
    [9] = "mkdir",     [10] = "unlink",       [11] = "rmdir",          [12] = "rename",
    [13] = "link",     [14] = "open",         [15] = "read",           [16] = "write",
    [17] = "statfs",   [18] = "release",      [20] = "fsync",          [21] = "setxattr",
    [22] = "getxattr", [23] = "listxattr",    [24] = "removexattr",    [25] = "flush",
    [26] = "init",     [27] = "opendir",      [28] = "readdir",        [29] = "releasedir",
    [30] = "fsyncdir", [34] = "access",       [35] = "create",         [36] = "interrupt",
    [40] = "poll",     [42] = "batch_forget", [43] = "fallocate",      [44] = "readdirplus",
    [45] = "rename2",  [46] = "lseek",        [47] = "copy_file_range"};

void qfs_control_count_request(QfsControl *control, guint opcode) {
  const guint at = opcode < CONTROL_OPCODES && opcodes[opcode] != NULL ? opcode : 0;
  g_atomic_int_inc(&control->requests[at]);
}

static void kernel(GString *out, gint *requests) {
  header(out, "fuse_requests_total", "counter", "Requests of the kernel; they wrap at 2^32.");
  for (guint i = 0; i < CONTROL_OPCODES; i++) {
    if (opcodes[i] == NULL)
      continue;
    g_autofree char *labels = g_strdup_printf("{operation=\"%s\"}", opcodes[i]);
    sample(out, "fuse_requests_total", labels, (guint)g_atomic_int_get(&requests[i]));
  }
}

static void answered(GString *out, QfsOperations *operations) {
  header(out, "operations_total", "counter",
         "Operations on keys that were answered; they wrap at 2^32.");
  for (QfsOperation operation = QFS_OPERATION_NONE + 1; operation < QFS_OPERATIONS; operation++) {
    g_autofree char *labels = g_strdup_printf("{operation=\"%s\"}", qfs_operation_name(operation));
    sample(out, "operations_total", labels, (guint)g_atomic_int_get(&operations->count[operation]));
  }
}

/* Appends the latency histograms. The bucket limits grow by a factor of four, from 16 us to
 * about 17 s. */
static void durations(GString *out, QfsOperations *operations) {
  header(out, "operation_seconds", "histogram",
         "Time from a request of the kernel to its answer; of many only some are taken, each for "
         "several.");
  for (QfsOperation operation = QFS_OPERATION_NONE + 1; operation < QFS_OPERATIONS; operation++) {
    const char *name = qfs_operation_name(operation);
    guint64 count = 0;
    guint bucket = 0;
    for (guint end_us = 16; end_us <= 1 << 24; end_us *= 4) {
      for (; qfs_operations_bucket_max_us(bucket) < end_us; bucket++)
        count += qfs_operations_bucket_count(operations, operation, bucket);
      g_string_append_printf(
          out,
          "quorumfs_operation_seconds_bucket{operation=\"%s\",le=\"%u.%06u\"} %" G_GUINT64_FORMAT
          "\n",
          name, end_us / 1000000, end_us % 1000000, count);
    }
    for (; bucket < QFS_OPERATION_BUCKETS; bucket++)
      count += qfs_operations_bucket_count(operations, operation, bucket);
    const guint64 sum_us = (gsize)g_atomic_pointer_get(&operations->sum_us[operation]);
    g_string_append_printf(
        out,
        "quorumfs_operation_seconds_bucket{operation=\"%s\",le=\"+Inf\"} %" G_GUINT64_FORMAT "\n"
        "quorumfs_operation_seconds_sum{operation=\"%s\"} %" G_GUINT64_FORMAT ".%06u\n"
        "quorumfs_operation_seconds_count{operation=\"%s\"} %" G_GUINT64_FORMAT "\n",
        name, count, name, sum_us / 1000000, (guint)(sum_us % 1000000), name, count);
  }
}

static void by_type(GString *out, const char *name, const char *help, const guint64 *counts) {
  header(out, name, "counter", help);
  for (guint type = 0; type < QFS_MESSAGE_TYPES; type++) {
    g_autofree char *labels = g_strdup_printf("{type=\"%s\"}", qfs_message_type_name(type));
    sample(out, name, labels, counts[type]);
  }
}

static void messages(GString *out, const QfsEngineCounters *count) {
  by_type(out, "messages_sent_total",
          "Requests that the coordinator sent to nodes, repeated ones too.", count->sent);
  by_type(out, "messages_received_total", "Answers of nodes that reached the coordinator.",
          count->received);
}

/* ---- metrics for each node ---- */

static void states(GString *out, const QfsEngineStatus *status) {
  static const QfsNodeState all[] = {QFS_NODE_STATE_UP,         QFS_NODE_STATE_CATCHING_UP,
                                     QFS_NODE_STATE_REBUILDING, QFS_NODE_STATE_OPENING,
                                     QFS_NODE_STATE_DOWN,       QFS_NODE_STATE_CRASHED,
                                     QFS_NODE_STATE_FAILED,     QFS_NODE_STATE_EVICTED};
  header(out, "node_state", "gauge", "1 for the state that the node is in, 0 for the others.");
  for (guint i = 0; i < status->nodes; i++)
    for (guint s = 0; s < G_N_ELEMENTS(all); s++) {
      g_autofree char *labels =
          g_strdup_printf("{node=\"%u\",state=\"%s\"}", i + 1, control_state_name(all[s]));
      sample(out, "node_state", labels, status->node[i].state == all[s]);
    }
}

/* Appends a sample of `us` microseconds, converted to seconds as Prometheus expects. */
static void seconds(GString *out, const char *name, const char *labels, guint64 us) {
  g_string_append_printf(out, "quorumfs_%s%s %" G_GUINT64_FORMAT ".%06u\n", name, labels,
                         us / G_USEC_PER_SEC, (guint)(us % G_USEC_PER_SEC));
}

typedef guint64 (*NodeValue)(const QfsNodeStatus *node);
static guint64 in_sync(const QfsNodeStatus *node) {
  return node->in_sync ? 1 : 0;
}
static guint64 lag(const QfsNodeStatus *node) {
  return node->lag;
}
static guint64 keys(const QfsNodeStatus *node) {
  return node->replica.records;
}
static guint64 tombstones(const QfsNodeStatus *node) {
  return node->replica.tombstones;
}
static guint64 chunks(const QfsNodeStatus *node) {
  return node->replica.chunks;
}
static guint64 bytes(const QfsNodeStatus *node) {
  return node->replica.bytes;
}
static guint64 disk_total(const QfsNodeStatus *node) {
  return node->replica.disk_total;
}
static guint64 disk_free(const QfsNodeStatus *node) {
  return node->replica.disk_free;
}
static guint64 answer_us(const QfsNodeStatus *node) {
  return node->answer_us;
}
static guint64 read_us(const QfsNodeStatus *node) {
  return node->read_us;
}

static void behind(GString *out, const QfsEngineStatus *status) {
  header(out, "node_behind_keys", "gauge",
         "Keys of which the node lacks the newest version; 100000: or more; none: not known.");
  for (guint i = 0; i < status->nodes; i++) {
    g_autofree char *labels = g_strdup_printf("{node=\"%u\"}", i + 1);
    if (status->node[i].behind >= 0)
      sample(out, "node_behind_keys", labels, (guint64)status->node[i].behind);
  }
}

static void nodes(GString *out, const QfsEngineStatus *status) {
  static const struct {
    const char *name, *help;
    NodeValue value;
    gboolean is_us;
  } gauges[] = {
      {"node_in_sync", "1: the node counts towards quorums and serves reads.", in_sync, FALSE},
      {"node_lag_operations", "Requests sent to the node and not yet answered.", lag, FALSE},
      {"node_keys", "Keys that the node's replica holds.", keys, FALSE},
      {"node_tombstones", "Tombstones that the node's replica holds.", tombstones, FALSE},
      {"node_chunks", "Chunks of large values that the node's replica holds.", chunks, FALSE},
      {"node_bytes", "Size of the node's replica.", bytes, FALSE},
      {"node_disk_total_bytes", "Size of the file system that holds the replica.", disk_total,
       FALSE},
      {"node_disk_free_bytes",
       "Free space of the file system that holds the replica; none: the node does not tell.",
       disk_free, FALSE},
      {"node_answer_seconds", "Usual time from a request to the node's answer.", answer_us, TRUE},
      {"node_read_seconds", "Usual time of a direct read of the node.", read_us, TRUE},
  };
  states(out, status);
  behind(out, status);
  for (guint g = 0; g < G_N_ELEMENTS(gauges); g++) {
    header(out, gauges[g].name, "gauge", gauges[g].help);
    for (guint i = 0; i < status->nodes; i++) {
      if (gauges[g].value == disk_free && !control_node_reports(&status->node[i]))
        continue;
      g_autofree char *labels = g_strdup_printf("{node=\"%u\"}", i + 1);
      (gauges[g].is_us ? seconds : sample)(out, gauges[g].name, labels,
                                           gauges[g].value(&status->node[i]));
    }
  }
}

static void replicas(GString *out, const QfsControl *control, const QfsEngineStatus *status) {
  single(out, "nodes", "gauge", status->nodes, "Nodes of the store.");
  single(out, "replicas", "gauge", status->replicas, "Replicas of each key.");
  single(out, "write_quorum", "gauge", status->write_quorum, "Replicas that acknowledge a write.");
  single(out, "recovering", "gauge", status->recovering ? 1 : 0, "1: the start is not finished.");
  single(out, "epoch", "gauge", status->epoch, "Number of the current epoch.");
  single(out, "value_bytes", "gauge", status->value_bytes,
         "Bytes of all values, of one copy each, without holes.");
  single(out, "history_bytes", "gauge", status->history_bytes,
         "Bytes that automatic moments keep, of one copy each; free when needed.");
  single(out, "snapshots_bytes", "gauge", status->snapshots_bytes,
         "Bytes that snapshots keep, of one copy each.");
  single(out, "size_max_bytes", "gauge", control->engine->config.size_max,
         "What they may come to, by the option size; 0: any.");
  single(out, "lost_files", "gauge", status->lost_files,
         "Files with data of which no good copy is left.");
  single(out, "given_up_timestamp_seconds", "gauge", (guint64)status->evicted_ms / 1000,
         "When nodes were given up with which data may have been lost, in seconds since 1970; 0: "
         "none, or somebody has seen it.");
  single(out, "unsettled_versions", "gauge", status->non_durable,
         "Versions that are not yet on stable storage at all their holders.");
  single(out, "scrub_runs_total", "counter", status->scrub_runs,
         "Comparisons of all replicas that came to their end.");
  single(out, "scrub_last_timestamp_seconds", "gauge", (guint64)MAX(status->scrubbed_ms, 0) / 1000,
         "When the last scrub ended, also before the mount, in seconds since 1970; 0: none did.");
  single(
      out, "scrub_period_seconds", "gauge", control->engine->config.scrub_period_s,
      "How often all replicas are to be compared, by the option scrub_period; 0: only by command.");
  messages(out, &status->count);
  nodes(out, status);
}

/* ---- metrics of a store in etcd ---- */

static void members(GString *out, GArray *all) {
  static const struct {
    const char *name, *help;
    void (*print)(GString *out, const char *name, const char *labels, guint64 value);
  } gauges[] = {
      {"etcd_member_up", "1: the member serves this host.", sample},
      {"etcd_member_leader", "1: the member is the leader.", sample},
      {"etcd_member_answer_seconds", "Time that the member took to tell its status.", seconds},
  };
  for (guint g = 0; g < G_N_ELEMENTS(gauges); g++) {
    header(out, gauges[g].name, "gauge", gauges[g].help);
    for (guint i = 0; i < all->len; i++) {
      const QfsMemberStatus *member = &g_array_index(all, QfsMemberStatus, i);
      const gboolean is_up = member->fault == NULL;
      const guint64 values[G_N_ELEMENTS(gauges)] = {is_up, is_up && member->is_leader,
                                                    member->answer_us};
      g_autofree char *labels = g_strdup_printf("{endpoint=\"%s\"}", member->endpoint);
      gauges[g].print(out, gauges[g].name, labels, values[g]);
    }
  }
}

static void etcd(GString *out, const QfsMultihostStatus *shared) {
  members(out, shared->members);
  header(out, "etcd_request_seconds", "gauge", "Usual time of a request to etcd.");
  seconds(out, "etcd_request_seconds", "{kind=\"read\"}", shared->read_us);
  seconds(out, "etcd_request_seconds", "{kind=\"write\"}", shared->write_us);
  header(out, "lease_left_seconds", "gauge", "Rest of this host's lease; 0: it has no session.");
  seconds(out, "lease_left_seconds", "", (guint64)MAX(shared->lease_left_ms, 0) * 1000);
  single(out, "etcd_revision", "gauge", shared->revision,
         "The revision of etcd that this host has seen.");
  single(out, "etcd_database_bytes", "gauge", shared->db_bytes,
         "Size of etcd's database; the quota limits it.");
  single(out, "etcd_database_used_bytes", "gauge", shared->db_used_bytes,
         "The same without free pages.");
  single(out, "etcd_quota_bytes", "gauge", shared->quota_bytes, "etcd's quota; 0: not known.");
  single(out, "etcd_full", "gauge", shared->is_full != FALSE,
         "1: etcd has raised its NOSPACE alarm.");
  single(out, "hosts", "gauge", shared->hosts->len, "Mounts of the store, with this one.");
  single(out, "lost_locks", "gauge", shared->lost_locks,
         "Files whose locks this host has lost; it cannot write meanwhile.");
  single(out, "bucket_failing", "gauge", shared->bucket_fault != NULL,
         "1: the last request to the object store failed.");
  single(out, "etcd_requests_total", "counter", shared->requests,
         "Transactions and ranges sent to etcd.");
  single(out, "bucket_requests_total", "counter", shared->bucket_requests,
         "Requests to the object store.");
  single(out, "conflicts_total", "counter", shared->conflicts,
         "Transactions that were repeated because another one came first.");
  single(out, "failovers_total", "counter", shared->failovers,
         "Changes to another member of etcd.");
  single(out, "sessions_total", "counter", shared->sessions,
         "Sessions of this host; each but the first follows a lost lease.");
  single(out, "pieces_collected_total", "counter", shared->blobs_collected,
         "Unused pieces of long values that this host deleted.");
  single(out, "compactions_total", "counter", shared->compactions,
         "Compactions of etcd's history by this host.");
}

char *control_metrics_text(QfsControl *control, const QfsEngineStatus *status) {
  GString *out = g_string_new(NULL);
  header(out, "build_info", "gauge", "1, with the version of the daemon.");
  sample(out, "build_info", "{version=\"" QFS_VERSION "\"}", 1);
  g_autoptr(ControlVerdict) verdict = control_verdict_new(status, control->mountpoint);
  single(out, "health", "gauge", verdict->health,
         "What 'quorumfs status' exits with. 0: healthy, 1: degraded, 2: all files or some cannot "
         "be written.");
  single(out, "quorum", "gauge", status->quorum ? 1 : 0,
         "1: enough nodes are up for writes, which also need room.");
  single(out, "reclaim_runs_total", "counter", status->chunk_gc_runs,
         "Searches for chunks that no value has which looked at all chunks.");
  counters(out, &status->count);
  kernel(out, control->requests);
  answered(out, &control->operations);
  durations(out, &control->operations);
  if (status->multihost != NULL)
    etcd(out, status->multihost);
  else
    replicas(out, control, status);
  return g_string_free(out, FALSE);
}
