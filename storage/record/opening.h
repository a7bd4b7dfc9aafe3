/* opening.h - records when a private directory last came to admit further users.
 *
 * After `rm www/.env; chmod 755 www`, the file must not return from the trash, because only its directory
 * has kept it secret. A directory is private if not everyone can search it. The times of its last openings
 * are the hidden extended attribute QFS_XATTR_OPENED, by the store's clock, as two big-endian numbers.
 *
 * The functions are pure and may be called from any thread.
 */
#pragma once

#include "storage/record/record.h"

gboolean qfs_directory_is_private(const QfsRecord *directory);
/* Gives `record`, the next version of the directory `base`, the openings of `base` and its own at `now_ns`.
 * `has_left_cover` says that it has moved out of a private directory. Returns FALSE if its extended
 * attributes are at their limit. */
gboolean qfs_opening_note(QfsRecord *record, const QfsRecord *base, gboolean has_left_cover,
                          gint64 now_ns);
/* Returns TRUE if `directory` may admit users whom it kept out at `time_ns`. */
gboolean qfs_was_opened_since(const QfsRecord *directory, gint64 time_ns);
/* Compares the extended attributes of two records, apart from the openings. */
gboolean qfs_xattrs_equal_but_openings(const QfsRecord *a, const QfsRecord *b);
