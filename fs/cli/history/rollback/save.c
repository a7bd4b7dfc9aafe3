/* save.c - copies what the actions of a rollback will read out of revisions of etcd. See rollback.h.
 *
 * The attributes are kept in memory, and the data in one file without a name, the spool. Copies in the store
 * would be seen by watchers, fill its trash, and could make etcd compact the very revision that they come from.
 */
#include "fs/cli/common/output.h"
#include "fs/cli/history/common/copy_file.h"
#include "fs/cli/history/rollback/rollback.h"
#include "storage/record/hash.h"

#include <linux/limits.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Up to this size the spool is in memory, so that the usual secrets never reach a local disk. */
#define SPOOL_IN_MEMORY_BYTES (64 << 20)
/* A sparse file is aligned, so that its holes are holes of the spool. */
#define SPOOL_ALIGNMENT (64 << 10)

typedef struct {
  GHashTable *files; /* Maps a path to its QfsSavedFile. */
  int top;
} Tree;

typedef struct {
  QfsRollback *rollback;
  off_t spool_end;
} Saver;

static void saved_file_free(gpointer data) {
  QfsSavedFile *file = data;
  g_bytes_unref(file->xattr_names);
  g_clear_pointer(&file->xattr_values, g_ptr_array_unref);
  g_free(file->target);
  g_free(file);
}

static int save_xattrs(const CliFile *version, QfsSavedFile *file) {
  g_autofree char *names = g_malloc(XATTR_LIST_MAX), *value = g_malloc(XATTR_SIZE_MAX);
  const gssize len = cli_file_listxattr(version, names, XATTR_LIST_MAX);
  if (len < 0)
    return errno;
  file->xattr_names = g_bytes_new(names, (gsize)len);
  file->xattr_values = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
  for (const char *name = names; name < names + len; name += strlen(name) + 1) {
    const gssize size = cli_file_getxattr(version, name, value, XATTR_SIZE_MAX);
    if (size < 0)
      return errno;
    g_ptr_array_add(file->xattr_values, g_bytes_new(value, (gsize)size));
  }
  return 0;
}

static int save_target(const CliFile *version, QfsSavedFile *file) {
  char target[PATH_MAX + 1] = "";
  if (cli_file_readlink(version, target, sizeof target - 1) < 0)
    return errno;
  file->target = g_strdup(target);
  return 0;
}

static int save_data(Saver *saver, const CliFile *version, QfsSavedFile *file) {
  if (version->st.st_blocks * 512 < version->st.st_size)
    saver->spool_end += -saver->spool_end & (SPOOL_ALIGNMENT - 1);
  file->spool = saver->rollback->spool;
  file->offset = saver->spool_end;
  saver->spool_end += version->st.st_size;
  return qfs_copy_data(version, file->spool, file->offset);
}

/* Saves the file `key` if the tree has it, unless that has been done. */
static int save(Saver *saver, Tree tree, const char *key, gboolean with_data) {
  QfsSavedFile *file = g_hash_table_lookup(tree.files, key);
  if (file != NULL && (!with_data || file->spool >= 0))
    return 0;
  g_auto(CliFile) version = cli_file_find(tree.top, key);
  int error = version.error;
  if (error == ENOENT)
    return 0;
  if (error == 0) {
    file = g_new(QfsSavedFile, 1);
    *file = (QfsSavedFile){.st = version.st, .identity = cli_file_identity(&version), .spool = -1};
    g_hash_table_insert(tree.files, g_strdup(key), file);
    error = save_xattrs(&version, file);
  }
  if (error == 0 && S_ISLNK(version.st.st_mode))
    error = save_target(&version, file);
  if (error == 0 && with_data && S_ISREG(version.st.st_mode))
    error = save_data(saver, &version, file);
  return error;
}

/* Saves the attributes of everything below the directory `top`, which has been saved. */
static int save_below(Saver *saver, Tree tree, const char *top) {
  g_autoptr(GPtrArray) pending = g_ptr_array_new_with_free_func(g_free);
  g_ptr_array_add(pending, g_strdup(top));
  while (pending->len > 0) {
    g_autofree char *key = g_ptr_array_steal_index(pending, pending->len - 1);
    const int error = save(saver, tree, key, FALSE);
    const QfsSavedFile *file = g_hash_table_lookup(tree.files, key);
    if (error != 0)
      return error;
    if (file == NULL || !S_ISDIR(file->st.st_mode))
      continue;
    g_auto(CliFd) dir = cli_open_below(tree.top, key, CLI_OPEN_DIRECTORY);
    g_autoptr(GPtrArray) names = dir >= 0 ? cli_list_names(dir) : NULL;
    if (names == NULL)
      return errno;
    for (guint i = 0; i < names->len; i++)
      g_ptr_array_add(pending, g_build_filename(key, names->pdata[i], NULL));
  }
  return 0;
}

