/* move.h - the steps that `copy --move` adds to a copy.
 *
 * The source is retired last, in one step, and only if nobody can have changed it since the copy began. A killed
 * command therefore leaves nothing to recover: either the source is still the store, or the target has all of it.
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
  char *successor;    /* The name of the target. */
  QfsRetirement etcd; /* A source in etcd, as it was before the copy. */
  char **node_dirs;   /* Those of an embedded source, or NULL if it was not mounted. */
} CopyMove;

/* Refuses stores that are in use, retired or the same. Neither endpoint may have been mounted yet. */
int copy_move_begin(CopyMove *move);
/* Checks the places of the target's nodes, when only the source is mounted. */
int copy_move_check_nodes(CopyMove *move);
/* Retires the source after a complete copy, and unmounts both stores. */
int copy_move_finish(CopyMove *move);
/* Adds the outcome to `result`, and returns it as allocated lines. */
char *copy_move_report(const CopyMove *move, json_t *result);

void copy_move_clear(CopyMove *move);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CopyMove, copy_move_clear)
