/* command.c - the `quorumfs undelete` command, which selects a snapshot, runs the restore
 * (restore.h) and reports the result. */
#include "fs/cli/cli.h"
#include "fs/cli/undelete/restore.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/record.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPEN_DIRECTORY (O_RDONLY | O_DIRECTORY | O_CLOEXEC)

typedef struct {
  const char *path; /* The path as the user gave it. */
  char *at;
  /* Maps a mount point to the snapshot that --at resolved to for an earlier path in that store. */
  GHashTable *snapshots;
  const char *into;
  gboolean json;
  char *root, *key;
  char *target; /* Destination directory, to which the restored paths are relative. */
  gboolean ran_out_of_space;
  JsonArray *skipped; /* With --json, the paths that were skipped because they exist. */
} Undelete;

static void undelete_clear(Undelete *u) {
  g_free(u->at);
  g_free(u->root);
  g_free(u->key);
  g_free(u->target);
  json_array_unref(u->skipped);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Undelete, undelete_clear)

static int fail(const Undelete *u, const char *what, int error) {
  if (error == EOPNOTSUPP && cli_is_multihost(u->root))
    cli_fail(CLI_CODE_UNSUPPORTED, "undelete: " QFS_NO_HISTORY);
  else
    cli_fail(cli_code(error), "undelete: %s: %s", what,
             error == ESTALE ? "the snapshot was deleted while it was being read"
                             : g_strerror(error));
  return CLI_FAILED;
}

/* ---- Choosing a snapshot ---- */

/* Opens the root directory of the snapshot `when`, which is a snapshot name or a time. On
 * failure, returns -1 and sets errno. */
static int open_snapshot(const Undelete *u, const char *when) {
  g_autofree char *snapshot =
                      g_build_filename(u->root, ".quorumfs", QFS_SNAPSHOTS_NAME, when, NULL),
                  *automatic = g_build_filename(u->root, ".quorumfs", QFS_AT_NAME, when, NULL);
  const int fd = open(snapshot, OPEN_DIRECTORY);
  return fd >= 0 || errno != ENOENT ? fd : open(automatic, OPEN_DIRECTORY);
}

/* Opens the parent directory of `key` in a snapshot without following symbolic links. Takes
 * ownership of `snapshot_fd`, the descriptor of the snapshot's root. On failure, returns -1 and
 * sets errno. */
static int open_parent(int snapshot_fd, const char *key) {
  g_auto(GStrv) way = g_strsplit(key, "/", -1);
  int fd = snapshot_fd;
  for (guint i = 0; fd >= 0 && way[i] != NULL && way[i + 1] != NULL; i++) {
    const int next = openat(fd, way[i], OPEN_DIRECTORY | O_NOFOLLOW);
    const int error = errno == ENOTDIR || errno == ELOOP ? ENOENT : errno;
    close(fd);
    fd = next;
    errno = error;
  }
  return fd;
}

static const char *name_of(const char *key) {
  const char *slash = strrchr(key, '/');
  return slash != NULL ? slash + 1 : key[0] != '\0' ? key : ".";
}

/* Adds the number of entries below a directory, recursively, to *n. Returns 0 or an errno value. */
static int count_names(int parent, const char *name, guint64 *n) {
  const int fd = openat(parent, name, OPEN_DIRECTORY | O_NOFOLLOW);
  DIR *entries = fd >= 0 ? fdopendir(fd) : NULL;
  if (entries == NULL)
    return errno;
  int error = 0;
  const struct dirent *entry;
  while (error == 0 && (errno = 0, entry = readdir(entries)) != NULL) {
    if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
      continue;
    ++*n;
    if (entry->d_type == DT_DIR)
      error = count_names(fd, entry->d_name, n);
  }
  error = error != 0 ? error : errno;
  closedir(entries);
  return error;
}

/* Gets the attributes that the key had in the snapshot `when`. If the key was a directory and
 * `out_names` is not NULL, also counts the entries below it. Returns 0 or an errno value. */
