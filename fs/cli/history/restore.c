/* restore.c - walks a source tree and restores the entries that the destination lacks. See
 * restore.h.
 *
 * One thread walks the tree and creates the directories, and a thread pool copies the other
 * files. A new directory gets its attributes after its last entry is complete, because creating
 * an entry changes the directory's times. Until then, the topmost new directory has a temporary
 * name (it is a draft; see copy_file.h), so the files inside it need no rename of their own.
 *
 * Only the directory that is being worked on is open. Its ancestors are opened again by path when
 * they are needed, and must then still be the same directories.
 */
#include "fs/cli/history/restore.h"
#include "fs/cli/history/compare.h"
#include "fs/cli/history/copy_file.h"
#include "fs/cli/history/history.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#define THREADS 4
#define WAITING_MAX 64

typedef struct {
  const QfsRestore *what;
  GThreadPool *pool;
  /* Maps the st_ino of each hard-linked file to its first restored name (`FirstLink`). Only the
   * walking thread uses this table. */
  GHashTable *linked;
  GMutex lock;
  GCond has_capacity;
  guint waiting; /* Number of files that the pool has not finished; protected by `lock`. */
  QfsRestoreCounts counts; /* Protected by `lock`. */
} Run;

/* A directory that is being restored. It is reference-counted with g_atomic_rc_box: the walking
 * thread holds one reference, and each unfinished entry holds another. */
typedef struct Directory Directory;
struct Directory {
  Run *run;
  Directory *parent; /* Parent directory; NULL for the top directory. */
  int from, to;      /* Both are -1 while the directory is closed. */
  /* The source is `source_path` below the borrowed descriptor `source_top`. */
  int source_top;
  char *source_path;
  char *path;
  ino_t ino; /* The inode number of the destination. */
  /* Temporary path of a new directory until it is renamed; NULL if the directory already
   * existed. */
  char *draft_path;
  gboolean inherits_nothing, is_private; /* See the fields of the same names in QfsFileCopy. */
  /* Set if the directory already existed with the same mtime as in the source. Adding entries
   * changes the mtime, so it is set back when the directory is complete. */
  gboolean has_old_time;
  gboolean exposes; /* Set if the destination must not receive files (see restore.h). */
  struct stat st;
};

/* The first restored name of a hard-linked file. The file's other names are linked to it. */
typedef struct {
  char *path, *draft_path; /* Final and temporary path of the directory that contains the name. */
  char *name;
} FirstLink;

typedef struct {
  Directory *dir;
  QfsFileCopy spec; /* The file to copy. The job owns spec.name and both descriptors. */
} Job;

static char *path_in(const Directory *dir, const char *name) {
  return dir->path[0] != '\0' ? g_strconcat(dir->path, "/", name, NULL) : g_strdup(name);
}

static void count(Run *run, const char *path, int error) {
  const QfsRestore *what = run->what;
  g_mutex_lock(&run->lock);
  if (error == 0) {
    run->counts.restored++;
    what->restored(run->counts.restored, what->data);
  } else if (error == EEXIST) {
    run->counts.n_skipped++;
    what->skipped(path, what->data);
  } else {
    run->counts.failed++;
    what->failed(path, error, what->data);
  }
  g_mutex_unlock(&run->lock);
}

static gboolean has_time_of(const struct stat *now, const struct stat *then) {
  return qfs_same_time(now->st_mtim, then->st_mtim);
}

/* ---- Restoring directories ---- */

static void directory_close(Directory *dir) {
  if (dir->from >= 0)
    cli_fd_close(g_steal_fd(&dir->from));
  if (dir->to >= 0)
    cli_fd_close(g_steal_fd(&dir->to));
}

/* Opens the destination again. On failure, returns -1 and sets errno. */
static int open_destination(const Directory *dir) {
  g_auto(CliFd) fd =
      cli_open_below(dir->run->what->to, dir->draft_path != NULL ? dir->draft_path : dir->path,
                     CLI_OPEN_DIRECTORY);
  struct stat now;
  if (fd < 0 || fstat(fd, &now) != 0)
    return -1;
  errno = EBUSY;
  return now.st_ino == dir->ino ? g_steal_fd(&fd) : -1;
}

