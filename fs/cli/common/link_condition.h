/* link_condition.h - recognizes the condition of a deletion that can never hold.
 *
 * `get` follows a symbolic link and reports its target's timestamp, or 0 if there is no target. A deletion
 * removes the link itself and checks the link's timestamp. A loop of the two would conflict for ever. So would
 * one that takes a directory or a FIFO for absent, because `get` fails for it.
 */
#pragma once

#include "fs/protocol/rpc_message.h"

/* Call this after `action` on `path` has conflicted. If no retry could succeed, it prints an error and
 * returns TRUE. */
gboolean cli_refuse_link_condition(const char *path, const QfsKeyAction *action);
