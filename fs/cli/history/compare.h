/* compare.h - compares two versions of a file, each in a snapshot or in the live tree.
 *
 * Threading: any thread may call these functions. They block on file I/O.
 */
#pragma once

#include <glib.h>
#include <sys/stat.h>

G_BEGIN_DECLS

typedef struct {
  int parent; /* An owned descriptor of the file's directory, or -1. */
  const char *name;
  int error; /* 0 if `st` is valid, ENOENT if the file does not exist, or another errno value. */
  struct stat st;
} QfsVersion;

/* Looks up `key`, which is borrowed, below the directory `top` without following symbolic links. If
 * `top` is -1, the result's error is the current errno. */
QfsVersion qfs_version_find(int top, const char *key);
/* Closes the version's descriptor. */
void qfs_version_clear(QfsVersion *version);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsVersion, qfs_version_clear)

typedef enum {
  QFS_NOTHING_DIFFERS,
  QFS_MTIME_DIFFERS,
  QFS_ATTRIBUTES_DIFFER, /* The mode, the owner or the extended attributes. */
  QFS_CONTENT_DIFFERS,   /* The type, the bytes, the target of a link or a device number. */
} QfsDifference;

/* Returns the greatest difference between two existing versions. Anything that cannot be read
 * counts as different. The entries of directories are not compared. */
QfsDifference qfs_version_compare(const QfsVersion *a, const QfsVersion *b);
/* Returns TRUE if two times are equal to the nanosecond. */
gboolean qfs_same_time(struct timespec a, struct timespec b);

G_END_DECLS
