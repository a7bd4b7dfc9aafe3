/* apply.c - applies the actions of a rollback. See rollback.h.
 *
 * One thread takes the actions in order. If the rollback only adds, it hands the files that depend on no
 * other to a thread pool, which finishes them before the first directory gets its attributes.
 */
#include "fs/cli/common/output.h"
#include "fs/cli/history/common/copy_file.h"
#include "fs/cli/history/rollback/rollback.h"
#include "storage/os/process.h"
#include "storage/record/acl.h"
#include "storage/record/xattrs.h"

#include <linux/limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define THREADS 4
#define WAITING_MAX 64

static int error_of(long result) {
  return result < 0 ? errno : 0;
}

/* ---- Finding the files of an action ---- */

/* A name in a directory that has been checked. */
typedef struct {
  int dir; /* An owned descriptor, or -1. */
  const QfsKnownDirectory *known;
  const char *name;
  int error; /* Why the directory could not be opened, or 0. */
} Slot;

static void slot_clear(Slot *slot) {
  if (slot->dir >= 0)
    cli_fd_close(g_steal_fd(&slot->dir));
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Slot, slot_clear)

static char *directory_of(const char *key) {
  const char *slash = strrchr(key, '/');
  return g_strndup(key, slash != NULL ? (gsize)(slash - key) : 0);
}

/* Returns 0 if `live` is the expected file. The owner is compared because other file systems reuse inode
 * numbers; the rollback itself may have taken a directory over. */
static int check_identity(const CliFile *live, guint64 ino, uid_t uid) {
  if (live->error != 0 && live->error != ENOENT && live->error != ENOTDIR && live->error != ELOOP)
    return live->error;
  return live->error == 0 && live->st.st_ino == ino &&
                 (live->st.st_uid == uid || live->st.st_uid == geteuid())
             ? 0
             : EAGAIN;
}

static int check_directory(const QfsRollback *rollback, const char *key, const CliFile *live) {
  const QfsKnownDirectory *known = g_hash_table_lookup(rollback->directories, key);
  return known != NULL ? check_identity(live, known->ino, known->uid) : EAGAIN;
}

/* Opens the directory that contains `key`, which is borrowed. */
static Slot open_slot(const QfsRollback *rollback, const char *key) {
  g_autofree char *path = directory_of(key);
  const QfsKnownDirectory *known = g_hash_table_lookup(rollback->directories, path);
  const CliFile dir = cli_file_of(cli_open_below(
      rollback->live, known != NULL && known->draft != NULL ? known->draft : path, O_PATH));
  return (Slot){dir.fd, known, cli_name_of(key), check_directory(rollback, path, &dir)};
}

static CliFile find_in(const Slot *slot) {
  errno = slot->error;
  return cli_file_in(slot->error == 0 ? slot->dir : -1, slot->name);
}

/* Checks that the database of a sidecar is still as the source has it. A checkpoint may have changed it. */
static int check_database(const QfsRollback *rollback, const QfsAction *action, const Slot *slot) {
  if (action->database == NULL)
    return 0;
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, action->database),
                  live = cli_file_in(slot->dir, cli_name_of(action->database));
  return old.error == 0 && live.error == 0 && cli_file_compare(&old, &live) != QFS_CONTENT_DIFFERS
             ? 0
             : EAGAIN;
}

static void finish(QfsAction *action, int error) {
  action->error = error;
  if (qfs_is_copied(error))
    action->state = QFS_ACTION_DONE;
}

/* ---- Attributes ---- */

static int set_mode(const CliFile *live, mode_t mode) {
  g_autofree char *path = qfs_descriptor_path(live->fd);
  return error_of(chmod(path, mode & 07777));
}

static int set_mtime(const CliFile *old, const CliFile *live) {
  CliFile times = *old;
  times.st.st_atim.tv_nsec = UTIME_OMIT;
  return qfs_same_time(old->st.st_mtim, live->st.st_mtim) ? 0 : qfs_copy_times(&times, live->fd);
}

/* Leaves access only to the owner, who must be able to set attributes. Any bit for other users could
 * reach somebody whom the group or the ACL excludes, while those change. */
static int close_to_others(const CliFile *live) {
  return set_mode(live, (live->st.st_mode & ~(mode_t)(S_IRWXG | S_IRWXO)) | S_IRUSR | S_IWUSR);
}

/* Leaves a directory only to the caller. */
static int take_over(const CliFile *live) {
  return fchownat(live->fd, "", geteuid(), (gid_t)-1, AT_EMPTY_PATH) != 0 ? errno
                                                                          : set_mode(live, S_IRWXU);
}

