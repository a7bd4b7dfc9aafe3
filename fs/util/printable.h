/* printable.h - finds and masks terminal control characters in text.
 *
 * File names are arbitrary bytes chosen by any user, so they must not reach a terminal
 * unfiltered.
 *
 * The functions keep no state, cannot fail, and may be called from any thread.
 */
#pragma once

#include <glib.h>

/* Returns the length in bytes of the character at `at`, which must not be the terminating NUL.
 * Sets *out_control if it is an ASCII control character, a Unicode one (U+0080 to U+009F), or a
 * byte of invalid UTF-8 that an 8-bit terminal treats as one. */
gsize qfs_printable_next(const char *at, gboolean *out_control);
/* Replaces each byte of every control character in `text` with '?', except for newlines and
 * tabs. Modifies `text` in place and returns it. */
char *qfs_printable(char *text);
/* Appends `text` to `out` on one line. Control characters become \n, \t, \r or \xHH, and each
 * character in `special` gets a backslash. Returns TRUE if there was a control character.
 *
 * Here, bidirectional controls such as U+202E count too, because they can disguise a name. The other
 * functions leave them alone: Arabic and Hebrew text has them, and a mask would destroy it. */
gboolean qfs_printable_escape(GString *out, const char *text, const char *special);
/* Returns a copy of `text` that is escaped in the same way, for a path within a line of output. The
 * caller frees it. */
char *qfs_printable_line(const char *text);
