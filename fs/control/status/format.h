/* format.h - formatting of single values for `status` and `status.json`.
 *
 * These functions cannot fail, and any thread may call them.
 */
#pragma once

#include <json-glib/json-glib.h>

#define STATUS_LABEL_WIDTH 11 /* The column at which the values in the `status` file start. */
/* The text that separates the summary in the `status` file from the details. `quorumfs status`
 * prints the details only with --verbose. */
#define STATUS_DETAILS_HEADING "\nDetails:\n"

/* Returns a byte count as newly allocated text, such as "1.5 MiB". */
char *status_size_text(guint64 bytes);

/* Each of these functions adds one member to the JSON object that `json` is currently building.
 * A `number` above G_MAXINT64 is written as G_MAXINT64, and a NULL `text` as JSON null. */
void status_add_number(JsonBuilder *json, const char *name, guint64 number);
void status_add_flag(JsonBuilder *json, const char *name, gboolean value);
void status_add_text(JsonBuilder *json, const char *name, const char *text);
