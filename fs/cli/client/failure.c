/* failure.c - creates the errors of the client, and sorts errno values into codes and reasons. See failure.h. */
#include "fs/cli/client/failure.h"

#include <errno.h>

typedef CliFailure CliFailurePrivate;

static void cli_failure_private_init(CliFailure *failure) {
  *failure = (CliFailure){0};
}

static void cli_failure_private_copy(const CliFailure *from, CliFailure *to) {
  *to = *from;
  to->explanation = g_strdup(from->explanation);
}

static void cli_failure_private_clear(CliFailure *failure) {
  g_free(failure->explanation);
}

G_DEFINE_EXTENDED_ERROR(CliFailure, cli_failure)

CliFailure *cli_failure_of(const GError *error) {
  g_assert(error->domain == CLI_FAILURE);
  return cli_failure_get_private(error);
}

const char *cli_failure_cause(const GError *error) {
  const char *explanation = cli_failure_of(error)->explanation;
  if (explanation != NULL)
    return explanation;
  return error->code != 0 ? g_strerror(error->code) : error->message;
}

CliCode cli_code(int error) {
  switch (error) {
  case ENOENT:
    return CLI_CODE_NOT_FOUND;
  case EHOSTDOWN:
    return CLI_CODE_NO_QUORUM;
  case ETIMEDOUT:
    return CLI_CODE_TIMEOUT;
  case ENOTCONN:
  case ECONNABORTED:
    return CLI_CODE_NOT_MOUNTED;
  case EACCES:
  case EPERM:
  case EROFS:
    return CLI_CODE_DENIED;
  case EISDIR:
  case ENOTDIR:
  case ELOOP:
    return CLI_CODE_NOT_A_KEY;
  case EBUSY:
    return CLI_CODE_BUSY;
  case ENOSPC:
    return CLI_CODE_NO_SPACE;
  case EFBIG:
  case ENAMETOOLONG:
    return CLI_CODE_TOO_LARGE;
  case EOVERFLOW:
    return CLI_CODE_OVERFLOW;
  case EPROTO:
    return CLI_CODE_UNSUPPORTED;
  case EIO:
    return CLI_CODE_IO;
  default:
    return CLI_CODE_FAILED;
  }
}

CliReason cli_reason(int error) {
  switch (error) {
  case EISDIR:
  case ENOTDIR:
  case ELOOP:
    return CLI_REASON_WRONG_TYPE;
  case ENOTEMPTY:
    return CLI_REASON_NOT_EMPTY;
  case EMLINK:
    return CLI_REASON_HARD_LINK;
  case ERANGE: /* QFS_TOO_OLD */
    return CLI_REASON_LATER_DELETION;
  case ETIME: /* QFS_TOO_LATE */
    return CLI_REASON_EXPIRED;
  default:
    return CLI_REASON_NONE;
  }
}

gboolean cli_set_failure(GError **error, CliCode code, CliReason reason, const char *format, ...) {
  va_list args;
  va_start(args, format);
  GError *made = g_error_new_valist(CLI_FAILURE, 0, format, args);
  va_end(args);
  *cli_failure_of(made) = (CliFailure){.code = code, .reason = reason};
  g_propagate_error(error, made);
  return FALSE;
}

static GError *describe(int number, const char *explanation) {
  if (explanation == NULL)
    return g_error_new_literal(CLI_FAILURE, number, g_strerror(number));
  if (number == EPROTO) /* "Protocol error" would add nothing. */
    return g_error_new_literal(CLI_FAILURE, number, explanation);
  return g_error_new(CLI_FAILURE, number, "%s (%s)", g_strerror(number), explanation);
}

gboolean cli_set_errno(GError **error, const char *subject, int number, const char *explanation) {
  g_assert(number != 0);
  GError *made = describe(number, explanation);
  *cli_failure_of(made) = (CliFailure){
      .code = cli_code(number), .reason = cli_reason(number), .explanation = g_strdup(explanation)};
  if (subject != NULL)
    g_prefix_error(&made, "%s: ", subject);
  g_propagate_error(error, made);
  return FALSE;
}
