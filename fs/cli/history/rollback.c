/* rollback.c - applies the steps of a rollback. See rollback.h. */
#include "fs/cli/history/rollback.h"
#include "fs/cli/history/copy_file.h"
#include "fs/cli/history/history.h"
#include "storage/record/xattrs.h"

#include <linux/limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

static int error_of(long result) {
  return result < 0 ? errno : 0;
}

QfsVersion qfs_rollback_find_old(const QfsRollback *rollback, const char *key) {
  const char *path = rollback->entries != NULL ? g_hash_table_lookup(rollback->entries, key) : key;
  if (path == NULL)
    return qfs_version_find(rollback->live, key);
  QfsVersion old = qfs_version_find(rollback->old, path);
  if (old.error == ENOENT) { /* An entry of the trash existed when it was selected. */
    const int error = rollback->entries != NULL ? ESTALE : cli_history_check(rollback->old);
    old.error = error != 0 ? error : ENOENT;
  }
  return old;
}

static int move(const QfsVersion *from, const QfsVersion *to, guint flags) {
  return error_of(renameat2(from->parent, from->name, to->parent, to->name, flags));
}

/* ---- Attributes ---- */

static int remove_new_xattrs(int from, int to) {
  g_autofree char *names = g_malloc(XATTR_LIST_MAX);
  const gssize len = flistxattr(to, names, XATTR_LIST_MAX);
  for (gssize at = 0; at < len; at += (gssize)strlen(names + at) + 1)
    if (fgetxattr(from, names + at, NULL, 0) < 0 &&
        (errno != ENODATA || fremovexattr(to, names + at) != 0))
      return errno;
  return error_of(len);
}

/* Gives the open file `to` the attributes of `old`. */
static int restore_attributes(const QfsVersion *old, int to) {
  g_auto(CliFd) from = to >= 0 ? qfs_version_open(old) : -1;
  struct stat st = old->st;
  if (!qfs_version_has_times(old))
    st.st_atim.tv_nsec = st.st_mtim.tv_nsec = UTIME_OMIT;
  const int error = from < 0 ? errno : remove_new_xattrs(from, to);
  return error != 0 ? error : qfs_copy_attributes(from, &st, to, FALSE);
}

static int restore_directory_attributes(const QfsVersion *old, const QfsVersion *live) {
  if (live->error != 0 || qfs_version_compare(old, live) == QFS_NOTHING_DIFFERS)
    return live->error;
  g_auto(CliFd) to = cli_open_below(live->parent, live->name, CLI_OPEN_DIRECTORY);
  return restore_attributes(old, to);
}

/* Takes from the directory `to` what its old version `from` did not grant, because files return before
 * it gets its attributes. If the two versions serve different users, only the caller may use it. */
static int narrow_directory(const QfsVersion *old, int from, int to) {
  struct stat now;
  if (qfs_directory_grants_no_more(to, from))
    return 0;
  if (fstat(to, &now) != 0 ||
      fchmod(to, ((now.st_mode & old->st.st_mode) | (old->st.st_mode & S_ISVTX)) & 07777) != 0)
    return errno;
  if (qfs_directory_grants_no_more(to, from))
    return 0;
  return error_of(fchown(to, geteuid(), (gid_t)-1) != 0 ? -1 : fchmod(to, S_IRWXU));
}

static int enter(const QfsRollback *rollback, const QfsStep *step, const QfsVersion *live) {
  g_auto(QfsVersion) old = qfs_rollback_find_old(rollback, step->key);
  if (old.error != 0 && old.error != ENOENT)
    return old.error;
  g_auto(CliFd) to = cli_open_below(live->parent, live->name, CLI_OPEN_DIRECTORY);
  if (to < 0)
    return errno;
  g_auto(CliFd) from = step->contested == 0 && old.error == 0 && S_ISDIR(old.st.st_mode)
                           ? qfs_version_open(&old)
                           : -1;
  /* A user may have exchanged the directory since it was planned. */
  if (from >= 0 && *step->key != '\0' && qfs_directory_exposes(from, to, FALSE))
    return EAGAIN;
  const int error = from >= 0 ? narrow_directory(&old, from, to) : 0;
  if (error != 0)
    return error;
  struct stat now;
  if (fstat(to, &now) != 0)
    return errno;
  return now.st_uid == geteuid() && (now.st_mode & S_IWUSR) == 0
             ? error_of(fchmod(to, (now.st_mode & 07777) | S_IWUSR))
             : 0;
}

