/* errors.h - the failures of restore and undelete for which the system has no errno value.
 *
 * A function that returns an errno value may return one of these if its comment says so. They lie
 * above the range that Linux uses, so the failure of a system call is never mistaken for one.
 */
#pragma once

typedef enum {
  /* A tree exceeds CLI_DEPTH_MAX or CLI_KEY_BYTES_MAX (history.h). */
  QFS_ETOODEEP = 4096,
  /* A file is not restored, because its destination would protect it less. */
  QFS_EEXPOSED,
  /* A copy is complete, except that the caller may not give it the original's owner or group. It
   * has no set-ID bits, and another group gets no more access than other users. */
  QFS_EOWNER,
  /* A directory must be replaced because it grants too much, but it holds an expiring key. */
  QFS_EEXPIRING,
  /* A directory keeps its permissions, because it holds something that the source lacks. */
  QFS_EHOLDS,
  /* A file is not restored, because one of its sidecars could not be. */
  QFS_ESIDECAR,
  /* A database is not restored, because the journal or log at its destination is not that of the
   * source. */
  QFS_EFOREIGN,
  /* A sidecar is skipped, because its database exists. */
  QFS_EWITHHELD,
} QfsUndoError;