static int remove_new_xattrs(const CliFile *old, const CliFile *live) {
  g_autofree char *names = g_malloc(XATTR_LIST_MAX), *to = qfs_descriptor_path(live->fd);
  const gssize len = cli_file_listxattr(live, names, XATTR_LIST_MAX);
  for (gssize at = 0; at < len; at += (gssize)strlen(names + at) + 1)
    if (cli_file_getxattr(old, names + at, NULL, 0) < 0 &&
        (errno != ENODATA || removexattr(to, names + at) != 0))
      return errno;
  return error_of(len);
}

/* Gives a file that others may be using the attributes of `old`. */
static int restore_attributes(const CliFile *old, const CliFile *live) {
  int error = 0;
  if (cli_file_has_same_owner_and_xattrs(old, live)) {
    if (old->st.st_mode != live->st.st_mode)
      error = set_mode(live, old->st.st_mode);
    return error != 0 ? error : set_mtime(old, live);
  }
  if ((error = close_to_others(live)) == 0)
    error = remove_new_xattrs(old, live);
  return error != 0 ? error : qfs_copy_attributes(old, live->fd);
}

/* ---- Directories ---- */

/* Returns TRUE if every user may read and search the directory. */
static gboolean is_public(const CliFile *directory) {
  return (directory->st.st_mode & 0555) == 0555 &&
         cli_file_getxattr(directory, QFS_XATTR_ACCESS_ACL, NULL, 0) < 0 &&
         (errno == ENODATA || errno == EOPNOTSUPP);
}

/* Takes from a directory what its old version did not grant, because files return before it gets its
 * attributes. It keeps as much as its mode can express, since a failure may leave it in this state. If the
 * two versions have different owners, it belongs to the caller meanwhile. */
static int narrow_directory(QfsAction *action, const CliFile *old, const CliFile *live) {
  if (qfs_directory_admits_no_more(live, old))
    return 0;
  action->has_narrowed = TRUE;
  action->was_as_open = qfs_directory_admits_no_more(old, live);
  if (live->st.st_uid != old->st.st_uid && is_public(live) && is_public(old))
    action->borrowed = (QfsActionFile){.ino = live->st.st_ino, .uid = live->st.st_uid};
  if (live->st.st_uid != old->st.st_uid &&
      fchownat(live->fd, "", geteuid(), (gid_t)-1, AT_EMPTY_PATH) != 0)
    return errno;
  mode_t both = (live->st.st_mode & old->st.st_mode) |
                ((live->st.st_mode | old->st.st_mode) & S_ISVTX) | S_IRWXU;
  if ((both & S_IRWXG) == 0) /* The kernel then ignores an ACL, even if it excludes a user. */
    both &= ~(mode_t)S_IRWXO;
  const mode_t for_owner = both & ~(mode_t)(S_IRWXG | S_IRWXO),
               for_all = both & both >> 3 & S_IRWXO,
               modes[] = {both, for_owner | for_all << 3 | for_all, for_owner};
  for (gsize i = 0; i < G_N_ELEMENTS(modes); i++) {
    const int error = set_mode(live, modes[i]);
    if (error != 0 || qfs_directory_admits_no_more(live, old))
      return error;
  }
  return take_over(live);
}

static int enter(const QfsRollback *rollback, QfsAction *action, const CliFile *live) {
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, action->key);
  if (old.error != 0 && old.error != ENOENT)
    return old.error;
  const gboolean stays = action->contested == 0 && old.error == 0 && S_ISDIR(old.st.st_mode);
  const int error = stays ? narrow_directory(action, &old, live) : 0;
  struct stat now;
  if (error != 0 || fstat(live->fd, &now) != 0)
    return error != 0 ? error : errno;
  return now.st_uid == geteuid() && (now.st_mode & S_IWUSR) == 0
             ? set_mode(live, now.st_mode | S_IWUSR)
             : 0;
}

static GPtrArray *list_names(const CliFile *directory) {
  g_auto(CliFd) fd = cli_file_open(directory);
  return fd >= 0 ? cli_list_names(fd) : NULL;
}

static gboolean is_empty(const CliFile *directory) {
  g_autoptr(GPtrArray) names = list_names(directory);
  return names != NULL && names->len == 0;
}

static gboolean is_private(const CliFile *directory) {
  return directory->st.st_uid == geteuid() && (directory->st.st_mode & (S_IRWXG | S_IRWXO)) == 0;
}

/* mkdir returns no descriptor, so another user may have swapped in another directory. One that is empty
 * and private is as good as the new one. Taking it over fails only where the file system keeps no owners
 * or modes. */
static gboolean is_new_directory(const CliFile *made) {
  if (!S_ISDIR(made->st.st_mode) || !is_empty(made))
    return FALSE;
  if (is_private(made))
    return TRUE;
  if (made->st.st_uid != geteuid() && geteuid() != 0)
    return FALSE;
  take_over(made);
  return is_empty(made);
}

