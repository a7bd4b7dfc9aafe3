/* sync_private.h - the parts of `quorumfs sync`, which publishes checked copies of a directory of a store.
 *
 *   LOCAL/.lock                    Locked while the command runs.
 *   LOCAL/copy.ID/                 One copy. It is private while it is written, and if the mount is private.
 *   LOCAL/copy.ID/keys/.../keys/   The files. Each `keys` but the last is a *gate*.
 *   LOCAL/current                  A relative link to the files of the published copy.
 *
 * A key is protected by the directories above DIR too. Each of them that keeps somebody out is represented by a gate
 * with the same rights, so the kernel admits the same users to the copy as to DIR.
 *
 * Errors: a function that returns FALSE, NULL or -1 has printed its error, unless it says otherwise.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/cli/tree/listing.h"

#define SYNC_CURRENT "current"
#define SYNC_KEYS "keys"

/* ---- access.c ---- */

typedef struct {
  QfsScanAccess access;
  GBytes *acl; /* As cli_read_acl returns it, or NULL. */
} SyncRights;

/* These three print nothing, and set errno on failure. */

/* Reads the rights of the open file `fd`. The caller frees out->acl. */
gboolean sync_rights_read(int fd, SyncRights *out);
/* Gives the caller's new file `fd` the same readers, or fewer if it cannot have the group or an ACL. */
gboolean sync_rights_give(int fd, const SyncRights *rights);
/* Makes the directory `fd` private, and keeps it from passing the group and the ACL of its parent on. */
gboolean sync_rights_reset(int fd);
gboolean sync_access_equal(const QfsScanAccess *a, const QfsScanAccess *b);

/* ---- links.c ---- */

/* Makes `link` lead to the same place from the copy as from the directory `top`, or refuses it. */
gboolean sync_link_adapt(CliListing *listing, CliListed *link, const CliPath *top);

/* ---- state.c ---- */

/* DIR at one point in time. It keeps nothing open in the store. */
typedef struct {
  CliListing *listing;
  GHashTable *acls;       /* The GBytes of each CliListed that has an ACL. */
  GArray *gates;          /* Of SyncRights, beginning with the outermost. */
  gboolean admits_others; /* The mount is open to other users. */
  guint n_keys;
} SyncState;

/* Reads the directory `path`, and refuses one that cannot be copied. Borrows both arguments. The values of regular
 * files last until cli_values_discard_all. */
SyncState *sync_state_read(const char *path, const char *const *excluded);
void sync_state_free(SyncState *state);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(SyncState, sync_state_free)
/* Returns TRUE if every name of `old` is in `new`, and the same users can read it. */
gboolean sync_state_keeps_readers(const SyncState *old, const SyncState *new);
/* Returns TRUE if both states have the same names, values and rights. */
gboolean sync_state_equal(const SyncState *a, const SyncState *b);

/* ---- write.c ---- */

/* Returns the newly allocated path of the files within a copy. */
char *sync_files_path(const SyncState *state);
/* Fills the empty, private directory `copy`, and then opens it to other users. `local` names it in messages. */
gboolean sync_write(const SyncState *state, int copy, const char *local);

/* ---- parents.c ---- */

/* Refuses a LOCAL that another user could replace through a directory above it. */
gboolean sync_check_parents(const CliPath *local);

/* ---- local.c ---- */

typedef struct {
  char *path; /* Absolute, and without symbolic links. */
  int dir, lock;
} SyncLocal;

/* Checks and locks the directory `path`, which is created if it is missing. */
SyncLocal *sync_local_open(const char *path);
void sync_local_free(SyncLocal *local);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(SyncLocal, sync_local_free)
/* Returns TRUE if the directory is no longer at its path. */
gboolean sync_local_is_gone(const SyncLocal *local);
/* Sets *out to the newly allocated name of the published copy, or to NULL if there is none. */
gboolean sync_local_find_current(const SyncLocal *local, char **out);
/* Returns TRUE if `current` leads to a directory. Prints nothing. */
gboolean sync_local_has_current(const SyncLocal *local);
/* Creates an empty, private copy. Returns its descriptor, and its newly allocated name in *out_name. */
int sync_local_begin_copy(const SyncLocal *local, char **out_name);
/* Writes the open `copy` to the disk, and then points `current` to `target`. */
gboolean sync_local_switch(const SyncLocal *local, int copy, const char *target);
/* Writes `current` to the disk. */
gboolean sync_local_flush(const SyncLocal *local);
/* Keeps other users from entering any copy but `spared`, which may be NULL. Those who are inside can go on reading. */
gboolean sync_local_close_copies(const SyncLocal *local, const char *spared);
/* Removes all copies but the published one and `spared`, which may be NULL. Only warns about those that stay. */
void sync_local_prune(const SyncLocal *local, const char *spared);
