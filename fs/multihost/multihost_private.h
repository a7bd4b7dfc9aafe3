/* multihost_private.h - the part of a mount's state that only fs/multihost uses. fs.c creates and frees it. */
#pragma once

#include "fs/fuse/fs_private.h"

/* "Under lock" refers to fs->lock. */
struct QfsMultihostState {
  /* Under lock: the current system call of each client thread (fs/multihost/path_walk.h). */
  QfsPathWalks *walks;
  /* Under lock: the names that each client thread has looked up (fs/multihost/rename_race.h). */
  QfsRenameRaces *rename_races;
  /* What is known of the mounts inside the store (fs/multihost/submounts.h). It has its own lock. */
  struct QfsSubmounts *submounts;
};
