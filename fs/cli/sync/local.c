/* local.c - the directory LOCAL: its lock, its copies and the link `current`.
 *
 * A copy may contain links to anywhere, so nothing here follows a link or enters a mount inside one.
 */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/client/probe.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

/* Any user who may read the directory itself could hold a lock on it. */
#define LOCK_NAME ".lock"
#define NEXT_NAME "next"
#define COPY_PREFIX "copy."
#define COPY_DIGITS 16

static gboolean fail(const char *path, const char *what) {
  const int error = errno;
  cli_fail(cli_code(error), "sync: cannot %s %s: %s", what, path, g_strerror(error));
  return FALSE;
}

static gboolean is_copy(const char *name) {
  return g_str_has_prefix(name, COPY_PREFIX) && strlen(name) == strlen(COPY_PREFIX) + COPY_DIGITS &&
         strspn(name + strlen(COPY_PREFIX), "0123456789abcdef") == COPY_DIGITS;
}

/* ---- Opening ---- */

static gboolean refuse_foreign(const SyncLocal *local, const char *name) {
  cli_refuse(CLI_CODE_FAILED, CLI_REASON_NOT_EMPTY,
             "sync: %s contains %s, which sync has not created; choose a new or empty directory",
             local->path, name);
  return FALSE;
}

/* Returns the newly allocated first name in the target of `current`, or NULL and sets errno. */
static char *read_current(const SyncLocal *local) {
  char target[PATH_MAX] = "";
  if (readlinkat(local->dir, SYNC_CURRENT, target, sizeof target - 1) < 0)
    return NULL;
  return g_strndup(target, strcspn(target, "/"));
}

gboolean sync_local_find_current(const SyncLocal *local, char **out) {
  g_autofree char *name = read_current(local);
  if (name == NULL && errno != ENOENT && errno != EINVAL)
    return fail(local->path, "read the link in");
  const gboolean is_foreign = name != NULL ? !is_copy(name) : errno == EINVAL;
  if (is_foreign)
    return refuse_foreign(local, SYNC_CURRENT);
  *out = g_steal_pointer(&name);
  return TRUE;
}

gboolean sync_local_has_current(const SyncLocal *local) {
  struct stat st;
  return fstatat(local->dir, SYNC_CURRENT, &st, 0) == 0 && S_ISDIR(st.st_mode);
}

static gboolean check_names(const SyncLocal *local) {
  static const char *const known[] = {SYNC_CURRENT, LOCK_NAME, "lost+found", NULL};
  g_autoptr(GPtrArray) names = cli_list_names(local->dir);
  if (names == NULL)
    return fail(local->path, "list");
  for (guint i = 0; i < names->len; i++)
    if (!is_copy(names->pdata[i]) && !g_strv_contains(known, names->pdata[i]))
      return refuse_foreign(local, names->pdata[i]);
  g_autofree char *current = NULL;
  return sync_local_find_current(local, &current);
}

static gboolean check_owner(const SyncLocal *local) {
  struct stat st;
  if (fstat(local->dir, &st) != 0)
    return fail(local->path, "examine");
  if (st.st_uid != geteuid()) {
    cli_fail(CLI_CODE_DENIED,
             "sync: %s belongs to another user, who could replace the copy; choose a new directory",
             local->path);
    return FALSE;
  }
  if ((st.st_mode & (S_IWGRP | S_IWOTH)) == 0)
    return TRUE;
  g_autofree char *word = qfs_shell_path(local->path);
  cli_fail(CLI_CODE_DENIED, "sync: other users could replace the copy in %s; run: chmod go-w %s",
           local->path, word);
  return FALSE;
}

