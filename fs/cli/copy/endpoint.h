/* endpoint.h - SOURCE or TARGET of `quorumfs copy`: a mount, or a store that is mounted for it.
 *
 * Functions that return an exit status have printed the error. Threading: the main thread, while
 * there is no other.
 */
#pragma once

#include "fs/cli/cli.h"

G_BEGIN_DECLS

typedef struct {
  gboolean is_target;
  char *options;    /* of the store to mount; NULL: a mount was named */
  char *store;      /* its directory; NULL: a mount was named, or etcd */
  char *mountpoint; /* NULL: not mounted yet */
  char *temporary;  /* the directory around our own mountpoint */
  pid_t daemon;     /* our own; 0: none */
} CopySide;

/* Finds out what the argument names, and changes nothing. */
int copy_side_examine(CopySide *side, const char *argument);
/* Mounts a store. It is unmounted by copy_side_clear, or when this process dies. */
int copy_side_mount(CopySide *side);
void copy_side_clear(CopySide *side);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CopySide, copy_side_clear)

G_END_DECLS
