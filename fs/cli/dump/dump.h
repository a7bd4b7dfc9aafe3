/* dump.h - the forms of `quorumfs get --json` that read many keys at one point in time, and
 * the JSON lines that they print.
 *
 * Each key gets one line. A directory precedes its entries, whose names are in byte order, and
 * links inside a tree are not followed. An output that is cut short ends inside a line, so that the
 * next program in a pipeline fails too.
 *
 * Writers do not wait for the command. It fails if the versions that they replace meanwhile exceed
 * 64 MiB, not counting the data of large values, or if it keeps such data from being freed on a
 * full disk. It reads 24 MiB ahead, so a slow consumer matters only for longer outputs.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/cli/client/descriptor.h"
#include "fs/cli/client/rpc.h"
#include "fs/protocol/scan_message.h"

enum { GET_NONE = 1, GET_ERROR = 2 };

/* Prints a line for each of the `paths`, and with `is_recursive` for each key below them. `when` selects
 * a snapshot, or is NULL. Blocks on the mount and on standard output. Returns the exit status. */
int cli_get_many(char **paths, gboolean is_recursive, const char *when);
/* Puts such lines into `out`, for the `keys` below the directory `top`. Their keys are relative to that too,
 * and "" is `top` itself. A missing key has a line with the timestamp 0. With `is_live`, the keys are read
 * in turn instead of at one point in time. Returns CLI_OK or GET_ERROR. */
int cli_get_lines(const CliPath *top, const GPtrArray *keys, gboolean is_recursive,
                  gboolean is_live, GString *out);
