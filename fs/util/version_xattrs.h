/* version_xattrs.h - the virtual extended attributes that identify a file and its version.
 *
 * Times identify neither. The keys that 1.0.0-rc4 wrote in one transaction share all their times, and
 * `copy` carries times from one file to another.
 *
 * Any thread may call these functions. The texts are newly allocated.
 */
#pragma once

#include "storage/record/record.h"

#define QFS_XATTR_VERSION "user.quorumfs.version"
/* Only the commands use this attribute. Unlike one in `user.`, it exists for every type of file, and the
 * kernel shows it to callers who may not read the file. */
#define QFS_XATTR_IDENTITY "system.quorumfs.identity"

/* The values can be compared only within one mount, which includes its snapshots and its trash. */
typedef struct {
  guint64 file;    /* Survives writes and renames, but not a put. 0 if the identity is unknown. */
  guint64 version; /* Changes with QFS_XATTR_VERSION, but reveals nothing about the content. */
} QfsIdentity;

/* Returns TIMESTAMP-TAG. Within a store, equal texts mean the same content and attributes. */
char *qfs_version_text(const QfsRecord *record);

/* Returns the value of QFS_XATTR_IDENTITY. */
char *qfs_identity_text(const QfsRecord *record);
/* Reverses qfs_identity_text. Any other text gives an unknown identity. */
QfsIdentity qfs_identity_parse(const char *text);
