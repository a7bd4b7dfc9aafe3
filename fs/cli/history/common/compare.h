/* compare.h - compares two versions of a file, each in a snapshot or in the live tree.
 *
 * Threading: any thread may call these functions. They block on file I/O.
 */
#pragma once

#include "fs/cli/history/common/errors.h"
#include "fs/util/version_xattrs.h"

#include <errno.h>
#include <glib.h>
#include <sys/stat.h>

/* A copy of a file, for a source that may vanish. */
typedef struct {
  struct stat st;
  GBytes *xattr_names;     /* As listxattr returns them. */
  GPtrArray *xattr_values; /* A GBytes for each name. */
  char *target;            /* The target of a symbolic link. */
  QfsIdentity identity;
  int spool; /* A borrowed descriptor with the data at `offset`, or -1 if that was not saved. */
  off_t offset;
} QfsSavedFile;

/* A file that was looked up once. It is read through `fd`, whatever happens to its name. */
typedef struct {
  int fd;    /* An owned O_PATH descriptor, or -1. */
  int error; /* 0 if `st` is valid, ENOENT if the file does not exist, or another errno value. */
  struct stat st;
  const QfsSavedFile *saved; /* If not NULL, this borrowed copy is read instead of `fd`. */
} QfsVersion;

/* Looks up `key` below the directory `top` without following symbolic links. If `top` is -1, the
 * result's error is the current errno. */
QfsVersion qfs_version_find(int top, const char *key);
/* Likewise for a single name in the directory `dir`. */
QfsVersion qfs_version_in(int dir, const char *name);
/* Takes ownership of the descriptor `fd`. If that is -1, the result's error is the current errno. */
QfsVersion qfs_version_of(int fd);
/* Returns an allocated path that leads to the open file `fd`, even if that is a symbolic link. Most
 * system calls refuse an O_PATH descriptor, but accept this path. */
char *qfs_descriptor_path(int fd);
/* Opens an existing directory or regular file for reading. On failure, returns -1 and sets errno. */
int qfs_version_open(const QfsVersion *version);
/* These functions act like the system calls, also on a saved version. `fd` comes from qfs_version_open. */
gssize qfs_version_pread(const QfsVersion *version, int fd, void *bytes, gsize len, off_t at);
off_t qfs_version_lseek(const QfsVersion *version, int fd, off_t at, int data_or_hole);
gssize qfs_version_readlink(const QfsVersion *version, char *target, gsize size);
/* Leaves out the deadline (qfs_version_deadline). `size` must not be 0. */
gssize qfs_version_listxattr(const QfsVersion *version, char *names, gsize size);
gssize qfs_version_getxattr(const QfsVersion *version, const char *name, void *value, gsize size);
/* Closes the version's descriptor. */
void qfs_version_clear(QfsVersion *version);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsVersion, qfs_version_clear)

typedef enum {
  QFS_NOTHING_DIFFERS,
  QFS_MTIME_DIFFERS,
  QFS_ATTRIBUTES_DIFFER, /* The mode, the owner or the extended attributes. */
  QFS_CONTENT_DIFFERS,   /* The type, the bytes, the target of a link or a device number. */
} QfsDifference;

/* Returns TRUE if both are the same version of one file. Equal times do not prove that. */
gboolean qfs_version_is_same(const QfsVersion *a, const QfsVersion *b);
/* Returns the greatest difference between two existing versions. Anything that cannot be read
 * counts as different. Deadlines and the entries of directories are not compared. */
QfsDifference qfs_version_compare(const QfsVersion *a, const QfsVersion *b);
/* Returns TRUE if two existing versions have the same owner, group and extended attributes. */
gboolean qfs_version_has_same_owner_and_xattrs(const QfsVersion *a, const QfsVersion *b);
/* Likewise, and the same mode. */
gboolean qfs_version_has_same_access(const QfsVersion *a, const QfsVersion *b);
/* Returns FALSE for the root directory before its first change, when it has no stored times. */
gboolean qfs_version_has_times(const QfsVersion *version);

/* Returns TRUE if the version begins with SQLite's header. A file that cannot be read counts as a
 * database, because a skipped sidecar can still be restored. */
gboolean qfs_version_is_database(const QfsVersion *version);

/* Returns the allocated value of a small extended attribute in base64, or NULL. */
char *qfs_version_xattr(const QfsVersion *version, const char *name);
/* Returns the identity of the file, which is unknown if it does not exist or lies outside a store. */
QfsIdentity qfs_version_identity(const QfsVersion *version);
/* Returns the deadline in milliseconds since 1970, or 0 if the file has none or does not exist. */
gint64 qfs_version_deadline(const QfsVersion *version);
/* Returns TRUE if `deadline_ms` is not 0 and no longer ahead of the store's clock, which is `skew_ms`
 * behind the wall clock. */
gboolean qfs_deadline_has_passed(gint64 deadline_ms, gint64 skew_ms);
/* Returns TRUE if two times are equal to the nanosecond. */
gboolean qfs_same_time(struct timespec a, struct timespec b);

/* Applies qfs_protection_grants_no_more to two directories as they are now. Returns FALSE on failure. */
gboolean qfs_directory_grants_no_more(const QfsVersion *to, const QfsVersion *from);
/* Likewise, but the groups may differ, and `to` may belong to the caller instead. */
gboolean qfs_directory_admits_no_more(const QfsVersion *to, const QfsVersion *from);
/* Returns TRUE if the directory `from` was private, in that not everyone could search it, and `to`
 * admits further users, which includes a new owner. */
gboolean qfs_directory_was_opened(const QfsVersion *from, const QfsVersion *to);
/* Returns TRUE if the directory `to` is not the one that `from` is a version of, and either grants more
 * than `from` or lies in a directory for which this function has returned TRUE. */
gboolean qfs_directory_exposes(const QfsVersion *from, const QfsVersion *to,
                               gboolean parent_exposes);
