/* rollback.c - plans and applies the steps of a rollback. See rollback.h. */
#include "fs/cli/history/rollback.h"
#include "fs/cli/history/compare.h"
#include "fs/cli/history/copy_file.h"
#include "fs/cli/history/history.h"

#include <errno.h>
#include <linux/limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

static QfsVersion absent = {.parent = -1, .error = ENOENT};

static int error_of(long result) {
  return result < 0 ? errno : 0;
}

static gboolean is_directory(const QfsVersion *version) {
  return version->error == 0 && S_ISDIR(version->st.st_mode);
}

static int open_directory(const QfsVersion *version) {
  return cli_open_below(version->parent, version->name, CLI_OPEN_DIRECTORY);
}

/* ---- Planning ---- */

static void step_clear(gpointer step) {
  g_free(((QfsStep *)step)->key);
}

static QfsStep *step_at(const QfsRollback *rollback, guint i) {
  return &g_array_index(rollback->steps, QfsStep, i);
}

static QfsStep *add_step(QfsRollback *rollback, QfsStepKind kind, const char *key,
                         const QfsVersion *version) {
  const QfsStep step = {.kind = kind, .is_directory = is_directory(version), .key = g_strdup(key)};
  g_array_append_val(rollback->steps, step);
  return step_at(rollback, rollback->steps->len - 1);
}

