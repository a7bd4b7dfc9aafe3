/* author.h - the author of a version, and how it is stored.
 *
 * In memory, the author is a field of the record and no part of `xattrs`, so it neither counts towards
 * their limits nor makes two lists differ. Every encoding of a record stores it among them, as the hidden
 * attribute QFS_XATTR_AUTHOR (fs/doc/format.md). Releases without authors therefore keep it, but they also
 * copy it into the versions that they write. The attribute thus has a hash of its version's timestamp,
 * and counts only if that matches.
 *
 * The functions never fail or block, and may be called from any thread.
 */
#pragma once

#include "storage/record/record.h"

#define QFS_AUTHOR_HOST_MAX 64
#define QFS_AUTHOR_EXPIRY_TEXT "expiry"

/* Returns the author for changes by the user `uid`, with this host's name if `names_host`. */
QfsAuthor qfs_author_user(guint32 uid, gboolean names_host);

/* Returns the author of a version, which is unknown for NULL. */
QfsAuthor qfs_author_of(const QfsRecord *record);
/* Returns who deleted or replaced the version in a trash entry. */
QfsAuthor qfs_remover_of(const QfsRecord *entry);
/* Sets the author of a new version, whose timestamp must be final. */
void qfs_author_set(QfsRecord *record, QfsAuthor author);
/* Gives a new version the author of `base`, which may be NULL. If their timestamps are equal, it also
 * gets the same stored bytes, so that they cannot decide the order of the two. */
void qfs_author_keep(QfsRecord *record, const QfsRecord *base);
/* Notes in a new trash entry that the author of `successor` has deleted or replaced its version. */
void qfs_remover_set(QfsRecord *entry, const QfsRecord *successor);

/* "UID", "UID@HOST", QFS_AUTHOR_EXPIRY_TEXT, or empty for an unknown author. A host's name has only
 * ASCII letters, digits, '.', '-' and '_'. The daemon passes authors to commands in this form. */
typedef struct {
  char text[16 + QFS_AUTHOR_HOST_MAX];
} QfsAuthorText;
QfsAuthorText qfs_author_text(QfsAuthor author);

/* ---- The stored form of a record's extended attributes, which includes its author ---- */

gsize qfs_stored_xattrs_size(const QfsRecord *record);
/* Writes qfs_stored_xattrs_size bytes to `out`, and returns their end. */
guint8 *qfs_stored_xattrs_write(const QfsRecord *record, guint8 *out);
/* Sets the `xattrs` and the author of a new record, such that qfs_stored_xattrs_write reproduces these
 * `len` bytes. A malformed author stays in `xattrs`. */
void qfs_stored_xattrs_read(QfsRecord *record, const guint8 *stored, gsize len);
/* Returns the size that qfs_stored_xattrs_read would give to `xattrs`. */
gsize qfs_stored_xattrs_net_size(const guint8 *stored, gsize len);
