/* status.c - generates the contents of the control files status, status.json, gc, scrub, repair
 * and nodes/I/state. */
#include "fs/control/control_private.h"
#include "fs/control/metrics/counters.h"
#include "fs/control/status/disks.h"
#include "fs/control/status/etcd.h"
#include "fs/control/status/format.h"
#include "fs/control/status/verdict.h"
#include "fs/daemon/options.h"
#include "fs/util/build_id.h"
#include "fs/util/log.h"
#include "fs/version.h"
#include "storage/files/exiting_process.h"

#include <json-glib/json-glib.h>
#include <string.h>
#include <unistd.h>

const char *control_state_name(QfsNodeState state) {
  switch (state) {
  case QFS_NODE_STATE_DOWN:
    return "down";
  case QFS_NODE_STATE_CRASHED:
    return "crashed";
  case QFS_NODE_STATE_OPENING:
    return "opening";
  case QFS_NODE_STATE_CATCHING_UP:
    return "catching-up";
  case QFS_NODE_STATE_REBUILDING:
    return "rebuilding";
  case QFS_NODE_STATE_UP:
    return "up";
  case QFS_NODE_STATE_FAILED:
    return "failed";
  case QFS_NODE_STATE_EVICTED:
    return "evicted";
  }
  return "unknown";
}

static gboolean has_progress(QfsNodeState state) {
  return state == QFS_NODE_STATE_CATCHING_UP || state == QFS_NODE_STATE_REBUILDING;
}

gboolean control_node_reports(const QfsNodeStatus *node) {
  return node->state == QFS_NODE_STATE_UP || has_progress(node->state);
}

char *control_node_state_text(const QfsNodeStatus *node) {
  if (has_progress(node->state))
    return g_strdup_printf("%s %u%%", control_state_name(node->state), MIN(node->progress, 100));
  if (node->state == QFS_NODE_STATE_FAILED) {
    g_autofree char *reason = g_strdup(node->reason != NULL ? node->reason : "no reason known");
    return g_strdup_printf("failed: %s", g_strdelimit(reason, "\n\r", ' '));
  }
  return g_strdup(control_state_name(node->state));
}

#define HOT_KEYS_SHOWN 50
#define SINCE "since the mount: "

/* Appends each nonzero corruption counter on its own line, or "none found" if all are zero.
 * `indent` is the column at which the text starts. */
static void append_damage_counts(GString *out, const QfsEngineCounters *count, int indent) {
  gboolean any = FALSE;
  g_string_append(out, SINCE);
  for (guint i = 0; i < control_n_counters; i++) {
    const guint64 number = control_counter_value(&control_counters[i], count);
    if (number == 0 || control_counters[i].damage == NULL)
      continue;
    g_string_append_printf(out, "%*s%" G_GUINT64_FORMAT " %s\n",
                           any ? indent + (int)strlen(SINCE) : 0, "", number,
                           control_counters[i].damage);
    any = TRUE;
  }
  if (!any)
    g_string_append(out, "none found\n");
}

static void append_scrub(GString *out, const QfsEngineStatus *status) {
  const char *name = status->scrub_verifies ? "scrub" : "repair";
  if (status->scrub_waits_for != NULL)
    g_string_append_printf(out, "%s waits for %s\n", name, status->scrub_waits_for);
  else if (status->scrub_running)
    g_string_append_printf(out, "%s %u%%\n", name, status->scrub_progress);
  else
    g_string_append(out, "idle\n");
}

/* Returns the text for a node's directory in the node table. A directory inside the store is
 * abbreviated to fit 80 columns; the store's path is already shown, and such a node needs no -o
 * nodeI= option. */
static const char *place(const char *dir, const char *store) {
  if (dir == NULL || store == NULL) /* Some engines have no directories. */
    return "-";
  const gsize len = strlen(store);
  return strncmp(dir, store, len) == 0 && dir[len] == '/' ? "in store" : dir;
}

/* Appends the progress of a node's catch-up or rebuild. The node copies the chunks of large
 * values from the other nodes first, and then the records. */
static void append_progress(GString *out, const QfsNodeStatus *node) {
  const gboolean chunks = node->read.chunks < node->to_read.chunks;
  const guint64 read = chunks ? node->read.chunks : node->read.records;
  const guint64 all = chunks ? node->to_read.chunks : node->to_read.records;
  g_autofree char *left = control_time_left(node->left_s);
  if (has_progress(node->state) && all > 0)
    g_string_append_printf(out,
                           "      copying %s: %" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT "%s%s\n",
                           chunks ? "chunks of long values" : "keys", read, all,
                           left != NULL ? ", " : "", left != NULL ? left : "");
}

