/* state.h - the states in which a path can be looked up, and the forms of a WHEN that selects one.
 *
 * A CliState is a plain value. It does not keep its snapshot or trash entry from being discarded; a
 * descriptor from cli_state_open does. A revision cannot be held at all, so etcd may compact it at any time.
 *
 * Threading: call these functions from the main thread only. They block on the mount, and print nothing.
 */
#pragma once

#include "fs/cli/history/common/compare.h"
#include "fs/cli/history/common/history.h"
#include "fs/util/snapshot_name.h"
#include "storage/record/record.h"

typedef enum {
  CLI_STATE_NONE,
  CLI_STATE_SNAPSHOT,
  CLI_STATE_REVISION, /* A store in etcd has these instead of snapshots. */
  CLI_STATE_TRASH,    /* One entry of the trash, which has only one file. */
  CLI_STATE_NOW,
} CliStateKind;

typedef struct {
  CliStateKind kind;
  guint64 id;                  /* The number by which the daemon knows it; 0 for the present. */
  guint64 dir;                 /* For a trash entry, the number of its directory. */
  gint64 time_s;               /* When a snapshot was taken. */
  gboolean is_automatic;       /* Set for a snapshot whose only name is its time. */
  char name[QFS_NAME_MAX + 1]; /* The WHEN that selects it. */
} CliState;

#define CLI_NOW (&(const CliState){.kind = CLI_STATE_NOW, .name = QFS_WHEN_NOW})

CliState cli_state_of_snapshot(const QfsSnapshotInfo *snapshot);
/* Returns the state that has exactly this name, or one of CLI_STATE_NONE. A snapshot takes precedence. A
 * revision or trash entry need not exist. */
CliState cli_state_named(const CliHistory *history, const char *name);
/* Returns the allocated word with which a text names the state. On a terminal, that of an automatic
 * snapshot is its local time, which selects the same snapshot. */
char *cli_state_word(const CliState *state);
/* Opens the top directory of the state. On failure, returns -1 and sets errno. */
int cli_state_open(const CliHistory *history, const CliState *state);
/* Returns 0 if the state still exists, or else an errno value. `top` is from cli_state_open, and is
 * ignored for a revision. */
int cli_state_check(const CliHistory *history, const CliState *state, int top);
/* Looks the path up. The error is ESTALE if the state is gone. */
CliFile cli_state_find(const CliHistory *history, const CliState *state);
/* Returns a new reference to the record of the `version` that cli_state_find has found, or NULL if that has
 * gone meanwhile. Unlike the file in the mount, the record names its author. */
QfsRecord *cli_state_record(const CliHistory *history, const CliState *state,
                            const CliFile *version);

/* A WHEN from the command line. */
typedef struct {
  const char *text; /* Borrowed. */
  enum { CLI_WHEN_INVALID, CLI_WHEN_NAME, CLI_WHEN_PREVIOUS, CLI_WHEN_TIME, CLI_WHEN_AGE } form;
  gint64 time_s; /* For a time or an age; otherwise G_MAXINT64. */
} CliWhen;

/* Classifies `text`. The name of an automatic snapshot counts as a time. */
CliWhen cli_when_parse(const CliHistory *history, const char *text);
