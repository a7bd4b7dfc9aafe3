/* control_files.h - opens and reads the files in .quorumfs. Outside the client, only the commands
 * status, top, lock and umount may use it.
 *
 * Threading: any thread may call these functions. They block until the daemon responds.
 */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/util/json_text.h"

/* Opens .quorumfs/NAME as cli_open_below does, or its public counterpart if the caller may not open
 * NAME. If `store` is NULL, fails with ENOTCONN. */
int cli_open_control(const CliStore *store, const char *name, int flags);
/* Returns the newly allocated contents of .quorumfs/NAME. On failure, returns NULL and sets
 * *error. */
char *cli_read_control(const CliStore *store, const char *name, GError **error);
/* Reads and parses status.json of `store`. Returns its top-level object, which
 * the caller releases. On failure, returns NULL and sets *error. */
json_t *cli_read_status(const CliStore *store, GError **error);
/* Like cli_read_status, but parses status.json text that was already read. */
json_t *cli_parse_status(const char *text, GError **error);
