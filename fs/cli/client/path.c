/* path.c - walks a path on descriptors. See path.h. */
#include "fs/cli/client/path.h"

#include "fs/cli/client/link_trust.h"
#include "fs/cli/client/probe.h"
#include "storage/os/process.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#define LINKS_MAX 40 /* Maximum number of symbolic links in one path, as in the kernel. */

typedef struct {
  const char *given;
  CliPathFlags flags;
  CliPath *at;            /* The file that the walk has reached. */
  GString *text;          /* Its absolute path, or "" for the root directory. */
  gsize dir_len;          /* The length of the path of at->dir. */
  gboolean has_kept_link; /* See CLI_PATH_KEEP_STORE_LINKS. */
  GError **error;
} Walk;

static gboolean fail(const Walk *walk, int error) {
  return cli_set_errno(walk->error, walk->given, error, NULL);
}

/* Makes `fd`, which is -1 if errno has an error, the file that the walk has reached. Only cached
 * attributes are read, so that the mount point of a hung daemon can still be resolved. */
static void reach(Walk *walk, int fd) {
  CliPath *at = walk->at;
  const guint wanted = STATX_TYPE | STATX_UID | STATX_INO;
  at->error =
      fd < 0 || statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, wanted, &at->st) != 0 ? errno : 0;
  cli_fd_replace(&at->file, fd);
}

/* Continues at `fd`, whose path only the kernel knows. `known` is used if that path is too long. */
static gboolean jump(Walk *walk, int fd, const char *known) {
  if (fd < 0)
    return fail(walk, errno);
  reach(walk, fd);
  g_autofree char *link = g_strdup_printf("/proc/self/fd/%d", fd),
                  *text = g_file_read_link(link, NULL);
  if (text == NULL && known == NULL)
    return fail(walk, ENAMETOOLONG);
  g_string_assign(walk->text, text != NULL ? text : known);
  if (strcmp(walk->text->str, "/") == 0)
    g_string_truncate(walk->text, 0);
  walk->dir_len = 0;
  return TRUE;
}

static void require_directory(CliPath *at) {
  if (at->error == 0 && !S_ISDIR(at->st.stx_mode))
    at->error = ENOTDIR;
}

/* O_DIRECTORY triggers an automount, as passing through the directory would. */
static int look_up(int dir, const char *name, gboolean is_last) {
  const int flags = O_PATH | O_NOFOLLOW | O_CLOEXEC;
  const int fd = is_last ? -1 : openat(dir, name, flags | O_DIRECTORY);
  return is_last || (fd < 0 && errno == ENOTDIR) ? openat(dir, name, flags) : fd;
}

static gboolean take_name(Walk *walk, const char *name, gboolean is_last) {
  CliPath *at = walk->at;
  if (walk->has_kept_link) {
    g_string_append_printf(walk->text, "/%s", name);
    return TRUE;
  }
  require_directory(at);
  if (*name == '\0' || strcmp(name, ".") == 0)
    return TRUE;
  if (at->error == 0) {
    cli_fd_replace(&at->dir, g_steal_fd(&at->file));
    at->dir_ino = at->st.stx_ino;
    walk->dir_len = walk->text->len;
    reach(walk, look_up(at->dir, name, is_last));
  }
  if (strcmp(name, "..") != 0) {
    g_string_append_printf(walk->text, "/%s", name);
    return TRUE;
  }
  const char *slash = strrchr(walk->text->str, '/');
  walk->dir_len = slash != NULL ? (gsize)(slash - walk->text->str) : 0;
  g_string_truncate(walk->text, walk->dir_len);
  return at->error == 0 || fail(walk, at->error);
}

static gboolean walk_names(Walk *walk, const char *path, gboolean follows, gboolean ends_walk);

/* How far a link is trusted. A command that only reads follows all of them, except into /proc. */
typedef enum {
  LINK_TRUSTED,
  LINK_TO_OWN_TARGET, /* It is followed if its owner owns the target. */
  LINK_PLANTED,       /* It stands for a third user's file in a shared sticky directory. */
  LINK_OF_UNKNOWN_USER,
} LinkTrust;

