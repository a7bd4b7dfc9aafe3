/* restore.h - copies what a tree lacks from another one, with attributes and hard links.
 *
 * It uses ordinary system calls, follows no symbolic link, and never changes or replaces what is
 * there. A file appears whole or not at all, whatever ends the process. A second run ends as one
 * run would have.
 *
 * Threading: the callbacks are called one at a time, by any thread.
 */
#pragma once

#include <glib.h>
#include <signal.h>

G_BEGIN_DECLS

typedef struct {
  /* Both are open directories. `path` leads from each to what is copied; "": the whole of `from`.
   * Directories on that way are made where they are missing. */
  int from, to;
  const char *path;
  /* Paths are relative to `to`. */
  void (*stays)(const char *path, gpointer data); /* something else has that name */
  void (*failed)(const char *path, int error, gpointer data);
  gpointer data;
  const volatile sig_atomic_t *stop; /* no further name is begun once this is not 0 */
} QfsRestore;

typedef struct {
  guint64 restored, stayed, failed; /* names */
} QfsRestoreCounts;

/* Sets the process's umask to 0. */
QfsRestoreCounts qfs_restore(const QfsRestore *what);

G_END_DECLS
