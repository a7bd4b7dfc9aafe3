/* json_text.h - builds, reads and serializes JSON, on top of Jansson. All JSON that quorumfs outputs
 * passes through qfs_json_text, so the code that builds a document may use any bytes, such as a file
 * name, as a string. The functions cannot fail and may be called from any thread. */
#pragma once

#include <glib.h>
#include <jansson.h>

G_DEFINE_AUTOPTR_CLEANUP_FUNC(json_t, json_decref)

/* Returns a new string with any bytes, or null if `text` is NULL. */
json_t *qfs_json_string(const char *text);
/* These functions set a member of an object. A `text` of NULL becomes null. */
void qfs_json_set_text(json_t *object, const char *name, const char *text);
void qfs_json_set_number(json_t *object, const char *name, gint64 number);
void qfs_json_set_flag(json_t *object, const char *name, gboolean flag);
/* These functions return a member of an object, or `otherwise` if it is absent or of another type. */
const char *qfs_json_get_text(const json_t *object, const char *name, const char *otherwise);
gint64 qfs_json_get_number(const json_t *object, const char *name, gint64 otherwise);

static inline gboolean qfs_json_has(const json_t *object, const char *name) {
  return json_object_get(object, name) != NULL;
}

static inline guint qfs_json_length(const json_t *array) {
  return (guint)json_array_size(array);
}

/* Returns `value` as newly allocated, valid JSON that ends in a newline. It is a single line unless
 * `pretty` is set. In strings, bytes that are not valid UTF-8 are replaced with U+FFFD, and all
 * control characters are escaped. A member NAME whose string, or array of strings, has such bytes is
 * followed by a member NAME_uri with the exact bytes, percent-encoded as in RFC 3986. */
char *qfs_json_text(json_t *value, gboolean pretty);
