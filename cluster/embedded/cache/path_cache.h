/* path_cache.h - remembers the keys of directories and hard links that were found by number.
 *
 * An entry is a hint that may be outdated. All functions run inside a coordinator event, never
 * block and cannot fail.
 */
#pragma once

#include "cluster/embedded/core/types.h"

void qfs_path_cache_init(QfsCoordinator *c);
void qfs_path_cache_clear(QfsCoordinator *c);

/* Remembers the key of a directory's newest record, so that the next search for the directory's
 * number tries that key first. */
void qfs_path_cache_note_directory(QfsCoordinator *c, const QfsRecord *record);
/* Returns the key (borrowed) at which the directory `number` was last seen, or NULL. */
const char *qfs_path_cache_find_directory(const QfsCoordinator *c, guint64 number);
void qfs_path_cache_forget_directory(QfsCoordinator *c, guint64 number);
/* Remembers that the key `link` is one of the names of the hard-linked file with the key `file`. */
void qfs_path_cache_note_link(QfsCoordinator *c, const char *file, const char *link);

/* Returns the path of a key for use in messages. A directory whose location is not cached
 * appears as its number. The caller frees the string. */
char *qfs_key_path(const QfsCoordinator *c, const char *key);
