/* difference.h - finds the entries that make a directory of the store equal to a source. */
#pragma once

#include "fs/cli/apply/source.h"

typedef struct {
  gboolean copies_modes;
  gboolean may_empty; /* A directory of both trees may lose all its keys. */

  /* Outputs, which cli_difference_clear frees. Each array is in an order in which it can be carried out. */
  GPtrArray *obstacles; /* The removals of files whose names the source has with another type. */
  /* The other additions and changes, and then the other removals. A change of a value is conditional on the
   * version that was compared. The mode of an existing directory is the intersection of its old and new one. */
  GPtrArray *entries;
  GPtrArray *modes; /* The new modes of the existing directories. */
  guint expiring;   /* The keys of the store that are left alone, because they have deadlines. */
} CliDifference;

/* Compares `source` with one point in time of the directory `top`, and reads the files that differ. Changes
 * nothing. Returns FALSE after printing an error. */
gboolean cli_difference_find(CliDifference *difference, const CliSource *source,
                             const CliPath *top);
void cli_difference_clear(CliDifference *difference);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(CliDifference, cli_difference_clear)
