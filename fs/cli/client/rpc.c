/* rpc.c - sends the requests of .quorumfs/rpc, and reports their failures. See rpc.h. */
#include "fs/cli/client/rpc.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/common/error.h"
#include "storage/record/record.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

/* Most replies fit in the first read. It is small, because the kernel pins every page of the buffer. */
#define FIRST_READ 8192

/* ---- Keys ---- */

QfsAnchor cli_anchor_above(const char *key, guint64 ino) {
  QfsAnchor anchor = {.ino = ino};
  for (const char *at = key; *at != '\0'; at++)
    anchor.depth += *at == '/';
  return anchor;
}

QfsAnchor cli_path_anchor(const CliPath *found) {
  g_autofree char *first = cli_path_first_name(found);
  return cli_anchor_above(first, found->dir_ino);
}

char *cli_path_first_name(const CliPath *found) {
  return g_strndup(found->key, (gsize)(found->rest - found->key) + strcspn(found->rest, "/"));
}

int cli_path_make_parents(CliPath *found) {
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

gboolean cli_key_is_too_long(const char *key) {
  g_auto(GStrv) names = g_strsplit(key, "/", -1);
  for (char **name = names; *name != NULL; name++)
    if (strlen(*name) > QFS_NAME_MAX)
      return TRUE;
  return strlen(key) > QFS_PATH_MAX;
}

/* ---- Requests ---- */

/* Only a daemon whose protocol is text fails a system call on `rpc` with one of these. */
static int failure(void) {
  return errno == EINVAL || errno == ENOTTY ? EPROTO : errno;
}

int cli_rpc_open(const CliStore *store, gboolean writes, CliRpc *out) {
  if (store != NULL && store->rpc >= 0)
    *out = (CliRpc){.fd = store->rpc, .writes = TRUE, .is_kept = TRUE};
  else
    *out = (CliRpc){.fd = cli_open_control(store, "rpc", writes ? O_RDWR : O_RDONLY),
                    .writes = writes};
  return out->fd >= 0 ? 0 : failure();
}

void cli_rpc_keep(CliStore *store) {
  store->rpc = cli_open_control(store, "rpc", O_RDWR);
}

void cli_rpc_close(CliRpc *rpc) {
  if (rpc->fd >= 0 && !rpc->is_kept)
    cli_fd_close(g_steal_fd(&rpc->fd));
}

/* Returns the number of bytes sent, or -1. */
static gssize send_piece(const CliRpc *rpc, const guint8 *bytes, gsize len) {
  if (rpc->writes)
    return pwrite(rpc->fd, bytes, len, 0);
  QfsRpcPiece piece = {.len = (guint32)MIN(len, sizeof piece.bytes)};
  memcpy(piece.bytes, bytes, piece.len);
  return ioctl(rpc->fd, QFS_IOCTL_RPC_SEND, &piece) == 0 ? (gssize)piece.len : -1;
}

static int receive(int fd, QfsRpcMessage **out) {
  g_autofree guint8 *buffer = NULL;
  gsize len = 0;
  for (gsize size = FIRST_READ; len < size;) {
    buffer = g_realloc(buffer, size);
    const gssize got = TEMP_FAILURE_RETRY(pread(fd, buffer + len, size - len, (off_t)len));
    if (got < 0)
      return failure();
    len += (gsize)got;
    if (got == 0 || len < sizeof(QfsRpcMessageHead))
      return EPROTO;
    size = ((const QfsRpcMessageHead *)buffer)->length;
  }
  g_autoptr(GBytes) bytes = g_bytes_new_take(g_steal_pointer(&buffer), len);
  *out = qfs_rpc_message_decode(bytes);
  return *out != NULL ? (int)(*out)->error : EPROTO;
}

int cli_rpc_call(CliRpc *rpc, const QfsRpcMessage *request, QfsRpcMessage **out_reply) {
  g_autoptr(GBytes) encoded = qfs_rpc_message_encode(request);
  gsize len;
  const guint8 *bytes = g_bytes_get_data(encoded, &len);
  rpc->was_sent = FALSE;
  for (gsize at = 0; at < len;) {
    const gssize sent = TEMP_FAILURE_RETRY(send_piece(rpc, bytes + at, len - at));
    if (sent <= 0)
      return sent < 0 ? failure() : EPROTO;
    at += (gsize)sent;
  }
  rpc->was_sent = TRUE;
  return receive(rpc->fd, out_reply);
}

int cli_rpc_ask(const CliStore *store, gboolean writes, const QfsRpcMessage *request,
                QfsRpcMessage **out_reply) {
  g_auto(CliRpc) rpc;
  const int error = cli_rpc_open(store, writes, &rpc);
  return error != 0 ? error : cli_rpc_call(&rpc, request, out_reply);
}

/* ---- Errors ---- */

int cli_fail_errno(const char *path, int error, const char *explanation) {
  if (error == EPROTO)
    cli_fail(CLI_CODE_UNSUPPORTED, "%s: " CLI_OTHER_PROTOCOL, path);
  else if (explanation == NULL || *explanation == '\0')
    cli_refuse(cli_code(error), cli_reason(error), "%s: %s", path, g_strerror(error));
  else
    cli_refuse(cli_code(error), cli_reason(error), "%s: %s (%s)", path, g_strerror(error),
               explanation);
  return CLI_FAILED;
}

int cli_rpc_failed_in_store(const CliStore *store, const char *path, int error) {
  return cli_fail_errno(path, error,
                        error == ETIMEDOUT ? "the key was not changed" : cli_explain(store, error));
}
