/* format.h - how status and status.json write single values. Any thread. */
#pragma once

#include <json-glib/json-glib.h>

G_BEGIN_DECLS

/* "1.5 MiB", newly allocated. */
char *status_size_text(guint64 bytes);

/* Each adds a member to the object that `json` is in. A `text` of NULL becomes null. */
void status_add_number(JsonBuilder *json, const char *name, guint64 number);
void status_add_flag(JsonBuilder *json, const char *name, gboolean value);
void status_add_text(JsonBuilder *json, const char *name, const char *text);

G_END_DECLS
