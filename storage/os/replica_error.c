/* replica_error.c - keeps the cause of a replica's error in the private data of its GError. */
#include "storage/os/replica_error.h"

#include <errno.h>

typedef QfsCause QfsReplicaErrorPrivate;

static void qfs_replica_error_private_init(QfsCause *cause) {
  *cause = QFS_CAUSE(OTHER);
}

static void qfs_replica_error_private_copy(const QfsCause *from, QfsCause *to) {
  *to = *from;
}

static void qfs_replica_error_private_clear(QfsCause *cause) {
  (void)cause;
}

G_DEFINE_EXTENDED_ERROR(QfsReplicaError, qfs_replica_error)

static const struct {
  int code;
  QfsCauseKind kind;
} by_errno[] = {
    {ENOSPC, QFS_CAUSE_FULL},           {EDQUOT, QFS_CAUSE_QUOTA},
    {EROFS, QFS_CAUSE_READ_ONLY},       {EACCES, QFS_CAUSE_DENIED},
    {ENOENT, QFS_CAUSE_MISSING},        {EIO, QFS_CAUSE_IO},
    {EMFILE, QFS_CAUSE_NO_DESCRIPTORS}, {ENFILE, QFS_CAUSE_NO_DESCRIPTORS},
    {ENOMEM, QFS_CAUSE_NO_MEMORY},
};

QfsCause qfs_cause_of_errno(int code) {
  for (gsize i = 0; i < G_N_ELEMENTS(by_errno); i++)
    if (by_errno[i].code == code)
      return (QfsCause){.kind = by_errno[i].kind};
  return QFS_CAUSE(OTHER);
}

/* GLib has no code for some errno values, such as EDQUOT. */
static QfsCause cause_of_file_error(GFileError code) {
  for (gsize i = 0; i < G_N_ELEMENTS(by_errno) && code != G_FILE_ERROR_FAILED; i++)
    if (g_file_error_from_errno(by_errno[i].code) == code)
      return (QfsCause){.kind = by_errno[i].kind};
  return QFS_CAUSE(OTHER);
}

QfsCause qfs_cause_of(const GError *error) {
  if (error != NULL && error->domain == G_FILE_ERROR)
    return cause_of_file_error(error->code);
  if (error == NULL || error->domain != QFS_REPLICA_ERROR)
    return QFS_CAUSE(OTHER);
  const QfsCause *chosen = qfs_replica_error_get_private(error);
  if (chosen->kind != QFS_CAUSE_OTHER)
    return *chosen;
  if (error->code == QFS_REPLICA_ERROR_NO_SPACE)
    return QFS_CAUSE(FULL);
  if (error->code == QFS_REPLICA_ERROR_CORRUPT || error->code == QFS_REPLICA_ERROR_BAD_ROW)
    return QFS_CAUSE(CORRUPT);
  return QFS_CAUSE(OTHER);
}

gboolean qfs_replica_fail(GError **error, QfsReplicaError code, QfsCause cause, const char *format,
                          ...) {
  if (error == NULL)
    return FALSE;
  va_list arguments;
  va_start(arguments, format);
  GError *failure = g_error_new_valist(QFS_REPLICA_ERROR, (int)code, format, arguments);
  va_end(arguments);
  qfs_replica_blame(&failure, cause);
  g_propagate_error(error, failure);
  return FALSE;
}

gboolean qfs_replica_blame(GError **error, QfsCause cause) {
  if (error != NULL && *error != NULL)
    *qfs_replica_error_get_private(*error) = cause;
  return FALSE;
}
