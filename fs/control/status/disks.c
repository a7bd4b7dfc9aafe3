/* disks.c - groups the nodes by disk and computes how many disks may fail. See disks.h. */
#include "fs/control/status/disks.h"

#include "cluster/engine_status.h"
#include "fs/control/status/verdict.h"

#include <stdlib.h>

typedef struct {
  guint count;
  QfsNodeSet nodes[QFS_NODES_MAX]; /* For each disk, the set of nodes on it. */
} Disks;

/* Groups the first `nodes` nodes by disk. A node that is not up is skipped if `only_up` is set,
 * and is otherwise assigned to the disk that it last reported. */
static Disks find_disks(const QfsEngineStatus *status, guint nodes, gboolean only_up) {
  guint64 number[QFS_NODES_MAX];
  Disks disks = {0};
  for (guint i = 0; i < nodes; i++) {
    const QfsReplicaStats *stats = &status->node[i].replica;
    guint at = 0;
    if ((only_up && status->node[i].state != QFS_NODE_STATE_UP) || stats->disk_total == 0)
      continue;
    while (at < disks.count && number[at] != stats->disk)
      at++;
    number[at] = stats->disk;
    disks.nodes[at] |= (QfsNodeSet)1 << i;
    disks.count = MAX(disks.count, at + 1);
  }
  return disks;
}

static gint compare_numbers(gconstpointer a, gconstpointer b) {
  return (gint)(*(const guint *)b) - (gint)(*(const guint *)a);
}

/* Returns how many disks may fail in the worst case, in which the disks with the most nodes fail
 * first. */
static guint disks_that_may_fail(const Disks *disks, guint nodes_that_may_fail) {
  guint sizes[QFS_NODES_MAX], lost = 0, count = 0;
  for (guint i = 0; i < disks->count; i++)
    sizes[i] = qfs_node_set_count(disks->nodes[i]);
  qsort(sizes, disks->count, sizeof *sizes, compare_numbers);
  while (count < disks->count && lost + sizes[count] <= nodes_that_may_fail)
    lost += sizes[count++];
  return count;
}

guint qfs_disks_count(const QfsEngineStatus *status) {
  const Disks disks = find_disks(status, status->nodes, TRUE);
  guint known = 0;
  for (guint i = 0; i < disks.count; i++)
    known += qfs_node_set_count(disks.nodes[i]);
  return known == status->nodes ? disks.count : 0;
}

QfsNodeSet qfs_disks_shared(const QfsEngineStatus *status) {
  const Disks disks = find_disks(status, MIN(status->nodes, status->wanted_nodes), FALSE);
  QfsNodeSet most = 0;
  for (guint i = 0; i < disks.count; i++)
    if (qfs_node_set_count(disks.nodes[i]) > qfs_node_set_count(most))
      most = disks.nodes[i];
  return qfs_node_set_count(most) > MAX(control_wanted_margin(status), 1) ? most : 0;
}

char *qfs_disks_warning(const QfsEngineStatus *status) {
  const QfsNodeSet shared = qfs_disks_shared(status);
  if (shared == 0)
    return NULL;
  g_autofree char *names = control_name_nodes(shared);
  const gboolean is_all = qfs_node_set_count(shared) == status->wanted_nodes;
  return g_strdup_printf("%s share one disk", is_all ? "all nodes" : names);
}

char *qfs_disks_salvage_warning(const QfsEngineStatus *status) {
  QfsNodeSet nodes = 0;
  guint64 most = 0;
  for (guint i = 0; i < status->nodes; i++) {
    const QfsReplicaStats *stats = &status->node[i].replica;
    if (status->node[i].state != QFS_NODE_STATE_UP || stats->disk_total == 0 ||
        stats->salvage_bytes <= stats->disk_free)
      continue;
    nodes |= (QfsNodeSet)1 << i;
    most = MAX(most, stats->salvage_bytes);
  }
  if (nodes == 0)
    return NULL;
  g_autofree char *names = control_name_nodes(nodes);
  return g_strdup_printf("repairing a corrupt database needs up to %" G_GUINT64_FORMAT
                         " MiB of free disk space, which is not available to %s",
                         most >> 20, names);
}

char *qfs_disks_advice(const QfsEngineStatus *status) {
  const guint margin = control_wanted_margin(status);
  if (qfs_disks_shared(status) == 0 || margin == 0)
    return NULL;
  return g_strdup_printf("to survive a disk failure, put at most %u node%s on each disk", margin,
                         margin == 1 ? "" : "s");
}

char *qfs_disks_describe(const QfsEngineStatus *status) {
  const Disks disks = find_disks(status, status->nodes, TRUE);
  if (disks.count == 0)
    return NULL;
  const gboolean is_all =
      qfs_disks_count(status) == 1 || qfs_node_set_count(qfs_disks_shared(status)) == status->nodes;
  if (disks.count == 1)
    return g_strdup(is_all ? "all nodes share one disk; if it fails, all data is lost"
                           : "all nodes that are up share one disk");
  GString *out = g_string_new(NULL);
  for (guint i = 0; i < disks.count; i++) {
    g_autofree char *names = control_name_nodes(disks.nodes[i]);
    if ((disks.nodes[i] & (disks.nodes[i] - 1)) != 0)
      g_string_append_printf(out, "%s%s share a disk", out->len > 0 ? ", " : "", names);
  }
  if (out->len == 0)
    g_string_append(out, "each node has its own disk");
  const guint may = disks_that_may_fail(&disks, control_may_fail(status));
  if (may == 0)
    g_string_append(out, "; one disk failure can stop the store");
  else
    g_string_append_printf(out, "; any %u of the %u disks may fail", may, disks.count);
  return g_string_free(out, FALSE);
}
