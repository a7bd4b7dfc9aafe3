/* list.c - `quorumfs undelete --list`, which prints the entries of the trash. */
#include "fs/cli/client/author.h"
#include "fs/cli/common/output.h"
#include "fs/cli/undelete/undelete_private.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"

/* Returns the size in bytes, or -1 for a directory and for an entry that cannot be read. That is a
 * hard link whose file is gone, or a file in etcd whose chunks were written after the entry. */
static gint64 size_of(const CliHistory *history, const QfsDeleted *node, const QfsTrashRow *entry) {
  if (entry->is_directory)
    return -1;
  const QfsRecord *record = entry->file;
  const gboolean has_chunks = record->kind == QFS_KIND_VALUE && record->tail_offset > 0;
  if (!qfs_record_is_link(record) && !(history->is_multihost && has_chunks))
    return (gint64)record->attr.size;
  g_auto(CliFile) file = qfs_deleted_find(history->store, node, entry);
  return file.error == 0 ? file.st.st_size : -1;
}

static json_t *describe(const CliHistory *history, const QfsDeleted *node, guint n) {
  const QfsTrashRow *entry = qfs_deleted_version(node, n);
  const gint64 size = size_of(history, node, entry);
  g_autofree char *path = qfs_deleted_path(node, history->root), *at = qfs_trash_row_name(entry),
                  *time = qfs_snapshot_time_text(qfs_trash_row_time_s(entry));
  json_t *object = json_object();
  qfs_json_set_text(object, "path", path);
  qfs_json_set_text(object, "at", at);
  qfs_json_set_text(object, "deleted", time);
  json_object_set_new(object, "deleted_by", cli_author_json(qfs_author_text(entry->remover).text));
  qfs_json_set_flag(object, "directory", entry->is_directory);
  cli_set_size(object, size);
  qfs_json_set_flag(object, "replaced", entry->kind == QFS_ROW_REPLACED);
  qfs_json_set_flag(object, "exists", node->live != NULL);
  qfs_json_set_flag(object, "readable", size >= 0 || entry->is_directory);
  return object;
}

void undelete_list(const CliHistory *history, QfsDeleted *top, json_t *entries) {
  g_autoptr(GPtrArray) all = qfs_deleted_all(top);
  for (guint i = 0; i < all->len; i++)
    for (guint n = 1; qfs_deleted_version(all->pdata[i], n) != NULL; n++)
      json_array_append_new(entries, describe(history, all->pdata[i], n));
}

static const char *remark_on(json_t *entry) {
  if (!json_is_true(json_object_get(entry, "readable")))
    return "  (unreadable)";
  if (json_is_true(json_object_get(entry, "replaced")))
    return "  (overwritten)";
  if (json_is_true(json_object_get(entry, "exists")))
    return "  (name in use)";
  return "";
}

static void add_row(CliTable *table, json_t *entry) {
  g_autofree char *time = cli_local_time(qfs_json_get_text(entry, "deleted", NULL)),
                  *size = cli_size_text(qfs_json_get_number(entry, "size", -1)),
                  *path = qfs_shell_word(qfs_json_get_text(entry, "path", NULL)),
                  *by = cli_author_word_of_json(json_object_get(entry, "deleted_by"));
  const char *slash = json_is_true(json_object_get(entry, "directory")) ? "/" : "";
  g_autofree char *shown = g_strconcat(path, slash, remark_on(entry), NULL);
  cli_table_add(table, time, by, size, qfs_json_get_text(entry, "at", NULL), shown);
}

int undelete_show_list(json_t *entries) {
  const guint count = qfs_json_length(entries);
  g_autoptr(json_t) result = cli_json_result();
  json_object_set(result, "entries", entries);
  g_autoptr(CliTable) table = cli_table_new("deleted|by|>size|--at|path");
  for (guint i = 0; i < count && !cli_run.json; i++)
    add_row(table, json_array_get(entries, i));
  g_autofree char *text = cli_table_text(table);
  return cli_show(result, count > 0 ? text : "the trash has nothing at this path\n");
}
