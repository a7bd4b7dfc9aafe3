/* batch.h - sends one transaction, or one put, to the daemon and reads its answer. */
#pragma once

#include "fs/cli/txn/entry.h"

typedef struct {
  const char *key; /* Relative to the mount point. */
  CliAnchor anchor;
  CliAction action;
  GBytes *value; /* For a put. */
  /* Outputs: the key's timestamp after success or after a conflict of this step. */
  guint64 timestamp;
  gboolean conflicts;
} CliStep;

/* An error that the daemon has answered with. */
typedef struct {
  int error;
  const CliStep *step; /* NULL if no single step is at fault. */
  char explanation[512];
} CliRefusal;

/* Returns the exit status. If out_refusal->error is set or the status is CLI_CONFLICT, nothing has been
 * printed. Any other failure has been reported as one of `path`. */
int cli_batch_send(const CliStore *store, const char *path, CliStep *steps, guint n,
                   gboolean is_dry_run, CliRefusal *out_refusal);
/* Likewise for a put on its own, which takes any value and any file. A superseded put conflicts. */
int cli_batch_send_alone(const CliStore *store, const char *path, CliStep *step,
                         CliRefusal *out_refusal);
/* Prints a refusal, and returns the exit status. It concerns `path` unless it names a step. */
int cli_batch_report(const CliStore *store, const char *path, const CliRefusal *refusal);
