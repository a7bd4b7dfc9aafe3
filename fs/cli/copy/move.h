/* move.h - the steps that `copy --move` adds to a copy.
 *
 * The source is retired last, in one step, and only if nobody can have changed it since the copy began. After a killed
 * command, either the source is still the store, or the target has all of it. The nodes of an embedded source are
 * marked after that step, and a repeat adds the marks that are missing.
 *
 * Errors: functions return an exit status and print their own error messages.
 *
 * Threading: call these functions from the main thread.
 */
#pragma once

#include "fs/cli/copy/endpoint.h"
#include "fs/util/json_text.h"

typedef struct {
  CopyEndpoint *source, *target;
  gboolean is_repeat; /* The source has already been moved to this target. */
  char *name;         /* That of the target. */
  QfsRetirement
      before; /* The source before the copy. An embedded one has only `uuid` and `moved_to`. */
  gboolean shares_etcd; /* Other programs may use the target's etcd. */
  char *
      *node_dirs; /* Those of an embedded source. Until it is mounted, only those with a replica. */
} CopyMove;

/* Refuses stores that are in use, retired or the same. Neither endpoint may have been mounted yet.
 * If this sets `is_repeat`, the move is complete. */
int copy_move_begin(CopyMove *move);
/* Checks the places of the target's nodes, when only the source is mounted. */
int copy_move_check_nodes(CopyMove *move);
/* After a complete copy, passes the settings on, retires the source, and unmounts both stores. If the copy has
 * left files of the target unread, it first verifies the target. */
int copy_move_finish(CopyMove *move, gboolean has_unread_files);
/* Adds the outcome to `result`, and returns it as allocated lines. */
char *copy_move_report(const CopyMove *move, json_t *result);

void copy_move_clear(CopyMove *move);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CopyMove, copy_move_clear)