/* Judges the link that the walk has reached. */
static LinkTrust trust_of(const Walk *walk, gboolean is_last) {
  const CliPath *at = walk->at;
  const uid_t owner = at->st.stx_uid;
  struct stat dir;
  if (cli_is_root_or_caller(owner))
    return LINK_TRUSTED;
  const gboolean is_shared = fstat(at->dir, &dir) != 0 || (dir.st_mode & (S_IWGRP | S_IWOTH)) != 0;
  if (qfs_uid_is_unmapped(owner)) {
    /* The links of the system, such as one for /home, must keep working in a container. */
    g_autoptr(QfsMount) mount = qfs_mounts_find_of(at->file);
    return is_shared || qfs_mount_is_ours(mount) ? LINK_OF_UNKNOWN_USER : LINK_TRUSTED;
  }
  return is_last && is_shared && (dir.st_mode & S_ISVTX) != 0 && dir.st_uid != owner
             ? LINK_PLANTED
             : LINK_TO_OWN_TARGET;
}

/* Checks a link of user `owner` when the walk has reached its target. */
static gboolean check_link(const Walk *walk, const char *link, uid_t owner, LinkTrust trust) {
  static const char *const reasons[] = {[LINK_TO_OWN_TARGET] = "who does not own its target",
                                        [LINK_PLANTED] = "who does not own its sticky directory",
                                        [LINK_OF_UNKNOWN_USER] =
                                            "who is unknown in this user namespace"};
  const CliPath *target = walk->at;
  if (trust == LINK_TRUSTED || (walk->flags & CLI_PATH_CHANGES) == 0 ||
      (trust == LINK_TO_OWN_TARGET && cli_owns_target(owner, target)))
    return TRUE;
  return cli_set_failure(
      walk->error, CLI_CODE_DENIED, CLI_REASON_UNTRUSTED_LINK,
      "%s: %s (the symbolic link %s belongs to user %u, %s; if you trust the link, specify the "
      "target's path instead)",
      walk->given, g_strerror(EACCES), link, (guint)owner, reasons[trust]);
}

/* Follows a link such as /proc/PID/root, whose text does not describe where it leads. A file is then
 * looked up by its path, because the commands need its directory.
 *
 * Such a link may lead into another user's mount namespace, where a directory that she owns says
 * nothing about what is mounted below it, or to a file that the caller has open. The refusal covers
 * the whole rest of the path, because her link may end at /proc/PID, which she owns. */
static gboolean follow_in_kernel(Walk *walk, const char *name) {
  const CliPath *at = walk->at;
  if ((walk->flags & CLI_PATH_REDIRECTED) != 0) {
    return cli_set_failure(
        walk->error, CLI_CODE_DENIED, CLI_REASON_UNTRUSTED_LINK,
        "%s: %s (another user's symbolic link leads through %s, a link in /proc; if you trust "
        "the link, specify the target's path instead)",
        walk->given, g_strerror(EACCES), walk->text->str);
  }
  if (!jump(walk, openat(at->dir, name, O_PATH | O_CLOEXEC), NULL))
    return FALSE;
  g_autofree char *path = g_strdup(walk->text->str);
  return at->error != 0 || S_ISDIR(at->st.stx_mode) || *path != '/' ||
         walk_names(walk, path, FALSE, TRUE);
}