static void append_node(GString *out, guint number, const QfsNodeStatus *node, const char *store) {
  g_autofree char *state = has_progress(node->state) ? control_node_state_text(node)
                                                     : g_strdup(control_state_name(node->state));
  g_autofree char *bytes = status_size_text(node->replica.bytes);
  g_autofree char *space =
      control_node_reports(node) ? status_size_text(node->replica.disk_free) : g_strdup("-");
  g_autofree char *lag =
      node->in_sync ? g_strdup_printf("%" G_GUINT64_FORMAT, node->lag) : g_strdup("-");
  const char *dir = place(node->dir, store);
  const gboolean fits = strlen(dir) <= strlen("directory");
  g_string_append_printf(out, "%-4u  %-15s  %-7s  %5s  %8" G_GUINT64_FORMAT "  %9s  %9s  %s\n",
                         number, state, node->in_sync ? "yes" : "no", lag, node->replica.records,
                         bytes, space, fits ? dir : "its own:");
  if (!fits)
    g_string_append_printf(out, "      %s\n", dir);
  append_progress(out, node);
  if (!node->in_sync && node->behind >= 0)
    g_string_append_printf(out, "      behind by %s%" G_GINT64_FORMAT " key%s\n",
                           node->behind == QFS_BEHIND_MAX ? "at least " : "", node->behind,
                           node->behind == 1 ? "" : "s");
  if (node->quarantine != NULL)
    g_string_append_printf(out, "      set aside as replica.damaged: %s\n", node->quarantine);
}

static void append_verdict(GString *out, const ControlVerdict *verdict) {
  g_string_append_printf(out, "%s: %s\n", control_health_title(verdict->health), verdict->summary);
  for (char **remedy = verdict->remedies; *remedy != NULL; remedy++)
    g_string_append_printf(out, "%s%s\n", remedy == verdict->remedies ? "To mend: " : "         ",
                           *remedy);
  g_string_append_c(out, '\n');
}

/* Formats the time since the wall-clock time `at_us`, for example as "3 minutes ago". */
static char *ago(gint64 at_us) {
  static const struct {
    gint64 seconds;
    const char *name;
  } units[] = {{86400, "day"}, {3600, "hour"}, {60, "minute"}, {1, "second"}};
  const gint64 seconds = MAX(g_get_real_time() - at_us, 0) / G_USEC_PER_SEC;
  for (gsize i = 0; i < G_N_ELEMENTS(units); i++) {
    const gint64 count = seconds / units[i].seconds;
    if (count > 0)
      return g_strdup_printf("%" G_GINT64_FORMAT " %s%s ago", count, units[i].name,
                             count == 1 ? "" : "s");
  }
  return g_strdup("just now");
}

/* Appends the time of the last warning and, on its own line, the command that shows the log. A
 * long command is not indented. */
static void append_log(GString *out, const QfsControl *control) {
  gint64 at_us = 0;
  g_autofree char *fault = qfs_log_last_fault(&at_us);
  g_autofree char *when = at_us != 0 ? ago(at_us) : NULL;
  g_autofree char *control_file = g_build_filename(control->mountpoint, ".quorumfs", "log", NULL);
  g_autofree char *command = qfs_log_command(control_file);
  g_string_append_printf(out, "\nlog        %s%s\n%s%s\n",
                         when != NULL ? "last warning " : "no warnings since the mount",
                         when != NULL ? when : "", strlen(command) > 80 - 11 ? "" : "           ",
                         command);
}

static void append_size(GString *out, const QfsEngineStatus *status, guint64 size_max) {
  g_autofree char *used = status_size_text(status->value_bytes),
                  *limit = status_size_text(size_max);
  g_string_append_printf(out, "values     %s%s%s\n", status->recovering ? "not known yet" : used,
                         size_max != 0 ? " of at most " : "", size_max != 0 ? limit : "");
}

