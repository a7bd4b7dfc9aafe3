/* control_files.h - reads and writes the files in .quorumfs.
 *
 * Threading: any thread may call these functions. They block until the daemon responds.
 */
#pragma once

#include "cluster/settings.h"
#include "fs/cli/client/path.h"
#include "fs/util/json_text.h"

/* Returns the newly allocated contents of .quorumfs/NAME. On failure, returns NULL and sets
 * *error. */
char *cli_read_control(const CliStore *store, const char *name, GError **error);
/* Writes `text` and a newline to .quorumfs/NAME. Returns 0 or an errno value. */
int cli_write_control(const CliStore *store, const char *name, const char *text);
/* Reads and parses status.json of `store`. Returns its top-level object, which
 * the caller releases. On failure, returns NULL and sets *error. */
json_t *cli_read_status(const CliStore *store, GError **error);
/* Like cli_read_status, but parses status.json text that was already read. */
json_t *cli_parse_status(const char *text, GError **error);
/* Returns TRUE if `status`, from cli_read_status, is that of a multi-host store (etcd engine). */
gboolean cli_status_is_multihost(json_t *status);
/* Reads the status of `store` to answer the same question. */
gboolean cli_is_multihost(const CliStore *store);
/* Reads the store's number of nodes from status.json. Returns FALSE if the file cannot be read. */
gboolean cli_read_nodes(const CliStore *store, guint *out_nodes);
/* Reads the daemon's PID and the store's directory from status.json at `mountpoint`. The
 * PID is 0 if the daemon is in another PID namespace. *out_store is newly allocated. Either
 * output pointer may be NULL. Returns FALSE if status.json cannot be read. */
gboolean cli_read_daemon(const char *mountpoint, int *out_pid, char **out_store);
/* Reads the settings of `store` into *out. */
gboolean cli_read_settings(const CliStore *store, QfsSettings *out, GError **error);
/* Returns the integer member `name` of `status`, or 0 if there is no such member. */
gint64 cli_number(json_t *status, const char *name);
