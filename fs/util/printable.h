/* printable.h - names are bytes that anybody chose: what a terminal would obey in them is found
 * here, and is not printed.
 *
 * Pure functions, any thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* The length of the character at `at`, which is no end of text. *out_control: it is a control
 * character, of ASCII, of Unicode (U+0080 to U+009F), or, where the text is no UTF-8, of an 8-bit
 * terminal. */
gsize qfs_printable_next(const char *at, gboolean *out_control);
/* In place: each byte of control characters becomes '?'; line ends and tabs stay. Returns
 * `text`. */
char *qfs_printable(char *text);

G_END_DECLS