static int compare_names(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

/* Adds the entries of a directory to `names`, unless it is absent. */
static int read_directory(const QfsVersion *version, GTree *names) {
  if (version->error != 0)
    return 0;
  g_auto(CliFd) fd = open_directory(version);
  g_autoptr(GPtrArray) entries = fd >= 0 ? cli_list_names(fd) : NULL;
  for (guint i = 0; entries != NULL && i < entries->len; i++)
    g_tree_insert(names, g_strdup(entries->pdata[i]), NULL);
  return entries != NULL ? 0 : errno;
}

static int plan_name(QfsRollback *rollback, const char *key, gboolean has_old, gboolean has_live,
                     char **rest);

/* Plans the entries of a directory. If the NULL-terminated array `rest` is not empty, only the path
 * with those components is planned. Closes the versions, so that no level keeps a descriptor. */
static int plan_entries(QfsRollback *rollback, const char *key, QfsVersion *old, QfsVersion *live,
                        char **rest) {
  g_autoptr(GTree) names = g_tree_new_full(compare_names, NULL, g_free, NULL);
  int error = cli_is_too_deep(key) ? CLI_ETOODEEP : 0;
  if (*rest != NULL)
    g_tree_insert(names, g_strdup(*rest++), NULL);
  else if (error == 0 && (error = read_directory(old, names)) == 0)
    error = read_directory(live, names);
  qfs_version_clear(old);
  qfs_version_clear(live);
  for (GTreeNode *node = g_tree_node_first(names); error == 0 && node != NULL;
       node = g_tree_node_next(node)) {
    g_autofree char *below = g_build_filename(key, g_tree_node_key(node), NULL);
    error = plan_name(rollback, below, old->error == 0, live->error == 0, rest);
  }
  return error;
}

/* The root has no stored times until it first changes. */
static gboolean has_times(const QfsVersion *old) {
  return old->st.st_ctim.tv_sec != 0;
}

/* Plans a directory that exists in at least one of the trees. */
static int plan_directory(QfsRollback *rollback, const char *key, QfsVersion *old, QfsVersion *live,
                          char **rest) {
  if (live->error == 0 && *rest != NULL)
    return plan_entries(rollback, key, old, live, rest);
  const QfsVersion *either = live->error == 0 ? live : old;
  const guint first = rollback->steps->len;
  const QfsDifference difference =
      old->error == 0 && live->error == 0 ? qfs_version_compare(old, live) : QFS_CONTENT_DIFFERS;
  add_step(rollback, live->error == 0 ? QFS_STEP_ENTER : QFS_STEP_ADD, key, either);
  const int error = plan_entries(rollback, key, old, live, rest);
  if (old->error != 0 || live->error != 0) {
    add_step(rollback, old->error != 0 ? QFS_STEP_REMOVE : QFS_STEP_LEAVE, key, either);
    return error;
  }
  const gboolean has_steps = rollback->steps->len > first + 1;
  if (difference > QFS_MTIME_DIFFERS ||
      (difference == QFS_MTIME_DIFFERS && !has_steps && has_times(old)))
    add_step(rollback, QFS_STEP_CHANGE, key, old);
  else if (has_steps)
    add_step(rollback, QFS_STEP_LEAVE, key, old);
  else
    g_array_remove_index(rollback->steps, first);
  return error;
}

static void plan_file(QfsRollback *rollback, const char *key, const QfsVersion *old,
                      const QfsVersion *live) {
  if (old->error != 0) {
    add_step(rollback, QFS_STEP_REMOVE, key, live);
    return;
  }
  QfsStepKind kind = QFS_STEP_ADD;
  if (live->error == 0)
    kind = qfs_version_compare(old, live) == QFS_NOTHING_DIFFERS ? QFS_STEP_KEEP : QFS_STEP_CHANGE;
  if (old->st.st_nlink > 1 || live->st.st_nlink > 1) {
    QfsStep *step = add_step(rollback, kind, key, old);
    step->old_ino = old->st.st_ino;
    step->live_ino = live->st.st_ino;
  } else if (kind != QFS_STEP_KEEP) {
    add_step(rollback, kind, key, old);
  }
}

static int plan_versions(QfsRollback *rollback, const char *key, QfsVersion *old, QfsVersion *live,
                         char **rest) {
  if (*rest != NULL && !is_directory(old))
    old = &absent;
  if (*rest != NULL && live->error == 0 && !is_directory(live))
    return ENOTDIR;
  if (old->error == 0 && live->error == 0 && is_directory(old) != is_directory(live)) {
    const int error = plan_versions(rollback, key, &absent, live, rest);
    return error != 0 ? error : plan_versions(rollback, key, old, &absent, rest);
  }
  if (is_directory(old) || is_directory(live))
    return plan_directory(rollback, key, old, live, rest);
  if (old->error == 0 || live->error == 0)
    plan_file(rollback, key, old, live);
  return 0;
}

G_NO_INLINE static gboolean is_mount_point(const QfsVersion *live) {
  struct statx st;
  return live->error == 0 && statx(live->parent, live->name, AT_SYMLINK_NOFOLLOW, 0, &st) == 0 &&
         (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

/* Plans `key`. `has_old` and `has_live` say in which trees its parent is a directory. */
static int plan_name(QfsRollback *rollback, const char *key, gboolean has_old, gboolean has_live,
                     char **rest) {
  g_auto(QfsVersion) old = has_old ? qfs_version_find(rollback->old, key) : absent;
  g_auto(QfsVersion) live = has_live ? qfs_version_find(rollback->live, key) : absent;
  int error = old.error != 0 && old.error != ENOENT ? old.error : live.error;
  if (error == 0 || error == ENOENT)
    error = *key != '\0' && is_mount_point(&live) ? EXDEV
                                                  : plan_versions(rollback, key, &old, &live, rest);
  if (error != 0 && rollback->failed_key == NULL)
    rollback->failed_key = g_strdup(key);
  return error;
}

/* Records that `key` belongs to `partner`, and returns FALSE if it belongs to another number. */
static gboolean pair(GHashTable *partners, guint64 *key, guint64 *partner) {
  const guint64 *known = g_hash_table_lookup(partners, key);
  if (known == NULL)
    g_hash_table_insert(partners, key, partner);
  return known == NULL || *known == *partner;
}

/* Restores all names of a file unless they are all unchanged and linked as they were. */
static void plan_hard_links(QfsRollback *rollback) {
  g_autoptr(GHashTable) live_of = g_hash_table_new(g_int64_hash, g_int64_equal);
  g_autoptr(GHashTable) old_of = g_hash_table_new(g_int64_hash, g_int64_equal);
  g_autoptr(GHashTable) changed = g_hash_table_new(g_int64_hash, g_int64_equal);
  for (guint i = 0; i < rollback->steps->len; i++) {
    QfsStep *step = step_at(rollback, i);
    if (step->kind != QFS_STEP_KEEP || !pair(live_of, &step->old_ino, &step->live_ino) ||
        !pair(old_of, &step->live_ino, &step->old_ino))
      g_hash_table_add(changed, &step->old_ino);
  }
  for (guint i = 0; i < rollback->steps->len; i++) {
    QfsStep *step = step_at(rollback, i);
    if (step->kind == QFS_STEP_KEEP && g_hash_table_contains(changed, &step->old_ino))
      step->kind = QFS_STEP_CHANGE;
  }
}

int qfs_rollback_plan(QfsRollback *rollback, const char *key) {
  rollback->steps = g_array_new(FALSE, FALSE, sizeof(QfsStep));
  g_array_set_clear_func(rollback->steps, step_clear);
  rollback->copies = g_hash_table_new(g_int64_hash, g_int64_equal);
  g_auto(GStrv) way = g_strsplit(key, "/", -1);
  const int error = plan_name(rollback, "", TRUE, TRUE, way);
  plan_hard_links(rollback);
  return error;
}

void qfs_rollback_clear(QfsRollback *rollback) {
  g_clear_pointer(&rollback->copies, g_hash_table_unref);
  g_clear_pointer(&rollback->steps, g_array_unref);
  g_free(rollback->failed_key);
}

/* ---- Applying steps ---- */

static int make_writable(const QfsVersion *live) {
  if (live->st.st_uid != geteuid() || (live->st.st_mode & S_IWUSR) != 0)
    return live->error;
  g_auto(CliFd) fd = open_directory(live);
  return fd < 0 ? errno : error_of(fchmod(fd, (live->st.st_mode & 07777) | S_IWUSR));
}

static int remove_new_xattrs(int from, int to) {
  g_autofree char *names = g_malloc(XATTR_LIST_MAX);
  const gssize len = flistxattr(to, names, XATTR_LIST_MAX);
  for (gssize at = 0; at < len; at += (gssize)strlen(names + at) + 1)
    if (fgetxattr(from, names + at, NULL, 0) < 0 &&
        (errno != ENODATA || fremovexattr(to, names + at) != 0))
      return errno;
  return error_of(len);
}

static int restore_directory_attributes(const QfsVersion *old, const QfsVersion *live) {
  if (live->error != 0 || qfs_version_compare(old, live) == QFS_NOTHING_DIFFERS)
    return live->error;
  g_auto(CliFd) from = open_directory(old), to = from >= 0 ? open_directory(live) : -1;
  struct stat st = old->st;
  if (!has_times(old))
    st.st_atim.tv_nsec = st.st_mtim.tv_nsec = UTIME_OMIT;
  const int error = to < 0 ? errno : remove_new_xattrs(from, to);
  return error != 0 ? error : qfs_copy_attributes(from, &st, to, FALSE);
}

static int link_over(const QfsRollback *rollback, const char *first_key, const QfsVersion *live) {
  g_auto(CliFd) parent = cli_open_parent(rollback->live, first_key);
  g_autofree char *draft = qfs_draft_name();
  if (parent < 0 || linkat(parent, cli_name_of(first_key), live->parent, draft, 0) != 0)
    return errno;
  const int error = error_of(renameat(live->parent, draft, live->parent, live->name));
  if (error != 0)
    unlinkat(live->parent, draft, 0);
  return error;
}

static int restore_file(QfsRollback *rollback, const QfsStep *step, const QfsVersion *old,
                        const QfsVersion *live) {
  const char *first_key = g_hash_table_lookup(rollback->copies, &step->old_ino);
  if (first_key != NULL)
    return link_over(rollback, first_key, live);
  const QfsFileCopy copy = {.from = old->parent,
                            .to = live->parent,
                            .name = old->name,
                            .st = old->st,
                            .replaces = live->error == 0};
  const int error = qfs_copy_file(&copy);
  if (error == 0 && step->old_ino != 0)
    g_hash_table_insert(rollback->copies, (gpointer)&step->old_ino, step->key);
  return error;
}

static gboolean is_backed_up(const QfsVersion *live, int backup, const char *key) {
  g_auto(QfsVersion) saved = qfs_version_find(backup, key);
  return saved.error == 0 && qfs_version_compare(&saved, live) != QFS_CONTENT_DIFFERS;
}

int qfs_rollback_apply(QfsRollback *rollback, const QfsStep *step, int backup) {
  if (step->kind == QFS_STEP_KEEP)
    return 0;
  g_auto(QfsVersion) live = qfs_version_find(rollback->live, step->key);
  if (live.parent < 0)
    return live.error;
  if (step->kind == QFS_STEP_ENTER)
    return make_writable(&live);
  if (!step->is_directory && live.error == 0 && !is_backed_up(&live, backup, step->key))
    return EAGAIN;
  if (step->kind == QFS_STEP_REMOVE)
    return error_of(unlinkat(live.parent, live.name, step->is_directory ? AT_REMOVEDIR : 0));
  if (step->kind == QFS_STEP_ADD && step->is_directory)
    return error_of(mkdirat(live.parent, live.name, 0700));
  g_auto(QfsVersion) old = qfs_version_find(rollback->old, step->key);
  if (old.error != 0)
    return old.error;
  return step->is_directory ? restore_directory_attributes(&old, &live)
                            : restore_file(rollback, step, &old, &live);
}
