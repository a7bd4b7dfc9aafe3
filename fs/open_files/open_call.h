/* open_call.h - the state of an OPEN call, or of a CREATE that opens a file (fs/fuse/call.h). */
#pragma once

#include "fs/fuse/call.h"

typedef struct {
  QfsCall call;
  struct fuse_file_info fi;
  gboolean has_fetched; /* The record has been requested, or is known to be current. */
  guint64 validity;     /* Value of qfs_engine_validity before the record was requested. */
  gboolean is_queued; /* The call is in inode->openers (overwrite_hold.h); protected by fs->lock. */
  gint64 wake_us;     /* The latest time for which the queued call has set a timer, or 0. */
  gboolean has_truncated;      /* The file has been truncated, and O_TRUNC removed from `fi`. */
  gboolean is_program_checked; /* The call has submitted its QFS_REQUEST_PROGRAM. */
  guint64 program; /* The number of the file that it has announced as a running program, or 0. */
} QfsOpenCall;
