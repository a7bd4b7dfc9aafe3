/* outdated_daemon.h - warns that a daemon is older than this program. */
#pragma once

#include "fs/cli/client/descriptor.h"
#include "fs/cli/client/path.h"

/* Prints a one-line warning with upgrade instructions if the daemon of `store` runs an
 * older version of this program, or a different build of the same version. */
void cli_warn_outdated_daemon(const CliStore *store);
