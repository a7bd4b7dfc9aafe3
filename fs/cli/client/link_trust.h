/* link_trust.h - the rule that a symbolic link is trusted if root, the caller or the owner of its target owns it.
 *
 * Threading: as in path.h.
 */
#pragma once

#include "fs/cli/client/path.h"
#include "storage/os/process.h"

#include <unistd.h>

static inline gboolean cli_is_root_or_caller(uid_t user) {
  return user == 0 || qfs_is_same_user(user, geteuid());
}

static inline gboolean cli_owns_target(uid_t user, const CliPath *target) {
  return target->error == 0 && qfs_is_same_user(user, target->st.stx_uid);
}