/* A file that is reused is compared again only if an earlier action may have changed its ctime, by moving
 * it or another of its names. */
static gboolean reads_old_data(const QfsAction *action) {
  return action->kind == QFS_ACTION_RENAME ? action->parking != NULL || action->from == NULL ||
                                                 action->rename_source->live.is_linked
                                           : qfs_action_copies_data(action);
}

/* Likewise, a file that is discarded is compared if it was parked, or if another of its names may go first. */
static gboolean reads_live_data(const QfsAction *action) {
  return action->kind == QFS_ACTION_DROP ||
         (action->kind >= QFS_ACTION_ADD && action->live.is_linked);
}

/* A directory is searched for newer files before it is opened to more users. */
static gboolean may_open_directory(const QfsAction *action) {
  return action->is_directory &&
         (action->kind == QFS_ACTION_CHANGE || action->kind == QFS_ACTION_RENAME);
}

static int save_source(Saver *saver, const QfsAction *action) {
  const Tree old = {saver->rollback->saved_old, saver->rollback->old};
  int error = save(saver, old, action->key, reads_old_data(action));
  if (error == 0 && action->database != NULL)
    error = save(saver, old, action->database, TRUE);
  return error == 0 && may_open_directory(action) ? save_below(saver, old, action->key) : error;
}

static int open_spool(const QfsRollback *rollback) {
  guint64 bytes = 0;
  for (guint i = 0; i < rollback->actions->len; i++) {
    const QfsAction *action = rollback->actions->pdata[i];
    bytes += (rollback->nodes == NULL && reads_old_data(action) ? action->old.bytes : 0) +
             (reads_live_data(action) ? action->live.bytes : 0);
  }
  return bytes <= SPOOL_IN_MEMORY_BYTES
             ? memfd_create("quorumfs-restore", MFD_CLOEXEC)
             : open(g_get_tmp_dir(), O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600);
}

static GHashTable *saved_files_new(void) {
  return g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, saved_file_free);
}

int qfs_rollback_save(QfsRollback *rollback, int backup) {
  if ((rollback->spool = open_spool(rollback)) < 0)
    return errno;
  rollback->saved_live = saved_files_new();
  if (rollback->nodes == NULL)
    rollback->saved_old = saved_files_new();
  Saver saver = {rollback, 0};
  for (guint i = 0; i < rollback->actions->len; i++) {
    const QfsAction *action = rollback->actions->pdata[i];
    cli_progress_set(i, rollback->actions->len);
    int error = rollback->saved_old != NULL ? save_source(&saver, action) : 0;
    if (error == 0 && reads_live_data(action))
      error = save(&saver, (Tree){rollback->saved_live, backup}, action->live_key, TRUE);
    if (error != 0) {
      rollback->failed_key = error != ENOSPC ? g_strdup(action->key) : NULL;
      return error;
    }
  }
  return 0;
}

int qfs_rollback_check_data(QfsRollback *rollback) {
  for (guint i = 0; i < rollback->actions->len && rollback->nodes == NULL; i++) {
    const QfsAction *action = rollback->actions->pdata[i];
    if (!reads_old_data(action) || action->old.bytes == 0)
      continue;
    cli_progress_set(i, rollback->actions->len);
    g_auto(CliFile) old = cli_file_find(rollback->old, action->key);
    const int error = old.error != 0 ? old.error : qfs_copy_data(&old, -1, 0);
    if (error != 0 && error != ENOENT) {
      rollback->failed_key = g_strdup(action->key);
      return error;
    }
  }
  return 0;
}

CliFile qfs_rollback_find_saved(GHashTable *files, const char *key) {
  const QfsSavedFile *file = g_hash_table_lookup(files, key);
  return file != NULL ? (CliFile){.fd = -1, .st = file->st, .saved = file}
                      : (CliFile){.fd = -1, .error = ENOENT};
}
