/* screen.h - full-screen terminal handling for `quorumfs top`.
 *
 * Between top_screen_enter and top_screen_leave, the terminal shows its alternate screen, hides
 * the cursor and delivers each key press immediately. The original terminal state is restored
 * when the process ends for any reason except SIGKILL, and while the process is stopped
 * (Ctrl-Z).
 *
 * Errors: failures to write to the terminal are ignored.
 *
 * Threading: call these functions from the main thread only. All other threads must block all
 * signals.
 */
#pragma once

#include "fs/cli/top/frame.h"

/* Returns TRUE if standard output is a terminal that supports escape sequences. Returns FALSE
 * for a pipe and for TERM=dumb. */
gboolean top_screen_is_available(void);
/* Returns the size of the terminal. Without a terminal, the width is $COLUMNS (80 by default)
 * and the height is 0. */
void top_screen_size(guint *out_width, guint *out_height);

/* Switches to the alternate screen and installs the signal handlers that restore the terminal. */
void top_screen_enter(void);
/* Restores the terminal to its state before top_screen_enter. */
void top_screen_leave(void);
/* Displays `lines`, an array of TopLine. Only the lines that changed are sent, in a single
 * write(2). */
void top_screen_draw(GPtrArray *lines);
