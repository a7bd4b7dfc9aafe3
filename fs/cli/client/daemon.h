/* daemon.h - describes the daemon of a mount, whatever protocol it speaks. Users upgrade by mounting again,
 * so the commands that mount and unmount read this from status.json instead of sending INFO.
 *
 * Threading: any thread may call these functions. They block until the daemon responds.
 */
#pragma once

#include "fs/cli/client/store.h"

typedef struct {
  char *version, *build;
  gint64 schema; /* Of the replicas that it writes, or -1 if it does not say. */
  int pid;       /* 0 if the daemon is in another PID namespace. */
  char *store;   /* The name of its store, as qfs_options_store_name gives it. */
  gboolean is_multihost, is_encrypted;
  gboolean was_started_read_only;
} CliDaemon;

/* Describes the daemon of the store at exactly `mountpoint`. Fails if its status lacks a required member. */
CliDaemon *cli_daemon_at(const char *mountpoint, GError **error);
CliDaemon *cli_daemon_of(const CliStore *store, GError **error);
void cli_daemon_free(CliDaemon *daemon); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliDaemon, cli_daemon_free)
