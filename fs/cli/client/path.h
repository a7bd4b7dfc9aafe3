/* path.h - resolves the paths that commands are given, and finds their stores.
 *
 * A command may run as root in a tree that another user has prepared, so it follows these rules:
 *
 * - A path is resolved once, one name at a time and on descriptors. It means what it means to
 *   ls(1), except that it need not exist: the names after its last existing directory are kept.
 * - A command that changes something follows a symbolic link only if root, the caller or the owner
 *   of the link's target owns it. Another user's dangling link is therefore never followed. Nor is
 *   a third user's final link in a shared sticky directory.
 * - After another user's link, no command follows a link in /proc, such as /proc/PID/cwd.
 * - A store is identified by the mount ID of a descriptor and the kernel's mount table. No name
 *   inside a file system is evidence of a mount point.
 * - All later access starts from the descriptor of the mount point, and neither follows links nor
 *   crosses mounts.
 * - The daemon knows nothing of the mounts inside a store. A command that sends it a key must have
 *   resolved that key, or must ask cli_store_cover.
 *
 * Threading: call these functions from the main thread only. They block on the file systems along the path.
 */
#pragma once

#include "fs/cli/client/descriptor.h"

#include "fs/cli/client/failure.h"
#include "fs/cli/client/store.h"

#include <sys/stat.h>

typedef enum {
  CLI_PATH_FOLLOW = 1 << 0,  /* Follow a final symbolic link. A trailing slash always does. */
  CLI_PATH_CHANGES = 1 << 1, /* The command changes something, so it trusts only some links. */
  /* Another user's link has led to this path, so links in /proc are refused. */
  CLI_PATH_REDIRECTED = 1 << 2,
  /* The walk ends at a link inside a store, which the daemon is to follow. `absolute` and `key` then
   * continue with the remaining names as they are, and the other members describe the link. */
  CLI_PATH_KEEP_STORE_LINKS = 1 << 3,
} CliPathFlags;

/* A resolved path. */
typedef struct {
  char *absolute; /* The path without symbolic links, "." or "..". */
  /* 0 if the file exists. Otherwise ENOENT, ENOTDIR, or the errno value of a failed lookup. */
  int error;
  guint links;         /* The number of symbolic links that were followed. */
  GPtrArray *followed; /* The absolute paths of those links, except for the ones in /proc. */
  gboolean dangles;    /* Set if the path leads through a link whose target does not exist. */
  int file;            /* An O_PATH descriptor of the file, or -1. */
  struct statx st;     /* The cached type, owner and inode number of the file, if it exists. */
  /* An O_PATH descriptor of the last directory in which a name was looked up, or -1, and its inode
   * number. Unless the file is a directory, `rest` leads from there to the file. */
  int dir;
  guint64 dir_ino;
  const char *rest;
  /* cli_path_find sets the following members. `key` is the path relative to the mount point. */
  CliStore *store;
  const char *key;
} CliPath;

/* Resolves `path`, which may be anywhere. Fails only if it has no meaning: for a loop of links, a
 * link that must not be followed, or ".." after a name that is not a directory. */
CliPath *cli_path_resolve(const char *path, CliPathFlags flags, GError **error);
/* Like cli_path_resolve, but also opens the store that contains the path. Fails if there is none, or if
 * its daemon is suspended, has died or denies access. */
CliPath *cli_path_find(const char *path, CliPathFlags flags, GError **error);
/* Opens the store of `resolved`, which is the result of cli_path_resolve for `path`. Fails as cli_path_find
 * does. */
gboolean cli_path_open_store(CliPath *resolved, const char *path, GError **error);
/* Like cli_path_find for a path that must lead into `store`, which is not opened again. The result has a
 * `key`, but no `store`. It may lie in a read-only bind mount. */
CliPath *cli_path_find_in(const CliStore *store, const char *path, CliPathFlags flags,
                          GError **error);
/* Returns TRUE if `path` still leads to the directory `found` without any symbolic link. That is much faster
 * than resolving it again. */
gboolean cli_path_is_current(const CliPath *found, const char *path);
/* Like cli_path_is_current, but follows `path` only up to the mount point, and so does not ask the daemon. */
gboolean cli_path_has_same_store(const CliPath *found, const char *path);
void cli_path_free(CliPath *path); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliPath, cli_path_free)
