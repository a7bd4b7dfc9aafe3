/* rpc.c - sends a request through .quorumfs/rpc, and checks its reply. See rpc.h. */
#include "fs/cli/client/rpc.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/client/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Most replies fit in the first read. It is small, because the kernel pins every page of the buffer. */
#define FIRST_READ 8192

struct CliRpc {
  const CliStore *store;
  CliRpcFlags flags;
  int fd;
  gboolean is_kept; /* The descriptor belongs to the store. */
};

/* ---- Errors ---- */

/* `request` is NULL while the handle is being opened, or if the daemon has refused its verb. */
static CliActivity activity_of(const CliRpc *rpc, const QfsRpcMessage *request, gboolean was_sent) {
  if ((rpc->flags & CLI_RPC_RECORDS) != 0)
    return CLI_WHILE_COPYING;
  if ((rpc->flags & CLI_RPC_ADMINISTERS) != 0)
    return CLI_WHILE_ADMINISTERING;
  if ((rpc->flags & CLI_RPC_DESCRIBES) != 0)
    return CLI_WHILE_DESCRIBING;
  if (request == NULL)
    return CLI_WHILE_OPENING;
  if (request->verb == QFS_VERB_SCAN)
    return request->scan.snapshot != 0 ? CLI_WHILE_SCANNING_PAST : CLI_WHILE_SCANNING;
  return request->verb == QFS_VERB_CHANGE && was_sent && !request->change.is_dry_run
             ? CLI_WHILE_CHANGING
             : CLI_WHILE_PREPARING;
}

/* `reply` is NULL unless the daemon has answered with the errno value `number`. */
static void fail(const CliRpc *rpc, CliActivity activity, int number, const QfsRpcMessage *reply,
                 GError **error) {
  const gboolean has_sentence = reply != NULL && *reply->sentence != '\0';
  GError *made = NULL;
  cli_set_errno(&made, NULL, number,
                has_sentence ? reply->sentence : cli_explain(rpc->store, activity, number));
  const gboolean has_no_answer =
      number == ETIMEDOUT || number == ENOTCONN || number == ECONNABORTED;
  CliFailure *failure = cli_failure_of(made);
  failure->is_from_daemon = has_sentence;
  failure->is_uncertain = activity == CLI_WHILE_CHANGING && has_no_answer;
  failure->step = reply != NULL ? reply->step : 0;
  g_propagate_error(error, made);
}

/* ---- Handles ---- */

/* Another user gets `public-rpc`, which everybody may read. */
static gboolean is_public(int fd) {
  struct stat st;
  return fstat(fd, &st) == 0 && (st.st_mode & S_IROTH) != 0;
}

CliRpc *cli_rpc_open(const CliStore *store, CliRpcFlags flags, GError **error) {
  g_autoptr(CliRpc) rpc = g_new(CliRpc, 1);
  *rpc = (CliRpc){.store = store, .flags = flags, .is_kept = store != NULL && store->rpc >= 0};
  if (rpc->is_kept) {
    rpc->fd = store->rpc;
    rpc->flags |= CLI_RPC_WRITES;
  } else {
    rpc->fd = cli_open_control(store, "rpc", (flags & CLI_RPC_WRITES) != 0 ? O_RDWR : O_RDONLY);
  }
  int number = rpc->fd < 0 ? errno : 0;
  if (number == 0 && (flags & CLI_RPC_RECORDS) != 0 && is_public(rpc->fd))
    number = EACCES;
  if (number == 0)
    return g_steal_pointer(&rpc);
  fail(rpc, activity_of(rpc, NULL, FALSE), number, NULL, error);
  return NULL;
}

void cli_rpc_keep(CliStore *store) {
  store->rpc = cli_open_control(store, "rpc", O_RDWR);
}

void cli_rpc_close(CliRpc *rpc) {
  if (rpc != NULL && rpc->fd >= 0 && !rpc->is_kept)
    cli_fd_close(rpc->fd);
  g_free(rpc);
}

