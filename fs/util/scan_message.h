/* scan_message.h - the protocol of .quorumfs/scan, through which `quorumfs get` reads several paths or
 * whole trees at one point in time.
 *
 * The file must be opened with O_RDWR, and each handle carries one scan with the rights of the opener.
 * The client writes a QfsScanRequest, the absolute path of the mount point, and the paths to read
 * relative to it. Each path ends with a NUL. The daemon follows the symbolic links in the paths.
 *
 * The client then reads from offset 0 onwards. The first read fixes the point in time. The answer is a
 * sequence of frames, each a QfsScanFrame followed by a name and data. It is complete only if it ends
 * with QFS_SCAN_END. A read that fails with EINTR may be repeated, and any other error ends the scan:
 * ESTALE means that the store no longer has that point in time, ENOMEM that the user's open control
 * files take too much memory, and EINVAL that the request is malformed.
 *
 * Both sides run on one machine, so numbers have its byte order.
 */
#pragma once

#include "storage/record/author.h"

#define QFS_SCAN_REQUEST_MAX (8u << 20)

typedef struct {
  /* The ID of a snapshot of the embedded engine, or 0 for the present. Only root and the user who
   * mounted the store may read snapshots. */
  guint64 snapshot;
  guint64 is_recursive;
} QfsScanRequest;

typedef enum {
  /* A file of any type. A directory precedes its entries, which come in memcmp order. The data is a
   * value or its beginning, or the target of a symbolic link. */
  QFS_SCAN_FILE,
  QFS_SCAN_DATA,  /* More of the last file's value. */
  QFS_SCAN_ERROR, /* A file or the entries of a directory cannot be read. The scan continues. */
  QFS_SCAN_END,
} QfsScanFrameType;

typedef struct {
  guint32 type;
  guint32 path; /* The index of the requested path. */
  guint32 name_len,
      data_len; /* The name is relative to that path, and empty for the path itself. */
  /* For QFS_SCAN_ERROR, an errno value. EXDEV means that a symbolic link leads out of the store. */
  guint32 error;
  guint32 mode; /* As in st_mode, but with an ACL the group's bits are those of the owning group. */
  /* The whole value is UTF-8 without a NUL byte. No frame then ends inside a character. */
  guint32 is_text;
  guint32 continues; /* A QFS_SCAN_DATA follows. */
  guint64 timestamp;
  gint64 deadline_ms;
  QfsAuthorText author;
} QfsScanFrame;
