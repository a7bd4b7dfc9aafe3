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
