/* shell.h - commands that messages recommend, written so that a shell takes them as they stand. Any
 * thread. */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* `text` as one word, quoted where a shell needs that; newly allocated. */
char *qfs_shell_word(const char *text);
/* This program as a word: "quorumfs" where a shell finds it by that name, else its path; newly
 * allocated. */
char *qfs_shell_program(void);

G_END_DECLS
