/* printable.c - detects and masks control characters in text that may not be valid UTF-8. */
#include "fs/util/printable.h"

#include <string.h>

gsize qfs_printable_next(const char *at, gboolean *out_control) {
  const gunichar c = g_utf8_get_char_validated(at, -1);
  if (c == (gunichar)-1 || c == (gunichar)-2) {
    *out_control = ((guchar)*at & 0xe0) == 0x80;
    return 1;
  }
  *out_control = g_unichar_iscntrl(c);
  return (gsize)(g_utf8_next_char(at) - at);
}

char *qfs_printable(char *text) {
  for (char *at = text; *at != '\0';) {
    gboolean control;
    const gsize len = qfs_printable_next(at, &control);
    if (control && *at != '\n' && *at != '\t')
      memset(at, '?', len);
    at += len;
  }
  return text;
}

/* Unicode's property Bidi_Control. These characters reorder the text around them (UAX #9). */
static gboolean is_bidi_control(gunichar c) {
  return c == 0x061c || c == 0x200e || c == 0x200f || (c >= 0x202a && c <= 0x202e) ||
         (c >= 0x2066 && c <= 0x2069);
}

gboolean qfs_printable_escape(GString *out, const char *text, const char *special) {
  static const char plain[] = "\n\t\r", letters[] = "ntr";
  gboolean has_control = FALSE;
  while (*text != '\0') {
    gboolean control;
    const char *end = text + qfs_printable_next(text, &control);
    control = control || is_bidi_control(g_utf8_get_char_validated(text, -1));
    for (; text < end; text++) {
      const char *known = strchr(plain, *text);
      if (known != NULL || strchr(special, *text) != NULL)
        g_string_append_printf(out, "\\%c", known != NULL ? letters[known - plain] : *text);
      else if (control)
        g_string_append_printf(out, "\\x%02x", (guchar)*text);
      else
        g_string_append_c(out, *text);
    }
    has_control |= control;
  }
  return has_control;
}

char *qfs_printable_line(const char *text) {
  GString *line = g_string_new(NULL);
  qfs_printable_escape(line, text, "");
  return g_string_free(line, FALSE);
}
