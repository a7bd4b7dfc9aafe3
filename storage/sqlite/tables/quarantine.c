/* quarantine.c - renames the files of a corrupt replica and installs an empty replica. Only one
 * thread at a time may work on a directory.
 *
 * The order of the steps makes any interruption harmless. The new replica is complete and on
 * stable storage before the old files are renamed. Between the two renames there is no
 * replica.db, and the next opening finishes the job. The logs are renamed before the database,
 * so that they cannot be mistaken for the logs of the new database.
 */
#include "storage/sqlite/tables/quarantine.h"

#include "storage/label.h"
#include "storage/os/checked_file.h"
#include "storage/os/owner.h"
#include "storage/os/plain_file.h"
#include "storage/os/side_file.h"
#include "storage/os/sync_switch.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <sqlite3.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *const suffixes[] = {QFS_REPLICA_SIDE_SUFFIXES, ""};
/* Maximum number of alternative names to try when a name is occupied by something that cannot be
 * replaced, such as a non-empty directory. */
#define NAMES_MAX 100
/* The number of quarantined replicas that a node keeps. It keeps a further one only if that has
 * more records than its successor. */
#define KEPT_MAX 3
#define REASON_MAX 1024

static char *live_path(const char *dir, const char *suffix) {
  return g_strdup_printf("%s/replica.db%s", dir, suffix);
}

static char *quarantine_path(const char *dir, const char *suffix) {
  return g_strdup_printf("%s/replica.damaged%s", dir, suffix);
}

static char *new_dir(const char *dir) {
  return g_build_filename(dir, "replica.new", NULL);
}

/* Removes the directory replica.new and its files. The files are unlinked through a descriptor,
 * because a symbolic link in place of the directory could lead to another node's files. */
void qfs_replica_cancel_replacement(const char *dir) {
  g_autofree char *fresh = new_dir(dir);
  const int fd = open(fresh, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  for (guint i = 0; fd >= 0 && i < G_N_ELEMENTS(suffixes); i++) {
    g_autofree char *name = g_strconcat("replica.db", suffixes[i], NULL);
    unlinkat(fd, name, 0);
  }
  if (fd >= 0) {
    unlinkat(fd, "replica.lock", 0);
    close(fd);
  }
  g_remove(fresh);
}

/* ---- directory entries that are not regular files ---- */

static gboolean is_in_the_way(int code) {
  return code == EISDIR || code == ENOTDIR || code == ENOTEMPTY || code == EEXIST;
}

static gboolean rename_somewhere(const char *from, const char *to) {
  gboolean done = g_rename(from, to) == 0;
  for (guint i = 2; !done && i < NAMES_MAX && is_in_the_way(errno); i++) {
    g_autofree char *other = g_strdup_printf("%s.%u", to, i);
    done = g_rename(from, other) == 0;
  }
  return done;
}

static gboolean is_plain(const char *path) {
  GStatBuf st;
  return g_lstat(path, &st) != 0 || S_ISREG(st.st_mode);
}

gboolean qfs_replica_has_plain_files(const char *dir, GError **error) {
  for (guint i = 0; i < G_N_ELEMENTS(suffixes); i++) {
    g_autofree char *path = live_path(dir, suffixes[i]);
    if (is_plain(path))
      continue;
    g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_FOREIGN, "%s is not a regular file",
                path);
    return FALSE;
  }
  return TRUE;
}

gboolean qfs_replica_clear_place(const char *dir, const char *name, GError **error) {
  g_autofree char *path = g_build_filename(dir, name, NULL),
                  *to = g_strconcat(path, ".damaged", NULL);
  if (is_plain(path) || rename_somewhere(path, to))
    return TRUE;
  qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                   "%s is not a regular file and cannot be moved aside: %s", path,
                   g_strerror(errno));
  return FALSE;
}

char *qfs_replica_begin_replacement(const char *dir, GError **error) {
  if (!qfs_replica_end_replacement(dir, error))
    return NULL;
  /* The directory still exists if another program put files into it. */
  return qfs_replica_clear_place(dir, "replica.new", error) ? new_dir(dir) : NULL;
}

