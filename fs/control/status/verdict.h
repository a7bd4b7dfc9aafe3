/* verdict.h - is the store healthy, and what should its user do if not?
 *
 * Owns: the judgement that `status` begins with, for people and for monitoring. Leaves to others:
 * the figures below it (status.c), the exit status of `quorumfs status` (fs/cli/status.c).
 * Pure functions of an engine's status; any thread.
 */
#pragma once

#include "cluster/engine.h"

G_BEGIN_DECLS

typedef enum {
  CONTROL_HEALTHY, /* every node is in sync */
  /* all files are served but those that are damaged; fewer nodes may fail than usual, or space runs
   * out */
  CONTROL_DEGRADED,
  /* all or some files cannot be written: too few nodes are in sync, there is no space, or it
   * starts */
  CONTROL_CANNOT_WRITE,
} ControlHealth;

typedef struct {
  ControlHealth health;
  char *summary;   /* one sentence without its period: "node 2 is down; one more may fail" */
  char **remedies; /* what to do, the gentlest first, one line each; empty: nothing */
} ControlVerdict;

/* `mountpoint` stands in the commands that remedies name. Free the verdict with
 * control_verdict_free. */
ControlVerdict *control_verdict_new(const QfsEngineStatus *status, const char *mountpoint);
void control_verdict_free(ControlVerdict *verdict);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(ControlVerdict, control_verdict_free)

/* "HEALTHY", "DEGRADED", "CANNOT WRITE", as people read them; and "healthy", "degraded",
 * "cannot-write" for programs. */
const char *control_health_title(ControlHealth health);
const char *control_health_code(ControlHealth health);

/* "node 2", "nodes 2 and 4", "nodes 1, 2 and 3"; newly allocated. */
char *control_name_nodes(QfsNodeSet nodes);
/* How many of the nodes in sync may fail while every key stays readable and writable. */
guint control_may_fail(const QfsEngineStatus *status);
/* ... when all is as it was configured. */
guint control_wanted_margin(const QfsEngineStatus *status);

/* Why a node failed, in words for its user. `reason` (may be NULL) is what the log says, with
 * paths, keys and SQLite's words, or words from here, which stay. `dir` (may be NULL): the node's
 * directory, whose name tells nothing. */
const char *control_plain_reason(const char *reason, const char *dir);

/* "about 3 minutes left", newly allocated; NULL for a negative number: it cannot be told. */
char *control_time_left(gint64 seconds);

G_END_DECLS