static void append_numbers(GString *out, const QfsEngineStatus *status) {
  guint64 tombstones = 0;
  for (guint i = 0; i < status->nodes; i++)
    tombstones += status->node[i].replica.tombstones;
  g_string_append_printf(out, "unsettled  %" G_GUINT64_FORMAT "\n", status->non_durable);
  g_string_append_printf(
      out, "tombstones %" G_GUINT64_FORMAT " rows, collecting %s%s\n", tombstones,
      status->tombstone_gc_waits_for != NULL ? "waits for "
      : status->tombstone_gc_running         ? "is under way"
                                             : "goes by age",
      status->tombstone_gc_waits_for != NULL ? status->tombstone_gc_waits_for : "");
  g_string_append(out, "damage     ");
  append_damage_counts(out, &status->count, 11);
  g_string_append(out, "scrub      ");
  append_scrub(out, status);
  g_autofree char *scrubbed = status->scrubbed_ms != 0 ? ago(status->scrubbed_ms * 1000) : NULL;
  g_string_append_printf(out, "           %s%s\n",
                         scrubbed != NULL ? "the last scrub ended "
                                          : "no scrub has come to its end yet",
                         scrubbed != NULL ? scrubbed : "");
  g_string_append_printf(
      out, "reclaimed  %" G_GUINT64_FORMAT " chunks that no value had, since the mount\n",
      status->count.chunks_reclaimed);
  g_string_append_printf(out, "epoch      %" G_GUINT64_FORMAT "\n", status->epoch);
}

static void append_traffic(GString *out, const QfsEngineStatus *status) {
  g_string_append_printf(out, "reads      %" G_GUINT64_FORMAT " since the mount\n",
                         status->count.gets);
  g_string_append_printf(out,
                         "writes     %" G_GUINT64_FORMAT " puts, %" G_GUINT64_FORMAT
                         " deletes, %" G_GUINT64_FORMAT " renames:\n"
                         "           %" G_GUINT64_FORMAT " acknowledged, %" G_GUINT64_FORMAT
                         " timed out, %" G_GUINT64_FORMAT " refused, since the mount\n",
                         status->count.puts, status->count.deletes, status->count.renames,
                         status->count.acknowledged, status->count.timed_out,
                         status->count.refused);
}

static void append_replicas(GString *out, const QfsEngineConfig *config,
                            const QfsEngineStatus *status, gboolean with_names) {
  guint up = 0;
  for (guint i = 0; i < status->nodes; i++)
    up += status->node[i].state == QFS_NODE_STATE_UP;
  g_string_append_printf(out,
                         "nodes      %u, %u up; %u replicas of each key, %u acknowledge a write\n",
                         status->nodes, up, status->replicas, status->write_quorum);
  g_autofree char *disks = qfs_disks_describe(status);
  if (disks != NULL)
    g_string_append_printf(out, "disks      %s\n", disks);
  if (status->resizing)
    g_string_append_printf(out, "moving     to %u nodes, %u replicas: %u%%%s%s\n",
                           status->wanted_nodes, status->wanted_replicas, status->resize_progress,
                           status->resize_waits_for != NULL ? ", waits for " : "",
                           status->resize_waits_for != NULL ? status->resize_waits_for : "");
  g_string_append_printf(out, "quorum     %s%s\n", status->quorum ? "yes" : "NO: every write fails",
                         status->recovering ? "; start is not finished" : "");
  if (status->waits_for != NULL)
    g_string_append_printf(out, "waits      for %s to return with what only they may have\n",
                           status->waits_for);
  append_size(out, status, config->size_max);
  control_append_history(out, status, with_names);
  append_numbers(out, status);
  append_traffic(out, status);
  g_string_append_printf(out, "\n%-4s  %-15s  %-7s  %5s  %8s  %9s  %9s  %s\n", "node", "state",
                         "in-sync", "lag", "keys", "size", "free", "directory");
  for (guint i = 0; i < status->nodes; i++)
    append_node(out, i + 1, &status->node[i], config->store);
}

static guint count_queues(const QfsControl *control, const char **out_why) {
  *out_why = NULL;
  return control->transport != NULL ? control->transport(control->user_data, out_why) : 0;
}

static void append_transport(GString *out, const QfsControl *control) {
  const char *why;
  const guint queues = count_queues(control, &why);
  if (queues > 0)
    g_string_append_printf(out, "requests   by io_uring, a queue for each of %u processors\n",
                           queues);
  else if (why != NULL)
    g_string_append_printf(out, "requests   by /dev/fuse: %s\n", why);
}

