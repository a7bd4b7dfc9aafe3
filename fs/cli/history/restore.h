/* restore.h - copies the files that one tree lacks from another tree, preserving attributes and
 * hard links.
 *
 * The restore uses ordinary system calls, follows no symbolic links, and never modifies or
 * replaces an existing file. Each file appears completely or not at all, even if the process is
 * killed. Running an interrupted restore again gives the same result as one complete run.
 *
 * An existing directory receives files only if it is their original directory, or if neither it nor
 * an existing directory above it grants more than the one that it replaces. The top directory of the
 * destination is the caller's choice, and is not checked.
 *
 * Errors: each failure is reported through the `failed` callback, and the restore continues.
 *
 * Threading: the callbacks may run on any thread, but never concurrently.
 */
#pragma once

#include <errno.h>
#include <glib.h>
#include <signal.h>

/* A name in a tree that is put together from entries of the trash. */
typedef struct {
  const char *name;
  /* The directory, below QfsRestore.trash, that has the file. NULL means its parent's source. */
  char *source;
  guint64 link;        /* Names with the same nonzero value are hard links to one file. */
  guint64 ino;         /* The inode number that the source must have, or 0 for any. */
  GPtrArray *children; /* The QfsRestoreNodes to restore in a directory. */
  /* NULL, or the QfsRestoreNodes of the files in the same directory without which this file must not
   * appear. They are restored first, and only if this file is missing in the destination. */
  GPtrArray *sidecars;
  const struct QfsDeleted *origin; /* The path in the trash, for reports. */
} QfsRestoreNode;

typedef struct {
  /* Descriptors of the source and destination directories. `path` names the file or tree to
   * copy, relative to both; "" means all of `from`. Missing directories along `path` are
   * created. */
  int from, to;
  const char *path;
  /* If not NULL, the QfsRestoreNodes to restore in place of `path`, and their top directory. */
  const GPtrArray *nodes;
  int trash;
  /* If not NULL, a file with a deadline is restored only at this path, and then gets that deadline or
   * fails with ETIME. Otherwise deadlines are ignored. */
  const char *named;
  gint64 skew_ms; /* By how much the wall clock is ahead of the store's clock. */
  /* The paths passed to the callbacks are relative to the destination directory. */
  /* Reports a name that is skipped because it already exists in the destination. */
  void (*skipped)(const char *path, gpointer data);
  /* Reports a sidecar that is skipped because the file to which it belongs already exists. */
  void (*withheld)(const QfsRestoreNode *sidecar, gpointer data);
  void (*failed)(const char *path, int error, gpointer data);
  void (*restored)(guint64 count, gpointer data); /* Reports the number of names restored so far. */
  gpointer data;
  /* When this flag becomes nonzero, the restore finishes the files in progress and starts no new
   * ones. */
  const volatile sig_atomic_t *stop;
} QfsRestore;

/* The errno value for a file that is not restored because one of its sidecars could not be. */
#define QFS_ESIDECAR ENOLINK

typedef struct {
  guint64 restored, n_skipped, failed; /* Numbers of names restored, skipped and failed. */
  guint expiring; /* The number of files that were left out because they had a deadline. */
} QfsRestoreCounts;

/* Performs the restore and blocks until it has finished. As a side effect, sets the process's
 * umask to 0. The number of open descriptors does not depend on the depth of the tree. */
QfsRestoreCounts qfs_restore(const QfsRestore *what);