/* Deletes one file of the replica, and makes the deletion durable. */
static gboolean remove_live(const char *dir, const char *suffix) {
  g_autofree char *path = live_path(dir, suffix);
  return g_unlink(path) == 0 ? qfs_sync_directory(dir) : errno == ENOENT;
}

/* Moves the new database into place, once the old one is gone. The old WAL must not be applied to
 * it. */
static gboolean put_new_in_place(const char *dir) {
  g_autofree char *fresh = new_dir(dir);
  g_autofree char *from = g_build_filename(fresh, "replica.db", NULL);
  g_autofree char *to = live_path(dir, "");
  if (!remove_live(dir, "-wal") || !remove_live(dir, "-shm") || g_rename(from, to) != 0)
    return FALSE;
  /* If this fails, the old files are ignored for their file id, and the next checkpoint replaces them. */
  static const char *const derived[] = {"-meta", "-pages"};
  for (guint i = 0; i < G_N_ELEMENTS(derived); i++) {
    g_autofree char *new_file = live_path(fresh, derived[i]), *file = live_path(dir, derived[i]);
    g_rename(new_file, file);
  }
  qfs_replica_cancel_replacement(dir);
  return qfs_sync_directory(dir);
}

gboolean qfs_replica_replace_database(const char *dir, GError **error) {
  if (remove_live(dir, "") && put_new_in_place(dir))
    return TRUE;
  qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                   "cannot replace %s/replica.db with its rewritten copy: %s", dir,
                   g_strerror(errno));
  return FALSE;
}

static gboolean fail_to_look(const char *dir, GError **error) {
  qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                   "cannot look for files in %s: %s", dir, g_strerror(errno));
  return FALSE;
}

gboolean qfs_replica_end_replacement(const char *dir, GError **error) {
  g_autofree char *fresh = new_dir(dir), *live = live_path(dir, ""),
                  *replacement = live_path(fresh, "");
  struct stat st;
  const QfsPresence has_dir = qfs_presence(fresh, &st);
  if (has_dir != QFS_PRESENT)
    return has_dir == QFS_ABSENT || fail_to_look(dir, error);
  const QfsPresence has_old = qfs_presence(live, NULL),
                    has_new = S_ISDIR(st.st_mode) ? qfs_presence(replacement, NULL) : QFS_ABSENT;
  if (has_old == QFS_PRESENT || has_new == QFS_ABSENT) {
    qfs_replica_cancel_replacement(dir);
    return TRUE;
  }
  if (has_old == QFS_UNDETERMINED)
    return fail_to_look(dir, error);
  if (put_new_in_place(dir))
    return TRUE;
  qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                   "cannot move %s into place: %s", replacement, g_strerror(errno));
  return FALSE;
}

static void write_reason(const char *dir, const char *reason) {
  g_autofree char *path = quarantine_path(dir, ".txt");
  g_autofree char *line = g_strdup_printf("%s\n", reason);
  /* The reason is only informational, so a failure is ignored. */
  g_file_set_contents(path, line, -1, NULL);
  qfs_owner_keep(path);
}

gboolean qfs_replica_has_quarantine(const char *dir) {
  g_autofree char *file = quarantine_path(dir, "");
  return g_file_test(file, G_FILE_TEST_EXISTS);
}

void qfs_replica_keep_database(const char *dir, const char *reason) {
  g_autofree char *database = live_path(dir, ""), *kept_database = quarantine_path(dir, "");
  g_autofree char *wal = live_path(dir, "-wal"), *kept_wal = quarantine_path(dir, "-wal");
  if (link(database, kept_database) != 0)
    return;
  (void)!link(wal, kept_wal);
  write_reason(dir, reason);
}

char *qfs_replica_quarantine_reason(const char *dir) {
  g_autofree char *path = quarantine_path(dir, ".txt");
  if (!qfs_replica_has_quarantine(dir))
    return NULL;
  g_autofree char *reason = qfs_plain_file_read(path, REASON_MAX);
  if (reason != NULL)
    g_strdelimit(reason, "\n", '\0');
  return reason != NULL && *reason != '\0' ? g_utf8_make_valid(reason, -1) : g_strdup("damaged");
}