char *control_status_text(const QfsControl *control, const QfsEngineStatus *status,
                          gboolean with_log) {
  const QfsEngineConfig *config = &control->engine->config;
  g_autofree char *store = qfs_options_store_name(config);
  g_autoptr(ControlVerdict) verdict = control_verdict_new(status, control->mountpoint);
  GString *out = g_string_new(NULL);
  append_verdict(out, verdict);
  g_string_append_printf(out, "store      %s\n", store);
  if (*status->store != '\0')
    g_string_append_printf(out, "           %s\n", status->store);
  g_string_append_printf(out, "daemon     quorumfs %s, process %d\n", QFS_VERSION, (int)getpid());
  if (control->engine->config.sync)
    g_string_append(out, "sync       each write is on stable storage before it returns\n");
  append_transport(out, control);
  if (control->metrics_url != NULL)
    g_string_append_printf(out, "metrics    %s\n", control->metrics_url);
  if (status->multihost != NULL) {
    control_etcd_append_stats(out, &config->etcd, status->multihost);
    append_traffic(out, status);
    control_etcd_append_tables(out, status->multihost);
  } else {
    append_replicas(out, config, status, with_log);
  }
  if (with_log)
    append_log(out, control);
  return g_string_free(out, FALSE);
}

char *control_gc_text(const QfsEngineStatus *status) {
  GString *out = g_string_new(status->tombstone_gc_running ? "running\n" : "idle\n");
  if (status->tombstone_gc_waits_for != NULL)
    g_string_append_printf(out, "waits for %s\n", status->tombstone_gc_waits_for);
  if (status->tombstone_gc_last_ms != 0) {
    g_autoptr(GDateTime) at = g_date_time_new_from_unix_local(status->tombstone_gc_last_ms / 1000);
    g_autofree char *text = at != NULL ? g_date_time_format_iso8601(at) : NULL;
    g_string_append_printf(out, "last run %s, %" G_GUINT64_FORMAT " deletes forgotten\n",
                           text != NULL ? text : "at an unknown time",
                           status->tombstone_gc_last_removed);
  }
  g_string_append_printf(out, "%" G_GUINT64_FORMAT " deletes forgotten since the mount\n",
                         status->count.tombstones_collected);
  g_string_append_printf(
      out, "%" G_GUINT64_FORMAT " unused chunks of long values removed since the mount\n",
      status->count.chunks_reclaimed);
  return g_string_free(out, FALSE);
}

char *control_scrub_text(const QfsEngineStatus *status, gboolean verify) {
  GString *out = g_string_new(NULL);
  append_scrub(out, status);
  if (status->scrub_last_ms != 0) {
    g_autoptr(GDateTime) at = g_date_time_new_from_unix_local(status->scrub_last_ms / 1000);
    g_autofree char *text = at != NULL ? g_date_time_format_iso8601(at) : NULL;
    g_string_append_printf(out,
                           "last run %s (%s), %" G_GUINT64_FORMAT
                           " damaged copies of files or chunks found, %" G_GUINT64_FORMAT
                           " mended, %" G_GUINT64_FORMAT " without a good copy\n",
                           text != NULL ? text : "at an unknown time",
                           status->scrub_last_verified ? "scrub" : "repair", status->scrub_last_bad,
                           status->scrub_last_repaired, status->scrub_last_lost);
  }
  append_damage_counts(out, &status->count, 0);
  return g_string_free(out, FALSE);
}

static void add_node(JsonBuilder *json, guint number, const QfsNodeStatus *node) {
  json_builder_begin_object(json);
  status_add_number(json, "node", number);
  status_add_text(json, "state", control_state_name(node->state));
  if (has_progress(node->state)) {
    status_add_number(json, "progress_percent", MIN(node->progress, 100));
    status_add_number(json, "chunks_copied", node->read.chunks);
    status_add_number(json, "chunks_to_copy", node->to_read.chunks);
    status_add_number(json, "keys_copied", node->read.records);
    status_add_number(json, "keys_to_copy", node->to_read.records);
    if (node->left_s >= 0)
      status_add_number(json, "seconds_left", (guint64)node->left_s);
  }
  if (node->state == QFS_NODE_STATE_FAILED)
    status_add_text(json, "reason", node->reason);
  status_add_text(json, "set_aside", node->quarantine);
  status_add_flag(json, "in_sync", node->in_sync);
  status_add_number(json, "lag", node->lag);
  if (node->behind >= 0)
    status_add_number(json, "behind", (guint64)node->behind);
  status_add_number(json, "keys", node->replica.records);
  status_add_number(json, "tombstones", node->replica.tombstones);
  status_add_number(json, "chunks", node->replica.chunks);
  status_add_number(json, "answer_us", node->answer_us);
  status_add_number(json, "read_us", node->read_us);
  status_add_number(json, "bytes", node->replica.bytes);
  status_add_number(json, "disk_total_bytes", node->replica.disk_total);
  if (control_node_reports(node))
    status_add_number(json, "disk_free_bytes", node->replica.disk_free);
  status_add_text(json, "directory", node->dir);
  json_builder_end_object(json);
}

