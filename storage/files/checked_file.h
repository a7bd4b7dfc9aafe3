/* checked_file.h - small text files that carry a checksum, such as store.conf.
 *
 * The first line of such a file is a comment:
 *
 *   # checksum 0123456789abcdef (delete this line if you edit the file)
 *
 * The number is the XXH3 of the rest of the file, seeded with the name of the file's owner. A
 * file of another owner therefore counts as damaged.
 *
 * A file without that line is accepted unverified, because an earlier version of quorumfs wrote
 * it or a user edited it. Damage does not pass for such a file. The line comes first, so
 * truncation cannot remove it and leave any content. No file may contain a zero byte. A first line
 * that still has either the beginning or the end of the comment must be right in full.
 *
 * Threading: the functions keep no state, and they block on file access.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* Returns the text of the regular file `path` without its checksum line, newly allocated. The
 * text comes from the disk, not from the page cache. `owner` must be the same as when the file was
 * written, and may be "". On failure returns NULL and sets errno as qfs_plain_open does, or to
 * EBADMSG if the file is damaged or longer than 1 MiB. */
char *qfs_checked_read(const char *path, const char *owner);
/* Replaces `path` with `text` and its checksum, unless the file already has exactly that content.
 * A new file gets mode 0600. Errors are in the domain G_FILE_ERROR. */
gboolean qfs_checked_write(const char *path, const char *owner, const char *text,
                           GFileSetContentsFlags flags, GError **error);

G_END_DECLS
