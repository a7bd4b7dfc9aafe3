/* format.c - formats sizes and JSON members for the status files. See format.h. */
#include "fs/control/status/format.h"

/* The formatted size is normalized to ASCII, because printf measures column widths in bytes. */
char *status_size_text(guint64 bytes) {
  g_autofree char *text = g_format_size_full(bytes, G_FORMAT_SIZE_IEC_UNITS);
  return g_utf8_normalize(text, -1, G_NORMALIZE_ALL);
}

void status_add_number(json_t *json, const char *name, guint64 number) {
  qfs_json_set_number(json, name, (gint64)MIN(number, (guint64)G_MAXINT64));
}

json_t *status_add_array(json_t *json, const char *name) {
  json_t *array = json_array();
  json_object_set_new(json, name, array);
  return array;
}

json_t *status_add_object(json_t *json, const char *name) {
  json_t *object = json_object();
  json_object_set_new(json, name, object);
  return object;
}

json_t *status_append_object(json_t *array) {
  json_t *object = json_object();
  json_array_append_new(array, object);
  return object;
}