/* Adds the count and the latency histogram of each operation. Each non-empty bucket is written
 * as a pair: the largest latency in the bucket, and the number of operations in the bucket. */
static void add_operations(JsonBuilder *json, QfsOperations *operations) {
  json_builder_set_member_name(json, "operations");
  json_builder_begin_object(json);
  for (QfsOperation operation = QFS_OPERATION_NONE + 1; operation < QFS_OPERATIONS; operation++) {
    json_builder_set_member_name(json, qfs_operation_name(operation));
    json_builder_begin_object(json);
    status_add_number(json, "count", (guint)g_atomic_int_get(&operations->count[operation]));
    json_builder_set_member_name(json, "times_us");
    json_builder_begin_array(json);
    for (guint bucket = 0; bucket < QFS_OPERATION_BUCKETS; bucket++) {
      const guint count = qfs_operations_bucket_count(operations, operation, bucket);
      if (count == 0)
        continue;
      json_builder_begin_array(json);
      json_builder_add_int_value(json, qfs_operations_bucket_max_us(bucket));
      json_builder_add_int_value(json, count);
      json_builder_end_array(json);
    }
    json_builder_end_array(json);
    json_builder_end_object(json);
  }
  json_builder_end_object(json);
}

/* Adds the list of hot keys. A file with hard links is listed under one of its names. */
static void add_hot_keys(JsonBuilder *json, QfsControl *control) {
  g_autoptr(GPtrArray) keys = qfs_hot_keys_list(control->hot_keys, g_get_monotonic_time());
  json_builder_set_member_name(json, "busiest");
  json_builder_begin_array(json);
  for (guint i = 0; i < MIN(keys->len, HOT_KEYS_SHOWN); i++) {
    const QfsHotKey *busy = g_ptr_array_index(keys, i);
    g_auto(GStrv) names = *busy->key == '/' && control->names != NULL
                              ? control->names(busy->key, 1, control->user_data)
                              : NULL;
    g_autofree char *path =
        control_path_of(control, names != NULL && names[0] != NULL ? names[0] : busy->key);
    json_builder_begin_object(json);
    status_add_text(json, "key", *path == '\0' ? "." : path);
    json_builder_set_member_name(json, "per_second");
    json_builder_add_double_value(json, busy->per_second);
    json_builder_end_object(json);
  }
  json_builder_end_array(json);
}

static void add_verdict(JsonBuilder *json, const ControlVerdict *verdict) {
  status_add_text(json, "health", control_health_code(verdict->health));
  status_add_text(json, "summary", verdict->summary);
  json_builder_set_member_name(json, "remedies");
  json_builder_begin_array(json);
  for (char **remedy = verdict->remedies; *remedy != NULL; remedy++)
    json_builder_add_string_value(json, *remedy);
  json_builder_end_array(json);
}

/* Returns the JSON text with each latency histogram collapsed onto one line, because its
 * hundreds of numbers would clutter the output. Also appends a final newline. */
static char *fold_times(const char *text) {
  static const char name[] = "\"times_us\" : [";
  GString *out = g_string_new(NULL);
  for (const char *times; (times = strstr(text, name)) != NULL;) {
    g_string_append_len(out, text, times + strlen(name) - text);
    text = times + strlen(name);
    for (int depth = 1; depth > 0; text++) {
      depth += (*text == '[') - (*text == ']');
      if (!g_ascii_isspace(*text))
        g_string_append_c(out, *text);
    }
  }
  g_string_append(out, text);
  g_string_append_c(out, '\n');
  return g_string_free(out, FALSE);
}

static void add_lost_names(JsonBuilder *json, const QfsEngineStatus *status) {
  json_builder_set_member_name(json, "lost_names");
  json_builder_begin_array(json);
  for (guint i = 0; status->lost_names != NULL && status->lost_names[i] != NULL; i++) {
    g_autofree char *name = g_utf8_make_valid(status->lost_names[i], -1);
    json_builder_add_string_value(json, name);
  }
  json_builder_end_array(json);
}

