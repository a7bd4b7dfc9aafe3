/* verdict.h - decides whether the store is healthy, and what the user should do if it is not.
 *
 * This module produces the verdict at the top of `status`, which both people and monitoring
 * systems read. The statistics below the verdict come from status.c, and the exit status of
 * `quorumfs status` is set in fs/cli/status.c.
 *
 * These are pure functions of the engine's status. They cannot fail, and any thread may call
 * them.
 */
#pragma once

#include "cluster/engine_status.h"

typedef enum {
  /* Every node is in sync and nothing needs attention. Nodes that share a disk do not lower the
   * health level; they only add a warning to the summary. */
  CONTROL_HEALTHY,
  /* All files except corrupt ones are available, but something needs attention: for example, the
   * store tolerates fewer node failures than usual, or disk space is running out. */
  CONTROL_DEGRADED,
  /* Some or all files cannot be written, because too few nodes are in sync, there is no space
   * left, or the store is still starting. */
  CONTROL_CANNOT_WRITE,
} ControlHealth;

/* In a recommended action that `status` prints, this text introduces a shell command that
 * extends to the end of the line. */
#define CONTROL_COMMAND_MARK " with: "
/* The label that precedes the first recommendation in `status` and `top`. */
#define CONTROL_REMEDY_LABEL "To fix: "

/* Replaces the title of CONTROL_CANNOT_WRITE in a verdict with `cannot_read`. */
#define CONTROL_CANNOT_READ_TITLE "CANNOT READ"

typedef struct {
  ControlHealth health;
  char *summary; /* One sentence, without a final period, that describes the store's condition. */
  /* NULL-terminated list of one-line recommendations, least disruptive first. It is empty if
   * there is nothing to do. */
  char **remedies;
  gboolean cannot_read; /* etcd denies access to a host that had only the right to read. */
} ControlVerdict;

/* Appends the health and the summary as one line, and each recommendation as another. */
void control_verdict_append(GString *out, const ControlVerdict *verdict);
/* Describes the nodes that are not up, with the progress of those that are opening. Returns a newly
 * allocated line, which is empty if all nodes are up. */
char *control_describe_nodes(const QfsEngineStatus *status);

/* Returns the static text to show instead of the progress of the node with this index, if that node
 * cannot be filled because the store waits for missing data. Otherwise returns NULL. */
const char *control_stalled_state(const QfsEngineStatus *status, guint index);
/* Returns TRUE if the node's files were deleted or replaced, so that there is nothing to salvage. */
gboolean control_files_are_gone(const QfsNodeStatus *node);

/* Computes the verdict for `status`. `mountpoint` appears in the recommended commands. Free the
 * verdict with control_verdict_free. */
ControlVerdict *control_verdict_new(const QfsEngineStatus *status, const char *mountpoint);
/* Frees a verdict. Accepts NULL. */
void control_verdict_free(ControlVerdict *verdict);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(ControlVerdict, control_verdict_free)

/* Returns the name of a health level for display: "HEALTHY", "DEGRADED" or "CANNOT WRITE". */
const char *control_health_title(ControlHealth health);
/* Returns the name of a health level for programs: "healthy", "degraded" or "cannot-write". */
const char *control_health_code(ControlHealth health);

/* Returns a newly allocated warning if timestamps that are `lead_s` seconds ahead of the wall clock
 * show that a clock is or was wrong, and otherwise NULL. */
char *control_clock_warning(guint64 lead_s);

/* Returns a set of nodes as newly allocated text, such as "node 2", "nodes 2 and 4" or "nodes 1,
 * 2 and 3". */
char *control_name_nodes(QfsNodeSet nodes);
/* Returns how many of the in-sync nodes may fail while every key stays readable and writable. */
guint control_may_fail(const QfsEngineStatus *status);
/* Returns how many node failures the store tolerates when it has its configured number of nodes
 * and replicas and all nodes are in sync. */
guint control_wanted_margin(const QfsEngineStatus *status);

/* Returns an estimate of the remaining time as newly allocated text, such as "about 3 minutes
 * left". Returns NULL if `seconds` is negative, which means that the time is unknown. */
char *control_time_left(gint64 seconds);
