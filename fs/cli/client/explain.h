/* explain.h - what an errno value means to the user of a command.
 *
 * Threading: any thread may call cli_explain. It may ask the daemon what kind of store it serves.
 */
#pragma once

#include "fs/cli/client/store.h"

/* What the command was doing. */
typedef enum {
  CLI_WHILE_OPENING,       /* It opened `rpc` or `events`. */
  CLI_WHILE_READING,       /* It read one key. */
  CLI_WHILE_SCANNING,      /* It read the present with SCAN. */
  CLI_WHILE_SCANNING_PAST, /* It read an earlier state with SCAN. */
  CLI_WHILE_PREPARING,     /* It prepared a change, and has sent none yet. */
  CLI_WHILE_CHANGING,      /* It sent a change, or made one with a system call. */
  CLI_WHILE_COPYING,       /* It sent a verb that works on records. */
  CLI_WHILE_UNDOING,       /* It read snapshots or the trash, or restored files from them. */
  CLI_WHILE_ADMINISTERING,
  CLI_WHILE_DESCRIBING, /* It asked for the description of the store. */
} CliActivity;

/* Returns a static explanation of the errno value `error` for `store`, or NULL if its standard text is
 * sufficient. */
const char *cli_explain(const CliStore *store, CliActivity activity, int error);
/* Like cli_explain, but returns the standard text instead of NULL. */
const char *cli_strerror(const CliStore *store, CliActivity activity, int error);