/* The directory stays private until its QFS_ACTION_LEAVE. */
static int add_directory(QfsRollback *rollback, const QfsAction *action, const Slot *slot) {
  const QfsKnownDirectory *above = slot->known;
  g_autofree char *name =
      rollback->only_adds && above->draft == NULL ? qfs_draft_name() : g_strdup(slot->name);
  if (mkdirat(slot->dir, name, S_IRWXU) != 0)
    return errno;
  g_auto(CliFile) made = cli_file_in(slot->dir, name);
  if (made.error != 0 || !(above->is_private || is_new_directory(&made)))
    return made.error != 0 && made.error != ENOENT ? made.error : EAGAIN;
  QfsKnownDirectory *known = qfs_rollback_know(rollback, action->key, &made);
  g_autofree char *dir = directory_of(action->key);
  if (rollback->only_adds) {
    known->draft = g_build_filename(above->draft != NULL ? above->draft : dir, name, NULL);
    known->is_private = is_private(&made);
  }
  return 0;
}

/* Completes a directory of a draft, and publishes the draft if this is its top. A draft that cannot be
 * published is removed. */
static int leave_draft(const QfsRollback *rollback, QfsAction *action, const Slot *slot,
                       QfsKnownDirectory *known) {
  const Slot own = {slot->dir, slot->known, cli_name_of(known->draft), slot->error};
  g_auto(CliFile) live = find_in(&own), old = qfs_rollback_find_old(rollback, action->key);
  int failure = check_directory(rollback, action->key, &live);
  const int error = failure != 0     ? failure
                    : old.error != 0 ? old.error
                                     : qfs_copy_attributes(&old, live.fd);
  if (error == 0) /* Copying the attributes may have changed the directory's owner. */
    known->uid = old.st.st_uid;
  if (slot->known->draft != NULL ||
      (failure == 0 && (failure = qfs_draft_publish(slot->dir, own.name, slot->name)) == 0))
    return error;
  /* The entries go before their directories, and no longer count as restored. */
  for (guint i = action->index - 1; i > action->next_entry; i--) {
    QfsAction *inside = rollback->actions->pdata[i];
    if (!qfs_is_copied(inside->error))
      continue;
    inside->error = ECANCELED;
    g_auto(Slot) at = open_slot(rollback, inside->key);
    if (at.error == 0 && inside->kind == QFS_ACTION_ADD)
      unlinkat(at.dir, at.name, inside->is_directory ? AT_REMOVEDIR : 0);
  }
  if (slot->error != 0 || unlinkat(slot->dir, own.name, AT_REMOVEDIR) != 0)
    action->from = g_strdup(known->draft);
  return failure == EEXIST ? EAGAIN : failure;
}

/* Returns TRUE if the file `key` is as the source has it, as far as its type, size and mtime show. Appends
 * the paths of a directory's entries to `pending`. */
static gboolean is_from_source(const QfsRollback *rollback, const char *key, const CliFile *live,
                               GPtrArray *pending) {
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, key);
  if (old.error != 0 || live->error != 0 || ((old.st.st_mode ^ live->st.st_mode) & S_IFMT) != 0)
    return FALSE;
  if (!S_ISDIR(live->st.st_mode))
    return !S_ISREG(live->st.st_mode) ||
           (old.st.st_size == live->st.st_size && qfs_same_time(old.st.st_mtim, live->st.st_mtim));
  g_autoptr(GPtrArray) names = list_names(live);
  for (guint i = 0; names != NULL && i < names->len; i++)
    g_ptr_array_add(pending, g_build_filename(key, names->pdata[i], NULL));
  return names != NULL;
}

static void note_held(QfsAction *action, const char *key) {
  if (action->held->len < QFS_HELD_MAX &&
      !g_ptr_array_find_with_equal_func(action->held, key, g_str_equal, NULL))
    g_ptr_array_add(action->held, g_strdup(key));
}

/* Returns TRUE if a file that the source lacks remains anywhere below the directory of `action`, or has
 * appeared there since the plan was made. Sets action->held. */
static gboolean holds_other_files(const QfsRollback *rollback, QfsAction *action,
                                  const CliFile *live) {
  action->held = g_ptr_array_new_with_free_func(g_free);
  for (guint i = action->next_entry; i < action->index; i++) {
    const QfsAction *inside = rollback->actions->pdata[i];
    if (inside->error == QFS_EHOLDS)
      note_held(action, inside->held->pdata[0]);
    else if (inside->is_spared || (inside->live.ino != 0 && inside->state != QFS_ACTION_DONE))
      note_held(action, inside->key);
  }
  g_autoptr(GPtrArray) pending = g_ptr_array_new_with_free_func(g_free);
  if (action->held->len == 0 && !is_from_source(rollback, action->key, live, pending))
    note_held(action, action->key);
  while (action->held->len < QFS_HELD_MAX && pending->len > 0) {
    g_autofree char *key = g_ptr_array_steal_index(pending, pending->len - 1);
    g_auto(CliFile) file = cli_file_find(rollback->live, key);
    if (!is_from_source(rollback, key, &file, pending))
      note_held(action, key);
  }
  return action->held->len > 0;
}

