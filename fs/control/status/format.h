/* format.h - formatting of single values for `status` and `status.json`.
 *
 * These functions cannot fail, and any thread may call them.
 */
#pragma once

#include "fs/util/json_text.h"

#define STATUS_LABEL_WIDTH 11 /* The column at which the values in the `status` file start. */
/* The text that separates the summary in the `status` file from the details. `quorumfs status`
 * prints the details only with --verbose. */
#define STATUS_DETAILS_HEADING "\nDetails:\n"

/* Returns a byte count as newly allocated text, such as "1.5 MiB". */
char *status_size_text(guint64 bytes);

/* Each of these functions adds one member to the JSON object that `json` is currently building.
 * A `number` above G_MAXINT64 is written as G_MAXINT64, and a NULL `text` as JSON null. */
void status_add_number(json_t *json, const char *name, guint64 number);
/* These functions add an empty array or object, and return it. Its parent owns it. */
json_t *status_add_array(json_t *json, const char *name);
json_t *status_add_object(json_t *json, const char *name);
json_t *status_append_object(json_t *array);
