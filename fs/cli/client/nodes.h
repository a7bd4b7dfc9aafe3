/* nodes.h - reads the nodes of an embedded store, and the simulated partition between them.
 *
 * Errors and threading: as in rpc.h. A returned text is allocated.
 */
#pragma once

#include "fs/cli/client/failure.h"
#include "fs/cli/client/store.h"
#include "fs/util/json_text.h"

/* Returns the table of the nodes, as `status` shows it. */
char *cli_nodes_read_table(const CliStore *store, GError **error);
/* Returns a new array with an object for each node, as in status.json. */
json_t *cli_nodes_read_json(const CliStore *store, GError **error);

/* The partition is text, as in the file .quorumfs/partition. Changing it fails with EPERM unless the store
 * was mounted with `faults`. */
char *cli_nodes_read_partition(const CliStore *store, GError **error);
gboolean cli_nodes_set_partition(const CliStore *store, const char *groups, GError **error);
