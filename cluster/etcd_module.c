/* etcd_module.c - finds and loads the shared library that contains the etcd engine. */
#include "cluster/etcd_module.h"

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
  const gboolean is_protected =
      S_ISLNK(st.st_mode) || (S_ISDIR(st.st_mode) && (st.st_mode & S_ISVTX));
  return (st.st_mode & S_IWOTH) && !is_protected ? "can be written by all users" : NULL;
}

/* Checks each component of the absolute `path`, except for `dir` and its ancestors, on which the
 * program itself depends. */
static gboolean check_components(const char *dir, const char *path, GError **error) {
  for (const char *end = path; *end != '\0';) {
    end = strchrnul(end + 1, '/');
    const gsize length = (gsize)(end - path);
    g_autofree char *part = g_strndup(path, length);
    if (g_str_has_prefix(dir, part) && (dir[length] == '/' || dir[length] == '\0'))
      continue;
    const char *danger = find_danger(part);
    if (danger != NULL) {
      g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                  "the etcd engine is not loaded, because %s %s; install quorumfs so that only you "
                  "or root can change it",
                  part, danger);
      return FALSE;
    }
  }
  return TRUE;
}

/* Returns the newly allocated real path of `relative` in `dir`. Loading a module runs its code, and
 * `dir` may be shared, as /tmp is. Each component of both paths must therefore belong to root, to this
 * user or to the owner of the program, and must not be writable by all. */
static char *resolve_trusted(const char *dir, const char *relative, GError **error) {
  g_autofree char *path = g_build_filename(dir, relative, NULL), *real = realpath(path, NULL);
  if (real == NULL) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "the etcd engine is not installed (%s is missing); to build it, mount with "
                "'./mount.sh -o engine=etcd,...' in the source tree, or follow \"Try it on one "
                "machine\" in etcd.md",
                path);
    return NULL;
  }
  if (!check_components(dir, path, error) || !check_components(dir, real, error))
    return NULL;
  return g_steal_pointer(&real);
}

/* Returns the newly allocated path of the etcd module. In a build directory the module is next
 * to the program. For a program installed in PREFIX/bin, it is in PREFIX/lib/quorumfs. */
static char *find_module(GError **error) {
  g_autofree char *program = g_file_read_link("/proc/self/exe", error);
  if (program == NULL)
    return NULL;
  g_autofree char *dir = g_path_get_dirname(program), *prefix = g_path_get_dirname(dir);
  g_autofree char *next_to_program = g_build_filename(dir, QFS_ETCD_MODULE_FILE, NULL);
  if (g_file_test(next_to_program, G_FILE_TEST_EXISTS))
    return resolve_trusted(dir, QFS_ETCD_MODULE_FILE, error);
  return resolve_trusted(prefix, "lib/quorumfs/" QFS_ETCD_MODULE_FILE, error);
}

QfsEngine *qfs_engine_open_etcd(const QfsEngineConfig *config, GError **error) {
  g_autofree char *path = find_module(error);
  if (path == NULL)
    return NULL;
  /* The module is never unloaded, because its libraries start threads. */
  void *handle = dlopen(path, RTLD_NOW | RTLD_LOCAL);
  const QfsEtcdModule *module = handle != NULL ? dlsym(handle, "qfs_etcd_module") : NULL;
  if (module == NULL) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED, "cannot load the etcd engine: %s",
                dlerror());
    return NULL;
  }
  if (!g_str_equal(module->build, qfs_etcd_build)) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "%s is from a different build than the quorumfs program; reinstall quorumfs", path);
    return NULL;
  }
  return module->open(config, error);
}
