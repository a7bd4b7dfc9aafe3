/* remount.c - saves and recalls the options of a mount. See remount.h. */
#include "fs/daemon/remount.h"

#include "cluster/units.h"
#include "fs/util/shell.h"
#include "storage/os/checked_file.h"
#include "storage/os/plain_file.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char *file_in(const char *store) {
  return g_build_filename(store, "options", NULL);
}

/* Returns the owner for the checksum of the options in `dir`, newly allocated. It is the real path
 * of the directory, so that options that were copied from another store are not used. */
static char *owner_of(const char *dir) {
  char *real = realpath(dir, NULL), *owner = g_strdup(real != NULL ? real : dir);
  free(real);
  return owner;
}

/* Returns the options saved in `dir`, newly allocated, or NULL if they are missing or damaged. */
static char *read_options(const char *dir) {
  g_autofree char *path = file_in(dir), *owner = owner_of(dir);
  return qfs_checked_file_read(path, owner);
}

/* Returns the directory that holds the saved options of an etcd mount. Its name includes the
 * mount namespace, because the same path in another namespace is a different mount point. */
static char *runtime_dir(const char *mountpoint) {
  g_autofree char *namespace = g_file_read_link("/proc/self/ns/mnt", NULL);
  g_autofree char *place = g_strconcat(mountpoint, " ", namespace, NULL);
  g_autofree char *name = g_compute_checksum_for_string(G_CHECKSUM_SHA256, place, -1);
  return g_build_filename(geteuid() == 0 ? "/run" : g_get_user_runtime_dir(), "quorumfs", name,
                          NULL);
}

gboolean qfs_mount_is_etcd(const QfsMount *mount) {
  return strcmp(mount->source, QFS_ETCD_SOURCE) == 0;
}

/* Returns the directory that holds the `options` and `lock` files of `mount`, or NULL if it is
 * unknown. */
static char *dir_of(const QfsMount *mount) {
  if (qfs_mount_is_etcd(mount) && mount->uid == geteuid())
    return runtime_dir(mount->path);
  return g_path_is_absolute(mount->source) ? g_strdup(mount->source) : NULL;
}

static int daemon_in(const char *dir) {
  g_autofree char *path = g_build_filename(dir, "lock", NULL),
                  *text = qfs_plain_file_read(path, 31);
  return text != NULL ? atoi(text) : 0;
}

int qfs_remount_daemon(const QfsMount *mount) {
  g_autofree char *dir = dir_of(mount);
  return dir != NULL ? daemon_in(dir) : 0;
}

/* Returns the saved options of a store, one per array element. If none were saved, its only
 * element is empty. */
static char **read_items(const char *store) {
  g_autofree char *text = read_options(store);
  return qfs_options_split(text != NULL ? text : "");
}

char *qfs_remount_limits(const char *store) {
  g_auto(GStrv) items = read_items(store);
  GString *limits = g_string_new(NULL);
  for (char **item = items; *item != NULL; item++) {
    if (!g_regex_match_simple("^(size|history|timeout|tombstone_grace)=[\\w.]+$", *item,
                              G_REGEX_RAW, 0))
      continue;
    /* Version 0.6 saved durations without a unit. */
    const QfsUnit unit = g_str_has_prefix(*item, "size=")      ? QFS_UNIT_BYTES
                         : g_str_has_prefix(*item, "timeout=") ? QFS_UNIT_MILLISECONDS
                                                               : QFS_UNIT_SECONDS;
    g_autofree char *name = qfs_options_name_of(*item),
                    *value = qfs_unit_complete(unit, *item + strlen(name) + 1);
    g_string_append_printf(limits, "%s%s=%s", limits->len > 0 ? "," : "", name, value);
  }
  return g_string_free(limits, FALSE);
}

/* Returns TRUE if the option `name` was given in `options`. `others` is the result of
 * qfs_options_others for `options`. `name` may also be a setting, because older versions of
 * quorumfs saved the settings with the mount options. */
