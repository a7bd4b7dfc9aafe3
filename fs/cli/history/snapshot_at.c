/* snapshot_at.c - compares a snapshot with the next one and with the trash. See snapshot_at.h. */
#include "fs/cli/history/snapshot_at.h"

#include "fs/cli/history/choice.h"
#include "fs/cli/history/diff.h"
#include "fs/cli/history/timeline.h"
#include "storage/record/hash.h"

#include <string.h>

#define NS_PER_S G_GINT64_CONSTANT(1000000000)

typedef struct {
  const CliHistory *history;
  int snapshot, next;      /* Descriptors of its root directory, and of that of the next state. */
  gint64 start_ns, end_ns; /* The second that the user has named, or the instant of an age. */
  gint64 next_s;           /* The time of the next snapshot, or G_MAXINT64. */
  GHashTable *unchanged;   /* The set of the paths that are known to have lasted until `end_ns`. */
} Inquiry;

/* Returns FALSE if one of the `rows` that the trash has for `node` may have been current at the time,
 * and is not in the snapshot. */
static gboolean rows_agree(Inquiry *inquiry, const QfsDeleted *node, const GPtrArray *rows) {
  for (guint i = 0; i < rows->len && !qfs_name_is_range(node->name); i++) {
    const QfsRecord *row = rows->pdata[i];
    const gint64 until_ns = qfs_trash_entry_time(row);
    if (until_ns < inquiry->start_ns || until_ns / NS_PER_S > inquiry->next_s ||
        row->attr.btime_ns >= inquiry->end_ns)
      continue;
    g_autofree char *key = qfs_deleted_path(node, "");
    g_auto(QfsVersion) old = qfs_version_find(inquiry->snapshot, key);
    if (old.error != 0)
      return FALSE;
    /* The removal of its files has advanced the ctime of a directory. */
    const gboolean is_directory = row->kind == QFS_KIND_DIRECTORY;
    if (qfs_record_is_loss(row) || (!is_directory && row->attr.ctime_ns >= inquiry->end_ns))
      continue;
    g_auto(QfsVersion) kept = qfs_deleted_find(inquiry->history->store, node, row);
    if (kept.error != 0 || (is_directory ? !qfs_version_has_same_access(&old, &kept)
                                         : qfs_version_compare(&old, &kept) != QFS_NOTHING_DIFFERS))
      return FALSE;
    if (until_ns >= inquiry->end_ns)
      g_hash_table_add(inquiry->unchanged, g_steal_pointer(&key));
  }
  return TRUE;
}

/* A file that was renamed over leaves no loss when later ones displace it. Returns TRUE if such a file
 * may have had the name at the time. */
static gboolean may_lack_rows(const Inquiry *inquiry, const QfsDeleted *node) {
  gboolean is_saved_by_rename = FALSE, is_in_gap = FALSE;
  for (guint i = 0; i < node->entries->len; i++) {
    const QfsRecord *row = node->entries->pdata[i];
    if (row->attr.btime_ns < inquiry->start_ns && qfs_trash_entry_time(row) >= inquiry->end_ns)
      return FALSE;
    is_saved_by_rename |= qfs_trash_entry_process(row) == QFS_PROCESS_RENAME;
    is_in_gap |= qfs_trash_entry_time(row) >= inquiry->start_ns &&
                 row->attr.btime_ns / NS_PER_S <= inquiry->next_s;
  }
  if (node->entries->len < QFS_TRASH_PER_NAME || !is_saved_by_rename)
    return FALSE;
  /* The snapshots speak for a name that the earlier one has. */
  g_autofree char *key = qfs_deleted_path(node, "");
  g_auto(QfsVersion) old = qfs_version_find(inquiry->snapshot, key),
                     next = qfs_version_find(inquiry->next, key);
  return old.error != 0 && (is_in_gap || (next.error == 0));
}

static gboolean trash_agrees(Inquiry *inquiry, QfsDeleted *top) {
  g_autoptr(GPtrArray) all = qfs_deleted_all(top);
  for (guint i = 0; i < all->len; i++) {
    const QfsDeleted *node = all->pdata[i];
    if (!rows_agree(inquiry, node, node->entries) || !rows_agree(inquiry, node, node->replaced) ||
        !rows_agree(inquiry, node, node->losses) || may_lack_rows(inquiry, node))
      return FALSE;
  }
  return TRUE;
}

static gboolean are_all_later(const Inquiry *inquiry, const GArray *changes) {
  for (guint i = 0; i < changes->len; i++) {
    const QfsDiffChange *change = &g_array_index(changes, QfsDiffChange, i);
    if (change->kind == QFS_DIFF_ADDED
            ? change->born_ns < inquiry->end_ns
            : change->kind == QFS_DIFF_RENAMED ||
                  !g_hash_table_contains(inquiry->unchanged, change->from))
      return FALSE;
  }
  return TRUE;
}

static gboolean has_row_since(const GPtrArray *rows, gint64 time_ns) {
  return rows->len > 0 && qfs_trash_entry_time(rows->pdata[rows->len - 1]) >= time_ns;
}

/* Returns the set of the directories in which a name is known to have changed after the time. */
static GHashTable *find_changed_directories(const Inquiry *inquiry, const GPtrArray *nodes,
                                            const GArray *changes) {
  GHashTable *keys = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  for (guint i = 0; i < nodes->len; i++) {
    const QfsDeleted *node = nodes->pdata[i];
    if (node->parent != NULL && (has_row_since(node->entries, inquiry->start_ns) ||
                                 has_row_since(node->replaced, inquiry->start_ns) ||
                                 has_row_since(node->losses, inquiry->start_ns)))
      g_hash_table_add(keys, qfs_deleted_path(node->parent, ""));
  }
  for (guint i = 0; i < changes->len; i++) {
    const char *path = g_array_index(changes, QfsDiffChange, i).to;
    const char *slash = path != NULL ? strrchr(path, '/') : NULL;
    if (path != NULL)
      g_hash_table_add(keys, g_strndup(path, slash != NULL ? (gsize)(slash - path) : 0));
  }
  return keys;
}