/* ---- Reusing a file ---- */

gboolean qfs_rollback_may_reuse(const QfsVersion *old, const QfsVersion *live) {
  const struct stat *then = &old->st, *now = &live->st;
  if (old->error != 0 || live->error != 0 || !S_ISREG(then->st_mode) || !S_ISREG(now->st_mode) ||
      then->st_nlink > 1 || now->st_nlink > 1 || then->st_uid != now->st_uid)
    return FALSE;
  const mode_t set_id = then->st_mode & (S_ISUID | S_ISGID);
  g_autofree char *capability = qfs_version_xattr(old, QFS_XATTR_CAPABILITY),
                  *present =
                      capability != NULL ? qfs_version_xattr(live, QFS_XATTR_CAPABILITY) : NULL;
  return (set_id & ~now->st_mode) == 0 &&
         ((set_id & S_ISGID) == 0 || then->st_gid == now->st_gid) &&
         g_strcmp0(capability, present) == 0;
}

/* Opens `live` if it is the `planned` file, and can still take the place of `old`. Otherwise returns -1
 * and sets errno. */
static int open_reusable(const QfsVersion *old, const QfsVersion *live,
                         const QfsStepFile *planned) {
  g_auto(CliFd) fd = live->error == 0 && S_ISREG(live->st.st_mode) ? qfs_version_open(live) : -1;
  struct stat now;
  if (fd >= 0 && fstat(fd, &now) == 0 && now.st_ino == planned->ino &&
      qfs_rollback_may_reuse(old, live) &&
      (qfs_same_time(now.st_ctim, planned->ctime) ||
       qfs_version_compare(old, live) != QFS_CONTENT_DIFFERS))
    return g_steal_fd(&fd);
  if (fd >= 0 || live->error != 0 || !S_ISREG(live->st.st_mode))
    errno = live->error != 0 && live->error != ENOENT ? live->error : EAGAIN;
  return -1;
}

/* Leaves a file with only the permissions that both of its versions grant, so that nobody gains access
 * while its path, group and ACL change one after the other. Its owner must be able to set attributes. */
static int narrow(const QfsVersion *old, const QfsVersion *live, int fd) {
  const mode_t both = old->st.st_mode & live->st.st_mode & 07777;
  return error_of(fchmod(fd, (both & ~(mode_t)S_IRWXG) | S_IRUSR | S_IWUSR));
}

/* Checks that a rename has moved the planned file, and undoes it if a user has slipped in another. */
static int move_planned(const QfsVersion *from, const QfsVersion *to, guint flags, guint64 ino) {
  const int error = move(from, to, flags);
  struct stat now;
  if (error != 0 ||
      (fstatat(to->parent, to->name, &now, AT_SYMLINK_NOFOLLOW) == 0 && now.st_ino == ino))
    return error == EEXIST ? EAGAIN : error;
  move(to, from, flags == RENAME_EXCHANGE ? flags : RENAME_NOREPLACE);
  return EAGAIN;
}

static int reuse_file(const QfsRollback *rollback, const QfsStep *step, const QfsVersion *old,
                      const QfsVersion *live) {
  g_auto(QfsVersion) source =
      qfs_version_find(rollback->live, step->from != NULL ? step->from : step->key);
  const QfsStepFile *planned = step->donor != NULL ? &step->donor->live : &step->live;
  g_auto(CliFd) fd = open_reusable(old, &source, planned);
  if (fd < 0)
    return errno;
  const gboolean has_access = qfs_version_has_same_access(old, &source);
  const gboolean swaps = step->donor != NULL && step->donor->donor == step && step->heir == NULL;
  int error = has_access ? 0 : narrow(old, &source, fd);
  if (error == 0 && step->from != NULL)
    error = move_planned(&source, live,
                         swaps              ? RENAME_EXCHANGE
                         : live->error == 0 ? 0
                                            : RENAME_NOREPLACE,
                         planned->ino);
  if (error != 0 && !has_access)
    fchmod(fd, source.st.st_mode & 07777);
  if (error != 0 || !has_access)
    return error != 0 ? error : restore_attributes(old, fd);
  return qfs_same_time(old->st.st_mtim, source.st.st_mtim)
             ? 0
             : error_of(
                   futimens(fd, (struct timespec[]){{.tv_nsec = UTIME_OMIT}, old->st.st_mtim}));
}

