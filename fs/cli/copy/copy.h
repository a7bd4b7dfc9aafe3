/* copy.h - merges all that one mounted store has into another one.
 *
 *  P1. Of two versions of a name the newer one stays, with its timestamp and attributes. A
 *      tombstone is a version.
 *  P2. A value appears at the target in one step.
 *  P3. The copy keeps no state of its own. It compares the listings of both sides, so it can be
 *      killed at any moment and run again.
 *  P4. Floors (files.h F4) count on both sides. The side with the higher floor on a path has
 *      replaced or moved a directory there. So the other side's versions up to that floor count as
 *      deleted.
 *
 * Threading: blocks, and runs threads of its own.
 */
#pragma once

#include "fs/cli/copy/channel.h"

G_BEGIN_DECLS

typedef enum {
  QFS_COPY_COPIED,     /* names, of any kind */
  QFS_COPY_TOMBSTONES, /* that were copied */
  QFS_COPY_UNCHANGED,  /* names and tombstones that the target had already */
  QFS_COPY_SUPERSEDED, /* ... for which it has something newer */
  QFS_COPY_FAILED,
  QFS_COPY_BYTES, /* of values that were sent, without holes */
  QFS_COPY_COUNTS
} QfsCopyCount;

typedef struct {
  guint64 of[QFS_COPY_COUNTS];
} QfsCopyCounts;

typedef struct {
  const char *source, *target; /* mountpoints */
  /* Called by any thread, one call at a time. `progress`: five times a second; may be NULL. */
  void (*progress)(const QfsCopyCounts *counts);
  void (*failed)(const char *path, const GError *error);
  /* A file of the source is not copied, because the target deleted it later. May be NULL. */
  void (*left_out)(const char *path);
} QfsCopyConfig;

/* TRUE: it went through everything, and the result is on stable storage; single names may have
 * failed. FALSE: a failure that concerns a whole store has stopped it, and was told. */
gboolean qfs_copy(const QfsCopyConfig *config, QfsCopyCounts *out_counts);

G_END_DECLS