static const QfsAction *first_action_of(const QfsRollback *rollback, const QfsAction *last) {
  return rollback->actions->pdata[last->next_entry];
}

static int leave(const QfsRollback *rollback, QfsAction *action, const CliFile *old,
                 const CliFile *live) {
  if (action->reuses) { /* The directory may belong to another user. */
    set_mtime(old, live);
    return 0;
  }
  if (!first_action_of(rollback, action)->was_as_open && !qfs_directory_admits_no_more(old, live) &&
      holds_other_files(rollback, action, live))
    return QFS_EHOLDS;
  return restore_attributes(old, live);
}

/* Returns a public directory that was not finished to its owner, who gains nothing that others lack. It may
 * be at either of its paths. */
static void give_back(const QfsRollback *rollback, QfsAction *last) {
  const QfsAction *first = first_action_of(rollback, last);
  const char *const keys[] = {first->key, first->live_key};
  for (gsize i = 0; i < G_N_ELEMENTS(keys) && first->borrowed.ino != 0; i++) {
    g_auto(CliFile) live = cli_file_find(rollback->live, keys[i]);
    if (check_identity(&live, first->borrowed.ino, geteuid()) == 0 && is_public(&live) &&
        fchownat(live.fd, "", first->borrowed.uid, (gid_t)-1, AT_EMPTY_PATH) != 0 &&
        last->error == ECANCELED)
      last->error = errno;
  }
}

/* ---- Reusing a file ---- */

gboolean qfs_rollback_may_reuse(const CliFile *old, const CliFile *live) {
  const struct stat *then = &old->st, *now = &live->st;
  if (old->error != 0 || live->error != 0 || !S_ISREG(then->st_mode) || !S_ISREG(now->st_mode) ||
      then->st_nlink > 1 || now->st_nlink > 1 || !qfs_is_same_user(then->st_uid, now->st_uid))
    return FALSE;
  const mode_t set_id = then->st_mode & (S_ISUID | S_ISGID);
  g_autofree char *capability = cli_file_xattr(old, QFS_XATTR_CAPABILITY),
                  *present = capability != NULL ? cli_file_xattr(live, QFS_XATTR_CAPABILITY) : NULL;
  return (set_id & ~now->st_mode) == 0 &&
         ((set_id & S_ISGID) == 0 || then->st_gid == now->st_gid) &&
         g_strcmp0(capability, present) == 0;
}

/* Returns 0 if `live` is the `planned` file, and can still take the place of `old`. */
static int check_reusable(const QfsAction *action, const CliFile *old, const CliFile *live,
                          const QfsActionFile *planned) {
  const int error = check_identity(live, planned->ino, planned->uid);
  if (error != 0)
    return error;
  if (action->moves_as_is ? live->st.st_nlink > planned->links : !qfs_rollback_may_reuse(old, live))
    return EAGAIN;
  return qfs_same_time(live->st.st_ctim, planned->ctime) ||
                 cli_file_compare(old, live) <=
                     (action->moves_as_is ? QFS_NOTHING_DIFFERS : QFS_ATTRIBUTES_DIFFER)
             ? 0
             : EAGAIN;
}

static int move(const Slot *from, const Slot *to, guint flags) {
  return error_of(renameat2(from->dir, from->name, to->dir, to->name, flags));
}

/* Checks that a rename has moved the planned file, and undoes it if a user has slipped in another. */
static int move_planned(const Slot *from, const Slot *to, guint flags, guint64 ino) {
  const int error = move(from, to, flags);
  struct stat now;
  if (error != 0 ||
      (fstatat(to->dir, to->name, &now, AT_SYMLINK_NOFOLLOW) == 0 && now.st_ino == ino))
    return error == EEXIST ? EAGAIN : error;
  move(to, from, flags == RENAME_EXCHANGE ? flags : RENAME_NOREPLACE);
  return EAGAIN;
}

