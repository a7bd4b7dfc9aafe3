/* line.h - the JSON of a key. */
#pragma once

#include "fs/protocol/scan_message.h"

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
