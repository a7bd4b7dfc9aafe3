/* known_disks.c - notes and looks up the disk of a store. See known_disks.h. */
#include "fs/daemon/known_disks.h"

#include "fs/daemon/mountpoint.h"

#include <errno.h>
#include <pwd.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* Returns TRUE if `dir` is absolute and it, or its nearest existing ancestor, is the caller's. */
static gboolean is_own(const char *dir) {
  struct stat st;
  if (dir == NULL || !g_path_is_absolute(dir))
    return FALSE;
  if (stat(dir, &st) == 0)
    return st.st_uid == geteuid();
  g_autofree char *parent = g_path_get_dirname(dir);
  return strcmp(parent, dir) != 0 && is_own(parent);
}

/* Returns the directory of the notes, or NULL if there is no place for them. Under sudo, the
 * environment may name another user's home, in which root must not create anything. */
static char *notes_directory(void) {
  const char *state = g_getenv("XDG_STATE_HOME"), *home = g_get_home_dir();
  if (is_own(state))
    return g_build_filename(state, "quorumfs/disks", NULL);
  struct passwd entry, *user = NULL;
  char buffer[4096];
  if (!is_own(home) && getpwuid_r(geteuid(), &entry, buffer, sizeof buffer, &user) == 0 &&
      user != NULL)
    home = user->pw_dir;
  return is_own(home) && g_file_test(home, G_FILE_TEST_IS_DIR)
             ? g_build_filename(home, ".local/state/quorumfs/disks", NULL)
             : NULL;
}

static char *note_of(const char *notes, const char *store) {
  g_autofree char *name = g_compute_checksum_for_string(G_CHECKSUM_SHA256, store, -1);
  return g_build_filename(notes, name, NULL);
}

/* Returns what a note says about the disk at `path`, or NULL if `path` is not a mount point. */
static char *describe(const char *path) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  struct statvfs fs;
  if (mount == NULL)
    return NULL;
  return g_strdup_printf("%lx:%s", statvfs(path, &fs) == 0 ? fs.f_fsid : 0, path);
}

/* Returns the note for the disk that holds `store`, or NULL if that needs none. */
static char *describe_disk_of(const char *store, const char *notes) {
  g_autofree char *path = qfs_mountpoint_resolve(store),
                  *real_notes = qfs_mountpoint_resolve(notes);
  for (;; *strrchr(path, '/') = '\0') {
    if (g_str_has_prefix(real_notes, path) && real_notes[strlen(path)] == '/')
      return NULL;
    char *text = describe(path);
    if (text != NULL)
      return text;
  }
}

/* Resolves the symbolic links of `path` until it reaches the mount point `disk`, which may be NULL. */
static char *resolve_outside(const char *path, const char *disk) {
  for (const char *end = path; disk != NULL && (end = strchr(end + 1, '/')) != NULL;) {
    g_autofree char *head = g_strndup(path, (gsize)(end - path)),
                    *real = qfs_mountpoint_resolve(head);
    if (strcmp(real, disk) == 0)
      return g_strconcat(real, end, NULL);
  }
  return qfs_mountpoint_resolve(path);
}

/* Makes the note of `store` say `text`, or removes it if `text` is NULL. */
static void write_note(const char *notes, const char *store, const char *text) {
  g_autofree char *note = note_of(notes, store), *noted = g_file_read_link(note, NULL);
  if (g_strcmp0(noted, text) == 0)
    return;
  unlink(note);
  if (text != NULL && (g_mkdir_with_parents(notes, 0700) != 0 || symlink(text, note) != 0))
    g_info("cannot note the disk of the store in %s: %s", notes, g_strerror(errno));
}

/* The note is named after the path as it will resolve without the disk, whose symbolic links vanish
 * with it. A store that is reached through such a link gets a second note under its real path. */
void qfs_known_disks_note(const char *store) {
  g_autofree char *notes = notes_directory();
  if (notes == NULL)
    return;
  g_autofree char *real = qfs_mountpoint_resolve(store), *text = describe_disk_of(store, notes);
  g_autofree char *without_disk =
      resolve_outside(store, text != NULL ? strchr(text, ':') + 1 : NULL);
  write_note(notes, without_disk, text);
  write_note(notes, real, text);
}

QfsDiskState qfs_known_disks_check(const char *store, char **out_disk, char **out_note) {
  g_autofree char *notes = notes_directory(), *real = qfs_mountpoint_resolve(store);
  if (notes == NULL)
    return QFS_DISK_AS_NOTED;
  g_autofree char *note = note_of(notes, real), *noted = g_file_read_link(note, NULL);
  const char *colon = noted != NULL ? strchr(noted, ':') : NULL;
  if (colon == NULL)
    return QFS_DISK_AS_NOTED;
  g_autofree char *present = describe(colon + 1);
  if (g_strcmp0(present, noted) == 0)
    return QFS_DISK_AS_NOTED;
  *out_disk = g_strdup(colon + 1);
  *out_note = g_steal_pointer(&note);
  return present == NULL ? QFS_DISK_ABSENT : QFS_DISK_REPLACED;
}
