/* explain.c - the one table of what errno values mean to a command. See explain.h.
 *
 * The failures of an engine mean the same as in the daemon's log, so fs/util/failure.c explains those.
 */
#include "fs/cli/client/explain.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/client/info.h"
#include "fs/util/failure.h"

#include <errno.h>
#include <fcntl.h>

#define OTHER_PROTOCOL                                                                             \
  "the daemon runs a different version of quorumfs; unmount the store and mount it again"
#define DAEMON_ENDED "the daemon has ended; the outcome is unknown"
#define DAEMON_GONE "the store's daemon is no longer running"
#define TOO_MANY_REQUESTS "too many requests are in progress; try again later"
#define TOO_MUCH_MEMORY "your commands use too much of the daemon's memory; run fewer at once"

static const struct {
  CliActivity activity;
  int error;
  const char *text;
} explanations[] = {
    {CLI_WHILE_OPENING, EBUSY, TOO_MANY_REQUESTS},
    {CLI_WHILE_DESCRIBING, EBUSY, TOO_MANY_REQUESTS},

    {CLI_WHILE_READING, ENODATA, "the file is being created and has no value yet"},
    {CLI_WHILE_READING, EBUSY, "the file kept changing while it was being read; try again"},
    {CLI_WHILE_READING, EFBIG, "--json supports values of up to 1 GiB"},
    {CLI_WHILE_READING, ETIMEDOUT, NULL},

    {CLI_WHILE_SCANNING, ESTALE,
     "the store has changed too much since the command began; try again, with a smaller tree or "
     "with "
     "the output in a file"},
    {CLI_WHILE_SCANNING, ENOMEM, TOO_MUCH_MEMORY},
    {CLI_WHILE_SCANNING, EBUSY, TOO_MUCH_MEMORY},
    {CLI_WHILE_SCANNING_PAST, ESTALE,
     "the snapshot was deleted, or etcd has discarded that revision or its large values"},

    {CLI_WHILE_PREPARING, ETIMEDOUT, "the key was not changed"},
    {CLI_WHILE_CHANGING, ENOTCONN, DAEMON_ENDED},
    {CLI_WHILE_CHANGING, ECONNABORTED, DAEMON_ENDED},

    {CLI_WHILE_COPYING, EACCES,
     "only root and the user who mounted the store may run 'quorumfs copy' on it"},
    {CLI_WHILE_COPYING, ESTALE,
     "the file kept changing while it was being copied; run the copy again"},
    {CLI_WHILE_COPYING, ENOTCONN, DAEMON_GONE},
    {CLI_WHILE_COPYING, ECONNABORTED, DAEMON_GONE},
    {CLI_WHILE_COPYING, EHOSTDOWN, "no quorum: too few nodes or etcd members are available"},
    {CLI_WHILE_COPYING, ENOSPC,
     "No space left on device (the disk is full, or the store has reached its size limit; a new "
     "target "
     "inherits the limit of the source, and the setting size=0 lifts it)"},
    {CLI_WHILE_COPYING, EFBIG,
     "File too large (an etcd store limits files to 8 MiB unless it is mounted with -o s3=URL)"},

    {CLI_WHILE_UNDOING, ESTALE, "the snapshot or trash entry was deleted while it was being read"},
    {CLI_WHILE_UNDOING, EXDEV, "another filesystem is mounted there; unmount it first"},

    {CLI_WHILE_ADMINISTERING, EACCES,
     "Permission denied; only root and the user who mounted the store may do that"},
    {CLI_WHILE_ADMINISTERING, EROFS,
     "the store is mounted read-only; unmount it and mount it again without '-o ro'"},
};

/* A caller who can reach `rpc` is refused only if the daemon cannot check her rights. */
static const char *explain_refused_open(const CliStore *store) {
  g_auto(CliFd) fd = cli_open_control(store, "rpc", O_PATH);
  if (fd < 0)
    return NULL;
  return "the daemon cannot see your groups, because you or its /proc belong to another PID "
         "namespace, or because /proc is mounted with hidepid";
}

/* Says why a host with `stale_reads` could not read from its copy in memory. */
static const char *explain_unserved(const CliStoreInfo *info) {
  if (!info->etcd.is_copy_whole)
    return "etcd is not responding, and the copy in memory is incomplete; see 'quorumfs status'";
  if (info->etcd.copy_age_ms > info->etcd.stale_reads_ms)
    return "etcd is not responding, and the copy in memory is older than stale_reads allows";
  return "etcd is not responding, and the copy in memory cannot serve locks, large files, or keys "
         "that have just changed or expired";
}

static const char *explain_engine(const CliStore *store, CliActivity activity, int error) {
  if (qfs_failure_explain_multihost(error, FALSE) == NULL)
    return qfs_failure_explain(error);
  g_autoptr(CliStoreInfo) info = cli_info_read(store, NULL);
  if (info == NULL || !info->is_multihost) {
    if (activity == CLI_WHILE_READING && error == EHOSTDOWN)
      return "no available replica is known to have the latest version";
    return qfs_failure_explain(error);
  }
  if (error == EHOSTDOWN && info->etcd.stale_reads_ms > 0)
    return explain_unserved(info);
  return qfs_failure_explain_multihost(error, info->etcd.is_bucket_failing);
}

const char *cli_explain(const CliStore *store, CliActivity activity, int error) {
  if (error == EPROTO)
    return OTHER_PROTOCOL;
  for (gsize i = 0; i < G_N_ELEMENTS(explanations); i++)
    if (explanations[i].activity == activity && explanations[i].error == error)
      return explanations[i].text;
  switch (activity) {
  case CLI_WHILE_OPENING:
    return error == EACCES ? explain_refused_open(store) : NULL;
  case CLI_WHILE_SCANNING_PAST:
    return cli_explain(store, CLI_WHILE_SCANNING, error);
  case CLI_WHILE_READING:
  case CLI_WHILE_SCANNING:
  case CLI_WHILE_PREPARING:
  case CLI_WHILE_CHANGING:
    return explain_engine(store, activity, error);
  default: /* The engine's texts speak of one change, and these commands may have made others. */
    return NULL;
  }
}

const char *cli_strerror(const CliStore *store, CliActivity activity, int error) {
  const char *explanation = cli_explain(store, activity, error);
  return explanation != NULL ? explanation : g_strerror(error);
}