static int reuse_file(const QfsRollback *rollback, const QfsAction *action, const CliFile *old,
                      const Slot *slot, const CliFile *live) {
  g_auto(Slot) from = open_slot(rollback, action->from != NULL ? action->from : action->key);
  g_auto(CliFile) file = find_in(&from);
  const QfsActionFile *planned =
      action->rename_source != NULL ? &action->rename_source->live : &action->live;
  int error = check_reusable(action, old, &file, planned);
  if (error != 0 || action->from == NULL)
    return error != 0 || action->moves_as_is ? error : restore_attributes(old, &file);
  /* The present permissions must not apply at the old path, nor the old ones at the present path. */
  const gboolean closes = !action->moves_as_is && !cli_file_has_same_access(old, &file);
  const gboolean swaps =
      action->rename_source->rename_source == action && action->rename_out == NULL;
  if (swaps && from.known != slot->known && !action->rename_source->moves_as_is &&
      (error = close_to_others(live)) != 0)
    return error;
  if (closes && (error = close_to_others(&file)) != 0)
    return error;
  error = move_planned(&from, slot,
                       swaps              ? RENAME_EXCHANGE
                       : live->error == 0 ? 0
                                          : RENAME_NOREPLACE,
                       planned->ino);
  if (error != 0 && closes)
    set_mode(&file, file.st.st_mode);
  return error != 0 || action->moves_as_is ? error
         : fstat(file.fd, &file.st) != 0   ? errno
                                           : restore_attributes(old, &file);
}

/* Parks a file, or renames a directory. */
static int move_action(const QfsRollback *rollback, const QfsAction *action, const Slot *to) {
  g_auto(Slot) from = open_slot(rollback, action->from);
  g_auto(CliFile) file = find_in(&from);
  int error = check_identity(&file, action->live.ino, action->live.uid);
  /* It may still hold newer data, and its present directory may be all that protects that. A file with
   * other names must keep its mode. */
  if (error == 0 && from.known != to->known && (action->is_directory || file.st.st_nlink == 1))
    error = action->is_directory ? take_over(&file) : close_to_others(&file);
  if (from.known != to->known && action->is_directory) {
    action->entry->has_narrowed = TRUE;
    action->entry->was_as_open = FALSE;
  }
  return error != 0 ? error : move_planned(&from, to, RENAME_NOREPLACE, action->live.ino);
}

/* ---- Copying a file ---- */

/* Gives the file at `key`, which must be the `expected` one, the further `name` in `dir`. */
static int link_to(const QfsRollback *rollback, const char *key, const QfsActionFile *expected,
                   int dir, const char *name) {
  g_auto(Slot) slot = open_slot(rollback, key);
  g_auto(CliFile) file = find_in(&slot);
  g_autofree char *path = qfs_descriptor_path(file.fd);
  const int error = check_identity(&file, expected->ino, expected->uid);
  return error != 0 ? error : error_of(linkat(AT_FDCWD, path, dir, name, AT_SYMLINK_FOLLOW));
}

/* Creates the file of `action` as `name` in the directory of `slot`. */
static int make(const QfsRollback *rollback, QfsAction *action, const Slot *slot,
                const char *name) {
  if (action->link_source != NULL)
    return link_to(rollback, action->link_source->key, &action->link_source->live, slot->dir, name);
  const QfsAction *first =
      action->old.is_linked ? g_hash_table_lookup(rollback->copies, &action->old.ino) : NULL;
  if (first != NULL)
    return link_to(rollback, first->key, &first->made, slot->dir, name);
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, action->key);
  const QfsFileCopy copy = {.from = &old,
                            .to = slot->dir,
                            .name = name,
                            .inherits_nothing = slot->known->inherits_nothing,
                            .is_private = slot->known->is_private,
                            .deadline_ms = action->deadline_ms};
  struct stat made = {0};
  const int error =
      old.error != 0
          ? old.error
          : qfs_copy_file(&copy, action->old.is_linked || action->is_sidecar ? &made : NULL);
  action->made = (QfsActionFile){.ino = made.st_ino, .uid = made.st_uid};
  return error;
}

/* Publishes the `drafts` of the sidecars of `action`, and then its own `draft`. Everything was copied
 * beforehand, so only these renames lie between the check for another database and the result. If one
 * has appeared all the same, the sidecars are taken back. */
static int publish_with_sidecars(QfsAction *const *sidecars, guint count, char *const *drafts,
                                 const Slot *slot, const char *draft) {
  int error = 0;
  guint published = 0; /* One bit for each sidecar. */
  for (guint i = 0; i < count && error == 0; i++) {
    if (qfs_name_is_taken(slot->dir, slot->name))
      error = EEXIST;
    const int own = error != 0
                        ? ECANCELED
                        : qfs_draft_publish(slot->dir, drafts[i], cli_name_of(sidecars[i]->key));
    published |= (guint)(own == 0) << i;
    if (own != 0)
      sidecars[i]->error = own;
    if (error == 0 && own != 0)
      error = QFS_ESIDECAR;
  }
  if (error == 0)
    error = qfs_draft_publish(slot->dir, draft, slot->name);
  for (guint i = 0; i < count && error != 0; i++) {
    g_auto(CliFile) file = cli_file_in(slot->dir, cli_name_of(sidecars[i]->key));
    if ((published >> i & 1) != 0 &&
        check_identity(&file, sidecars[i]->made.ino, sidecars[i]->made.uid) == 0)
      unlinkat(slot->dir, cli_name_of(sidecars[i]->key), 0);
  }
  return error;
}

