/* open_files_private.h - the part of a mount's state that only fs/open_files uses. fs.c creates and frees it. */
#pragma once

#include "fs/fuse/fs_private.h"

/* "Under lock" refers to fs->lock. */
struct QfsOpenFilesState {
  QfsHotKeys *hot_keys; /* Owned by fs->control. */
  char *mountpoint;
  GQueue calls; /* Under calls_lock: every QfsCall that has not ended. */
  /* Under lock: the abandoned calls that may still change names (fs/open_files/call.h). The calls that wait
   * for them are parked on `root`. */
  GSList *abandoned;
  /* Under lock: the closed handles whose deferred truncation is being stored, oldest
   * first. */
  GQueue closed_handles;
  /* Under lock: sequence number of the handle that was added to `closed_handles` last. */
  guint64 last_close_number;
  /* Under lock: the truncations that wait for the end of an outage, or that an unmount has given up. */
  guint postponed_truncations;
  /* Under lock: the handles that have an overwrite hold, earliest deadline first
   * (fs/open_files/overwrite_hold.h). */
  GQueue overwrite_holds;
  gboolean overwrite_holds_armed; /* Under lock: TRUE while a timer is set to expire holds. */
  gboolean
      repeats_rescues; /* Under lock: TRUE while a timer is set for fs/open_files/page_rescue.h. */
};