/* ---- Calls ---- */

/* Returns the number of bytes sent, or -1. */
static gssize send_piece(const CliRpc *rpc, const guint8 *bytes, gsize len) {
  if ((rpc->flags & CLI_RPC_WRITES) != 0)
    return pwrite(rpc->fd, bytes, len, 0);
  QfsRpcPiece piece = {.len = (guint32)MIN(len, sizeof piece.bytes)};
  memcpy(piece.bytes, bytes, piece.len);
  return ioctl(rpc->fd, QFS_IOCTL_RPC_SEND, &piece) == 0 ? (gssize)piece.len : -1;
}

/* Returns 0 or an errno value. */
static int send_request(const CliRpc *rpc, const QfsRpcMessage *request) {
  g_autoptr(GBytes) encoded = qfs_rpc_message_encode(request);
  gsize len;
  const guint8 *bytes = g_bytes_get_data(encoded, &len);
  for (gsize at = 0; at < len;) {
    const gssize sent = TEMP_FAILURE_RETRY(send_piece(rpc, bytes + at, len - at));
    if (sent <= 0)
      return sent < 0 ? errno : EPROTO;
    at += (gsize)sent;
  }
  return 0;
}

/* Returns 0 or an errno value. Sets *out if the daemon has replied, also with an error. */
static int receive_reply(int fd, QfsRpcMessage **out) {
  g_autofree guint8 *buffer = NULL;
  gsize len = 0;
  for (gsize size = FIRST_READ; len < size;) {
    buffer = g_realloc(buffer, size);
    const gssize got = TEMP_FAILURE_RETRY(pread(fd, buffer + len, size - len, (off_t)len));
    if (got < 0)
      return errno;
    len += (gsize)got;
    if (got == 0 || len < sizeof(QfsRpcMessageHead))
      return EPROTO;
    size = ((const QfsRpcMessageHead *)buffer)->length;
  }
  g_autoptr(GBytes) bytes = g_bytes_new_take(g_steal_pointer(&buffer), len);
  *out = qfs_rpc_message_decode(bytes);
  return *out != NULL ? (int)(*out)->error : EPROTO;
}

static gboolean has_its_shape(const QfsRpcMessage *request, const QfsRpcMessage *reply) {
  switch (request->verb) {
  case QFS_VERB_LIST:
    return !reply->find.has_more || reply->records->len > 0;
  case QFS_VERB_READ:
    return g_bytes_get_size(reply->data) == request->read.length;
  case QFS_VERB_SEEK:
    return reply->seek.offset >= request->seek.offset;
  case QFS_VERB_BEGIN:
  case QFS_VERB_GET:
  case QFS_VERB_LOOK:
  case QFS_VERB_IMPORT:
  case QFS_VERB_LINK:
    return reply->records->len == 1;
  default:
    return TRUE;
  }
}

QfsRpcMessage *cli_rpc_call(CliRpc *rpc, const QfsRpcMessage *request, GError **error) {
  g_autoptr(QfsRpcMessage) reply = NULL;
  int number = send_request(rpc, request);
  const gboolean was_sent = number == 0;
  if (was_sent)
    number = receive_reply(rpc->fd, &reply);
  if (number == 0 && !has_its_shape(request, reply))
    number = EPROTO;
  if (number == 0)
    return g_steal_pointer(&reply);
  const gboolean is_refused = !was_sent && number == EACCES;
  fail(rpc, activity_of(rpc, is_refused ? NULL : request, was_sent), number, reply, error);
  return NULL;
}

QfsRpcMessage *cli_rpc_ask(const CliStore *store, CliRpcFlags flags, const QfsRpcMessage *request,
                           GError **error) {
  g_autoptr(CliRpc) rpc = cli_rpc_open(store, flags, error);
  return rpc != NULL ? cli_rpc_call(rpc, request, error) : NULL;
}