/* Gives the complete file `draft` its name, after those of its sidecars, if it has any. */
static int publish(const QfsRollback *rollback, const QfsAction *action, const Slot *slot,
                   const char *draft) {
  QfsAction *const *sidecars = (QfsAction **)rollback->actions->pdata + action->index + 1;
  char *drafts[QFS_SIDECARS];
  guint count = 0;
  int error = 0;
  for (; count < action->sidecars && error == 0; count++) {
    drafts[count] = qfs_draft_name();
    finish(sidecars[count], make(rollback, sidecars[count], slot, drafts[count]));
    error = qfs_is_copied(sidecars[count]->error) ? 0 : QFS_ESIDECAR;
  }
  if (error == 0)
    error = publish_with_sidecars(sidecars, count, drafts, slot, draft);
  for (guint i = 0; i < count; i++) {
    if (error != 0)
      unlinkat(slot->dir, drafts[i], 0);
    if (error != 0 && qfs_is_copied(sidecars[i]->error))
      sidecars[i]->error = ECANCELED;
    g_free(drafts[i]);
  }
  return error;
}

static int copy_file(const QfsRollback *rollback, QfsAction *action, const Slot *slot,
                     gboolean replaces) {
  const gboolean needs_draft = slot->known->draft == NULL || action->sidecars > 0;
  g_autofree char *name = needs_draft ? qfs_draft_name() : g_strdup(slot->name);
  const int made = make(rollback, action, slot, name);
  if (!qfs_is_copied(made))
    return made;
  int error = check_database(rollback, action, slot);
  if (error == 0 && needs_draft)
    error = replaces ? error_of(renameat(slot->dir, name, slot->dir, slot->name))
                     : publish(rollback, action, slot, name);
  if (error != 0)
    unlinkat(slot->dir, name, 0);
  else if (action->old.is_linked && action->made.ino != 0)
    g_hash_table_insert(rollback->copies, &action->old.ino, action);
  return error != 0 ? error : made;
}

/* ---- Applying an action ---- */

/* Checks that the file at the action's path may be discarded. */
static int check_discarding(const QfsRollback *rollback, const QfsAction *action,
                            const CliFile *live, int backup) {
  if (check_identity(live, action->live.ino, action->live.uid) != 0)
    return EAGAIN;
  if (action->deadline_ms == 0 && !qfs_same_time(live->st.st_ctim, action->live.ctime) &&
      cli_file_deadline(live) != 0)
    return ETIME;
  /* The revision that undoes the rollback is later than the plan, so it has a file that is unchanged since. */
  if (rollback->saved_live != NULL && qfs_same_time(live->st.st_ctim, action->live.ctime))
    return 0;
  g_auto(CliFile) saved = rollback->saved_live != NULL
                              ? qfs_rollback_find_saved(rollback->saved_live, action->live_key)
                              : cli_file_find(backup, action->live_key);
  return saved.error == 0 && cli_file_compare(&saved, live) != QFS_CONTENT_DIFFERS ? 0 : EAGAIN;
}

static int perform(QfsRollback *rollback, QfsAction *action, int backup) {
  const char *key = action->kind == QFS_ACTION_ENTER ? action->live_key : action->key;
  g_auto(Slot) slot = open_slot(rollback, key);
  QfsKnownDirectory *own = g_hash_table_lookup(rollback->directories, key);
  if (action->kind == QFS_ACTION_LEAVE && own != NULL && own->draft != NULL)
    return leave_draft(rollback, action, &slot, own);
  if (slot.error != 0)
    return slot.error;
  if (action->kind == QFS_ACTION_PARK ||
      (action->kind == QFS_ACTION_RENAME && action->is_directory))
    return move_action(rollback, action, &slot);
  if (action->kind == QFS_ACTION_ADD && action->is_directory)
    return add_directory(rollback, action, &slot);
  if (rollback->only_adds && !action->is_directory)
    return copy_file(rollback, action, &slot, FALSE);
  if (check_database(rollback, action, &slot) != 0)
    return EAGAIN;
  g_auto(CliFile) live = find_in(&slot);
  const gboolean removes = action->kind == QFS_ACTION_REMOVE || action->kind == QFS_ACTION_DROP;
  if (removes && live.error == ENOENT)
    return 0;
  const gboolean discards = live.error != ENOENT && (!action->reuses || action->from != NULL);
  const int error = action->is_directory ? check_directory(rollback, key, &live)
                    : !discards          ? 0
                    : live.error != 0    ? live.error
                                         : check_discarding(rollback, action, &live, backup);
  if (error != 0)
    return error;
  if (removes)
    return error_of(unlinkat(slot.dir, slot.name, action->is_directory ? AT_REMOVEDIR : 0));
  if (action->kind == QFS_ACTION_ENTER)
    return enter(rollback, action, &live);
  if (!action->is_directory && !action->reuses)
    return copy_file(rollback, action, &slot, discards);
  g_auto(CliFile) old = qfs_rollback_find_old(rollback, action->key);
  return old.error != 0         ? old.error
         : action->is_directory ? leave(rollback, action, &old, &live)
                                : reuse_file(rollback, action, &old, &slot, &live);
}

