/* endpoint.h - the SOURCE or TARGET argument of `quorumfs copy`.
 *
 * The argument names either an existing mount or a store that is mounted temporarily for the
 * copy.
 *
 * Errors: functions return an exit status and print their own error messages.
 *
 * Threading: call these functions from the main thread while no other thread exists.
 */
#pragma once

#include "fs/cli/cli.h"

G_BEGIN_DECLS

typedef struct {
  gboolean is_target;
  char *options;    /* Mount options of the store; NULL if the argument named an existing mount. */
  char *store;      /* The store's directory; NULL for an existing mount or a store in etcd. */
  char *mountpoint; /* Mount point; NULL until the store is mounted. */
  char *temporary;  /* Temporary directory that contains the mount point created for the copy. */
  pid_t daemon;     /* PID of the daemon started for the copy; 0 if there is none. */
} CopySide;

/* Determines whether `argument` names a mount, a store directory or mount options, and fills in
 * `side`. Nothing is mounted or created. */
int copy_side_examine(CopySide *side, const char *argument);
/* Mounts the store unless the argument named an existing mount. The store is unmounted by
 * copy_side_clear, or when this process dies. */
int copy_side_mount(CopySide *side);
/* Stops the daemon that copy_side_mount started, waits for it to exit, and frees the fields of
 * `side`. */
void copy_side_clear(CopySide *side);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CopySide, copy_side_clear)

G_END_DECLS