/* Returns the path of one file of a quarantined replica. Quarantined replicas are numbered;
 * number 1 is the newest, and its file names contain no number. */
static char *numbered_path(const char *dir, guint number, const char *suffix) {
  g_autofree char *numbered = g_strdup_printf(".%u%s", number, suffix);
  return quarantine_path(dir, number > 1 ? numbered : suffix);
}

static gboolean discard(const char *dir, guint number) {
  g_autofree char *text = numbered_path(dir, number, ".txt");
  gboolean any = FALSE;
  g_unlink(text);
  for (guint i = 0; i < G_N_ELEMENTS(suffixes); i++) {
    g_autofree char *path = numbered_path(dir, number, suffixes[i]);
    any |= g_remove(path) == 0;
  }
  return any;
}

static gboolean is_free(const char *dir, guint number) {
  g_autofree char *path = numbered_path(dir, number, "");
  return qfs_presence(path, NULL) == QFS_ABSENT;
}

/* Reads the UUID of the store from the copy of store.conf in `dir`. */
static QfsPresence find_owner_in_conf(const char *dir, QfsReplicaLabel *out_label) {
  g_autofree char *path = g_build_filename(dir, "replica.conf", NULL),
                  *text = qfs_checked_file_read(path, "");
  if (text == NULL)
    return errno == EBADMSG || !qfs_side_file_may_exist(path) ? QFS_ABSENT : QFS_UNDETERMINED;
  const char *line = strstr(text, "\nuuid=");
  if (line != NULL)
    g_strlcpy(out_label->store, line + strlen("\nuuid="), sizeof out_label->store);
  return line != NULL ? QFS_PRESENT : QFS_ABSENT;
}

/* Tests whether the database `name` has an owner other than `store`. The label of a young replica names
 * no store yet, because that is still in its WAL, and the label of a damaged one is only a hint. */
static QfsPresence find_other_owner(const char *dir, const char *name, const char *store) {
  g_autofree char *path = g_build_filename(dir, name, NULL);
  QfsReplicaLabel label = {0};
  if (store == NULL || *store == '\0')
    return QFS_ABSENT;
  QfsPresence owner = qfs_replica_find_label(dir, name, &label);
  if (owner != QFS_UNDETERMINED && (!label.is_intact || *label.store == '\0'))
    owner = g_str_equal(name, "replica.db") && qfs_presence(path, NULL) != QFS_ABSENT
                ? find_owner_in_conf(dir, &label)
                : QFS_ABSENT;
  return owner == QFS_PRESENT && strcmp(label.store, store) == 0 ? QFS_ABSENT : owner;
}

static gboolean may_delete(const char *dir, const char *name, const char *store) {
  return find_other_owner(dir, name, store) == QFS_ABSENT;
}

gboolean qfs_replica_discard_quarantine(const char *dir, const char *store) {
  gboolean any = FALSE;
  for (guint number = 1; number < NAMES_MAX && (number == 1 || !is_free(dir, number)); number++) {
    g_autofree char *path = numbered_path(dir, number, ""), *name = g_path_get_basename(path);
    any |= may_delete(dir, name, store) && discard(dir, number);
  }
  return any;
}

static gboolean rename_newest(const char *dir, guint number, const char *suffix) {
  g_autofree char *from = quarantine_path(dir, suffix), *to = numbered_path(dir, number, suffix);
  return g_rename(from, to) == 0 || errno == ENOENT;
}

static guint first_unused_number(const char *dir) {
  guint number = 2;
  while (number < NAMES_MAX && !is_free(dir, number))
    number++;
  return number;
}

/* Renames the newest quarantined replica to the first unused number. The database file is
 * renamed last, so that an interrupted attempt resumes with the same number. */
