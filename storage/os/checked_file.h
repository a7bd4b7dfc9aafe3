/* checked_file.h - small text files that carry a checksum, such as store.conf.
 *
 * The first line of such a file is a comment:
 *
 *   # checksum 0123456789abcdef (delete this line if you edit the file)
 *
 * The number is the XXH3 of the rest of the file, seeded with the XXH3 of `owner`. The owner is a
 * string that the caller chooses, such as the store's UUID. A file that was written with a
 * different owner, for example one copied from another store, therefore counts as damaged.
 *
 * A file without that line is accepted unverified, because an earlier version of quorumfs wrote it
 * or a user edited it. Three rules keep a damaged file from being mistaken for such a file:
 *
 * - The checksum comes first, so truncation can remove it only by emptying the file. An empty file
 *   is accepted.
 * - A file that contains a zero byte counts as damaged.
 * - A first line that begins with "# checksum " or contains the remark in parentheses must be a
 *   correct checksum line. A file that ends within those first two words is damaged too.
 *
 * Threading: the functions keep no state, and they block on file access.
 */
#pragma once

#include <glib.h>

/* Returns the text of the regular file `path` without its checksum line, newly allocated. The
 * text comes from the disk, not from the page cache. `owner` must be the same as when the file was
 * written, and may be "". On failure returns NULL and sets errno as qfs_plain_file_open does, or to
 * EBADMSG if the file is damaged or longer than 1 MiB. */
char *qfs_checked_file_read(const char *path, const char *owner);
/* The same, and on success sets *out_is_edited to TRUE if the file has no checksum line. */
char *qfs_checked_file_read_full(const char *path, const char *owner, gboolean *out_is_edited);
/* Replaces `path` with `text` and its checksum, unless the file already has exactly that content.
 * `flags` is passed to g_file_set_contents_full, and decides whether the write is atomic and
 * durable. A new file gets mode 0600. Errors are in the domain G_FILE_ERROR. */
gboolean qfs_checked_file_write(const char *path, const char *owner, const char *text,
                                GFileSetContentsFlags flags, GError **error);
