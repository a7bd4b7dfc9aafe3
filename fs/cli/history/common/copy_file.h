/* copy_file.h - copies one file with its attributes, and names drafts.
 *
 * A draft is a file or tree that is built under a temporary name, and is renamed when it is complete.
 *
 * Errors: each function that returns an int returns 0 or an errno value.
 *
 * Threading: any thread may call these functions. They block on file I/O.
 */
#pragma once

#include "fs/cli/history/common/compare.h"

/* Returns TRUE if the copy exists after qfs_copy_file or qfs_copy_attributes returned `error`. */
static inline gboolean qfs_is_copied(int error) {
  return error == 0 || error == QFS_EOWNER;
}

typedef struct {
  const CliFile *from;
  int to; /* A descriptor of the destination directory. */
  const char *name;
  /* Set if new files in the destination directory get this process's user and group and inherit
   * no ACL. */
  gboolean inherits_nothing;
  gboolean is_private; /* Set if the destination is in a draft that no other user can enter. */
  gint64 deadline_ms;  /* The deadline of a regular file in a store, in ms since 1970, or 0. */
} QfsFileCopy;

/* Copies a file of any type except a directory to a name that must be free. Unless `out_made` is NULL,
 * it receives the attributes of the copy. A failure other than QFS_EOWNER leaves no file behind. */
int qfs_copy_file(const QfsFileCopy *spec, struct stat *out_made);
/* Gives the file `to`, which may be an O_PATH descriptor, the owner, extended attributes, mode and
 * times of `from`. Only its owner may have access to it beforehand; nobody then gains more than `from`
 * grants at any point. May return QFS_EOWNER. */
int qfs_copy_attributes(const CliFile *from, int to);
/* Copies the data of a regular file, with its holes, to `offset` of the file `to`, which must end before that.
 * If `to` is -1, the data is only read. */
int qfs_copy_data(const CliFile *from, int to, off_t offset);
/* Copies only the times. */
int qfs_copy_times(const CliFile *from, int to);

#define QFS_DRAFT_PREFIX ".undelete-"

/* Returns a newly allocated random name, under which a file or tree is built until it is
 * complete. */
char *qfs_draft_name(void);
/* Renames the entry `draft` of the directory `dir` to `name`. Fails with EEXIST if that is taken. */
int qfs_draft_publish(int dir, const char *draft, const char *name);
/* Returns TRUE if the directory `dir` has an entry `name`. Otherwise errno says why none was found. */
gboolean qfs_name_is_taken(int dir, const char *name);