/* A directory is entered where it is, before anything moves. */
static gboolean may_run(const QfsAction *action, gboolean has_failed) {
  const QfsAction *const needed[] = {action->entry,      action->parent,  action->blocker,
                                     action->rename_out, action->parking, action->link_source};
  for (gsize i = 0; i < (action->kind == QFS_ACTION_ENTER ? 1 : G_N_ELEMENTS(needed)); i++)
    if (needed[i] != NULL && needed[i]->state != QFS_ACTION_DONE)
      return FALSE;
  const gboolean removes = action->kind == QFS_ACTION_REMOVE || action->kind == QFS_ACTION_PARK ||
                           action->kind == QFS_ACTION_DROP;
  return !(removes && has_failed) && !action->is_sidecar && action->error == ECANCELED;
}

/* ---- Changing the files of a database together ---- */

typedef struct {
  QfsAction *action;
  const char *from, *to;
} Rename;

/* Makes all the renames in `dir`. If one fails, sets the error of its action and undoes the others. */
static gboolean rename_all(int dir, const Rename *renames, guint count) {
  guint done = 0;
  while (done < count &&
         renameat2(dir, renames[done].from, dir, renames[done].to, RENAME_NOREPLACE) == 0)
    done++;
  if (done == count)
    return TRUE;
  renames[done].action->error = errno;
  while (done-- > 0)
    renameat2(dir, renames[done].to, dir, renames[done].from, RENAME_NOREPLACE);
  return FALSE;
}

/* Everything is copied and checked first. The database then leaves its name before its sidecars and returns
 * after them, so that not even a crash puts it next to those of another time. */
static void replace_database(const QfsRollback *rollback, QfsAction *leader, int backup) {
  struct {
    QfsAction *action;
    char *draft, *aside; /* The temporary names of the old and of the present file, or NULL. */
    int error;
  } files[1 + QFS_SIDECARS] = {0};
  Rename renames[2 * G_N_ELEMENTS(files)];
  guint count = 0, moves = 0;
  g_auto(Slot) slot = open_slot(rollback, leader->key);
  gboolean ok = TRUE;
  for (QfsAction *action = leader; ok && action != NULL; action = action->follower, count++) {
    files[count].action = action;
    files[count].error = slot.error;
    if (slot.error == 0 && action->kind != QFS_ACTION_REMOVE)
      files[count].error = make(rollback, action, &slot, files[count].draft = qfs_draft_name());
    ok = qfs_is_copied(files[count].error);
  }
  for (guint i = 0; ok && i < count; i++) {
    const char *name = cli_name_of(files[i].action->key);
    g_auto(CliFile) live = cli_file_in(slot.dir, name);
    if (live.error == ENOENT)
      continue;
    const int error =
        live.error != 0 ? live.error : check_discarding(rollback, files[i].action, &live, backup);
    if (!(ok = error == 0))
      files[i].error = error;
    renames[moves++] = (Rename){files[i].action, name, files[i].aside = qfs_draft_name()};
  }
  if (ok && check_database(rollback, leader, &slot) != 0) {
    files[0].error = EAGAIN;
    ok = FALSE;
  }
  for (guint i = count; i-- > 0;)
    if (files[i].draft != NULL)
      renames[moves++] =
          (Rename){files[i].action, files[i].draft, cli_name_of(files[i].action->key)};
  ok = ok && rename_all(slot.dir, renames, moves);
  for (guint i = 0; i < count; i++) {
    QfsAction *action = files[i].action;
    g_autofree char *draft = files[i].draft, *aside = files[i].aside;
    const char *unused = ok ? aside : draft;
    if (ok || !qfs_is_copied(files[i].error))
      finish(action, files[i].error);
    if (unused != NULL && unlinkat(slot.dir, unused, 0) != 0 && ok)
      action->error = errno;
    if (ok && action->old.is_linked && action->made.ino != 0)
      g_hash_table_insert(rollback->copies, &action->old.ino, action);
  }
}

