/* select_private.h - what the parts of a selection share. See select.h. */
#pragma once

#include "fs/cli/history/trash/select.h"

typedef struct {
  const QfsDeleted *top;
  const QfsTrashRow
      *first;      /* The deletion that names the restore point, or NULL to select everything. */
  gint64 point_ns; /* Its time, or 0. */
  gboolean in_place;
  QfsRemoval result;
} Selection;

/* ---- select.c ---- */

/* Returns a new array that owns its QfsRestoreNodes. */
GPtrArray *qfs_restore_nodes_new(void);
/* Adds `entry` of `node`, or the current file if that is NULL. Returns the new element, borrowed. */
QfsRestoreNode *qfs_restore_nodes_add(GPtrArray *nodes, const QfsDeleted *node,
                                      const QfsTrashRow *entry);

/* ---- exposure.c ---- */

/* Returns TRUE if `directory` grants nobody more than the directory `original` does. */
gboolean qfs_exposure_grants_no_more(const QfsRecord *directory, const QfsRecord *original);
/* Returns TRUE if a deleted directory above `entry` gives way to one that grants more, or if a directory
 * has been opened to users who could then read the entry. The ancestors must have their `destination`. */
gboolean qfs_exposure_threatens(const Selection *selection, const QfsDeleted *node,
                                const QfsTrashRow *entry);

/* ---- sidecars.c ---- */

/* Returns a new array of the QfsRestoreNodes that return with `entry` of `node`, or NULL if none does. */
GPtrArray *qfs_sidecars_select(Selection *selection, const QfsDeleted *node,
                               const QfsTrashRow *entry);
/* Notes that a missing sidecar stays in the trash, unless its database has selected it before. */
void qfs_sidecars_withhold(Selection *selection, const QfsDeleted *sidecar);