/* Opens a directory unless it is open. Returns 0 or an errno value. */
static int directory_open(Directory *dir) {
  if (dir->to >= 0)
    return 0;
  dir->from = cli_open_below(dir->source_top, dir->source_path, CLI_OPEN_DIRECTORY);
  dir->to = dir->from >= 0 ? open_destination(dir) : -1;
  if (dir->to >= 0)
    return 0;
  directory_close(dir);
  return errno;
}

static int finish_new(Directory *dir) {
  int error = directory_open(dir);
  if (error == 0)
    error = qfs_copy_attributes(dir->from, &dir->st, dir->to, FALSE);
  if (dir->parent->draft_path != NULL)
    return error;
  g_autofree char *draft = g_path_get_basename(dir->draft_path),
                  *name = g_path_get_basename(dir->path);
  g_auto(CliFd) above = open_destination(dir->parent);
  const int failure = above < 0 ? errno : qfs_draft_publish(above, draft, name);
  return failure == EEXIST ? EBUSY : failure != 0 ? failure : error;
}

static void directory_unref(Directory *dir);

static void directory_end(gpointer data) {
  Directory *dir = data;
  struct stat now;
  if (dir->draft_path != NULL)
    count(dir->run, dir->path, finish_new(dir));
  else if (dir->has_old_time && directory_open(dir) == 0 && fstat(dir->to, &now) == 0 &&
           !has_time_of(&now, &dir->st))
    futimens(dir->to, (struct timespec[]){{.tv_nsec = UTIME_OMIT}, dir->st.st_mtim});
  directory_close(dir);
  g_free(dir->source_path);
  g_free(dir->path);
  g_free(dir->draft_path);
  g_clear_pointer(&dir->parent, directory_unref);
}

static void directory_unref(Directory *dir) {
  g_atomic_rc_box_release_full(dir, directory_end);
}

/* Ends the walking thread's use of a directory. Accepts NULL. */
static void leave(Directory *dir) {
  if (dir == NULL)
    return;
  directory_close(dir);
  directory_unref(dir);
}

static gboolean inherits_nothing(int dir) {
  struct stat st;
  return fstat(dir, &st) == 0 && (st.st_mode & S_ISGID) == 0 &&
         fgetxattr(dir, "system.posix_acl_default", NULL, 0) < 0;
}

/* Creates a Directory, which takes ownership of both descriptors and of `path`. */
static Directory *directory_new(Run *run, int from, int to, char *path) {
  Directory *dir = g_atomic_rc_box_new(Directory);
  *dir = (Directory){.run = run, .from = from, .to = to, .path = path};
  struct stat now;
  dir->ino = fstat(to, &now) == 0 ? now.st_ino : 0;
  dir->inherits_nothing = inherits_nothing(to);
  return dir;
}

/* Creates a directory in `parent` and returns its descriptor. The directory gets a temporary
 * name unless one of its ancestors already has a temporary name. On failure, returns -1 and sets
 * errno. */
static int make_draft(const Directory *parent, const char *name, char **out_draft_path) {
  g_autofree char *draft = parent->draft_path != NULL ? g_strdup(name) : qfs_draft_name();
  *out_draft_path = parent->draft_path != NULL ? g_build_filename(parent->draft_path, draft, NULL)
                                               : path_in(parent, draft);
  const int fd = mkdirat(parent->to, draft, 0700) == 0
                     ? cli_open_below(parent->to, draft, CLI_OPEN_DIRECTORY)
                     : -1;
  if (fd < 0 || parent->draft_path != NULL)
    return fd;
  /* Verify that the opened directory is empty. The owner of the parent could have replaced the
   * new directory with another one, to trick this process into changing the owner of that other
   * directory. */
  g_autofree char *link = g_strdup_printf("/proc/self/fd/%d", fd);
  g_autoptr(GDir) entries = g_dir_open(link, 0, NULL);
  if (entries != NULL && g_dir_read_name(entries) == NULL)
    return fd;
  close(fd);
  errno = EBUSY;
  return -1;
}

