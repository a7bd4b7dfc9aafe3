/* json_text.c - serializes JSON. See json_text.h. */
#include "fs/util/json_text.h"

#include <string.h>

/* Returns a new node with the percent-encoded form of a string or of an array of strings. Returns
 * NULL for other nodes, and if all the strings are valid UTF-8. */
static JsonNode *encode_if_invalid(JsonNode *node) {
  g_autoptr(JsonArray) encoded = json_array_new();
  JsonArray *array = JSON_NODE_HOLDS_ARRAY(node) ? json_node_get_array(node) : NULL;
  gboolean is_valid = TRUE;
  for (guint i = 0; i < (array != NULL ? json_array_get_length(array) : 1); i++) {
    JsonNode *element = array != NULL ? json_array_get_element(array, i) : node;
    if (json_node_get_value_type(element) != G_TYPE_STRING)
      return NULL;
    const char *text = json_node_get_string(element);
    g_autofree char *escaped = g_uri_escape_bytes((const guint8 *)text, strlen(text), "/");
    json_array_add_string_element(encoded, escaped);
    is_valid = is_valid && g_utf8_validate(text, -1, NULL);
  }
  if (is_valid)
    return NULL;
  return array != NULL ? json_node_init_array(json_node_alloc(), encoded)
                       : json_array_dup_element(encoded, 0);
}

static JsonNode *copy_with_uris(JsonNode *node);

static void copy_member(JsonObject *object, const char *name, JsonNode *member, gpointer copy) {
  json_object_set_member(copy, name, copy_with_uris(member));
  g_autofree char *uri_name = g_strconcat(name, "_uri", NULL);
  JsonNode *encoded = encode_if_invalid(member);
  if (encoded != NULL)
    json_object_set_member(copy, uri_name, encoded);
}

static void copy_element(JsonArray *array, guint index, JsonNode *element, gpointer copy) {
  json_array_add_element(copy, copy_with_uris(element));
}

static JsonNode *copy_with_uris(JsonNode *node) {
  if (JSON_NODE_HOLDS_OBJECT(node)) {
    g_autoptr(JsonObject) copy = json_object_new();
    json_object_foreach_member(json_node_get_object(node), copy_member, copy);
    return json_node_init_object(json_node_alloc(), copy);
  }
  if (JSON_NODE_HOLDS_ARRAY(node)) {
    g_autoptr(JsonArray) copy = json_array_new();
    json_array_foreach_element(json_node_get_array(node), copy_element, copy);
    return json_node_init_array(json_node_alloc(), copy);
  }
  return json_node_copy(node);
}

static char *to_valid_text(JsonNode *node, gboolean pretty) {
  g_autofree char *plain = json_to_string(node, pretty);
  if (g_utf8_validate(plain, -1, NULL))
    return g_steal_pointer(&plain);
  g_autoptr(JsonNode) copy = copy_with_uris(node);
  g_autofree char *extended = json_to_string(copy, pretty);
  return g_utf8_make_valid(extended, -1);
}

char *qfs_json_text(JsonNode *node, gboolean pretty) {
  g_autofree char *json = to_valid_text(node, pretty);
  /* Escape the control characters that json-glib leaves unescaped. These are U+001F, which is
   * invalid in a JSON string, and U+0080 to U+009F, which a terminal would interpret. Newlines
   * are left alone, because they are the only control characters that occur outside strings. */
  GString *text = g_string_new(NULL);
  for (const char *at = json; *at != '\0'; at = g_utf8_next_char(at)) {
    const gunichar c = g_utf8_get_char(at);
    if (c != '\n' && g_unichar_iscntrl(c))
      g_string_append_printf(text, "\\u%04x", c);
    else
      g_string_append_len(text, at, g_utf8_next_char(at) - at);
  }
  return g_string_free(g_string_append_c(text, '\n'), FALSE);
}
