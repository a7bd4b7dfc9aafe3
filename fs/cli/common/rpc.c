/* rpc.c - writes the requests of .quorumfs/rpc, and reports their failures. See rpc.h. */
#include "fs/cli/common/rpc.h"

#include "fs/cli/common/cli.h"
#include "storage/record/record.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

/* Enough for a conflict of every step of a transaction. */
#define ANSWER_BYTES 2048

/* ---- Keys ---- */

CliAnchor cli_rpc_anchor_above(const char *key, guint64 ino) {
  CliAnchor anchor = {.ino = ino};
  for (const char *at = key; *at != '\0'; at++)
    anchor.depth += *at == '/';
  return anchor;
}

CliAnchor cli_rpc_anchor(const CliPath *found) {
  g_autofree char *first = cli_rpc_first_name(found);
  return cli_rpc_anchor_above(first, found->dir_ino);
}

char *cli_rpc_first_name(const CliPath *found) {
  return g_strndup(found->key, (gsize)(found->rest - found->key) + strcspn(found->rest, "/"));
}

int cli_rpc_make_parents(CliPath *found) {
  for (const char *slash; (slash = strchr(found->rest, '/')) != NULL; found->rest = slash + 1) {
    g_autofree char *name = g_strndup(found->rest, (gsize)(slash - found->rest));
    if (mkdirat(found->dir, name, 0777) != 0 && errno != EEXIST)
      return errno;
    g_auto(CliFd) above = found->dir;
    struct stat st;
    found->dir = cli_open_below(above, name, O_PATH | O_DIRECTORY);
    if (found->dir < 0 || fstat(found->dir, &st) != 0)
      return errno;
    found->dir_ino = st.st_ino;
  }
  return 0;
}

gboolean cli_rpc_is_too_long(const char *key) {
  g_auto(GStrv) names = g_strsplit(key, "/", -1);
  for (char **name = names; *name != NULL; name++)
    if (strlen(*name) > QFS_NAME_MAX)
      return TRUE;
  return strlen(key) > QFS_PATH_MAX;
}

/* ---- Requests ---- */

void cli_rpc_append_line(GString *out, const CliAction *action, CliAnchor anchor, const char *key,
                         gboolean only_checks) {
  g_string_append_printf(out, "in %u %" G_GUINT64_FORMAT " %s", anchor.depth, anchor.ino,
                         only_checks ? "check " : "");
  if (action->has_mode)
    g_string_append_printf(out, "%smode %o ", action->is_mode_listed ? "listed-" : "",
                           action->mode);
  if (action->ttl_ms != 0)
    g_string_append_printf(out, "ttl %" G_GUINT64_FORMAT "ms ", action->ttl_ms);
  else if (action->deadline_ms != 0)
    g_string_append_printf(out, "until %" G_GUINT64_FORMAT " ", action->deadline_ms);
  const gboolean changes = action->verb != CLI_VERB_REQUIRE;
  g_string_append(out, !changes ? "require" : action->verb == CLI_VERB_PUT ? "put" : "delete");
  if (action->has_condition)
    g_string_append_printf(out, "%s %" G_GUINT64_FORMAT, changes ? "-if" : "",
                           action->if_timestamp);
  if (changes && action->has_timestamp)
    g_string_append_printf(out, " %" G_GUINT64_FORMAT, action->timestamp);
  else if (changes)
    g_string_append(out, " -");
  if (action->verb == CLI_VERB_PUT) {
    const mode_t mask = umask(0);
    umask(mask);
    g_string_append_printf(out, " %o", mask);
  }
  g_autofree char *escaped = g_uri_escape_bytes((const guint8 *)key, strlen(key), "/");
  g_string_append_printf(out, " %s\n", escaped);
}

int cli_rpc_open(const CliStore *store, const char *path) {
  const int fd = cli_open_control(store, "rpc", O_RDWR), error = errno;
  if (fd < 0)
    cli_rpc_failed(path, error,
                   error == EBUSY
                       ? "too many put or delete requests are in progress; try again later"
                       : cli_explain_refused_open(store, error));
  return fd;
}

char *cli_rpc_execute(int fd) {
  char answer[ANSWER_BYTES];
  const ssize_t got = TEMP_FAILURE_RETRY(pread(fd, answer, sizeof answer, 0));
  return got >= 0 ? g_strchomp(g_strndup(answer, (gsize)got)) : NULL;
}

/* ---- Errors ---- */

int cli_rpc_failed(const char *path, int error, const char *explanation) {
  if (explanation == NULL || *explanation == '\0')
    cli_fail(cli_code(error), "%s: %s", path, g_strerror(error));
  else
    cli_fail(cli_code(error), "%s: %s (%s)", path, g_strerror(error), explanation);
  return CLI_FAILED;
}

int cli_rpc_failed_in_store(const CliStore *store, const char *path, int error) {
  return cli_rpc_failed(path, error,
                        error == ETIMEDOUT ? "the key was not changed" : cli_explain(store, error));
}

int cli_rpc_commit_failed(const char *path, int error, const char *explanation) {
  const gboolean has_ended = error == ENOTCONN || error == ECONNABORTED;
  cli_rpc_failed(path, error,
                 has_ended ? "the daemon has ended; the outcome is unknown" : explanation);
  return has_ended || error == ETIMEDOUT ? CLI_UNKNOWN : CLI_FAILED;
}

int cli_rpc_refused(const CliStore *store, const char *path, int error) {
  if (error != EPERM)
    return cli_rpc_failed_in_store(store, path, error);
  return cli_rpc_failed(
      path, error,
      "only root and the user who mounted the store may use timestamps this close to the maximum");
}

int cli_rpc_misunderstood(const char *path) {
  cli_error(
      "%s: unexpected reply from the daemon, which may be running a different version of quorumfs",
      path);
  return CLI_UNKNOWN;
}
