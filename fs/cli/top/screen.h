/* screen.h - the terminal while `quorumfs top` fills it.
 *
 * Between enter and leave the terminal shows its other screen, without a cursor, and gives each key
 * at once. It is as before again whatever ends the process, but for SIGKILL, and while the process
 * is stopped (Ctrl-Z).
 *
 * Threading: the main thread; others must block all signals.
 */
#pragma once

#include "fs/cli/top/frame.h"

G_BEGIN_DECLS

/* Can standard output show a screen? Not a pipe, nor a terminal that knows no commands
 * (TERM=dumb). */
gboolean top_screen_is_there(void);
/* Of the terminal, or $COLUMNS, or 80; *out_height: 0 without a terminal. */
void top_screen_size(guint *out_width, guint *out_height);

void top_screen_enter(void);
void top_screen_leave(void);
/* Element-type TopLine. One write(2), of the lines that changed. */
void top_screen_draw(GPtrArray *lines);

G_END_DECLS
