/* undelete_private.h - what the files of `quorumfs undelete` share. They run on the main thread. */
#pragma once

#include "fs/cli/client/path.h"
#include "fs/cli/history/common/state.h"
#include "fs/cli/history/rollback/rollback.h"
#include "fs/cli/history/trash/load.h"
#include "fs/cli/history/trash/start.h"
#include "fs/util/json_text.h"

/* What all the paths of a command have in common, so that --json can print one object. */
typedef struct {
  json_t *result;   /* Its counts add up those of the paths. */
  json_t *paths;    /* The entries of --list, or else the paths that were skipped. */
  json_t *added;    /* The paths that were restored. */
  json_t *withheld; /* The paths of the sidecars that were skipped. */
  json_t *expiring; /* The paths that were skipped for their deadlines. */
  GHashTable
      *returned; /* The set of the paths of the sidecars that returned with their databases. */
  GHashTable *parents; /* The set of the paths of the missing parents that were restored. */
  gboolean has_result;
} Summary;

typedef struct {
  CliHistory history;
  Summary *summary;
  CliState at; /* The snapshot, or the present if the files come from the trash. */
  /* Maps a mount point to the CliState that --at resolved to for an earlier path in that store. */
  GHashTable *snapshots;
  const CliPath *into; /* The directory of --into, or NULL. */
  gboolean list, all;
  const QfsRemoval *removal; /* What is restored from the trash, or NULL if `at` is used. */
  QfsDeleted *top;           /* The path in the trash, or NULL. */
  QfsStart start; /* Where in the trash the removal begins. It is zero if `at` is used. */
  char *target;   /* Destination directory, to which the restored paths are relative. */
  guint64 restored, skipped, failed; /* Numbers of names. */
  GString *text;                     /* The lines that list the restored files. */
  guint64 existing; /* The number of skipped names that exist, and the first of them. */
  char *existing_path;
  guint expiring; /* The number of files that were left out because they had a deadline. */
  gboolean ran_out_of_space;
} Undelete;

/* The functions that return an int return an exit status, and have printed their errors. */

/* ---- trash.c ---- */

/* Lists or restores what the trash has for the path. `entry` is the row that the user has named, or has
 * CLI_STATE_NONE. */
int undelete_from_trash(Undelete *u, const CliState *entry);

/* ---- restore.c ---- */

/* Restores u->removal, or else the path in the snapshot u->at, and reports the result. */
int undelete_restore(Undelete *u);

/* ---- list.c ---- */

/* Appends an object to `entries` for each entry at and below `top`. */
void undelete_list(const CliHistory *history, QfsDeleted *top, json_t *entries);
/* Prints the `entries` from undelete_list. */
int undelete_show_list(json_t *entries);

/* ---- report.c ---- */

/* Returns the name of the snapshot that is restored, or NULL if the files come from the trash. */
const char *undelete_snapshot_name(const Undelete *u);
int undelete_fail_with_nothing_missing(const Undelete *u);
/* Reports and counts the actions of a rollback that has been applied. */
void undelete_report_actions(Undelete *u, const QfsRollback *rollback);
/* Reports and counts the files of u->removal that were not selected. */
void undelete_report_left_out(Undelete *u);
/* Prints the counts of the path, or adds them to the summary for --json. */
int undelete_print_counts(const Undelete *u);
