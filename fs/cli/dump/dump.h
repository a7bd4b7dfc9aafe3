/* dump.h - reads many keys at one point in time as lines of JSON, for `get --json` and `session`.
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

#include "fs/cli/client/scan.h"

enum { GET_NONE = 1, GET_ERROR = 2 }; /* The exit statuses of `get`. */

/* The paths to read. The arrays have one element for each. */
typedef struct {
  const CliStore *store;
  GPtrArray *
      given; /* The paths as the user gave them, which begin the keys of the lines. Borrows them. */
  GPtrArray *keys; /* The paths relative to the mount point. The daemon follows their links. */
  GPtrArray *
      targets; /* The keys to which they lead, as far as that matters for mounts inside the store. */
  QfsScanOptions options;
  gboolean is_single; /* The user gave one path, to which the keys below it are then relative. */
} CliDump;

void cli_dump_init(CliDump *dump, const CliStore *store);
void cli_dump_clear(CliDump *dump); /* Accepts one that is all zero. */
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliDump, cli_dump_clear)
/* Adds `key`, which the user has called `given`. `path` leads to it in the file system, or is NULL if an earlier
 * state is to be read. Returns FALSE after printing an error. */
gboolean cli_dump_add(CliDump *dump, const char *given, const char *key, const char *path);

/* Prints the lines and any errors. Blocks on the mount and on standard output. Returns the exit status. */
int cli_dump_print(const CliDump *dump);
/* Likewise, but puts the lines into `out`, as ASCII. A missing key is no error, and has a line with the
 * timestamp 0. */
int cli_dump_collect(const CliDump *dump, GString *out);
