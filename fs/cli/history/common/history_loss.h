/* history_loss.h - says how much history a change of the settings discards. */
#pragma once

#include "cluster/settings.h"
#include "fs/cli/client/descriptor.h"
#include "fs/cli/client/path.h"
#include "fs/protocol/rpc_message.h"

/* Says on standard error how much data `command` is about to discard by applying `changes` to the
 * settings that limit history. Says nothing if no old versions are affected. Blocks
 * for up to ten seconds while the daemon measures the history. */
void cli_announce_history_loss(const char *command, const CliStore *store,
                               const QfsSettings *changes);
