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
} CliFile;

/* Looks up `key` below the directory `top` without following symbolic links. If `top` is -1, the
 * result's error is the current errno. */
CliFile cli_file_find(int top, const char *key);
/* Likewise for a single name in the directory `dir`. */
CliFile cli_file_in(int dir, const char *name);
/* Takes ownership of the descriptor `fd`. If that is -1, the result's error is the current errno. */
CliFile cli_file_of(int fd);
/* Returns an allocated path that leads to the open file `fd`, even if that is a symbolic link. Most
 * system calls refuse an O_PATH descriptor, but accept this path. */
char *qfs_descriptor_path(int fd);
/* Opens an existing directory or regular file for reading. On failure, returns -1 and sets errno. */
int cli_file_open(const CliFile *file);
/* These functions act like the system calls, also on a saved file. `fd` comes from cli_file_open. */
gssize cli_file_pread(const CliFile *file, int fd, void *bytes, gsize len, off_t at);
off_t cli_file_lseek(const CliFile *file, int fd, off_t at, int data_or_hole);
gssize cli_file_readlink(const CliFile *file, char *target, gsize size);
/* Leaves out the deadline (cli_file_deadline). `size` must not be 0. */
gssize cli_file_listxattr(const CliFile *file, char *names, gsize size);
gssize cli_file_getxattr(const CliFile *file, const char *name, void *value, gsize size);
/* Closes the file's descriptor. */
void cli_file_clear(CliFile *file);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliFile, cli_file_clear)

typedef enum {
  QFS_NOTHING_DIFFERS,
  QFS_MTIME_DIFFERS,
  QFS_ATTRIBUTES_DIFFER, /* The mode, the owner or the extended attributes. */
  QFS_CONTENT_DIFFERS,   /* The type, the bytes, the target of a link or a device number. */
} QfsDifference;

/* Returns TRUE if both are the same version of one file. Equal times do not prove that. */
gboolean cli_file_is_same(const CliFile *a, const CliFile *b);
/* Returns the greatest difference between two existing files. Anything that cannot be read
 * counts as different. Deadlines and the entries of directories are not compared. */
QfsDifference cli_file_compare(const CliFile *a, const CliFile *b);
/* Returns TRUE if two existing files have the same owner, group and extended attributes. */
gboolean cli_file_has_same_owner_and_xattrs(const CliFile *a, const CliFile *b);
/* Likewise, and the same mode. */
gboolean cli_file_has_same_access(const CliFile *a, const CliFile *b);
/* Returns FALSE for the root directory before its first change, when it has no stored times. */
gboolean cli_file_has_times(const CliFile *file);

/* Returns TRUE if the file begins with SQLite's header. A file that cannot be read counts as a
 * database, because a skipped sidecar can still be restored. */
gboolean cli_file_is_database(const CliFile *file);

/* Returns the allocated value of a small extended attribute in base64, or NULL. */
char *cli_file_xattr(const CliFile *file, const char *name);
/* Returns the identity of the file, which is unknown if it does not exist or lies outside a store. */
QfsIdentity cli_file_identity(const CliFile *file);
/* Returns the deadline in milliseconds since 1970, or 0 if the file has none or does not exist. */
gint64 cli_file_deadline(const CliFile *file);
/* Returns TRUE if `deadline_ms` is not 0 and no longer ahead of the store's clock, which is `skew_ms`
 * behind the wall clock. */
gboolean qfs_deadline_has_passed(gint64 deadline_ms, gint64 skew_ms);
/* Returns TRUE if two times are equal to the nanosecond. */
gboolean qfs_same_time(struct timespec a, struct timespec b);

/* Applies qfs_protection_grants_no_more to two directories as they are now. Returns FALSE on failure. */
gboolean qfs_directory_grants_no_more(const CliFile *to, const CliFile *from);
/* Likewise, but the groups may differ, and `to` may belong to the caller instead. */
gboolean qfs_directory_admits_no_more(const CliFile *to, const CliFile *from);
/* Returns TRUE if the directory `from` was private, in that not everyone could search it, and `to`
 * admits further users, which includes a new owner. */
gboolean qfs_directory_was_opened(const CliFile *from, const CliFile *to);
/* Returns TRUE if the directory `to` is not the one that `from` is a version of, and either grants more
 * than `from` or lies in a directory for which this function has returned TRUE. */
gboolean qfs_directory_exposes(const CliFile *from, const CliFile *to, gboolean parent_exposes);