static gboolean is_given(const QfsOptions *options, const char *others, const char *name) {
  QfsSetting setting;
  if (qfs_options_find_setting(name, &setting))
    return options->settings.is_set[setting];
  /* The store's default may take the place of these two. */
  if (strcmp(name, "noatime") == 0 || strcmp(name, "relatime") == 0)
    return qfs_options_has_fuse(options, "noatime") == (strcmp(name, "noatime") == 0);
  g_auto(GStrv) items = qfs_options_split(others);
  return qfs_options_list_has(items, name);
}

char *qfs_remount_dropped(const QfsOptions *options) {
  if (options->is_etcd)
    return NULL;
  g_autofree char *others = qfs_options_others(options);
  g_auto(GStrv) items = read_items(options->engine.store);
  g_autoptr(GString) dropped = g_string_new(NULL);
  for (char **item = items; *item != NULL; item++) {
    g_autofree char *name = qfs_options_name_of(*item);
    if (g_regex_match_simple("^\\w+$", name, G_REGEX_RAW, 0) && strcmp(name, "existing") != 0 &&
        !is_given(options, others, name))
      g_string_append_printf(dropped, ",%s", *item);
  }
  return dropped->len > 0 ? g_strdup(dropped->str + 1) : NULL;
}

static gboolean write_pid(const char *dir, GError **error) {
  g_autofree char *path = g_build_filename(dir, "lock", NULL),
                  *pid = g_strdup_printf("%d\n", (int)getpid());
  g_mkdir_with_parents(dir, 0700);
  return g_file_set_contents_full(path, pid, -1, G_FILE_SET_CONTENTS_CONSISTENT, 0600, error);
}

static gboolean write_options(const char *dir, const QfsOptions *options, GError **error) {
  g_autofree char *path = file_in(dir), *owner = owner_of(dir), *text = qfs_options_others(options);
  return qfs_checked_file_write(path, owner, text, G_FILE_SET_CONTENTS_CONSISTENT, error);
}

void qfs_remount_save(const QfsOptions *options, const char *mountpoint) {
  if (options->is_for_one_command)
    return;
  g_autofree char *dir =
      options->is_etcd ? runtime_dir(mountpoint) : g_strdup(options->engine.store);
  g_autoptr(GError) error = NULL;
  if ((options->is_etcd && !write_pid(dir, &error)) || !write_options(dir, options, &error))
    g_info("cannot save the mount options for remounting after a crash: %s", error->message);
}

void qfs_remount_forget(const char *mountpoint, int daemon) {
  g_autofree char *dir = runtime_dir(mountpoint), *options = file_in(dir),
                  *lock = g_build_filename(dir, "lock", NULL);
  if (daemon_in(dir) != daemon) /* A newer mount has already taken over the directory. */
    return;
  unlink(options);
  unlink(lock);
  rmdir(dir);
}

char *qfs_remount_options(const QfsMount *mount) {
  g_autofree char *dir = dir_of(mount);
  if (dir == NULL)
    return NULL;
  g_autofree char *store = qfs_options_escape("store=", mount->source);
  /* Any user can create a mount with any source directory, so options saved by another user are
   * untrusted and are not suggested. */
  g_autofree char *others = mount->uid == geteuid() ? read_options(dir) : NULL;
  if (qfs_mount_is_etcd(mount))
    return g_steal_pointer(&others);
  return g_strconcat(store, others != NULL && *others != '\0' ? "," : "", others, NULL);
}

char *qfs_remount_command(const QfsMount *mount) {
  g_autofree char *options = qfs_remount_options(mount);
  return qfs_remount_command_with(mount, options);
}

char *qfs_remount_command_with(const QfsMount *mount, const char *options) {
  const char *unknown = qfs_mount_is_etcd(mount) ? "engine=etcd,endpoints=URLS" : "store=DIR";
  g_autofree char *word = qfs_shell_word(options != NULL ? options : unknown),
                  *path = qfs_shell_word(mount->path);
  g_autofree char *program = qfs_shell_program();
  return g_strdup_printf("%s mount -o %s %s", program, word, path);
}