/* Opens the directory `node` in the source directory `parent`. On failure, returns -1 and sets errno. */
static int open_source(int parent, const QfsRestoreNode *node) {
  g_auto(CliFd) fd = cli_open_below(parent, node->name, CLI_OPEN_DIRECTORY);
  struct stat st;
  if (fd < 0 || fstat(fd, &st) != 0)
    return -1;
  errno = EBUSY;
  return node->ino == 0 || node->ino == st.st_ino ? g_steal_fd(&fd) : -1;
}

/* Opens the subdirectory `node` in the source and in the destination, creating it in the
 * destination if it is missing. On failure, counts and reports
 * the error and returns NULL. */
static Directory *enter(Directory *parent, const QfsFileCopy *spec, const QfsRestoreNode *node) {
  const char *source = node->source;
  const char *name = spec->name;
  const struct stat *st = &spec->st;
  g_autofree char *path = path_in(parent, name), *draft_path = NULL;
  if (cli_is_too_deep(path)) {
    count(parent->run, path, CLI_ETOODEEP);
    return NULL;
  }
  const int from = open_source(spec->from, node);
  int to = from >= 0 ? cli_open_below(parent->to, name, CLI_OPEN_DIRECTORY) : -1;
  if (from >= 0 && to < 0 && errno == ENOENT && parent->exposes)
    errno = QFS_EEXPOSED;
  else if (from >= 0 && to < 0 && errno == ENOENT)
    to = make_draft(parent, name, &draft_path);
  if (to < 0) {
    const int error = errno == ELOOP ? ENOTDIR : errno;
    /* In the destination, a file that is not a directory has this name. Count the directory as
     * skipped, and also as failed because the entries below it remain missing. */
    if (error == ENOTDIR)
      count(parent->run, path, EEXIST);
    count(parent->run, path, error);
    if (from >= 0)
      close(from);
    return NULL;
  }
  Directory *dir = directory_new(parent->run, from, to, g_steal_pointer(&path));
  struct stat now;
  dir->parent = g_atomic_rc_box_acquire(parent);
  dir->draft_path = g_steal_pointer(&draft_path);
  dir->source_top = source != NULL ? parent->run->what->trash : parent->source_top;
  dir->source_path = g_build_filename(source != NULL ? source : parent->source_path, name, NULL);
  dir->st = *st;
  dir->exposes = dir->draft_path == NULL && qfs_directory_exposes(from, to, parent->exposes);
  directory_close(parent);
  const gboolean is_known = fstat(to, &now) == 0;
  dir->has_old_time = is_known && now.st_ino != st->st_ino && has_time_of(&now, st);
  dir->is_private = is_known && dir->draft_path != NULL && now.st_uid == geteuid() &&
                    (now.st_mode & (S_IRWXG | S_IRWXO)) == 0;
  return dir;
}

/* ---- Restoring files other than directories ---- */

static void do_job(gpointer data, gpointer user_data) {
  Job *job = data;
  Run *run = user_data;
  g_autofree char *path = path_in(job->dir, job->spec.name);
  count(run, path, qfs_copy_file(&job->spec));
  directory_unref(job->dir);
  g_free((char *)job->spec.name);
  close(job->spec.from);
  close(job->spec.to);
  g_free(job);
  g_mutex_lock(&run->lock);
  if (--run->waiting == WAITING_MAX / 2)
    g_cond_signal(&run->has_capacity);
  g_mutex_unlock(&run->lock);
}

static void make_later(Directory *dir, const QfsFileCopy *spec) {
  Run *run = dir->run;
  g_mutex_lock(&run->lock);
  while (run->waiting >= WAITING_MAX)
    g_cond_wait(&run->has_capacity, &run->lock);
  run->waiting++;
  g_mutex_unlock(&run->lock);
  Job *job = g_new(Job, 1);
  *job = (Job){g_atomic_rc_box_acquire(dir), *spec};
  job->spec.name = g_strdup(spec->name);
  job->spec.from = fcntl(spec->from, F_DUPFD_CLOEXEC, 0);
  job->spec.to = fcntl(spec->to, F_DUPFD_CLOEXEC, 0);
  g_thread_pool_push(run->pool, job, NULL);
}

static void first_free(gpointer data) {
  FirstLink *first = data;
  g_free(first->path);
  g_free(first->draft_path);
  g_free(first->name);
  g_free(first);
}