/* ---- Copying a file ---- */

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

static int copy_file(QfsRollback *rollback, const QfsStep *step, const QfsVersion *old,
                     const QfsVersion *live) {
  const char *first_key = g_hash_table_lookup(rollback->copies, &step->old.ino);
  if (first_key != NULL)
    return link_over(rollback, first_key, live);
  const QfsFileCopy copy = {.from = old->parent,
                            .to = live->parent,
                            .name = old->name,
                            .st = old->st,
                            .replaces = live->error == 0,
                            .deadline_ms = step->deadline_ms};
  const int error = qfs_copy_file(&copy);
  if (qfs_is_copied(error) && step->old.is_linked)
    g_hash_table_insert(rollback->copies, (gpointer)&step->old.ino, step->key);
  return error;
}

/* ---- Applying a step ---- */

/* Checks that the file at the step's path may be discarded. */
static int check_discarding(const QfsStep *step, const QfsVersion *live, int backup) {
  if (step->deadline_ms == 0 && !qfs_same_time(live->st.st_ctim, step->live.ctime) &&
      qfs_version_deadline(live) != 0)
    return ETIME;
  g_auto(QfsVersion) saved = qfs_version_find(backup, step->live_key);
  return saved.error == 0 && qfs_version_compare(&saved, live) != QFS_CONTENT_DIFFERS ? 0 : EAGAIN;
}

static int move_step(const QfsRollback *rollback, const QfsStep *step, const QfsVersion *to) {
  g_auto(QfsVersion) from = qfs_version_find(rollback->live, step->from);
  if (from.error != 0)
    return from.error;
  return step->is_directory && from.st.st_ino != step->live.ino
             ? EAGAIN
             : move_planned(&from, to, RENAME_NOREPLACE, from.st.st_ino);
}

static int perform(QfsRollback *rollback, const QfsStep *step, int backup) {
  g_auto(QfsVersion) live =
      qfs_version_find(rollback->live, step->kind == QFS_STEP_ENTER ? step->live_key : step->key);
  if (live.parent < 0)
    return live.error;
  if (step->kind == QFS_STEP_ENTER)
    return enter(rollback, step, &live);
  if (step->kind == QFS_STEP_PARK || (step->kind == QFS_STEP_RENAME && step->is_directory))
    return move_step(rollback, step, &live);
  const gboolean discards =
      !step->is_directory && live.error == 0 && (!step->reuses || step->from != NULL);
  const int error = discards ? check_discarding(step, &live, backup) : 0;
  if (error != 0)
    return error;
  if (step->kind == QFS_STEP_REMOVE || step->kind == QFS_STEP_DROP)
    return live.error == ENOENT
               ? 0
               : error_of(unlinkat(live.parent, live.name, step->is_directory ? AT_REMOVEDIR : 0));
  if (step->kind == QFS_STEP_ADD && step->is_directory)
    return error_of(mkdirat(live.parent, live.name, 0700));
  g_auto(QfsVersion) old = qfs_rollback_find_old(rollback, step->key);
  if (old.error != 0)
    return old.error;
  if (step->is_directory)
    return restore_directory_attributes(&old, &live);
  return step->reuses ? reuse_file(rollback, step, &old, &live)
                      : copy_file(rollback, step, &old, &live);
}

/* A directory is entered where it is, before anything moves. */
static gboolean may_run(const QfsRollback *rollback, const QfsStep *step) {
  const QfsStep *const needed[] = {step->entry, step->parent, step->blocker, step->heir,
                                   step->parking};
  for (gsize i = 0; i < (step->kind == QFS_STEP_ENTER ? 1 : G_N_ELEMENTS(needed)); i++)
    if (needed[i] != NULL && needed[i]->state != QFS_STEP_DONE)
      return FALSE;
  const gboolean removes =
      step->kind == QFS_STEP_REMOVE || step->kind == QFS_STEP_PARK || step->kind == QFS_STEP_DROP;
  return !(removes && rollback->has_failed);
}

int qfs_rollback_apply(QfsRollback *rollback, QfsStep *step, int backup) {
  if (!may_run(rollback, step))
    return ECANCELED;
  const int error = step->kind != QFS_STEP_KEEP ? perform(rollback, step, backup) : 0;
  if (qfs_is_copied(error))
    step->state = QFS_STEP_DONE;
  rollback->has_failed |= error != 0;
  return error;
}
