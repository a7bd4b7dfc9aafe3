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

#include "fs/cli/common/rpc.h"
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

/* Receives a frame, whose data follows its `name`. A result other than 0 ends the scan. */
typedef int (*CliScanTake)(const QfsScanFrame *frame, const char *name, gpointer data);
/* Runs the SCAN `request` to its end. Returns 0, an errno value or the result of `take`. */
int cli_scan(const CliStore *store, const QfsRpcMessage *request, CliScanTake take, gpointer data);

/* ---- Formatting (line.c) ---- */

/* Returns the newly allocated member `expires` for a deadline other than 0. */
char *cli_get_expires_text(gint64 deadline_ms);

/* A line whose value may arrive in several frames. */
typedef struct {
  QfsScanFrame file;
  gint base64_state, base64_save;
  /* The mode of the directory to which the keys are relative, if that is not open to all, or else 0. */
  guint32 top_mode;
} CliGetLine;

/* Appends the line for a QFS_SCAN_FILE to `out`, up to the beginning of its value. */
void cli_get_line_begin(CliGetLine *line, const QfsScanFrame *file, const GString *key,
                        GString *out);
/* Appends the whole line of a missing key. */
void cli_get_line_missing(const GString *key, GString *out);
/* Appends a part of the value. */
void cli_get_line_add(CliGetLine *line, const char *data, gsize len, GString *out);
/* Appends the rest of the line. */
void cli_get_line_end(CliGetLine *line, GString *out);