/* Replaces the symbolic link `name`, which the walk has reached, with its target. */
static gboolean follow(Walk *walk, const char *name, gboolean is_last) {
  CliPath *at = walk->at;
  const uid_t owner = at->st.stx_uid;
  g_autofree char *link = g_strdup(walk->text->str), *target = g_malloc0(PATH_MAX + 1);
  struct statfs fs;
  if (++at->links > LINKS_MAX)
    return fail(walk, ELOOP);
  const LinkTrust trust = trust_of(walk, is_last);
  if (fstatfs(at->file, &fs) == 0 && fs.f_type == PROC_SUPER_MAGIC)
    return follow_in_kernel(walk, name) && check_link(walk, link, owner, trust);
  /* The kernel may forbid following a final link; see protected_symlinks in proc(5). */
  g_auto(CliFd) followed = is_last ? openat(at->dir, name, O_PATH | O_CLOEXEC) : -1;
  if ((is_last && followed < 0 && (errno == EACCES || errno == ELOOP)) ||
      readlinkat(at->file, "", target, PATH_MAX) < 0)
    return fail(walk, errno);
  if (trust != LINK_TRUSTED)
    walk->flags |= CLI_PATH_REDIRECTED;
  g_ptr_array_add(at->followed, g_strdup(link));
  g_string_truncate(walk->text, walk->dir_len);
  reach(walk, fcntl(at->dir, F_DUPFD_CLOEXEC, 0));
  if (!walk_names(walk, target, TRUE, is_last))
    return FALSE;
  at->dangles |= at->error == ENOENT;
  return check_link(walk, link, owner, trust);
}

/* Returns TRUE if the link that the walk has reached is left to the daemon. */
static gboolean keep_link(Walk *walk) {
  if ((walk->flags & CLI_PATH_KEEP_STORE_LINKS) != 0 && !walk->has_kept_link) {
    g_autoptr(QfsMount) mount = qfs_mounts_find_of(walk->at->file);
    walk->has_kept_link = qfs_mount_is_ours(mount);
  }
  return walk->has_kept_link;
}

/* `follows` applies to a link at the end of `path`. `ends_walk` is set if no names follow it. */
static gboolean walk_names(Walk *walk, const char *path, gboolean follows, gboolean ends_walk) {
  const CliPath *at = walk->at;
  if (*path == '/' && !jump(walk, open("/", O_PATH | O_CLOEXEC), "/"))
    return FALSE;
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  for (char **name = names; *name != NULL; name++) {
    const gboolean is_last = ends_walk && name[1] == NULL;
    if (!take_name(walk, *name, is_last))
      return FALSE;
    if (at->error == 0 && S_ISLNK(at->st.stx_mode) && (follows || name[1] != NULL) &&
        !keep_link(walk) && !follow(walk, *name, is_last))
      return FALSE;
  }
  return TRUE;
}

/* Unlike ".", the link in /proc can be opened without asking the file system for permission. */
static gboolean start_in_working_directory(Walk *walk) {
  g_autofree char *known = getcwd(NULL, 0);
  const int fd = open("/proc/self/cwd", O_PATH | O_CLOEXEC);
  return jump(walk, fd >= 0 ? fd : open(".", O_PATH | O_CLOEXEC), known);
}

CliPath *cli_path_resolve(const char *path, CliPathFlags flags, GError **error) {
  g_autoptr(CliPath) at = g_new(CliPath, 1);
  *at = (CliPath){.file = -1, .dir = -1, .followed = g_ptr_array_new_with_free_func(g_free)};
  g_autoptr(GString) text = g_string_new(NULL);
  Walk walk = {.given = path, .flags = flags, .at = at, .text = text, .error = error};
  if ((*path != '/' && !start_in_working_directory(&walk)) ||
      !walk_names(&walk, path, (flags & CLI_PATH_FOLLOW) != 0, TRUE))
    return NULL;
  at->absolute = g_strdup(text->len > 0 ? text->str : "/");
  at->rest = at->absolute + walk.dir_len + (walk.dir_len < text->len);
  return g_steal_pointer(&at);
}

void cli_path_free(CliPath *path) {
  if (path == NULL)
    return;
  cli_fd_replace(&path->file, -1);
  cli_fd_replace(&path->dir, -1);
  cli_store_free(path->store);
  g_ptr_array_unref(path->followed);
  g_free(path->absolute);
  g_free(path);
}
