/* replica_error.h - the errors of a replica, and their causes.
 *
 * An error has three parts. Its code decides how the caller goes on, for example by a salvage. Its
 * cause selects the remedy that `status` recommends to the operator. Its message is for the log, and
 * nothing depends on its wording.
 *
 * The function that meets an error chooses the cause, which stays with the GError when that is
 * copied, prefixed or propagated. Any thread may call these functions.
 */
#pragma once

#include <glib.h>

#define QFS_REPLICA_ERROR (qfs_replica_error_quark())
GQuark qfs_replica_error_quark(void);
typedef enum {
  QFS_REPLICA_ERROR_IO,       /* SQLite or the operating system reported a failure. */
  QFS_REPLICA_ERROR_NO_SPACE, /* The disk is full. No part of the transaction is kept. */
  QFS_REPLICA_ERROR_CORRUPT,  /* The replica's files are corrupt. */
  /* One record or chunk does not match its checksum. Other rows are not affected. */
  QFS_REPLICA_ERROR_BAD_ROW,
  QFS_REPLICA_ERROR_FORMAT, /* The database has a different schema version. */
  /* The file is not a replica, or it belongs to another node or store. */
  QFS_REPLICA_ERROR_FOREIGN,
  /* The directory has no replica, and the caller did not ask to create one. */
  QFS_REPLICA_ERROR_ABSENT,
} QfsReplicaError;

typedef enum {
  QFS_CAUSE_OTHER,
  /* The disk. */
  QFS_CAUSE_FULL,
  QFS_CAUSE_QUOTA,
  QFS_CAUSE_CANNOT_CREATE, /* SQLite could not create a file, and does not say why. */
  QFS_CAUSE_READ_ONLY,
  QFS_CAUSE_DENIED,
  QFS_CAUSE_MISSING, /* The directory does not exist. */
  QFS_CAUSE_IO,
  QFS_CAUSE_SLOW,
  QFS_CAUSE_HUNG, /* `pid` may name a process that the disk keeps from releasing the files. */
  /* The daemon's resources. */
  QFS_CAUSE_NO_DESCRIPTORS,
  QFS_CAUSE_NO_MEMORY,
  /* The replica's files. */
  QFS_CAUSE_CORRUPT,
  QFS_CAUSE_SALVAGE_SPACE, /* They are corrupt, and their salvage needs `bytes` of free space. */
  QFS_CAUSE_KEPT,          /* They are unusable, but stay because the store may need them. */
  QFS_CAUSE_NO_WAL,        /* The same, because only the write-ahead log is missing. */
  QFS_CAUSE_NEWER,         /* They have the schema of a later release. */
  QFS_CAUSE_LINKED,        /* They have other hard links, and cannot be copied. */
  QFS_CAUSE_OTHER_NODE,
  QFS_CAUSE_OTHER_STORE,
  /* Another program. */
  QFS_CAUSE_DELETED,
  QFS_CAUSE_REPLACED,
  QFS_CAUSE_MODIFIED,
  QFS_CAUSE_IN_USE, /* `pid` names the process if it is known. */
  /* The node does not answer, possibly because of an injected fault. */
  QFS_CAUSE_SILENT,
  QFS_CAUSE_PARTITION,
  QFS_CAUSE_DROP_RATE,
  QFS_CAUSE_DELAY,
} QfsCauseKind;

typedef struct {
  QfsCauseKind kind;
  int pid;       /* 0 unless the kind mentions it. */
  guint64 bytes; /* 0 unless the kind mentions it. */
} QfsCause;

/* A cause without details. */
#define QFS_CAUSE(name) ((QfsCause){.kind = QFS_CAUSE_##name})

/* Returns the cause that an errno value stands for. */
QfsCause qfs_cause_of_errno(int code);
/* Returns the cause of `error`, which may be NULL or of any domain. If none was chosen, it follows
 * from the error's code. */
QfsCause qfs_cause_of(const GError *error);
/* Works like g_set_error in the domain QFS_REPLICA_ERROR, but also sets the cause. Returns FALSE. */
gboolean qfs_replica_fail(GError **error, QfsReplicaError code, QfsCause cause, const char *format,
                          ...) G_GNUC_PRINTF(4, 5);
/* Replaces the cause of *error, which is in the domain QFS_REPLICA_ERROR. `error` may be NULL.
 * Returns FALSE. */
gboolean qfs_replica_blame(GError **error, QfsCause cause);