static int link_to(const Run *run, const FirstLink *first, const QfsFileCopy *spec) {
  int dir =
      first->draft_path != NULL ? cli_open_below(run->what->to, first->draft_path, O_PATH) : -1;
  if (dir < 0)
    dir = cli_open_below(run->what->to, first->path, O_PATH);
  const int error = dir < 0 || linkat(dir, first->name, spec->to, spec->name, 0) != 0 ? errno : 0;
  if (dir >= 0)
    close(dir);
  return error;
}

/* Returns TRUE if the destination file exists with the same attributes as the source, either
 * because an earlier run restored it or because it was never changed. */
static gboolean is_there_unchanged(const QfsFileCopy *spec) {
  struct stat now;
  return fstatat(spec->to, spec->name, &now, AT_SYMLINK_NOFOLLOW) == 0 &&
         has_time_of(&now, &spec->st) && now.st_size == spec->st.st_size &&
         now.st_mode == spec->st.st_mode && now.st_uid == spec->st.st_uid &&
         now.st_gid == spec->st.st_gid;
}

static void make_linked(Directory *dir, const QfsFileCopy *spec, guint64 ino) {
  Run *run = dir->run;
  FirstLink *first = g_hash_table_lookup(run->linked, &ino);
  g_autofree char *path = path_in(dir, spec->name);
  const int error = first != NULL ? link_to(run, first, spec) : qfs_copy_file(spec);
  count(run, path, error);
  if (first != NULL || (!qfs_is_copied(error) && !(error == EEXIST && is_there_unchanged(spec))))
    return;
  first = g_new(FirstLink, 1);
  *first = (FirstLink){g_strdup(dir->path), g_strdup(dir->draft_path), g_strdup(spec->name)};
  g_hash_table_insert(run->linked, g_memdup2(&ino, sizeof ino), first);
}

/* ---- Walking the source tree ---- */

static void restore_all(Directory *dir);

/* Returns FALSE, and counts the file, if it had a deadline and must not return. */
static gboolean take_deadline(Directory *dir, QfsFileCopy *spec) {
  Run *run = dir->run;
  const QfsVersion source = {.parent = spec->from, .name = spec->name, .st = spec->st};
  spec->deadline_ms = run->what->named != NULL ? qfs_version_deadline(&source) : 0;
  if (spec->deadline_ms == 0)
    return TRUE;
  g_autofree char *path = path_in(dir, spec->name);
  if (strcmp(path, run->what->named) != 0) {
    g_mutex_lock(&run->lock);
    run->counts.expiring++;
    g_mutex_unlock(&run->lock);
    return FALSE;
  }
  const gboolean has_passed = qfs_deadline_has_passed(spec->deadline_ms, run->what->skew_ms);
  if (has_passed)
    count(run, path, ETIME);
  return !has_passed;
}

/* Restores the file `node` of `dir`. If that is a directory, returns it, and the caller restores its
 * entries. Unless `waits` is set, the thread pool may copy the file later. */
G_NO_INLINE static Directory *restore_one(Directory *dir, const QfsRestoreNode *node,
                                          gboolean waits) {
  const char *source = node->source, *name = node->name;
  const gboolean is_open = directory_open(dir) == 0;
  g_auto(CliFd) in_trash =
      is_open && source != NULL ? cli_open_below(dir->run->what->trash, source, O_PATH) : -1;
  const int from = source != NULL ? in_trash : dir->from;
  QfsFileCopy spec = {.from = from,
                      .to = dir->to,
                      .name = name,
                      .inherits_nothing = dir->inherits_nothing,
                      .is_in_draft = dir->draft_path != NULL,
                      .is_private = dir->is_private};
  if (from < 0 || fstatat(from, name, &spec.st, AT_SYMLINK_NOFOLLOW) != 0) {
    const int error = errno;
    g_autofree char *path = path_in(dir, name);
    count(dir->run, path, error);
  } else if (S_ISDIR(spec.st.st_mode)) {
    return enter(dir, &spec, node);
  } else if (!take_deadline(dir, &spec)) {
    return NULL;
  } else if (dir->exposes) {
    g_autofree char *path = path_in(dir, name);
    count(dir->run, path,
          fstatat(dir->to, name, &spec.st, AT_SYMLINK_NOFOLLOW) == 0 ? EEXIST : QFS_EEXPOSED);
  } else if (node->link != 0 || spec.st.st_nlink > 1) {
    make_linked(dir, &spec, node->link != 0 ? node->link : spec.st.st_ino);
  } else if (waits) {
    g_autofree char *path = path_in(dir, name);
    count(dir->run, path, qfs_copy_file(&spec));
  } else {
    make_later(dir, &spec);
  }
  return NULL;
}

