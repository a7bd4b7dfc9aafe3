/* undelete_private.h - what the files of `quorumfs undelete` share. */
#pragma once

#include "fs/cli/common/path.h"
#include "fs/cli/history/common/state.h"
#include "fs/cli/history/rollback/rollback.h"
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
  const QfsRecord *first;    /* The first deletion of that removal, or NULL with --all. */
  QfsDeleted *top;           /* The path in the trash, or NULL. */
  GArray *points;            /* The QfsRestorePoints at and below it, or NULL. */
  char *target;              /* Destination directory, to which the restored paths are relative. */
  guint64 restored, skipped, failed; /* Numbers of names. */
  GString *text;                     /* The lines that list the restored files. */
  guint64 existing; /* The number of skipped names that exist, and the first of them. */
  char *existing_path;
  guint expiring; /* The number of files that were left out because they had a deadline. */
  gboolean ran_out_of_space;
} Undelete;

const char *undelete_snapshot_name(const Undelete *u);
gint64 undelete_time_of(const QfsRecord *row);
int undelete_fail_with_nothing_missing(const Undelete *u);
int undelete_restore(Undelete *u);
int undelete_from_trash(Undelete *u, const CliState *entry);
void undelete_report_actions(Undelete *u, const QfsRollback *rollback);
void undelete_report_left_out(Undelete *u);
int undelete_print_counts(const Undelete *u);
