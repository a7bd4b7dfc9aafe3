/* background_job.h - starts `gc` or `scrub` in the daemon, and waits for it. */
#pragma once

#include "fs/cli/client/job.h"
#include "fs/cli/common/store_choice.h"

typedef struct {
  const char *command;
  QfsJob job;
  const char *if_unsupported; /* The message for EOPNOTSUPP, or NULL. */
  const char *needs_replicas; /* If not NULL, the job is refused over etcd under this name. */
  CliAccess access;
  const CliKeywords *keywords; /* Words to suggest if the path does not exist; may be NULL. */
  /* Called before the job is started, or NULL. */
  void (*on_start)(const CliStore *store);
  /* Called when the job has finished or, in a dry run, instead of starting it. Prints the result
   * and returns the exit status. */
  int (*on_finished)(const CliStoreInfo *info);
} CliJob;
/* Starts the background job `run` and waits until it has finished or has been blocked for
 * several seconds. `path` is passed to cli_choose_mount and may be NULL. Returns the exit
 * status. */
int cli_run_job(const char *path, const CliJob *run);
