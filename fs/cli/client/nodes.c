/* nodes.c - the verb NODES and the file .quorumfs/partition. See nodes.h. */
#include "fs/cli/client/nodes.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/rpc.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

static char *read_nodes(const CliStore *store, gboolean is_json, GError **error) {
  const QfsRpcMessage request = {.verb = QFS_VERB_NODES, .nodes.is_json = is_json};
  g_autoptr(QfsRpcMessage) reply = cli_rpc_ask(store, 0, &request, error);
  if (reply == NULL)
    return NULL;
  return g_strndup(g_bytes_get_data(reply->data, NULL), g_bytes_get_size(reply->data));
}

char *cli_nodes_read_table(const CliStore *store, GError **error) {
  return read_nodes(store, FALSE, error);
}

json_t *cli_nodes_read_json(const CliStore *store, GError **error) {
  g_autofree char *text = read_nodes(store, TRUE, error);
  if (text == NULL)
    return NULL;
  json_t *nodes = json_loads(text, 0, NULL);
  if (nodes == NULL)
    cli_set_errno(error, NULL, EPROTO, cli_explain(store, CLI_WHILE_DESCRIBING, EPROTO));
  return nodes;
}

char *cli_nodes_read_partition(const CliStore *store, GError **error) {
  return cli_read_control(store, "partition", error);
}

gboolean cli_nodes_set_partition(const CliStore *store, const char *groups, GError **error) {
  g_autofree char *line = g_strconcat(groups, "\n", NULL);
  g_auto(CliFd) fd = cli_open_control(store, "partition", O_WRONLY);
  if (fd >= 0 && write(fd, line, strlen(line)) >= 0)
    return TRUE;
  const int number = errno;
  return cli_set_errno(error, NULL, number, cli_explain(store, CLI_WHILE_ADMINISTERING, number));
}
