/* background_job.h - starts `gc` or `scrub` in the daemon, and waits for it. */
#pragma once

#include "fs/cli/client/descriptor.h"
#include "fs/cli/common/store_choice.h"
#include "fs/util/json_text.h"

/* Describes a background job of the daemon (gc or scrub). A job is started by writing a
 * word, normally "now", to .quorumfs/COMMAND. See background_job.c. */
typedef struct {
  const char *command;
  /* Word that starts the job when written to its control file; NULL means "now". */
  const char *word;
  gboolean sends_age;         /* The age of the command in milliseconds follows the word. */
  const char *if_unsupported; /* The message for EOPNOTSUPP, or NULL. */
  /* Names of the status.json members that report whether the job is running, what blocks it, and
   * its progress. `percent` may be NULL. */
  const char *running, *waits_for, *percent;
  const char *needs_replicas; /* If not NULL, the job is refused over etcd under this name. */
  CliAccess access;
  const CliKeywords *keywords; /* Words to suggest if the path does not exist; may be NULL. */
  /* Called before the job is started, or NULL. */
  void (*on_start)(const CliStore *store);
  /* Called when the job has finished or, in a dry run, instead of starting it. Prints the result
   * and returns the exit status. */
  int (*on_finished)(json_t *status);
} CliJob;
/* Starts the background job `run` and waits until it has finished or has been blocked for
 * several seconds. `path` is passed to cli_choose_mount and may be NULL. Returns the exit
 * status. */
int cli_run_job(const char *path, const CliJob *run);
