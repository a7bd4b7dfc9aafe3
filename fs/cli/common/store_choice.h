/* store_choice.h - finds the mount for a command that acts on a whole store.
 *
 * Threading: call these functions from the main thread only.
 */
#pragma once

#include "fs/cli/client/descriptor.h"
#include "fs/cli/client/info.h"
#include "fs/cli/client/path.h"

/* A paragraph for help texts that explains which store a command uses when PATH is omitted. It
 * summarizes the rules of cli_choose_mount. */
#define CLI_HELP_PATH                                                                              \
  "PATH is any path in the mounted store. The default is the store at $QUORUMFS,\n"                \
  "or else the one that contains the working directory, or else your only mount.\n"                \
  "A command that discards data or history has no default.\n"

/* The effect that a command has on the store. */
typedef enum {
  CLI_READS,    /* The command changes nothing. */
  CLI_HARMLESS, /* The command verifies, repairs or adds something, but discards nothing. */
  /* The command discards no file and no history, but may make the store or a node unavailable. */
  CLI_INTERRUPTS,
  CLI_DISRUPTS, /* The command discards data or history. */
} CliAccess;

/* Chooses the store that `command` acts on. Returns a newly allocated path in that store, or
 * NULL after printing an error. If `path` is not NULL, the result is a copy of it. Otherwise the
 * result is the first of these mount points that exists:
 * - the mount at $QUORUMFS;
 * - the mount that contains the working directory;
 * - the user's only mount, even if its daemon is dead (for root, the only mount of any user).
 *
 * It is an error if $QUORUMFS is set but names no mount. From CLI_INTERRUPTS on, an automatic choice
 * is announced with cli_announce_mount, and the last rule accepts neither another user's mount
 * nor the temporary mount of another command. CLI_DISRUPTS also requires cli_may_discard. After an
 * error, the caller should exit with its status for invalid usage.
 */
char *cli_choose_mount(const char *command, const char *path, CliAccess access);
/* Prints an error and returns FALSE if `path` is NULL, except in a dry run. An empty variable without
 * quotes looks like an omitted path, and must not make a command discard the data of another store. */
gboolean cli_may_discard(const char *command, const char *path);

/* A command's keywords, such as "heal". If the PATH argument does not exist, the error message
 * suggests the keyword that the user may have mistyped. */
typedef struct {
  const char *const *words; /* NULL-terminated list of the keywords. */
  /* Text to print before and after a suggested keyword, such as "--", or "". */
  const char *prefix, *suffix;
} CliKeywords;
/* Opens the store that contains `path`, or returns NULL after
 * printing an error. This is meant for commands that act on a whole store. `keywords` may be
 * NULL.
 *
 * Unlike cli_find, this function requires the path to exist, because any mistyped word
 * would otherwise select the store of the working directory. If the existence of the path cannot
 * be checked, for example without a quorum, the path is refused from CLI_INTERRUPTS on.
 * The mount point itself is always accepted.
 */
CliStore *cli_find_store(const char *command, const char *path, CliAccess access,
                         const CliKeywords *keywords);
/* Returns the description of `store`, or NULL after printing an error. */
CliStoreInfo *cli_describe_store(const char *command, const CliStore *store);
/* Likewise for a command that needs nodes and replicas, so a store in etcd is an error. */
CliStoreInfo *cli_describe_replicas(const char *command, const CliStore *store);