/* A file that was created after the snapshot and then moved out of the tree shows only in the mtime of its
 * directory. Returns FALSE if nothing else explains such a time. */
static gboolean directories_agree(const Inquiry *inquiry, QfsDeleted *top, const GArray *changes) {
  g_autoptr(GPtrArray) nodes = qfs_deleted_all(top);
  g_autoptr(GHashTable) changed = find_changed_directories(inquiry, nodes, changes);
  for (guint i = 0; i < nodes->len; i++) {
    const QfsDeleted *node = nodes->pdata[i];
    if (node->live == NULL || node->live->kind != QFS_KIND_DIRECTORY ||
        node->live->attr.mtime_ns < inquiry->start_ns)
      continue;
    g_autofree char *key = qfs_deleted_path(node, "");
    g_auto(QfsVersion) old = qfs_version_find(inquiry->snapshot, key),
                       next = qfs_version_find(inquiry->next, key);
    if (old.error == 0 && next.error == 0 && !qfs_same_time(old.st.st_mtim, next.st.st_mtim) &&
        next.st.st_mtim.tv_sec >= inquiry->start_ns / NS_PER_S &&
        !g_hash_table_contains(changed, key))
      return FALSE;
  }
  return TRUE;
}

static int ask(const CliHistory *history, const char *given, json_t *before, json_t *after) {
  g_autoptr(json_t) choices = json_array();
  g_autoptr(GString) text = g_string_new(NULL);
  if (after != NULL)
    qfs_timeline_offer(history, cli_history_when(after), cli_history_time(after),
                       "the next snapshot", choices, text);
  qfs_timeline_offer(history, cli_history_when(before), cli_history_time(before),
                     "the last snapshot before", choices, text);
  g_autofree char *message = g_strdup_printf(
      "%s: %s: no snapshot shows its state at %s; nothing was changed; choose one of the nearest:",
      history->command, history->path, given);
  cli_fail_ambiguous(message, choices, text->str);
  return CLI_FAILED;
}

/* Returns the first readable snapshot after `snapshot`, or NULL. */
static json_t *snapshot_after(json_t *status, json_t *snapshot) {
  json_t *snapshots = json_object_get(status, "snapshots");
  for (guint i = 0; i < qfs_json_length(snapshots); i++) {
    json_t *next = json_array_get(snapshots, i);
    if (cli_number(next, "id") > cli_number(snapshot, "id") &&
        !json_is_true(json_object_get(next, "damaged")))
      return next;
  }
  return NULL;
}

int qfs_snapshot_at_check(const CliHistory *history, const char *given, const char *snapshot,
                          gint64 now_us) {
  const gint64 now_s = now_us / G_USEC_PER_SEC;
  g_autofree char *age = g_strconcat(*given == '-' ? "" : "-", given, NULL);
  gint64 time_s;
  const gboolean is_age = qfs_snapshot_time_parse(age, now_s, &time_s);
  if (g_str_equal(given, snapshot) || !(is_age || qfs_snapshot_time_parse(given, now_s, &time_s)))
    return CLI_OK;
  g_autoptr(json_t) store = cli_history_status(history);
  json_t *before = store != NULL ? cli_history_snapshot(store, snapshot) : NULL;
  if (before == NULL)
    return store != NULL ? cli_history_fail(history, snapshot, ESTALE) : CLI_FAILED;
  if (time_s <= cli_history_time(before) + cli_number(before, "current_for_s"))
    return CLI_OK;
  json_t *after = snapshot_after(store, before);
  g_auto(CliFd) from = cli_history_open(history, snapshot),
                to = cli_history_open(history, after != NULL ? cli_history_when(after) : NULL);
  if (from < 0 || to < 0)
    return cli_history_fail(history, snapshot, ESTALE);
  int status;
  g_autoptr(GArray) changes =
      qfs_diff(history, (QfsDiffState){(guint64)cli_number(before, "id"), from},
               (QfsDiffState){after != NULL ? (guint64)cli_number(after, "id") : 0, to}, &status);
  g_autoptr(QfsDeleted) top =
      status == CLI_OK ? qfs_deleted_load(history, QFS_LOAD_DIRECTORIES) : NULL;
  g_autoptr(GHashTable) unchanged = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
  const gint64 start_ns = time_s * NS_PER_S + (is_age ? now_us % G_USEC_PER_SEC * 1000 : 0);
  Inquiry inquiry = {.history = history,
                     .snapshot = from,
                     .next = to,
                     .start_ns = start_ns,
                     .end_ns = start_ns + (is_age ? 0 : NS_PER_S),
                     .next_s = after != NULL ? cli_history_time(after) : G_MAXINT64,
                     .unchanged = unchanged};
  return top != NULL && trash_agrees(&inquiry, top) && are_all_later(&inquiry, changes) &&
                 directories_agree(&inquiry, top, changes)
             ? CLI_OK
             : ask(history, given, before, after);
}

static int check_now(const CliHistory *history, const char *given, const char *snapshot) {
  return qfs_snapshot_at_check(history, given, snapshot, g_get_real_time());
}

int qfs_snapshot_at_resolve(const CliHistory *history, char **when) {
  return cli_history_resolve_if(history, when, check_now);
}
