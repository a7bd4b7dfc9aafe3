/* replicas.c - prints the rows of the verb REPLICAS. They are read at different times, so none is called the winner. */
#include "fs/cli/get/replicas.h"

#include "fs/cli/client/rpc.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/dump/dump.h"
#include "fs/protocol/replica_row.h"

#include <string.h>

static const char *describe_holding(const QfsReplicaRow *row) {
  static const char *const holdings[] = {
      [QFS_HOLDS_NONE] = "none", [QFS_HOLDS_DOWN] = "down", [QFS_HOLDS_FAILED] = "failed"};
  static const char *const kinds[] = {
      [QFS_KIND_TOMBSTONE] = "tombstone", [QFS_KIND_VALUE] = "value",
      [QFS_KIND_DIRECTORY] = "directory", [QFS_KIND_SYMLINK] = "symlink",
      [QFS_KIND_SPECIAL] = "special",     [QFS_KIND_LINK] = "link"};
  g_assert(row->holding < G_N_ELEMENTS(holdings) && row->kind < G_N_ELEMENTS(kinds));
  return row->holding == QFS_HOLDS_RECORD ? kinds[row->kind] : holdings[row->holding];
}

static void add_row(const QfsReplicaRow *row, CliTable *table, json_t *array) {
  g_autofree char *node = g_strdup_printf("%u", row->node);
  g_autofree char *timestamp = row->holding == QFS_HOLDS_RECORD
                                   ? g_strdup_printf("%" G_GUINT64_FORMAT, row->timestamp)
                                   : NULL;
  g_autofree char *cell =
      g_strconcat(timestamp != NULL ? timestamp : "-", row->stands_in ? "  (stands in)" : "", NULL);
  cli_table_add(table, node, describe_holding(row), cell);
  json_t *object = json_object();
  qfs_json_set_number(object, "number", row->node);
  qfs_json_set_text(object, "holds", describe_holding(row));
  qfs_json_set_text(object, "timestamp", timestamp);
  qfs_json_set_flag(object, "stands_in", row->stands_in != 0);
  json_array_append_new(array, object);
}

static int print_rows(GBytes *data) {
  g_autoptr(CliTable) table = cli_table_new("node|holds|timestamp");
  g_autoptr(json_t) result = cli_json_result(), array = json_array();
  gboolean has_record = FALSE, has_silent_node = FALSE;
  gsize size;
  const guint8 *bytes = g_bytes_get_data(data, &size);
  for (gsize at = 0; at + sizeof(QfsReplicaRow) <= size; at += sizeof(QfsReplicaRow)) {
    QfsReplicaRow row;
    memcpy(&row, bytes + at, sizeof row);
    add_row(&row, table, array);
    has_record = has_record || row.holding == QFS_HOLDS_RECORD;
    has_silent_node =
        has_silent_node || row.holding == QFS_HOLDS_DOWN || row.holding == QFS_HOLDS_FAILED;
  }
  json_object_set(result, "nodes", array);
  g_autofree char *text = cli_table_text(table);
  if (cli_show(result, text) != CLI_OK)
    return GET_ERROR;
  if (has_record)
    return CLI_OK;
  return has_silent_node ? GET_ERROR : GET_NONE;
}

int cli_get_replicas(const char *path) {
  g_autoptr(CliPath) found = cli_find_key(path, 0);
  if (found == NULL || cli_refuse_reserved(path, found->key))
    return GET_ERROR;
  g_autoptr(GError) error = NULL;
  const QfsRpcMessage request = {.verb = QFS_VERB_REPLICAS, .path = (char *)found->key};
  g_autoptr(QfsRpcMessage) reply = cli_rpc_ask(found->store, CLI_RPC_ADMINISTERS, &request, &error);
  if (reply != NULL)
    return print_rows(reply->data);
  cli_report_for(path, error);
  return GET_ERROR;
}