static gboolean keep_newest(const char *dir, GError **error) {
  const guint number = first_unused_number(dir);
  errno = EEXIST;
  gboolean done = number < NAMES_MAX && rename_newest(dir, number, ".txt");
  for (guint i = 0; done && i < G_N_ELEMENTS(suffixes); i++)
    done = rename_newest(dir, number, suffixes[i]);
  if (!done)
    qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                     "cannot rename the existing %s/replica.damaged: %s", dir, g_strerror(errno));
  return done;
}

/* Returns TRUE if the newest quarantined replica has more records than the current replica, or
 * cannot be read. It may then hold the last copy of some data and must not be overwritten. */
static gboolean newest_may_hold_more(const char *dir) {
  QfsReplicaLabel quarantine = {0}, live = {0};
  if (qfs_replica_find_label(dir, "replica.damaged", &quarantine) == QFS_UNDETERMINED)
    return TRUE;
  qfs_replica_label(dir, "replica.db", &live);
  return quarantine.records > live.records;
}

/* Renames one file of the replica to its quarantine name. A file that exists only in a custom
 * SQLite VFS cannot be renamed and is deleted instead. */
static gboolean move_away(const char *dir, const char *suffix, GError **error) {
  g_autofree char *from = live_path(dir, suffix);
  g_autofree char *to = quarantine_path(dir, suffix);
  sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
  if (rename_somewhere(from, to))
    return TRUE;
  if (errno == ENOENT) {
    vfs->xDelete(vfs, from, 0);
    return TRUE;
  }
  qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                   "cannot move the corrupt file %s aside: %s", from, g_strerror(errno));
  return FALSE;
}

gboolean qfs_replica_set_aside(const char *dir, const char *reason, gboolean has_replacement,
                               GError **error) {
  g_autofree char *live = live_path(dir, ""), *quarantine = quarantine_path(dir, "");
  const QfsPresence has_live = qfs_presence(live, NULL),
                    has_quarantine = qfs_presence(quarantine, NULL);
  if (has_live == QFS_UNDETERMINED || has_quarantine == QFS_UNDETERMINED)
    return fail_to_look(dir, error);
  if (has_live == QFS_PRESENT) {
    /* Make way for the new quarantine only if a quarantined database file exists. Quarantined
     * logs without a database file were left by an interrupted attempt to quarantine the current
     * replica, and must be kept. */
    if (has_quarantine == QFS_PRESENT) {
      if (first_unused_number(dir) > KEPT_MAX && !newest_may_hold_more(dir))
        discard(dir, 1);
      else if (!keep_newest(dir, error))
        return FALSE;
    }
    write_reason(dir, reason);
  }
  for (guint i = 0; i < G_N_ELEMENTS(suffixes); i++)
    if (!move_away(dir, suffixes[i], error))
      return FALSE;
  if (has_replacement && !put_new_in_place(dir)) {
    qfs_replica_fail(error, QFS_REPLICA_ERROR_IO, qfs_cause_of_errno(errno),
                     "%s: cannot replace the corrupt replica with a new one: %s", dir,
                     g_strerror(errno));
    return FALSE;
  }
  return TRUE;
}

/* ---- deleting a replica ---- */

gboolean qfs_replica_is_foreign(const char *dir, const char *store) {
  return find_other_owner(dir, "replica.db", store) == QFS_PRESENT;
}

void qfs_replica_remove(const char *dir, const char *store) {
  if (may_delete(dir, "replica.db", store))
    qfs_replica_remove_own(dir, store);
}

void qfs_replica_remove_own(const char *dir, const char *store) {
  static const char *const others[] = {"replica.conf", "replica.lock"};
  qfs_replica_cancel_replacement(dir);
  qfs_replica_discard_quarantine(dir, store);
  /* The database goes first, so that an interruption does not leave it without its logs. */
  for (guint i = G_N_ELEMENTS(suffixes); i-- > 0;) {
    g_autofree char *path = live_path(dir, suffixes[i]), *part = g_strconcat(path, ".part", NULL);
    g_unlink(path);
    g_unlink(part); /* An interrupted move of the replica leaves such a file. */
  }
  for (guint i = 0; i < G_N_ELEMENTS(others); i++) {
    g_autofree char *path = g_build_filename(dir, others[i], NULL);
    g_unlink(path);
  }
}
