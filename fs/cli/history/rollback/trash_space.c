/* trash_space.c - predicts what the trash in etcd will keep. See trash_space.h.
 *
 * The rules are those of cluster/etcd/gc/space.h and trash.h: the trash takes no entries while etcd is above
 * half of its limit, and its budget is a quarter of the space that is left below that limit.
 */
#include "fs/cli/history/rollback/trash_space.h"

#include "cluster/multihost.h"
#include "fs/cli/common/error.h"
#include "fs/control/status/format.h"
#include "fs/util/shell.h"
#include "storage/record/record.h"

#include <string.h>

/* The space that one revision of a record takes in etcd, besides its name and its data. */
#define RECORD_OVERHEAD_BYTES 1024
/* A restored file is written, gets its attributes and is renamed. Each change stores its record again, and
 * etcd keeps all these revisions until the next compaction. */
#define REVISIONS_PER_FILE 6

typedef struct {
  guint64 growth;      /* By how much the rollback makes etcd grow. */
  guint64 trash_bytes; /* What the discarded files count against the trash's budget in etcd. */
  guint64 file_bytes;  /* Their size, which counts against history_size. */
  const QfsAction
      *largest; /* The action that discards the largest file, or NULL if none discards one. */
} Demand;

static gboolean discards_file(const QfsAction *action) {
  return action->kind >= QFS_ACTION_ADD && !action->is_directory && action->live.ino != 0 &&
         !(action->kind == QFS_ACTION_CHANGE && action->reuses);
}

/* A small file is stored in its record. A large one has only its tail there, and the rest in chunks. */
static guint64 record_bytes(const QfsAction *action, guint64 size) {
  return RECORD_OVERHEAD_BYTES + strlen(action->key) +
         (size <= QFS_INLINE_MAX ? size : QFS_TAIL_MAX);
}

static guint64 chunk_bytes(guint64 size, gboolean has_bucket) {
  return size <= QFS_INLINE_MAX || has_bucket ? 0 : size;
}

static Demand estimate_demand(const QfsRollback *rollback, gboolean has_bucket) {
  Demand demand = {0};
  for (guint i = 0; i < rollback->actions->len; i++) {
    const QfsAction *action = rollback->actions->pdata[i];
    if (action->kind < QFS_ACTION_ADD)
      continue;
    const guint64 chunks =
        qfs_action_copies_data(action) ? chunk_bytes(action->old.bytes, has_bucket) : 0;
    demand.growth += chunks + chunks / 8; /* etcd's pages are not full. */
    demand.growth += REVISIONS_PER_FILE * record_bytes(action, action->old.bytes);
    if (!discards_file(action))
      continue;
    /* An entry is a copy of the record, but it shares the chunks. */
    const guint64 entry = record_bytes(action, action->live.bytes);
    demand.growth += entry;
    demand.trash_bytes += entry + chunk_bytes(action->live.bytes, has_bucket);
    demand.file_bytes += action->live.bytes;
    if (demand.largest == NULL || action->live.bytes > demand.largest->live.bytes)
      demand.largest = action;
  }
  return demand;
}

/* A trash that exceeds a budget is cut to seven eighths of it, so only that much is safe. */
static guint64 safe_part(guint64 budget) {
  return budget - budget / 8;
}

static char *describe_excess(guint64 needed, const char *limit, guint64 available,
                             const char *advice) {
  g_autofree char *needed_text = status_size_text(needed),
                  *available_text = status_size_text(available);
  return g_strdup_printf("the rollback discards %s, but %s leaves space for only %s; %s",
                         needed_text, limit, available_text, advice);
}

/* Returns the allocated reason why the trash cannot meet `demand`, with advice, or NULL if it can. */
static char *find_obstacle(const Demand *demand, const CliStoreInfo *info) {
  if (info->history.history_s == 0)
    return g_strdup("the setting history is 0; raise it with 'quorumfs config'");
  const guint64 size = safe_part(info->etcd.history_size);
  if (size != 0 && demand->file_bytes > size)
    return describe_excess(demand->file_bytes, "the setting history_size", size,
                           "raise it with 'quorumfs config'");
  const guint64 limit = qfs_etcd_usable_bytes(info->etcd.quota_bytes),
                peak = info->etcd.db_used_bytes + demand->growth;
  if (info->etcd.is_trash_suspended || peak >= limit / 2) {
    g_autofree char *peak_text = status_size_text(peak), *half = status_size_text(limit / 2);
    return g_strdup_printf(
        "the rollback may fill etcd to %s, and the trash takes nothing above %s; "
        "raise etcd's quota",
        peak_text, half);
  }
  const guint64 budget = safe_part((limit - peak) / 4);
  return demand->trash_bytes > budget ? describe_excess(demand->trash_bytes, "its budget in etcd",
                                                        budget, "raise etcd's quota")
                                      : NULL;
}

int qfs_restore_check_trash(const QfsRollback *rollback, const CliStoreInfo *info) {
  g_assert(info->is_multihost);
  const Demand demand = estimate_demand(rollback, info->etcd.has_bucket);
  g_autofree char *obstacle = demand.largest != NULL ? find_obstacle(&demand, info) : NULL;
  if (obstacle == NULL)
    return CLI_OK;
  g_autofree char *path = g_build_filename(rollback->history->root, demand.largest->live_key, NULL);
  cli_fail(
      CLI_CODE_NO_SPACE,
      "restore: %s: nothing was changed, because the trash cannot keep the current file: %s, or "
      "first move the files that would be replaced or removed out of the store; 'quorumfs get "
      "--at WHEN' reads an old file without restoring it",
      path, obstacle);
  return CLI_FAILED;
}

int qfs_restore_confirm_trash(const QfsRollback *rollback, const CliStoreInfo *info) {
  if (estimate_demand(rollback, FALSE).largest == NULL)
    return CLI_OK;
  g_autoptr(CliStoreInfo) now =
      cli_describe_store(rollback->history->command, rollback->history->store);
  if (now == NULL)
    return CLI_FAILED;
  if (now->etcd.trash_not_kept == info->etcd.trash_not_kept)
    return CLI_OK;
  g_autofree char *path = qfs_shell_path(rollback->history->path);
  cli_fail(
      CLI_CODE_NO_SPACE,
      "restore: the trash ran out of space during the rollback, and may lack files that were "
      "replaced or removed; see 'quorumfs undelete --list %s', and copy any that you need from "
      "an earlier revision at once, with 'quorumfs get --at WHEN'",
      path);
  return CLI_FAILED;
}
