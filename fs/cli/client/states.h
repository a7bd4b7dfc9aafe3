/* states.h - opens the earlier states of a store in .quorumfs/at and .quorumfs/snapshots, and changes its
 * named snapshots.
 *
 * Errors: the code is an errno value, and the message has no subject. A function that returns a descriptor
 * returns -1 and sets errno instead, like those of descriptor.h, with which the caller continues below it.
 *
 * Threading: any thread may call these functions. They block on the mount.
 */
#pragma once

#include "fs/cli/client/failure.h"
#include "fs/cli/client/store.h"

/* Opens .quorumfs/at/PATH, or that directory itself if `path` is "". */
int cli_states_open(const CliStore *store, const char *path, int flags);
/* Opens the root directory of the named snapshot `name`. */
int cli_states_open_named(const CliStore *store, const char *name, int flags);
/* Returns the allocated name of the state that .quorumfs/at/NAME links to, such as "r1234" for "-0s" over
 * etcd, or a copy of `name` if that is itself a state. The embedded engine may take a snapshot for this. */
char *cli_states_resolve(const CliStore *store, const char *name, GError **error);

gboolean cli_states_create_named(const CliStore *store, const char *name, GError **error);
gboolean cli_states_delete_named(const CliStore *store, const char *name, GError **error);
