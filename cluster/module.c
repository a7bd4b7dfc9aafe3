/* module.c - finds and loads the shared libraries that contain optional features. */
#include "cluster/module.h"

#include "cluster/engine.h"
#include "storage/os/process.h"

#include <dlfcn.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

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
  return (st.st_mode & S_IWOTH) && !is_protected ? "can be written by all users" : NULL;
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
 * user or to the owner of the program, and must not be writable by all. */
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
