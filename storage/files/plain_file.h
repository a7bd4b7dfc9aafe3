/* plain_file.h - files in directories that others may write to.
 *
 * Any thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* As open(2), but only of a regular file that is there by this very name, or, with O_CREAT, is
 * made: who can write to the directory may have put a pipe there, which waits for ever, or a link
 * to a file elsewhere. -1: it can't be opened, or is something else (EINVAL, ELOOP, EISDIR). */
int qfs_plain_open(const char *path, int flags);
/* The beginning of such a file as text, newly allocated; NULL: errno. */
char *qfs_plain_read(const char *path, gsize bytes_max);
/* g_strerror, with a word for what qfs_plain_open refuses. */
const char *qfs_plain_strerror(int code);

G_END_DECLS
