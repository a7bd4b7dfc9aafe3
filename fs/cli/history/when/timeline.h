/* timeline.h - the versions of one path in the snapshots, in the trash and now.
 *
 * Errors: a function that returns an exit status has printed its error.
 *
 * Threading: call these functions from the main thread only. They block on the mount.
 */
#pragma once

#include "fs/cli/history/common/state.h"
#include "fs/cli/history/trash/load.h"

typedef struct {
  /* "added", "changed", "attributes" or "removed". It is "added" only if an earlier state lacks the path. */
  const char *change;
  CliState at; /* The first state that shows the change. Its time is set for every kind. */
  /* For an SQLite database, the last state with this version, whose log has the most commits. For any
   * other file, its kind is CLI_STATE_NONE. */
  CliState database_at;
  gint64 time_s;     /* The time of the change. A removal may have happened earlier. */
  gint64 size;       /* In bytes, or -1 for a directory or a removal. */
  gint64 until_s;    /* When the version went to the trash, or G_MAXINT64. */
  QfsAuthor remover; /* For a removal, its author. */
  QfsAuthor
      replacer; /* The user who put this very version in the place of another file, if known. */
} QfsTimelineRow;

/* Returns a new array of the path's QfsTimelineRows, newest first. If a version cannot be read, prints
 * an error, continues with the rest, and sets *out_status to CLI_FAILED. Otherwise sets it to CLI_OK. */
GArray *qfs_timeline_rows(const CliHistory *history, int *out_status);

/* Returns TRUE if `when` is the name of an automatic snapshot under which a row is listed or offered. */
gboolean qfs_timeline_names_row(const GArray *rows, CliWhen when);

/* Editors such as vim save a file by renaming it to FILE~, which they delete afterwards. Returns an allocated
 * clause that mentions this file and ends in "; ", or an empty string if the trash does not have it. */
char *qfs_timeline_mention_backup(const CliHistory *history);
/* Over etcd, the rows lack the versions that only a revision has, as before a write in place. Returns an
 * allocated clause that says how to read those. */
char *qfs_timeline_mention_revisions(const CliHistory *history);
/* Reports that the path does not exist in `state`, with advice, and returns CLI_FAILED. */
int qfs_timeline_fail_absent(const CliHistory *history, const CliState *state);