static gboolean take_lock(SyncLocal *local) {
  local->lock =
      openat(local->dir, LOCK_NAME, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (local->lock >= 0 && flock(local->lock, LOCK_EX | LOCK_NB) == 0)
    return TRUE;
  if (errno != EWOULDBLOCK)
    return fail(local->path, "lock");
  cli_fail(CLI_CODE_BUSY, "sync: another sync is using %s", local->path);
  return FALSE;
}

/* Returns a descriptor of the directory, or -1 and sets errno. A new name is written to the disk along with the first
 * copy. */
static int open_or_create(const CliPath *found) {
  if (found->error == 0)
    return cli_open_below(found->file, "", O_RDONLY | O_DIRECTORY);
  errno = found->error;
  if (found->error != ENOENT || strchr(found->rest, '/') != NULL)
    return -1;
  if (mkdirat(found->dir, found->rest, S_IRWXU) != 0 && errno != EEXIST)
    return -1;
  return cli_open_below(found->dir, found->rest, O_RDONLY | O_DIRECTORY);
}

SyncLocal *sync_local_open(const char *path) {
  g_autoptr(CliPath) found = cli_resolve(path, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  if (found == NULL)
    return NULL;
  g_autoptr(QfsMount) mount = cli_mount_of(found->absolute);
  if (mount != NULL) {
    cli_fail(CLI_CODE_USAGE, "sync: %s is in the store at %s; the copy must be on a local disk",
             path, mount->path);
    return NULL;
  }
  if (!sync_check_parents(found))
    return NULL;
  g_autoptr(SyncLocal) local = g_new(SyncLocal, 1);
  *local = (SyncLocal){.path = g_strdup(found->absolute), .lock = -1};
  local->dir = open_or_create(found);
  if (local->dir < 0) {
    fail(path, "use the directory");
    return NULL;
  }
  const gboolean is_usable = check_owner(local) && check_names(local) && take_lock(local);
  return is_usable ? g_steal_pointer(&local) : NULL;
}

void sync_local_free(SyncLocal *local) {
  cli_fd_replace(&local->lock, -1);
  cli_fd_replace(&local->dir, -1);
  g_free(local->path);
  g_free(local);
}

gboolean sync_local_is_gone(const SyncLocal *local) {
  g_autofree char *path = g_build_filename(local->path, LOCK_NAME, NULL);
  struct stat held, named;
  if (lstat(path, &named) != 0)
    return errno == ENOENT;
  return fstat(local->lock, &held) == 0 &&
         (held.st_dev != named.st_dev || held.st_ino != named.st_ino);
}

/* ---- Publishing ---- */

int sync_local_begin_copy(const SyncLocal *local, char **out_name) {
  g_autofree char *name = g_strdup_printf(COPY_PREFIX "%08x%08x", g_random_int(), g_random_int());
  g_auto(CliFd) copy = mkdirat(local->dir, name, S_IRWXU) == 0
                           ? cli_open_below(local->dir, name, O_RDONLY | O_DIRECTORY)
                           : -1;
  if (copy < 0 || !sync_rights_reset(copy)) {
    fail(local->path, "create a copy in");
    return -1;
  }
  *out_name = g_steal_pointer(&name);
  return g_steal_fd(&copy);
}

gboolean sync_local_switch(const SyncLocal *local, int copy, const char *target) {
  /* syncfs reports the failed writes since `copy` was opened, including those of the check. */
  const gboolean is_switched = symlinkat(target, copy, NEXT_NAME) == 0 && syncfs(copy) == 0 &&
                               renameat(copy, NEXT_NAME, local->dir, SYNC_CURRENT) == 0;
  return is_switched || fail(local->path, "publish the copy in");
}

gboolean sync_local_flush(const SyncLocal *local) {
  return fsync(local->dir) == 0 || fail(local->path, "write to the disk the new link in");
}

static gboolean close_copy(const SyncLocal *local, const char *name) {
  g_auto(CliFd) copy = cli_open_below(local->dir, name, O_RDONLY | O_DIRECTORY);
  const gboolean is_absent = copy < 0 && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP);
  return is_absent || (copy >= 0 && fchmod(copy, S_IRWXU) == 0) ||
         fail(local->path, "close an earlier copy in");
}

gboolean sync_local_close_copies(const SyncLocal *local, const char *spared) {
  g_autoptr(GPtrArray) names = cli_list_names(local->dir);
  if (names == NULL)
    return fail(local->path, "list");
  gboolean are_closed = TRUE;
  for (guint i = 0; i < names->len; i++)
    if (is_copy(names->pdata[i]) && g_strcmp0(names->pdata[i], spared) != 0)
      are_closed &= close_copy(local, names->pdata[i]);
  return are_closed;
}

/* ---- Removing ---- */

/* Removes the files in the directory `path`, and adds its subdirectories to `directories`. Sets errno on failure. */
static gboolean remove_files(int top, const char *path, GPtrArray *directories) {
  g_auto(CliFd) dir = cli_open_below(top, path, O_PATH | O_DIRECTORY);
  if (dir < 0)
    return FALSE;
  /* A check may have made it read-only. If this fails, so do the next calls. */
  g_autofree char *opened = qfs_descriptor_path(dir);
  chmod(opened, S_IRWXU);
  g_autoptr(GPtrArray) names = cli_list_names(dir);
  for (guint i = 0; names != NULL && i < names->len; i++) {
    if (unlinkat(dir, names->pdata[i], 0) == 0 || errno == ENOENT)
      continue;
    if (errno != EISDIR)
      return FALSE;
    g_ptr_array_add(directories, g_build_filename(path, names->pdata[i], NULL));
  }
  return names != NULL;
}

/* Sets errno on failure. */
static gboolean remove_tree(int top, const char *name) {
  g_autoptr(GPtrArray) directories = g_ptr_array_new_with_free_func(g_free);
  g_ptr_array_add(directories, g_strdup(name));
  for (guint i = 0; i < directories->len; i++)
    if (!remove_files(top, directories->pdata[i], directories))
      return FALSE;
  for (guint i = directories->len; i-- > 0;) {
    g_autofree char *above = g_path_get_dirname(directories->pdata[i]);
    g_auto(CliFd) parent = cli_open_below(top, above, O_PATH | O_DIRECTORY);
    if (parent < 0 || unlinkat(parent, qfs_key_name(directories->pdata[i]), AT_REMOVEDIR) != 0)
      return FALSE;
  }
  return TRUE;
}

void sync_local_prune(const SyncLocal *local, const char *spared) {
  g_autofree char *current = read_current(local);
  const gboolean knows_current = current != NULL || errno == ENOENT;
  g_autoptr(GPtrArray) names = knows_current ? cli_list_names(local->dir) : NULL;
  if (names == NULL)
    cli_warn("sync: warning: cannot list the copies in %s: %s", local->path, g_strerror(errno));
  for (guint i = 0; names != NULL && i < names->len; i++) {
    const char *name = names->pdata[i];
    const gboolean stays =
        !is_copy(name) || g_strcmp0(name, current) == 0 || g_strcmp0(name, spared) == 0;
    if (!stays && !remove_tree(local->dir, name))
      cli_warn("sync: warning: cannot remove %s/%s: %s", local->path, name, g_strerror(errno));
  }
}
