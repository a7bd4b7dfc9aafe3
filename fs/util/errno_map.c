/* errno_map.c - converts each QfsStatus to its errno value. */
#include "fs/util/errno_map.h"

#include <errno.h>

int qfs_status_to_errno(QfsStatus status) {
  switch (status) {
  case QFS_OK:
    return 0;
  case QFS_NOT_FOUND:
  case QFS_EXPIRED:
    return ENOENT;
  case QFS_EXISTS:
    return EEXIST;
  case QFS_NOT_DIRECTORY:
    return ENOTDIR;
  case QFS_IS_DIRECTORY:
    return EISDIR;
  case QFS_NOT_EMPTY:
    return ENOTEMPTY;
  case QFS_STALE:
    return ESTALE;
  case QFS_NO_QUORUM:
    return EHOSTDOWN;
  case QFS_UNKNOWN:
    return ETIMEDOUT;
  case QFS_IO:
    return EIO;
  case QFS_NO_SPACE:
    return ENOSPC;
  case QFS_NAME_TOO_LONG:
    return ENAMETOOLONG;
  case QFS_TOO_BIG:
  case QFS_ETCD_LIMIT:
    return EFBIG;
  case QFS_OVERFLOW:
    return EOVERFLOW;
  case QFS_INVALID:
    return EINVAL;
  case QFS_CANCELED:
    return EINTR;
  case QFS_BUSY:
    return EBUSY;
  case QFS_TOO_MANY_LINKS:
    return EMLINK;
  case QFS_DENIED:
    return EACCES;
  case QFS_UNSUPPORTED:
    return EOPNOTSUPP;
  case QFS_PROGRAM_RUNS:
    return ETXTBSY;
  case QFS_TOO_LATE:
    return ETIME;
  case QFS_TOO_OLD:
    return ERANGE;
  case QFS_NO_LOCKS:
    return ENOLCK;
  }
  return EIO;
}
