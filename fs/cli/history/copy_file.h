/* copy_file.h - copies one file, with its attributes, from one directory to another.
 *
 * A copy is built as a draft, which is a file or tree under a temporary name, and is renamed
 * when it is complete.
 *
 * Errors: each function that returns an int returns 0 or an errno value.
 *
 * Threading: any thread may call these functions. They block on file I/O.
 */
#pragma once

#include <errno.h>
#include <glib.h>
#include <sys/stat.h>

/* The errno value for a copy that is complete, except that the caller may not give it the original's
 * owner or group. It has no set-ID bits, and another group gets no more access than other users. */
#define QFS_EOWNER EOWNERDEAD

/* Returns TRUE if the copy exists after qfs_copy_file or qfs_copy_attributes returned `error`. */
static inline gboolean qfs_is_copied(int error) {
  return error == 0 || error == QFS_EOWNER;
}

typedef struct {
  int from, to; /* Descriptors of the source and destination directories. */
  const char *name;
  struct stat st; /* Attributes of the source file. */
  /* Set if new files in the destination directory get this process's user and group and inherit
   * no ACL. */
  gboolean inherits_nothing;
  /* Set if the destination is, or is inside, a directory that still has a temporary name. The
   * file then needs no temporary name of its own. */
  gboolean is_in_draft;
  /* Set if the destination is in a tree that still has a temporary name (`is_in_draft`) and no
   * other user can create entries in the destination. */
  gboolean is_private;
  gboolean replaces;  /* Set to replace an existing file atomically. Excludes `is_in_draft`. */
  gint64 deadline_ms; /* The deadline of a regular file in a store, in ms since 1970, or 0. */
} QfsFileCopy;

/* Copies a file of any type except a directory. Returns EEXIST if the name already exists in the
 * destination, unless `replaces` is set. A failure other than QFS_EOWNER leaves no file behind. */
int qfs_copy_file(const QfsFileCopy *spec);
/* Gives the open file `to` the owner, extended attributes, mode and times of the file `from`,
 * whose attributes are `st`. Set `has_mode` if `to` already has the right owner and mode. May
 * return QFS_EOWNER. */
int qfs_copy_attributes(int from, const struct stat *st, int to, gboolean has_mode);

/* Returns a newly allocated random name, under which a file or tree is built until it is
 * complete. */
char *qfs_draft_name(void);
/* Renames the temporary entry `draft` in directory `dir` to its final `name`. Returns 0 or an
 * errno value, which is EEXIST if the name is already taken. */
int qfs_draft_publish(int dir, const char *draft, const char *name);
