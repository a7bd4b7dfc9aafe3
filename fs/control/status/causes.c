/* causes.c - the text and the remedy of each cause of a node's failure. */
#include "fs/control/status/causes.h"

#pragma GCC diagnostic error "-Wswitch-enum"

const char *control_cause_text(QfsCauseKind kind) {
  switch (kind) {
  case QFS_CAUSE_OTHER:
    return "storage error (see the log)";
  case QFS_CAUSE_FULL:
    return "its disk is full";
  case QFS_CAUSE_QUOTA:
    return "its disk quota is exceeded";
  case QFS_CAUSE_CANNOT_CREATE:
    return "its files cannot be created; its disk may be full";
  case QFS_CAUSE_READ_ONLY:
    return "its disk is read-only";
  case QFS_CAUSE_DENIED:
    return "its files cannot be opened: permission denied";
  case QFS_CAUSE_MISSING:
    return "its directory is missing";
  case QFS_CAUSE_IO:
    return "its disk returns I/O errors";
  case QFS_CAUSE_SLOW:
    return "its disk is too slow";
  case QFS_CAUSE_HUNG:
    return "its disk has hung";
  case QFS_CAUSE_NO_DESCRIPTORS:
    return "the daemon has run out of file descriptors (ulimit -n)";
  case QFS_CAUSE_NO_MEMORY:
    return "the daemon has run out of memory";
  case QFS_CAUSE_CORRUPT:
    return "its files are corrupt";
  case QFS_CAUSE_SALVAGE_SPACE:
    return "its database is corrupt, and its disk lacks the space for the repair";
  case QFS_CAUSE_KEPT:
    return "its files are unusable";
  case QFS_CAUSE_NO_WAL:
    return "its write-ahead log is missing";
  case QFS_CAUSE_NEWER:
    return "its files were written by a newer quorumfs";
  case QFS_CAUSE_LINKED:
    return "its files have other hard links, and cannot be copied to separate them";
  case QFS_CAUSE_OTHER_NODE:
    return "its files belong to another node";
  case QFS_CAUSE_OTHER_STORE:
    return "its files belong to another store";
  case QFS_CAUSE_DELETED:
    return "its files were deleted";
  case QFS_CAUSE_REPLACED:
    return "its files were replaced";
  case QFS_CAUSE_MODIFIED:
    return "another program wrote to its files";
  case QFS_CAUSE_IN_USE:
    return "another process is using its files";
  case QFS_CAUSE_SILENT:
    return "it is not responding";
  case QFS_CAUSE_PARTITION:
    return "it is cut off by an injected partition";
  case QFS_CAUSE_DROP_RATE:
    return "it is cut off by an injected drop rate";
  case QFS_CAUSE_DELAY:
    return "it is cut off by an injected delay";
  }
  g_assert_not_reached();
}

char *control_cause_remedy(QfsCauseKind kind, const char *dir) {
  switch (kind) {
  case QFS_CAUSE_FULL:
  case QFS_CAUSE_QUOTA:
  case QFS_CAUSE_CANNOT_CREATE:
  case QFS_CAUSE_SALVAGE_SPACE:
    return g_strdup_printf("free up space on the disk that holds %s", dir);
  case QFS_CAUSE_MISSING:
    return g_strdup_printf("mount the disk that holds %s", dir);
  case QFS_CAUSE_NO_DESCRIPTORS:
  case QFS_CAUSE_NO_MEMORY:
    return g_strdup(
        "raise the daemon's resource limit and remount, or stop the programs that exhaust it");
  case QFS_CAUSE_OTHER_STORE:
    return g_strdup_printf("mount the right disk for %s, or move the other store's files away",
                           dir);
  case QFS_CAUSE_OTHER_NODE:
    return g_strdup("put the node's own directory or disk back at the path of any node");
  case QFS_CAUSE_NO_WAL:
    return g_strdup_printf(
        "put %s/replica.db-wal back, or create it empty, which loses the latest changes "
        "unless sqlite3 removed it",
        dir);
  case QFS_CAUSE_LINKED:
    return g_strdup_printf("delete the other hard links, or make room for a copy of %s", dir);
  case QFS_CAUSE_OTHER:
  case QFS_CAUSE_READ_ONLY:
  case QFS_CAUSE_DENIED:
  case QFS_CAUSE_IO:
  case QFS_CAUSE_SLOW:
  case QFS_CAUSE_HUNG:
  case QFS_CAUSE_CORRUPT:
  case QFS_CAUSE_DELETED:
  case QFS_CAUSE_REPLACED:
  case QFS_CAUSE_MODIFIED:
  case QFS_CAUSE_IN_USE:
  case QFS_CAUSE_SILENT:
  /* For these, verdict.c gives one remedy for all affected nodes instead. */
  case QFS_CAUSE_KEPT:
  case QFS_CAUSE_NEWER:
  case QFS_CAUSE_PARTITION:
  case QFS_CAUSE_DROP_RATE:
  case QFS_CAUSE_DELAY:
    return g_strdup_printf("check that the disk that holds %s is mounted and writable", dir);
  }
  g_assert_not_reached();
}
