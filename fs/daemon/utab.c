/* utab.c - the mount's entry in libmount's table of user options. See utab.h. */
#include "fs/daemon/utab.h"

#include "fs/daemon/mountpoint.h"

#include <libmount.h>
#include <stdlib.h>
#include <unistd.h>

/* The source of the entry. With the mount's real source, mount(8) would take the entry for its own, and
 * would not record options such as _netdev. */
#define HELPER "umount.fuse.quorumfs"

/* libmount has no public function that reads utab. A line consists of fields of the form NAME=VALUE. */
static gboolean has_field(const char *line, const char *name, const char *value) {
  char *escaped = mnt_mangle(value);
  g_autofree char *field = g_strconcat(name, "=", escaped, NULL);
  g_auto(GStrv) fields = g_strsplit(line, " ", -1);
  free(escaped);
  return g_strv_contains((const char *const *)fields, field);
}

/* Returns the number of entries for `path`, counted from this module's entry on. Returns 0 if there is no
 * such entry, or if a later one has the source `in_use`, which may be NULL. */
static guint count_entries(const char *path, const char *in_use) {
  const char *file = g_getenv("LIBMOUNT_UTAB");
  g_autofree char *text = NULL;
  if (!g_file_get_contents(file != NULL ? file : "/run/mount/utab", &text, NULL, NULL))
    return 0;
  g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
  guint count = 0;
  for (char **line = lines; *line != NULL; line++) {
    if (!has_field(*line, "TARGET", path))
      continue;
    if (in_use != NULL && has_field(*line, "SRC", in_use))
      count = 0;
    else if (count > 0 || has_field(*line, "SRC", HELPER))
      count++;
  }
  return count;
}

/* Either removes the last entry for the path `removed`, or appends the entry `added`. */
static void update_table(const char *removed, struct libmnt_fs *added) {
  struct libmnt_update *update = mnt_new_update();
  if (update != NULL && mnt_update_set_fs(update, 0, removed, added) == 0)
    mnt_update_table(update, NULL);
  mnt_free_update(update);
}

void qfs_utab_add(const char *path) {
  /* A killed daemon may have left its entry. */
  if (geteuid() != 0 || access("/sbin/" HELPER, X_OK) != 0 || count_entries(path, NULL) > 0)
    return;
  struct libmnt_fs *entry = mnt_new_fs();
  if (entry != NULL && mnt_fs_set_source(entry, HELPER) == 0 &&
      mnt_fs_set_target(entry, path) == 0 && mnt_fs_set_options(entry, "x-quorumfs") == 0)
    update_table(NULL, entry);
  mnt_unref_fs(entry);
}

void qfs_utab_remove(const char *path) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  if (geteuid() != 0 || qfs_mount_is_ours(mount))
    return;
  for (guint left = count_entries(path, mount != NULL ? mount->source : NULL); left > 0; left--)
    update_table(path, NULL);
}
