/* json_stream.h - reads JSON values that follow each other in a file, in any layout.
 *
 * The text is UTF-8, or UTF-16 if it begins with that encoding's byte-order mark.
 */
#pragma once

#include "fs/util/json_text.h"

typedef struct CliJsonStream CliJsonStream;

/* `name` stands for `fd` in messages. Both are borrowed. A value may have `mib_max` MiB. */
CliJsonStream *cli_json_stream_new(int fd, const char *name, guint mib_max);
void cli_json_stream_free(CliJsonStream *stream);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliJsonStream, cli_json_stream_free)

/* Returns the next object or array, with all numbers as reals. Otherwise returns NULL and sets
 * *out_status, which is CLI_OK at the end of the input. Prints any error. */
json_t *cli_json_stream_next(CliJsonStream *stream, int *out_status);
/* Receives an element of an export, with its position from 1. Returns FALSE after printing an error. */
typedef gboolean (*CliJsonTake)(json_t *element, gsize position, gboolean is_in_object,
                                gpointer data);
/* Makes cli_json_stream_next pass the elements of two kinds of array to `take` one at a time, and return those
 * arrays empty: an outermost array, and "kvs" in an object that begins with "header" or "count". */
void cli_json_stream_split(CliJsonStream *stream, CliJsonTake take, gpointer data);
/* Returns the value on the next line, with whole numbers as integers. Otherwise returns NULL. *out_status is
 * then CLI_USAGE for a bad line, which has been reported and skipped, and CLI_OK at the end of the input. */
json_t *cli_json_stream_next_line(CliJsonStream *stream, int *out_status);
/* Parses one such line. On failure, prints nothing, returns NULL and sets *out_failure unless that is NULL. */
json_t *cli_json_parse_line(const char *line, gsize len, json_error_t *out_failure);
/* Returns the input that has been read but not used yet, and its length. Does not wait for more. */
const char *cli_json_stream_pending(const CliJsonStream *stream, gsize *out_len);
/* Drops the first `len` bytes of that, which are `lines` whole lines. */
void cli_json_stream_drop(CliJsonStream *stream, gsize len, guint lines);
/* Reports the read error that has ended the input, if any, and returns an exit status. */
int cli_json_stream_end(const CliJsonStream *stream);
/* Makes the stream call `on_idle` whenever it has waited `idle_ms` for input. */
void cli_json_stream_on_idle(CliJsonStream *stream, int idle_ms, void (*on_idle)(gpointer data),
                             gpointer data);
/* Prints a usage error about the last value, with its line, and returns FALSE. */
gboolean cli_json_stream_refuse(const CliJsonStream *stream, const char *format, ...)
    G_GNUC_PRINTF(2, 3);