static void add_replicas(JsonBuilder *json, const QfsControl *control,
                         const QfsEngineStatus *status, gboolean with_names) {
  status_add_number(json, "nodes", status->nodes);
  status_add_number(json, "replicas", status->replicas);
  status_add_number(json, "write_quorum", status->write_quorum);
  status_add_number(json, "nodes_in_force", status->nodes_in_force);
  status_add_flag(json, "moving", status->resizing);
  status_add_number(json, "wanted_nodes", status->wanted_nodes);
  status_add_number(json, "wanted_replicas", status->wanted_replicas);
  status_add_number(json, "moving_percent", status->resize_progress);
  status_add_text(json, "moving_waits_for", status->resize_waits_for);
  status_add_flag(json, "recovering", status->recovering);
  status_add_text(json, "waits_for", status->waits_for);
  status_add_number(json, "epoch", status->epoch);
  status_add_number(json, "value_bytes", status->value_bytes);
  status_add_number(json, "size_max_bytes", control->engine->config.size_max);
  control_add_history(json, status, with_names);
  status_add_number(json, "unsettled", status->non_durable);
  status_add_number(json, "lost_files", status->lost_files);
  add_lost_names(json, status);
  status_add_number(json, "given_up_ms", (guint64)status->evicted_ms);
  status_add_flag(json, "scrub_running", status->scrub_running);
  status_add_flag(json, "scrub_wanted", status->scrub_wanted);
  status_add_text(json, "scrub_waits_for", status->scrub_waits_for);
  status_add_number(json, "scrub_progress_percent", status->scrub_progress);
  status_add_number(json, "scrub_runs", status->scrub_runs);
  status_add_number(json, "scrub_last_ms", (guint64)MAX(status->scrub_last_ms, 0));
  status_add_number(json, "scrubbed_ms", (guint64)MAX(status->scrubbed_ms, 0));
  status_add_flag(json, "scrub_last_verified", status->scrub_last_verified);
  status_add_number(json, "scrub_last_bad", status->scrub_last_bad);
  status_add_number(json, "scrub_last_mended", status->scrub_last_repaired);
  status_add_number(json, "scrub_last_lost", status->scrub_last_lost);
  json_builder_set_member_name(json, "node");
  json_builder_begin_array(json);
  for (guint i = 0; i < status->nodes; i++)
    add_node(json, i + 1, &status->node[i]);
  json_builder_end_array(json);
}

char *control_status_json(QfsControl *control, const QfsEngineStatus *status, gboolean with_keys) {
  g_autoptr(ControlVerdict) verdict = control_verdict_new(status, control->mountpoint);
  g_autoptr(JsonBuilder) json = json_builder_new();
  json_builder_begin_object(json);
  add_verdict(json, verdict);
  status_add_text(json, "version", QFS_VERSION);
  g_autofree char *build = qfs_build_id();
  status_add_text(json, "build", build);
  status_add_number(json, "schema", qfs_sqlite_replica_schema());
  status_add_number(json, "pid", (guint64)getpid());
  status_add_number(json, "pid_namespace", qfs_pid_namespace());
  g_autofree char *store = qfs_options_store_name(&control->engine->config);
  status_add_text(json, "engine", status->multihost != NULL ? "etcd" : "embedded");
  status_add_text(json, "store", store);
  status_add_text(json, "store_id", status->store);
  status_add_text(json, "metrics_url", control->metrics_url);
  const char *why;
  status_add_text(json, "transport", count_queues(control, &why) > 0 ? "io_uring" : "/dev/fuse");
  status_add_flag(json, "quorum", status->quorum);
  status_add_flag(json, "gc_running", status->tombstone_gc_running);
  status_add_text(json, "gc_waits_for", status->tombstone_gc_waits_for);
  status_add_number(json, "gc_last_ms", (guint64)MAX(status->tombstone_gc_last_ms, 0));
  status_add_number(json, "gc_last_collected", status->tombstone_gc_last_removed);
  status_add_number(json, "gc_last_chunks", status->chunk_gc_last_removed);
  for (guint i = 0; i < control_n_counters; i++)
    if (control_counters[i].member != NULL)
      status_add_number(json, control_counters[i].member,
                        control_counter_value(&control_counters[i], &status->count));
  if (status->multihost != NULL)
    control_etcd_add_json(json, &control->engine->config.etcd, status->multihost);
  else
    add_replicas(json, control, status, with_keys);
  add_operations(json, &control->operations);
  if (with_keys)
    add_hot_keys(json, control);
  json_builder_end_object(json);
  g_autoptr(JsonNode) root = json_builder_get_root(json);
  g_autofree char *text = json_to_string(root, TRUE);
  return fold_times(text);
}
