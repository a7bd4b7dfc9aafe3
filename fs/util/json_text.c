/* json_text.c - serializes JSON. See json_text.h. */
#include "fs/util/json_text.h"

char *qfs_json_text(JsonNode *node, gboolean pretty) {
  g_autofree char *raw = json_to_string(node, pretty), *json = g_utf8_make_valid(raw, -1);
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
