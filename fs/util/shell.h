/* shell.h - formats the commands that messages suggest, so that a user can paste them into a
 * shell. The functions cannot fail and may be called from any thread. */
#pragma once

#include <glib.h>

/* Returns `text` as a single shell word, quoted if necessary. The word is one line of printable
 * UTF-8: other bytes are escaped inside $'...'. A shell without that notation, such as dash, reads
 * a different word, but runs no part of it. The caller frees the result. */
char *qfs_shell_word(const char *text);
/* Like qfs_shell_word, for a command that a program may pass to /bin/sh. It uses "$(printf ...)" in place of
 * $'...', unless `text` ends in a newline, which that would drop. */
char *qfs_shell_portable_word(const char *text);
/* Like qfs_shell_word, for a path that a command must not take for an option. */
char *qfs_shell_path(const char *path);
/* Returns a shell word that runs this program. It is "quorumfs" if that name finds this
 * executable in PATH, and the full path otherwise. The caller frees the result. Only the first call searches PATH. */
char *qfs_shell_program(void);
/* Returns the newly allocated path of the program `name` in the system's standard directories, or
 * NULL. PATH is not used, because it may be unset or lead into a mount that does not respond. */
char *qfs_shell_system_program(const char *name);