/* A sidecar that is in the way of the old database is removed even after a failure. */
static gboolean may_all_run(const QfsAction *leader, gboolean has_failed) {
  for (const QfsAction *action = leader; action != NULL; action = action->follower)
    if (!may_run(action, has_failed && action == leader))
      return FALSE;
  return TRUE;
}

/* ---- Copying with several threads ---- */

typedef struct {
  const QfsRollback *rollback;
  GThreadPool *threads;
  Slot slot; /* The directory of the last job, which the next one probably shares. */
  GMutex lock;
  GCond has_shrunk;
  guint waiting; /* The number of unfinished jobs; protected by `lock`. */
} Pool;

typedef struct {
  QfsAction *action;
  Slot slot;
} Job;

static void do_job(gpointer data, gpointer user_data) {
  g_autofree Job *job = data;
  Pool *pool = user_data;
  if (cli_stopped_by == 0)
    finish(job->action, copy_file(pool->rollback, job->action, &job->slot, FALSE));
  slot_clear(&job->slot);
  g_mutex_lock(&pool->lock);
  if (--pool->waiting % (WAITING_MAX / 2) == 0)
    g_cond_signal(&pool->has_shrunk);
  g_mutex_unlock(&pool->lock);
}

/* Waits until at most `count` jobs are unfinished, and then counts `added` more. */
static void await_jobs(Pool *pool, guint count, guint added) {
  g_mutex_lock(&pool->lock);
  while (pool->waiting > count)
    g_cond_wait(&pool->has_shrunk, &pool->lock);
  pool->waiting += added;
  g_mutex_unlock(&pool->lock);
}

static void copy_later(Pool *pool, QfsAction *action) {
  g_autofree char *path = directory_of(action->key);
  if (pool->slot.dir < 0 ||
      pool->slot.known != g_hash_table_lookup(pool->rollback->directories, path)) {
    slot_clear(&pool->slot);
    pool->slot = open_slot(pool->rollback, action->key);
  }
  const int dir = pool->slot.error == 0 ? fcntl(pool->slot.dir, F_DUPFD_CLOEXEC, 0) : -1;
  if (dir < 0) {
    finish(action, pool->slot.error != 0 ? pool->slot.error : errno);
    return;
  }
  const Job job = {action, {dir, pool->slot.known, cli_name_of(action->key), 0}};
  await_jobs(pool, WAITING_MAX - 1, 1);
  g_thread_pool_push(pool->threads, g_memdup2(&job, sizeof job), NULL);
}

void qfs_rollback_apply(QfsRollback *rollback, int backup) {
  Pool pool = {.rollback = rollback, .slot.dir = -1};
  g_mutex_init(&pool.lock);
  g_cond_init(&pool.has_shrunk);
  pool.threads = g_thread_pool_new(do_job, &pool, THREADS, FALSE, NULL);
  gboolean has_failed = FALSE, is_full = FALSE;
  umask(0);
  cli_stop_at_signals();
  for (guint i = 0; i < rollback->order->len; i++) {
    QfsAction *action = rollback->order->pdata[i];
    /* A new or narrowed directory excludes users until it gets its attributes, so those actions always run. */
    const gboolean reopens = action->kind == QFS_ACTION_LEAVE ||
                             (action->kind == QFS_ACTION_CHANGE && action->is_directory &&
                              first_action_of(rollback, action)->has_narrowed);
    if (((is_full || cli_stopped_by != 0) && !reopens) ||
        (action->leader != NULL && action->leader != action) || !may_all_run(action, has_failed))
      continue;
    cli_progress_set(i, rollback->order->len);
    if (rollback->only_adds && !action->is_directory && !action->old.is_linked &&
        action->sidecars == 0) {
      copy_later(&pool, action);
      continue;
    }
    if (action->kind == QFS_ACTION_LEAVE)
      await_jobs(&pool, 0, 0);
    if (action->leader != NULL)
      replace_database(rollback, action, backup);
    else
      finish(action, action->kind != QFS_ACTION_KEEP ? perform(rollback, action, backup) : 0);
    for (; action != NULL; action = action->follower) {
      has_failed |= action->error != 0;
      is_full |= action->error == ENOSPC && !rollback->only_adds;
    }
  }
  for (guint i = 0; i < rollback->actions->len; i++) {
    QfsAction *action = rollback->actions->pdata[i];
    if (action->kind == QFS_ACTION_CHANGE && action->is_directory &&
        action->state != QFS_ACTION_DONE)
      give_back(rollback, action);
  }
  g_thread_pool_free(pool.threads, FALSE, TRUE);
  slot_clear(&pool.slot);
  g_cond_clear(&pool.has_shrunk);
  g_mutex_clear(&pool.lock);
}
