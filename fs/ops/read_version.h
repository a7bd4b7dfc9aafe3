/* read_version.h - an ioctl that reports which version an open file has read, for `quorumfs get
 * --json`.
 *
 * The extended attributes describe the newest version, but an open file may be pinned to an
 * older one (fs/open_files/handle.h). This ioctl reports the version that served all reads since
 * the last read at offset 0. The file must have been opened with O_DIRECT, because the kernel
 * serves other reads from its page cache.
 *
 * Errors
 * - EAGAIN: the reads came from more than one version, or the file had lost its name. An
 *   unlinked file has the timestamp of the change that removed its name, and another value has
 *   that timestamp too.
 * - ENODATA: nothing was read, the file had no stored version, or it was opened without
 *   O_DIRECT.
 * - ENOTTY: the file is not a live file of a quorumfs mount.
 */
#pragma once

#include "storage/record/author.h"

#include <sys/ioctl.h>

typedef struct {
  guint64 size; /* Size of the value in bytes. */
  guint64 timestamp;
  char version[48]; /* The same text as in the extended attribute user.quorumfs.version. */
} QfsReadVersion;

#define QFS_IOCTL_READ_VERSION _IOR('q', 1, QfsReadVersion)
/* Reports the author of that version, with the same errors. */
#define QFS_IOCTL_READ_AUTHOR _IOR('q', 4, QfsAuthorText)
