/* json_text.c - builds, reads and serializes JSON. See json_text.h. */
#include "fs/util/json_text.h"

#include <string.h>

json_t *qfs_json_string(const char *text) {
  return text != NULL ? json_string_nocheck(text) : json_null();
}

void qfs_json_set_text(json_t *object, const char *name, const char *text) {
  json_object_set_new(object, name, qfs_json_string(text));
}

void qfs_json_set_number(json_t *object, const char *name, gint64 number) {
  json_object_set_new(object, name, json_integer(number));
}

void qfs_json_set_flag(json_t *object, const char *name, gboolean flag) {
  json_object_set_new(object, name, json_boolean(flag));
}

const char *qfs_json_get_text(const json_t *object, const char *name, const char *otherwise) {
  const char *text = json_string_value(json_object_get(object, name));
  return text != NULL ? text : otherwise;
}

gint64 qfs_json_get_number(const json_t *object, const char *name, gint64 otherwise) {
  const json_t *member = json_object_get(object, name);
  return json_is_integer(member) ? json_integer_value(member) : otherwise;
}

/* Returns a new value with the percent-encoded form of a string or of an array of strings. Returns
 * NULL for other values, and if all the strings are valid UTF-8. */
static json_t *encode_if_invalid(const json_t *value) {
  g_autoptr(json_t) encoded = json_array();
  const gboolean is_array = json_is_array(value);
  gboolean is_valid = TRUE;
  for (gsize i = 0; i < (is_array ? json_array_size(value) : 1); i++) {
    const char *text = json_string_value(is_array ? json_array_get(value, i) : value);
    if (text == NULL)
      return NULL;
    g_autofree char *escaped = g_uri_escape_bytes((const guint8 *)text, strlen(text), "/");
    json_array_append_new(encoded, json_string(escaped));
    is_valid = is_valid && g_utf8_validate(text, -1, NULL);
  }
  return is_valid ? NULL : json_incref(is_array ? encoded : json_array_get(encoded, 0));
}

static json_t *copy_as_valid(json_t *value) {
  json_t *part;
  if (json_is_object(value)) {
    json_t *copy = json_object();
    const char *name;
    json_object_foreach(value, name, part) {
      json_object_set_new(copy, name, copy_as_valid(part));
      g_autofree char *uri_name = g_strconcat(name, "_uri", NULL);
      json_t *encoded = encode_if_invalid(part);
      if (encoded != NULL)
        json_object_set_new(copy, uri_name, encoded);
    }
    return copy;
  }
  if (json_is_array(value)) {
    json_t *copy = json_array();
    for (gsize i = 0; (part = json_array_get(value, i)) != NULL; i++)
      json_array_append_new(copy, copy_as_valid(part));
    return copy;
  }
  if (!json_is_string(value))
    return json_incref(value);
  g_autofree char *valid = g_utf8_make_valid(json_string_value(value), -1);
  return json_string(valid);
}

static char *to_valid_text(json_t *value, gboolean pretty) {
  const gsize flags = pretty ? JSON_INDENT(2) : JSON_COMPACT;
  char *plain = json_dumps(value, flags); /* This fails for a string that is not valid UTF-8. */
  if (plain != NULL)
    return plain;
  g_autoptr(json_t) copy = copy_as_valid(value);
  char *extended = json_dumps(copy, flags);
  if (extended == NULL)
    g_error("out of memory");
  return extended;
}

char *qfs_json_text(json_t *value, gboolean pretty) {
  g_autofree char *json = to_valid_text(value, pretty);
  /* Escape the control characters that Jansson leaves unescaped. These are U+007F to U+009F, which a
   * terminal would interpret. Newlines are left alone, because they are the only control characters
   * that occur outside strings. */
  GString *text = g_string_new(NULL);
  gboolean is_in_string = FALSE, is_escaped = FALSE;
  for (char *at = json; *at != '\0'; at = g_utf8_next_char(at)) {
    const gunichar c = g_utf8_get_char(at);
    is_in_string ^= c == '"' && !is_escaped;
    for (guint i = 1; is_escaped && c == 'u' && i <= 4; i++) /* Jansson writes upper case. */
      at[i] = g_ascii_tolower(at[i]);
    is_escaped = c == '\\' && !is_escaped;
    if (pretty && c == ':' && !is_in_string) /* Scripts search status.json for "NAME" : VALUE. */
      g_string_append_c(text, ' ');
    if (c != '\n' && g_unichar_iscntrl(c))
      g_string_append_printf(text, "\\u%04x", c);
    else
      g_string_append_len(text, at, g_utf8_next_char(at) - at);
  }
  return g_string_free(g_string_append_c(text, '\n'), FALSE);
}