/* Restores the entry `name` of `dir`. If `rest` lists further path components, only that path
 * below `name` is restored. `rest` may be NULL. */
static void restore_name(Directory *dir, const char *name, char **rest) {
  Directory *below = restore_one(dir, &(QfsRestoreNode){.name = name}, FALSE);
  if (below != NULL && rest != NULL && rest[0] != NULL)
    restore_name(below, rest[0], rest + 1);
  else if (below != NULL)
    restore_all(below);
  leave(below);
}

/* Returns 0 if the destination has the file `name`, and otherwise an errno value. */
static int find_in_destination(Directory *dir, const char *name) {
  struct stat st;
  const int error = directory_open(dir);
  return error != 0 ? error : fstatat(dir->to, name, &st, AT_SYMLINK_NOFOLLOW) != 0 ? errno : 0;
}

/* Restores the sidecars of `node` and then the file itself, unless that exists. */
G_NO_INLINE static void restore_with_sidecars(Directory *dir, const QfsRestoreNode *node) {
  Run *run = dir->run;
  const int found = find_in_destination(dir, node->name);
  int error = found == 0 ? EEXIST : found == ENOENT ? 0 : found;
  for (guint i = 0; i < node->sidecars->len; i++) {
    const QfsRestoreNode *sidecar = node->sidecars->pdata[i];
    if (error == 0) {
      leave(restore_one(dir, sidecar, TRUE));
      error = find_in_destination(dir, sidecar->name) == 0 ? 0 : QFS_ESIDECAR;
    } else if (error == EEXIST) {
      g_mutex_lock(&run->lock);
      run->counts.n_skipped++;
      run->what->withheld(sidecar, run->what->data);
      g_mutex_unlock(&run->lock);
    }
  }
  g_autofree char *path = path_in(dir, node->name);
  if (error == 0)
    leave(restore_one(dir, node, TRUE));
  else
    count(run, path, error);
}

static void restore_nodes(Directory *dir, const GPtrArray *nodes) {
  const QfsRestore *what = dir->run->what;
  for (guint i = 0; i < nodes->len && !*what->stop; i++) {
    const QfsRestoreNode *node = nodes->pdata[i];
    if (node->sidecars != NULL) {
      restore_with_sidecars(dir, node);
      continue;
    }
    Directory *below = restore_one(dir, node, FALSE);
    if (below != NULL)
      restore_nodes(below, node->children);
    leave(below);
  }
}

static void restore_all(Directory *dir) {
  g_autoptr(GPtrArray) names = cli_list_names(dir->from);
  if (names == NULL)
    count(dir->run, dir->path, errno);
  for (guint i = 0; names != NULL && i < names->len && !*dir->run->what->stop; i++)
    restore_name(dir, names->pdata[i], NULL);
}

QfsRestoreCounts qfs_restore(const QfsRestore *what) {
  Run run = {.what = what,
             .linked = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, first_free)};
  umask(0);
  g_mutex_init(&run.lock);
  g_cond_init(&run.has_capacity);
  run.pool = g_thread_pool_new(do_job, &run, THREADS, FALSE, NULL);
  Directory *top = directory_new(&run, dup(what->from), dup(what->to), g_strdup(""));
  top->source_top = what->from;
  top->source_path = g_strdup("");
  g_auto(GStrv) way = g_strsplit(what->path, "/", -1);
  if (what->nodes != NULL)
    restore_nodes(top, what->nodes);
  else if (way[0] != NULL)
    restore_name(top, way[0], way + 1);
  else
    restore_all(top);
  leave(top);
  g_thread_pool_free(run.pool, FALSE, TRUE);
  g_hash_table_unref(run.linked);
  g_cond_clear(&run.has_capacity);
  g_mutex_clear(&run.lock);
  return run.counts;
}
