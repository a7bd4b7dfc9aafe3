/* inode_private.h - the part of a mount's state that only fs/inode uses. fs.c creates and frees it. */
#pragma once

#include "fs/fuse/fs_private.h"

/* "Under lock" refers to fs->lock. */
struct QfsInodeState {
  GHashTable *by_key; /* Under lock: maps a key to the QfsInode that currently has that name. */
  /* Under lock: the set of inodes with refused or missing bytes (fs/inode/refused_pages.h). It holds a
   * reference to each. */
  GHashTable *incomplete;
  /* Under lock: the directories whose times are not stored yet. The queue holds a reference to
   * each. */
  GQueue dirty_dirs;
  /* Under lock: TRUE while a timer is set to store the times of `dirty_dirs`. */
  gboolean flush_armed;
  gint64 flush_due_us; /* When the latest timer for the times of directories was or is due. */
  /* Under lock: the daemon's own changes whose requests are in progress, those whose events are
   * ahead of their other effects, and the readers that wait for these, oldest first
   * (fs/inode/effects.h). */
  GQueue running_changes, reported_changes, event_waits;
  guint64 last_reported_change; /* Under lock: sequence number of the latest reported change. */
  /* Under lock: the file inodes that the kernel has cached, oldest first (fs/inode/inode_lru.h). */
  GQueue inode_lru;
  guint cached_names; /* Maximum number of files that the kernel may cache; constant. */
  /* Under lock: the inodes with large lists of extended attributes, least recently used first, and
   * the bytes that can be dropped from them (fs/inode/xattr_cache.h). */
  GQueue xattr_cache;
  gsize xattr_cache_bytes;
  gsize xattr_fixed_bytes; /* Under lock: bytes of attributes that cannot be dropped from files. */
  gsize listing_filter_bytes; /* Under lock: memory used by fs/inode/listing_filter.h. */
  /* Under lock: the inodes whose atime is not stored yet (fs/inode/atime.h). The queue holds a
   * reference to each. */
  GQueue read_inodes;
  /* Under lock: the set of inodes whose atime is not queued yet. The kernel's lookups keep them
   * alive. */
  GHashTable *postponed_atimes;
  gboolean postponed_atimes_armed; /* Under lock: TRUE while a timer is set to queue them. */
  guint atimes_in_flight;          /* Under lock: number of atime updates in progress. */
  gboolean atimes_armed;           /* Under lock: TRUE while a timer is set to store atimes. */
  gint64 atimes_until_us;          /* Under lock: deadline for storing atimes during unmount. */
  /* Whether atime is maintained for files and for directories; constant. */
  gboolean atime_files, atime_dirs;
  QfsMarks *marks; /* Under lock: records when each key last changed (fs/multihost/coherence.h). */
  /* Under lock: recent renames and removals, oldest first (fs/inode/moves.h). */
  GQueue moves;
  /* Under calls_lock: `warned` counts the warnings during the second `warned_second`, to limit
   * the rate of logging. */
  gint64 warned_second;
  guint warned;
};
