/* disks.c - groups the nodes by disk and computes how many disks may fail. See disks.h. */
#include "fs/control/status/disks.h"

#include "fs/control/status/verdict.h"

#include <stdlib.h>
#include <string.h>

typedef struct {
  guint count;
  QfsNodeSet nodes[QFS_NODES_MAX]; /* For each disk, the set of nodes on it. */
} Disks;

static Disks find_disks(const QfsEngineStatus *status) {
  guint64 number[QFS_NODES_MAX];
  Disks disks = {0};
  for (guint i = 0; i < status->nodes; i++) {
    const QfsReplicaStats *stats = &status->node[i].replica;
    guint at = 0;
    if (status->node[i].state != QFS_NODE_STATE_UP || stats->disk_total == 0)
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
    sizes[i] = (guint)__builtin_popcountll(disks->nodes[i]);
  qsort(sizes, disks->count, sizeof *sizes, compare_numbers);
  while (count < disks->count && lost + sizes[count] <= nodes_that_may_fail)
    lost += sizes[count++];
  return count;
}

guint qfs_disks_count(const QfsEngineStatus *status) {
  const Disks disks = find_disks(status);
  guint known = 0;
  for (guint i = 0; i < disks.count; i++)
    known += (guint)__builtin_popcountll(disks.nodes[i]);
  return known == status->nodes ? disks.count : 0;
}

gboolean qfs_disks_has_own_dir(const QfsEngineStatus *status, guint node) {
  const char *dir = status->node[node - 1].dir, *store = status->store_dir;
  const gsize len = store != NULL ? strlen(store) : 0;
  return dir != NULL && store != NULL && (strncmp(dir, store, len) != 0 || dir[len] != '/');
}

QfsNodeSet qfs_disks_shared(const QfsEngineStatus *status) {
  const Disks disks = find_disks(status);
  for (guint i = 0; i < disks.count; i++) {
    const guint count = (guint)__builtin_popcountll(disks.nodes[i]);
    gboolean is_own = FALSE;
    for (QfsNodeSet rest = disks.nodes[i]; rest != 0; rest &= rest - 1)
      is_own = is_own || qfs_disks_has_own_dir(status, (guint)__builtin_ctzll(rest) + 1);
    if (is_own && count > 1 && count > control_wanted_margin(status))
      return disks.nodes[i];
  }
  return 0;
}

char *qfs_disks_describe(const QfsEngineStatus *status) {
  const Disks disks = find_disks(status);
  if (disks.count == 0)
    return NULL;
  if (disks.count == 1)
    return g_strdup_printf("all nodes%s are on one, which must not fail",
                           qfs_disks_count(status) == 1 ? "" : " that are up");
  GString *out = g_string_new(NULL);
  for (guint i = 0; i < disks.count; i++) {
    g_autofree char *names = control_name_nodes(disks.nodes[i]);
    if ((disks.nodes[i] & (disks.nodes[i] - 1)) != 0)
      g_string_append_printf(out, "%s%s share one", out->len > 0 ? ", " : "", names);
  }
  if (out->len == 0)
    g_string_append(out, "one for each node");
  const guint may = disks_that_may_fail(&disks, control_may_fail(status));
  if (may == 0)
    g_string_append(out, "; none may fail");
  else
    g_string_append_printf(out, "; any %u of %u may fail", may, disks.count);
  return g_string_free(out, FALSE);
}
