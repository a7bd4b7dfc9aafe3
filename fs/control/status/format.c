/* format.c - formats sizes and JSON members for the status files. See format.h. */
#include "fs/control/status/format.h"

/* The formatted size is normalized to ASCII, because printf measures column widths in bytes. */
char *status_size_text(guint64 bytes) {
  g_autofree char *text = g_format_size_full(bytes, G_FORMAT_SIZE_IEC_UNITS);
  return g_utf8_normalize(text, -1, G_NORMALIZE_ALL);
}

void status_add_number(JsonBuilder *json, const char *name, guint64 number) {
  json_builder_set_member_name(json, name);
  json_builder_add_int_value(json, (gint64)MIN(number, (guint64)G_MAXINT64));
}

void status_add_flag(JsonBuilder *json, const char *name, gboolean value) {
  json_builder_set_member_name(json, name);
  json_builder_add_boolean_value(json, value != FALSE);
}

void status_add_text(JsonBuilder *json, const char *name, const char *text) {
  json_builder_set_member_name(json, name);
  if (text == NULL)
    json_builder_add_null_value(json);
  else
    json_builder_add_string_value(json, text);
}
