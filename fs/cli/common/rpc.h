/* rpc.h - what the clients of .quorumfs/rpc share. fs/control/control.h describes the protocol.
 *
 * Errors: a function that returns an exit status has printed its error.
 */
#pragma once

#include "fs/cli/common/path.h"

typedef enum { CLI_VERB_REQUIRE, CLI_VERB_PUT, CLI_VERB_DELETE } CliVerb;

/* What is to happen to one key. */
typedef struct {
  CliVerb verb;
  gboolean has_condition, has_timestamp, has_mode;
  guint64 if_timestamp; /* The timestamp that the key must have, or 0 if it must be absent. */
  guint64 timestamp;    /* Of the change, in place of the store's clock. */
  guint mode;
  gboolean is_mode_listed;     /* The mode stands for a whole ACL, as in the lines of `get`. */
  guint64 ttl_ms, deadline_ms; /* Both are 0 if the key is not to expire. */
} CliAction;

/* The directory after the first `depth` names of a key, which binds a request to what was resolved. */
typedef struct {
  guint depth;
  guint64 ino;
} CliAnchor;

/* Returns the last directory that exists on the way to found->key. */
CliAnchor cli_rpc_anchor(const CliPath *found);
/* Returns the directory that contains `key`, given its inode number. */
CliAnchor cli_rpc_anchor_above(const char *key, guint64 ino);
/* Returns the newly allocated start of found->key, up to the first name after that directory. */
char *cli_rpc_first_name(const CliPath *found);
/* Creates the missing parent directories of a path, and makes the last one its directory. This is
 * done through the mount, so that they get the attributes that mkdir(1) would give them. Returns 0
 * or an errno value. */
int cli_rpc_make_parents(CliPath *found);
/* Returns TRUE if `key` or one of its names is too long. */
gboolean cli_rpc_is_too_long(const char *key);

/* Appends the line of a request for `key`, which is relative to the mount point. */
void cli_rpc_append_line(GString *out, const CliAction *action, CliAnchor anchor, const char *key,
                         gboolean only_checks);
/* Opens a request. On failure, prints an error about `path` and returns -1. */
int cli_rpc_open(const CliStore *store, const char *path);
/* Executes the request, and returns its newly allocated answer without the newline. Returns NULL and sets
 * errno on failure. */
char *cli_rpc_execute(int fd);

/* These functions print an error about `path`, and return the exit status. `explanation` may be NULL. */
int cli_rpc_failed(const char *path, int error, const char *explanation);
/* For an error that has left the key alone. A timeout concerns an earlier step, such as the creation of
 * a parent directory. */
int cli_rpc_failed_in_store(const CliStore *store, const char *path, int error);
/* For an error of a write to the request. */
int cli_rpc_refused(const CliStore *store, const char *path, int error);
/* For an error of cli_rpc_execute, or one that an answer states. */
int cli_rpc_commit_failed(const char *path, int error, const char *explanation);
/* For an answer that makes no sense. */
int cli_rpc_misunderstood(const char *path);
