/* read_version.h - which version did this open file read? An ioctl on files of a mount, for
 * `quorumfs get --json`.
 *
 * Extended attributes tell the newest version, which need not be the one that an open file shows
 * (fs/file/handle.h H3). This tells the one that all reads since the last one at offset 0 were answered
 * from, of a file that was opened with O_DIRECT: other reads are answered by the kernel's pages.
 *
 * Errors: EAGAIN: they were answered from several versions, or the file had lost its name: what is
 * kept of it then has the timestamp of the change that took its name, which is that of another
 * value, too; ENODATA: from none, or nothing was read, or without O_DIRECT; ENOTTY: no file of a
 * mount, or of one whose daemon is older than this.
 */
#pragma once

#include <glib.h>
#include <sys/ioctl.h>

typedef struct {
  guint64 size; /* of the value */
  guint64 timestamp;
  char version[48]; /* as the extended attribute user.quorumfs.version */
} QfsReadVersion;

#define QFS_IOCTL_READ_VERSION _IOR('q', 1, QfsReadVersion)
