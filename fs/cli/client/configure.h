/* configure.h - changes the settings of a store. */
#pragma once

#include "cluster/settings.h"
#include "fs/cli/client/rpc.h"

/* Sends `changes` with QFS_VERB_CONFIGURE, and returns the reply as cli_rpc_call does. */
QfsRpcMessage *cli_configure(const CliStore *store, const QfsSettings *changes, gboolean is_dry_run,
                             GError **error);
