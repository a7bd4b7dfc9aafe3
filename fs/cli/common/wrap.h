/* wrap.h - breaks the lines of `status` and `top` to the width of the terminal.
 *
 * The function keeps no state and cannot fail, and any thread may call it.
 */
#pragma once

#include <glib.h>

/* Breaks the single line `text` at spaces into lines of at most `width` characters, and returns
 * them as a newly allocated, NULL-terminated array. Continuation lines are indented by `indent`
 * spaces. A word that is too long for a line is not broken.
 *
 * A shell command that follows CONTROL_COMMAND_MARK stays valid for pasting. If it does not fit on
 * the current line, it starts on a new one. It is broken only outside quotes, with a backslash. */
char **cli_wrap(const char *text, guint width, guint indent);
