/* line.h - the one writer of a key's line of JSON, for `get`, `session` and the dry run of `import`.
 *
 * A value may be far larger than memory, so it is escaped as it streams past.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/protocol/scan_message.h"
#include "fs/util/json_text.h"

/* The members that only some kinds of line have. */
typedef enum {
  CLI_LINE_VALUE = 1 << 0, /* A directory never has one. */
  CLI_LINE_MODE = 1 << 1,  /* A symbolic link never has one. */
  CLI_LINE_TIMESTAMP = 1 << 2,
  CLI_LINE_VERSION = 1 << 3,
  CLI_LINE_DELETE = 1 << 4,
  CLI_LINE_STORED = 1 << 5, /* What every stored version has, such as its author. */
} CliLineMembers;

typedef struct {
  CliLineMembers members;
  json_t *leading; /* An object whose members come first, such as "command", or NULL. */
  const char *key; /* It has `key_len` bytes of any kind. NULL if the line names no key. */
  gsize key_len;
  QfsScanFrame file; /* Its `is_text` chooses between "value" and "value_base64". */
  gboolean has_top_mode;
  guint top_mode;    /* Of the directory to which the key is relative. */
  const char *at;    /* The name of an earlier state, or NULL. */
  guint64 ttl_ms;    /* 0 if there is none. */
  gboolean is_ascii; /* All other characters are escaped. */

  /* Private to line.c. */
  gboolean has_members;
  gint base64_state, base64_save;
} CliLine;

/* Appends the line to `out`, up to the beginning of its value. Later calls do not use `leading` or `key`. */
void cli_line_begin(CliLine *line, GString *out);
/* Appends a part of the value. A part of a text must not end inside a character. */
void cli_line_add(CliLine *line, const char *data, gsize len, GString *out);
/* Appends the rest of the line, with its newline. */
void cli_line_end(CliLine *line, GString *out);
/* Appends a line whose value is in memory, and sets `is_text` for it. */
void cli_line_append(CliLine *line, const void *value, gsize len, GString *out);