static int stat_in_snapshot(const Undelete *u, const char *when, struct stat *out,
                            guint64 *out_names) {
  const int parent = open_parent(open_snapshot(u, when), u->key);
  if (parent < 0)
    return errno;
  int error = fstatat(parent, name_of(u->key), out, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
  if (error == 0 && out_names != NULL && S_ISDIR(out->st_mode))
    error = count_names(parent, name_of(u->key), out_names);
  close(parent);
  return error;
}

static const char *time_of(JsonArray *snapshots, guint i) {
  return json_object_get_string_member(json_array_get_object_element(snapshots, i), "time");
}

static const char *snapshot_of(JsonArray *snapshots, guint i) {
  return json_object_get_string_member_with_default(json_array_get_object_element(snapshots, i),
                                                    "name", NULL);
}

/* Returns the --at argument that selects snapshot `i`: its name if it has one, and otherwise its
 * time. */
static const char *when_of(JsonArray *snapshots, guint i) {
  return snapshot_of(snapshots, i) != NULL ? snapshot_of(snapshots, i) : time_of(snapshots, i);
}

static void append_row(GString *table, JsonArray *snapshots, guint i, guint64 entries) {
  const char *snapshot = snapshot_of(snapshots, i);
  g_autofree char *name = qfs_shell_word(when_of(snapshots, i));
  g_string_append_printf(table, "%s  %10" G_GUINT64_FORMAT "%s%s\n", time_of(snapshots, i), entries,
                         snapshot != NULL ? "  " : "", snapshot != NULL ? name : "");
}

static void append_object(JsonArray *list, JsonArray *snapshots, guint i, guint64 entries) {
  JsonObject *object = json_object_new();
  json_object_set_string_member(object, "time", time_of(snapshots, i));
  json_object_set_int_member(object, "entries", (gint64)entries);
  json_object_set_string_member(object, "at", when_of(snapshots, i));
  json_array_add_object_element(list, object);
}

static int list_snapshots(const Undelete *u, JsonArray *snapshots) {
  g_autoptr(GString) table = g_string_new("snapshot time            entries  name\n");
  g_autoptr(JsonObject) result = cli_json_result("undelete");
  JsonArray *list = json_array_new();
  json_object_set_array_member(result, "snapshots", list);
  for (guint i = 0; i < json_array_get_length(snapshots); i++) {
    struct stat st;
    guint64 names = 0;
    const int error = stat_in_snapshot(u, when_of(snapshots, i), &st, &names);
    if (error == 0 && u->json)
      append_object(list, snapshots, i, names);
    else if (error == 0)
      append_row(table, snapshots, i, names);
    else if (error != ENOENT && error != ESTALE)
      fail(u, when_of(snapshots, i), error);
  }
  if (u->json)
    cli_print_json(result);
  else
    cli_print(table->str);
  cli_fail(CLI_CODE_USAGE,
           "undelete: %s is a directory; choose one of the listed snapshots with --at", u->path);
  return CLI_USAGE;
}

static gboolean is_same_time(struct timespec a, struct timespec b) {
  return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* Returns TRUE if the live file at `path` has the contents that the key had in the snapshot
 * `when`. The caller must have checked that the sizes are equal. Returns FALSE if a read fails. */
static gboolean has_bytes_of(const Undelete *u, const char *path, const char *when) {
  static char then[1 << 17], now[sizeof then];
  const int parent = open_parent(open_snapshot(u, when), u->key);
  const int old = parent >= 0 ? openat(parent, name_of(u->key), O_RDONLY | O_CLOEXEC) : -1;
  const int live_fd = open(path, O_RDONLY | O_CLOEXEC);
  gssize len;
  while ((len = read(old, then, sizeof then)) > 0 && read(live_fd, now, (gsize)len) == len &&
         memcmp(then, now, (gsize)len) == 0)
    ;
  const int fds[] = {parent, old, live_fd};
  for (gsize i = 0; i < G_N_ELEMENTS(fds); i++)
    if (fds[i] >= 0)
      close(fds[i]);
  return len == 0;
}

/* Returns TRUE if --into was given and the file in the snapshot `when` equals the current file.
 * The caller then looks for an older version. Equal size and mtime do not prove equality, since
 * anyone can set the mtime, so the contents are compared unless the ctime matches too. */
static gboolean equals_live_file(const Undelete *u, const char *when, const struct stat *then) {
  g_autofree char *path = g_build_filename(u->root, u->key, NULL);
  struct stat now;
  if (u->into == NULL || lstat(path, &now) != 0 || now.st_size != then->st_size ||
      !is_same_time(now.st_mtim, then->st_mtim))
    return FALSE;
  return is_same_time(now.st_ctim, then->st_ctim) || !S_ISREG(now.st_mode) ||
         !S_ISREG(then->st_mode) || has_bytes_of(u, path, when);
}

/* Sets u->at to the newest snapshot that contains the key. With --into, a snapshot in which the
 * file differs from the current version is preferred. If the key is a directory, the function
 * instead lists the snapshots that contain it, and fails. Returns an exit status. */
static int choose_snapshot(Undelete *u) {
  g_autoptr(JsonParser) parser = json_parser_new();
  g_autoptr(GError) error = NULL;
  JsonObject *status = cli_read_status(u->root, parser, &error);
  if (status == NULL || !json_object_has_member(status, "snapshots")) {
    cli_fail(CLI_CODE_FAILED, "undelete: %s",
             error != NULL ? error->message : "this store keeps no snapshots");
    return CLI_FAILED;
  }
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots");
  for (guint i = json_array_get_length(snapshots); i-- > 0;) {
    struct stat st;
    const int failure = stat_in_snapshot(u, when_of(snapshots, i), &st, NULL);
    if (failure == ENOENT || failure == ESTALE)
      continue;
    if (failure != 0)
      return fail(u, u->path, failure);
    if (S_ISDIR(st.st_mode))
      return list_snapshots(u, snapshots);
    const gboolean is_other = !equals_live_file(u, when_of(snapshots, i), &st);
    if (is_other || u->at == NULL) {
      g_free(u->at);
      u->at = g_strdup(when_of(snapshots, i));
    }
    if (is_other)
      break;
  }
  if (u->at != NULL)
    return CLI_OK;
  static const char shortened[] =
      " (history was shortened to save disk space; see 'quorumfs status')";
  const gboolean is_shortened =
      json_object_get_int_member_with_default(status, "history_shortened_snapshots", 0) > 0 ||
      json_object_get_int_member_with_default(status, "history_budget_bytes", 1) == 0;
  if (json_array_get_length(snapshots) > 0)
    cli_fail(CLI_CODE_NOT_FOUND,
             "undelete: %s: not found in any snapshot; the oldest snapshot is from %s%s", u->path,
             time_of(snapshots, 0), is_shortened ? shortened : "");
  else
    cli_fail(CLI_CODE_NOT_FOUND,
             "undelete: %s: cannot restore it, because the store has no snapshots%s", u->path,
             json_object_get_int_member(status, "history_s") == 0
                 ? " (automatic snapshots are disabled by history=0)"
             : is_shortened
                 ? shortened
                 : " yet (the setting snapshot_interval determines how soon after a change one is "
                   "taken)");
  return CLI_FAILED;
}

/* ---- Restoring from the snapshot ---- */

static void report_skipped(const char *path, gpointer data) {
  Undelete *u = data;
  g_autofree char *whole = g_build_filename(u->target, path, NULL);
  if (u->json) {
    json_array_add_string_element(u->skipped, whole);
    return;
  }
  g_autofree char *quoted = qfs_shell_word(whole);
  printf("skipped (already exists): %s\n", qfs_printable(quoted));
}

static void report_failed(const char *path, int error, gpointer data) {
  Undelete *u = data;
  g_autofree char *whole = g_build_filename(u->target, path, NULL);
  u->ran_out_of_space |= error == ENOSPC;
  fail(u, whole, error);
}

static int print_counts(const Undelete *u, const QfsRestoreCounts *counts) {
  const int outcome = counts->failed == 0 ? CLI_OK : CLI_FAILED;
  if (u->json) {
    g_autoptr(JsonObject) object = cli_json_result("undelete");
    json_object_set_string_member(object, "at", u->at);
    json_object_set_int_member(object, "restored", (gint64)counts->restored);
    json_object_set_int_member(object, "failed", (gint64)counts->failed);
    json_object_set_array_member(object, "skipped", json_array_ref(u->skipped));
    return cli_print_json(object) ? outcome : CLI_FAILED;
  }
  g_autofree char *line =
      g_strdup_printf("%" G_GUINT64_FORMAT " restored from snapshot %s, %" G_GUINT64_FORMAT
                      " skipped, %" G_GUINT64_FORMAT " failed\n",
                      counts->restored, u->at, counts->n_skipped, counts->failed);
  return cli_print(line) ? outcome : CLI_FAILED;
}

static volatile sig_atomic_t stopped_by;

static void note_signal(int number) {
  stopped_by = number;
}

/* Installs signal handlers that stop the restore gracefully, so that completed files are renamed
 * into place and no temporary names remain. */
static void stop_at_signals(void) {
  static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE};
  const struct sigaction action = {.sa_handler = note_signal, .sa_flags = SA_RESTART};
  for (gsize i = 0; i < G_N_ELEMENTS(numbers); i++) {
    struct sigaction before;
    if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN)
      sigaction(numbers[i], &action, NULL);
  }
}

