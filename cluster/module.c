/* module.c - finds and loads the shared libraries that contain optional features.
 *
 * A module is loaded only if it and its directories belong to root, the caller or the program's owner,
 * and not everyone can write them. Root also refuses one that a group or an ACL lets someone write who
 * can neither write nor replace the program.
 */
#include "cluster/module.h"

#include "cluster/engine.h"
#include "storage/os/process.h"

#include <dlfcn.h>
#include <linux/limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

static gpointer writer(guint tag, guint32 id) {
  return GSIZE_TO_POINTER((gsize)tag << 32 | id);
}

/* Appends the users and groups that may write `path` through its group or its ACL. A sticky directory
 * has none, because they cannot replace its files. */
static void add_writers(const char *path, GPtrArray *out) {
  struct stat st;
  /* With an ACL, the group's bits are its mask. */
  if (stat(path, &st) != 0 || !(st.st_mode & S_IWGRP) ||
      (S_ISDIR(st.st_mode) && (st.st_mode & S_ISVTX)))
    return;
  g_autofree struct posix_acl_xattr_header *acl = g_malloc(XATTR_SIZE_MAX);
  const gssize len = getxattr(path, "system.posix_acl_access", acl, XATTR_SIZE_MAX);
  const struct posix_acl_xattr_entry *entries = (gconstpointer)(acl + 1);
  if (len <= 0)
    g_ptr_array_add(out, writer(ACL_GROUP, st.st_gid));
  for (gssize i = 0; i < len / (gssize)sizeof *entries; i++) {
    const guint tag = GUINT16_FROM_LE(entries[i].e_tag);
    if (!(GUINT16_FROM_LE(entries[i].e_perm) & ACL_WRITE))
      continue;
    if (tag == ACL_USER || tag == ACL_GROUP)
      g_ptr_array_add(out, writer(tag, GUINT32_FROM_LE(entries[i].e_id)));
    else if (tag == ACL_GROUP_OBJ)
      g_ptr_array_add(out, writer(ACL_GROUP, st.st_gid));
  }
}

/* Returns TRUE if a group or an ACL lets someone write `path` who can neither write nor replace the
 * program. */
static gboolean has_further_writer(const char *path, uid_t program_owner) {
  g_autoptr(GPtrArray) writers = g_ptr_array_new(), trusted = g_ptr_array_new();
  g_autofree char *program = g_file_read_link("/proc/self/exe", NULL);
  g_autofree char *dir = g_path_get_dirname(program != NULL ? program : "/");
  g_ptr_array_add(trusted, writer(ACL_USER, 0));
  g_ptr_array_add(trusted, writer(ACL_USER, program_owner));
  add_writers("/proc/self/exe", trusted);
  add_writers(dir, trusted);
  add_writers(path, writers);
  for (guint i = 0; i < writers->len; i++)
    if (!g_ptr_array_find(trusted, writers->pdata[i], NULL))
      return TRUE;
  return FALSE;
}

/* Returns why another user may control the file or directory `path`, or NULL if none does. */
static const char *find_danger(const char *path) {
  struct stat st;
  const uid_t program_owner = stat("/proc/self/exe", &st) == 0 ? st.st_uid : 0;
  if (lstat(path, &st) != 0)
    return "cannot be examined";
  if (st.st_uid != 0 && st.st_uid != geteuid() && st.st_uid != program_owner)
    return "belongs to another user";
  /* The machine's root is unmapped in a container too, and its installation must keep working. */
  g_autofree char *parent = g_path_get_dirname(path);
  struct stat above;
  if (qfs_uid_is_unmapped(st.st_uid) && (stat(parent, &above) != 0 || (above.st_mode & S_ISVTX)))
    return "lies in a shared directory, and its owner is unknown in this user namespace";
  const gboolean is_protected =
      S_ISLNK(st.st_mode) || (S_ISDIR(st.st_mode) && (st.st_mode & S_ISVTX));
  if (is_protected)
    return NULL;
  if (st.st_mode & S_IWOTH)
    return "can be written by all users";
  return geteuid() == 0 && has_further_writer(path, program_owner)
             ? "can be written, through its group or its ACL, by users who cannot write the program"
             : NULL;
}

/* Checks each component of the absolute `path`, except for `dir` and its ancestors, on which the
 * program itself depends. */
static gboolean check_components(const QfsModule *module, const char *dir, const char *path,
                                 GError **error) {
  for (const char *end = path; *end != '\0';) {
    end = strchrnul(end + 1, '/');
    const gsize length = (gsize)(end - path);
    g_autofree char *part = g_strndup(path, length);
    if (g_str_has_prefix(dir, part) && (dir[length] == '/' || dir[length] == '\0'))
      continue;
    const char *danger = find_danger(part);
    if (danger != NULL) {
      g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                  "%s is not loaded, because %s %s; install quorumfs so that only you or root can "
                  "change it",
                  module->feature, part, danger);
      return FALSE;
    }
  }
  return TRUE;
}

/* Returns the newly allocated real path of `relative` in `dir`. Loading a module runs its code, and
 * `dir` may be shared, as /tmp is. Each component of both paths must therefore belong to root, to this
 * user or to the owner of the program, and must not be writable by all. Root also checks its group
 * and its ACL. */
static char *resolve_trusted(const QfsModule *module, const char *dir, const char *relative,
                             GError **error) {
  g_autofree char *path = g_build_filename(dir, relative, NULL), *real = realpath(path, NULL);
  if (real == NULL) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "%s is not installed (%s is missing); to build it, mount with './mount.sh -o %s' "
                "in the source tree, or follow \"Optional modules\" in operations.md",
                module->feature, path, module->option);
    return NULL;
  }
  if (!check_components(module, dir, path, error) || !check_components(module, dir, real, error))
    return NULL;
  return g_steal_pointer(&real);
}

/* Returns the newly allocated path of the module. In a build directory the module is next to the
 * program. For a program installed in PREFIX/bin, it is in PREFIX/lib/quorumfs. */
static char *find_module(const QfsModule *module, GError **error) {
  g_autofree char *program = g_file_read_link("/proc/self/exe", error);
  if (program == NULL)
    return NULL;
  g_autofree char *dir = g_path_get_dirname(program), *prefix = g_path_get_dirname(dir);
  g_autofree char *next_to_program = g_build_filename(dir, module->file, NULL);
  if (g_file_test(next_to_program, G_FILE_TEST_EXISTS))
    return resolve_trusted(module, dir, module->file, error);
  g_autofree char *installed = g_build_filename("lib/quorumfs", module->file, NULL);
  return resolve_trusted(module, prefix, installed, error);
}

gconstpointer qfs_module_load(const QfsModule *module, GError **error) {
  g_autofree char *path = find_module(module, error);
  if (path == NULL)
    return NULL;
  /* A module is never unloaded, because its libraries start threads. */
  void *handle = dlopen(path, RTLD_NOW | RTLD_LOCAL);
  const char *const *build = handle != NULL ? dlsym(handle, module->symbol) : NULL;
  if (build == NULL) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED, "cannot load %s: %s",
                module->feature, dlerror());
    return NULL;
  }
  if (!g_str_equal(*build, qfs_module_build)) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "%s is from a different build than the quorumfs program; reinstall quorumfs, or "
                "mount with './mount.sh -o %s' in the source tree",
                path, module->option);
    return NULL;
  }
  return build;
}
