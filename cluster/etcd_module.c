/* etcd_module.c - finds and loads the shared library that contains the etcd engine. */
#include "cluster/etcd_module.h"

#include <dlfcn.h>
#include <sys/stat.h>
#include <unistd.h>

/* Returns the newly allocated path of `relative` in `dir`. Loading a module runs its code, and
 * `dir` may be shared, as /tmp is. Each component must therefore belong to root, to this user or to
 * the owner of the program. */
static char *resolve_trusted(const char *dir, const char *relative, GError **error) {
  struct stat st;
  const uid_t program_owner = stat("/proc/self/exe", &st) == 0 ? st.st_uid : 0;
  g_autofree char *path = g_build_filename(dir, relative, NULL);
  for (const char *end = path + strlen(dir); *end != '\0';) {
    end = strchrnul(end + 1, '/');
    g_autofree char *part = g_strndup(path, (gsize)(end - path));
    if (lstat(part, &st) != 0) {
      g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                  "the etcd engine is not installed (%s is missing); to build it, mount with "
                  "'./mount.sh -o engine=etcd,...' in the source tree, or follow \"Try it on one "
                  "machine\" in etcd.md",
                  path);
      return NULL;
    }
    if (st.st_uid != 0 && st.st_uid != geteuid() && st.st_uid != program_owner) {
      g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                  "the etcd engine is not loaded, because %s belongs to another user; install "
                  "quorumfs in directories that belong to you or to root",
                  part);
      return NULL;
    }
  }
  return g_steal_pointer(&path);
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