/* Prints an error and returns TRUE if the --into directory already has an entry with the name of
 * the file to be restored. Merely skipping the file would be wrong, because the user has asked
 * for a particular version in that directory. */
static gboolean is_name_taken(const Undelete *u, const QfsRestore *what) {
  struct stat st;
  if (fstatat(what->from, what->path, &st, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(st.st_mode) ||
      fstatat(what->to, what->path, &st, AT_SYMLINK_NOFOLLOW) != 0)
    return FALSE;
  cli_fail(cli_code(EEXIST),
           "undelete: %s already contains '%s'; choose another directory for --into", u->target,
           what->path);
  return TRUE;
}

static int restore(Undelete *u) {
  QfsRestore what = {
      .skipped = report_skipped, .failed = report_failed, .data = u, .stop = &stopped_by};
  u->target = g_strdup(u->into != NULL ? u->into : u->root);
  what.to = open(u->target, OPEN_DIRECTORY);
  if (what.to < 0)
    return fail(u, u->target, errno);
  /* Keeping the snapshot's root open prevents the snapshot from expiring. */
  const int snapshot_fd = open_snapshot(u, u->at);
  const gboolean is_by_name = u->into != NULL && u->key[0] != '\0';
  what.from = snapshot_fd < 0 ? -1 : open_parent(dup(snapshot_fd), is_by_name ? u->key : "");
  what.path = is_by_name ? name_of(u->key) : u->key;
  int status = what.from < 0 ? fail(u, u->at, errno) : CLI_OK;
  if (status == CLI_OK && is_by_name && is_name_taken(u, &what))
    status = CLI_FAILED;
  if (status == CLI_OK) {
    stop_at_signals();
    const QfsRestoreCounts counts = qfs_restore(&what);
    status = print_counts(u, &counts);
  }
  if (what.from >= 0)
    close(what.from);
  if (stopped_by != 0) {
    cli_fail(CLI_CODE_FAILED,
             "undelete: interrupted; run the command again to restore the remaining files");
    status = CLI_FAILED;
  }
  if (u->ran_out_of_space && !u->json)
    cli_error("undelete: the disk is full, and further writes may delete automatic snapshots to "
              "free space; restore the remaining files to another disk now, with --into");
  if (snapshot_fd >= 0)
    close(snapshot_fd);
  close(what.to);
  return status;
}

/* Checks that the snapshot named by --at exists and contains the key. Returns an exit status. */
static int check_snapshot(const Undelete *u) {
  gint64 time_s;
  const int fd = open_snapshot(u, u->at);
  if (fd < 0 && errno != ENOENT)
    return fail(u, u->at, errno);
  if (fd < 0 && !qfs_snapshot_time_parse(u->at, 0, &time_s)) {
    cli_fail(CLI_CODE_USAGE,
             "undelete: invalid --at '%s': expected the name of a snapshot, or a time such as -1h "
             "or 2026-12-18T10:00:00Z",
             u->at);
    return CLI_USAGE;
  }
  if (fd < 0) {
    cli_fail(CLI_CODE_NOT_FOUND,
             "undelete: no snapshot exists at or before %s; .quorumfs/at in the mount lists the "
             "available times",
             u->at);
    return CLI_FAILED;
  }
  close(fd);
  struct stat st;
  const int error = stat_in_snapshot(u, u->at, &st, NULL);
  if (error == ENOENT)
    cli_fail(CLI_CODE_NOT_FOUND, "undelete: %s does not exist in snapshot %s", u->path, u->at);
  return error == 0 ? CLI_OK : error == ENOENT ? CLI_FAILED : fail(u, u->path, error);
}

/* Replaces a time in u->at with the name of the snapshot that it currently resolves to. A
 * relative time such as "-1h" changes its meaning as time passes, and all paths of one store
 * must be restored from the same snapshot. */
static int resolve_snapshot(Undelete *u) {
  const char *fixed = g_hash_table_lookup(u->snapshots, u->root);
  if (fixed != NULL) {
    g_free(u->at);
    u->at = g_strdup(fixed);
    return CLI_OK;
  }
  g_autofree char *snapshot =
                      g_build_filename(u->root, ".quorumfs", QFS_SNAPSHOTS_NAME, u->at, NULL),
                  *link = g_build_filename(u->root, ".quorumfs", QFS_AT_NAME, u->at, NULL),
                  *target = access(snapshot, F_OK) != 0 ? g_file_read_link(link, NULL) : NULL;
  const gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
  gint64 time_s;
  if (target == NULL)
    return CLI_OK;
  /* A time without a date, such as "23:59", refers to today. If the user meant yesterday, the
   * parsed time can lie in the future. */
  if (qfs_snapshot_time_parse(u->at, now_s, &time_s) && time_s > now_s) {
    cli_fail(CLI_CODE_USAGE,
             "undelete: --at %s is in the future; include the date if you meant an earlier day",
             u->at);
    return CLI_USAGE;
  }
  g_free(u->at);
  u->at = g_strdup(name_of(target));
  g_hash_table_insert(u->snapshots, g_strdup(u->root), g_strdup(u->at));
  return CLI_OK;
}

/* Checks access to the history by listing .quorumfs/at, which fails if the engine has no
 * snapshots or this user may not read them. Returns an exit status. */
static int check_access(const Undelete *u) {
  g_autofree char *path = g_build_filename(u->root, ".quorumfs", QFS_AT_NAME, NULL);
  DIR *entries = opendir(path);
  const int error = entries == NULL || (errno = 0, readdir(entries)) == NULL ? errno : 0;
  if (entries != NULL)
    closedir(entries);
  if (error == EACCES)
    cli_fail(CLI_CODE_DENIED,
             "undelete: only root and the user who mounted the store may read snapshots");
  return error == 0 ? CLI_OK : error == EACCES ? CLI_FAILED : fail(u, path, error);
}

/* Returns a newly allocated copy of `path`, resolved against $PWD if the working directory no
 * longer exists. The user may want to restore the working directory itself, and the shell still
 * knows its path. */
static char *resolve_in_deleted_cwd(const char *path) {
  g_autofree char *now = getcwd(NULL, 0);
  const char *previous = g_getenv("PWD");
  return now == NULL && path[0] != '\0' && previous != NULL && previous[0] == '/'
             ? g_canonicalize_filename(path, previous)
             : g_strdup(path);
}

static gboolean is_in_snapshot(const char *directory) {
  g_autofree char *path = realpath(directory, NULL);
  return path != NULL && (strstr(path, "/.quorumfs/" QFS_SNAPSHOTS_NAME) != NULL ||
                          strstr(path, "/.quorumfs/" QFS_AT_NAME) != NULL);
}

static int run(Undelete *u) {
  if (u->into != NULL && is_in_snapshot(u->into))
    return fail(u, u->into, EROFS);
  if (u->at != NULL && !qfs_name_is_valid(u->at, NULL)) {
    cli_fail(CLI_CODE_USAGE, "undelete: --at expects a time or the name of a snapshot, not a path");
    return CLI_USAGE;
  }
  if (!cli_find_target(u->path, TRUE, FALSE, &u->root, &u->key) || cli_is_reserved(u->path, u->key))
    return CLI_FAILED;
  int status = check_access(u);
  if (status == CLI_OK && u->at != NULL)
    status = resolve_snapshot(u);
  if (status == CLI_OK)
    status = u->at != NULL ? check_snapshot(u) : choose_snapshot(u);
  return status == CLI_OK ? restore(u) : status;
}

int cli_undelete(int argc, char **argv) {
  g_autofree char *at = NULL, *into = NULL;
  gboolean json = FALSE;
  const GOptionEntry entries[] = {
      {"at", 0, 0, G_OPTION_ARG_FILENAME, &at, "restore from this snapshot or point in time",
       "WHEN"},
      {"into", 0, 0, G_OPTION_ARG_FILENAME, &into, "restore into this existing directory", "DIR"},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH...",
      .summary = "Restore deleted files or directories from a snapshot, with their original\n"
                 "attributes. Existing files are never overwritten; they are listed as skipped.",
      .description =
          "By default, a file is restored from the newest snapshot that contains it. A\n"
          "directory requires --at. Without it, the command lists the snapshots that\n"
          "contain the directory, each with the number of entries below it.\n"
          "\n"
          "WHEN is the name of a snapshot, or a time such as -1h or 2026-12-18T10:00:00Z.\n"
          "\n"
          "To recover an overwritten file, use --into, which restores the newest version\n"
          "that differs from the current one. To list all versions of a file, run\n"
          "'ls -l .quorumfs/at/*/PATH' at the top of the mount.\n"
          "\n"
          "Exit status:\n"
          "  0  all missing files were restored\n"
          "  1  some files could not be restored\n"
          "  2  usage error, or a directory without --at",
      .min = 1,
      .max = G_MAXINT,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  status = CLI_OK;
  g_autoptr(GHashTable) snapshots = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
  for (guint i = 0; arguments[i] != NULL && stopped_by == 0; i++) {
    g_autofree char *path = resolve_in_deleted_cwd(arguments[i]);
    g_auto(Undelete) u = {.path = path,
                          .at = g_strdup(at),
                          .snapshots = snapshots,
                          .into = into,
                          .json = json,
                          .skipped = json_array_new()};
    const int own = run(&u);
    status = MAX(status, own);
  }
  return status;
}
