/* quarantine.c - see quarantine.h. One thread at a time per directory.
 *
 * The order makes every interruption harmless: the new replica is complete and on stable storage
 * before the old files move; between the two renames there is no replica.db, and the next opening
 * ends what was begun. The log goes first: without its file nobody takes it for another one's.
 */
#include "storage/sqlite/quarantine.h"

#include "storage/files/plain_file.h"
#include "storage/files/side_file.h"
#include "storage/label.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <sqlite3.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *const suffixes[] = {"-wal", "-shm", "-journal", "-redo", "-data", ""};
/* Names that are tried where something stands that can't be replaced, such as a directory with
 * files. */
#define NAMES_MAX 100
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

/* By its descriptor: a link in its place may lead to another node's files. */
static void remove_new(const char *dir) {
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

/* ---- what stands in a file's place ---- */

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
    g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_FOREIGN, "%s is no plain file", path);
    return FALSE;
  }
  return TRUE;
}

gboolean qfs_replica_clear_place(const char *dir, const char *name, GError **error) {
  g_autofree char *path = g_build_filename(dir, name, NULL),
                  *to = g_strconcat(path, ".damaged", NULL);
  if (is_plain(path) || rename_somewhere(path, to))
    return TRUE;
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO,
              "%s is no plain file, and can't be set aside: %s", path, g_strerror(errno));
  return FALSE;
}

static gboolean make_new(const char *dir, const QfsNodeMeta *meta, GError **error) {
  g_autofree char *fresh = new_dir(dir);
  QfsNodeMeta empty = *meta;
  empty.mark = empty.settled = 0;
  remove_new(dir);
  if (!qfs_replica_clear_place(dir, "replica.new", error)) /* somebody put more there */
    return FALSE;
  g_autoptr(QfsReplica) replica = qfs_sqlite_replica_open(fresh, meta->node, TRUE, FALSE, error);
  if (replica == NULL)
    return FALSE;
  const QfsReplicaOps *ops = replica->ops;
  return ops->begin(replica, error) && ops->meta_store(replica, &empty, error) &&
         ops->commit(replica, TRUE, error) && ops->checkpoint(replica, TRUE, error);
}

static gboolean put_new_in_place(const char *dir) {
  g_autofree char *fresh = new_dir(dir);
  g_autofree char *from = g_build_filename(fresh, "replica.db", NULL);
  g_autofree char *to = live_path(dir, "");
  if (g_rename(from, to) != 0)
    return FALSE;
  remove_new(dir);
  return TRUE;
}

void qfs_replica_end_quarantine(const char *dir) {
  g_autofree char *fresh = new_dir(dir);
  g_autofree char *live = live_path(dir, "");
  if (!g_file_test(fresh, G_FILE_TEST_EXISTS) && !g_file_test(fresh, G_FILE_TEST_IS_SYMLINK))
    return;
  if (g_file_test(live, G_FILE_TEST_EXISTS) || !g_file_test(fresh, G_FILE_TEST_IS_DIR) ||
      g_file_test(fresh, G_FILE_TEST_IS_SYMLINK))
    remove_new(dir); /* the old one had not moved */
  else
    put_new_in_place(dir);
}

static void write_reason(const char *dir, const char *reason) {
  g_autofree char *path = quarantine_path(dir, ".txt");
  g_autofree char *line = g_strdup_printf("%s\n", reason);
  g_file_set_contents(path, line, -1, NULL); /* only for people: it may fail */
}

gboolean qfs_replica_has_quarantine(const char *dir) {
  g_autofree char *file = quarantine_path(dir, "");
  return g_file_test(file, G_FILE_TEST_EXISTS);
}

char *qfs_replica_quarantine_reason(const char *dir) {
  g_autofree char *path = quarantine_path(dir, ".txt");
  if (!qfs_replica_has_quarantine(dir))
    return NULL;
  g_autofree char *reason = qfs_plain_read(path, REASON_MAX);
  if (reason != NULL)
    g_strdelimit(reason, "\n", '\0');
  return reason != NULL && *reason != '\0' ? g_utf8_make_valid(reason, -1) : g_strdup("damaged");
}

/* Number 1 is the newest and has none in its names. */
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
  GStatBuf st;
  return g_lstat(path, &st) != 0;
}

gboolean qfs_replica_discard_quarantine(const char *dir) {
  gboolean any = discard(dir, 1);
  for (guint number = 2; number < NAMES_MAX && !is_free(dir, number); number++)
    any |= discard(dir, number);
  return any;
}

static gboolean rename_newest(const char *dir, guint number, const char *suffix) {
  g_autofree char *from = quarantine_path(dir, suffix), *to = numbered_path(dir, number, suffix);
  return g_rename(from, to) == 0 || errno == ENOENT;
}

/* The file itself goes last: where this is cut off, the next time goes on with the same number. */
static gboolean keep_newest(const char *dir, GError **error) {
  guint number = 2;
  while (number < NAMES_MAX && !is_free(dir, number))
    number++;
  errno = EEXIST;
  gboolean done = number < NAMES_MAX && rename_newest(dir, number, ".txt");
  for (guint i = 0; done && i < G_N_ELEMENTS(suffixes); i++)
    done = rename_newest(dir, number, suffixes[i]);
  if (!done)
    g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO,
                "%s/replica.damaged can't be kept under another name: %s", dir, g_strerror(errno));
  return done;
}

/* What lies aside may be the last to have its data: an emptier one must not take its place. */
static gboolean newest_holds_more(const char *dir) {
  QfsReplicaLabel quarantine = {0}, live = {0};
  if (!qfs_replica_label(dir, "replica.damaged", &quarantine))
    return FALSE;
  qfs_replica_label(dir, "replica.db", &live);
  return quarantine.records > live.records;
}

/* Files that SQLite reaches by another layer than the system's can't be renamed: they go. */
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
  g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO, "%s can't be set aside: %s", from,
              g_strerror(errno));
  return FALSE;
}

gboolean qfs_replica_quarantine(const char *dir, const char *reason, const QfsNodeMeta *meta,
                                GError **error) {
  g_autofree char *live = live_path(dir, ""), *quarantine = quarantine_path(dir, "");
  if (meta != NULL && !make_new(dir, meta, error)) {
    remove_new(dir);
    return FALSE;
  }
  if (g_file_test(live, G_FILE_TEST_EXISTS)) {
    /* What lies aside without a file is of this one: setting it aside was cut off. */
    if (g_file_test(quarantine, G_FILE_TEST_EXISTS)) {
      if (!newest_holds_more(dir))
        discard(dir, 1);
      else if (!keep_newest(dir, error))
        return FALSE;
    }
    write_reason(dir, reason);
  }
  for (guint i = 0; i < G_N_ELEMENTS(suffixes); i++)
    if (!move_away(dir, suffixes[i], error))
      return FALSE;
  if (meta != NULL && !put_new_in_place(dir)) {
    g_set_error(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_IO,
                "%s: a new replica can't take its place: %s", dir, g_strerror(errno));
    return FALSE;
  }
  return TRUE;
}
