/* trash_space.h - checks that the trash of a store in etcd keeps the files that `restore` discards.
 *
 * The revision that undoes a rollback lasts only minutes, or seconds if etcd is low on space. After that, the
 * trash has the only copy of each file that was replaced or removed.
 *
 * Errors: each function returns an exit status, and has printed its error.
 *
 * Threading: call these functions from the main thread only. `info` is from before the rollback.
 */
#pragma once

#include "fs/cli/history/rollback/rollback.h"

/* Fails unless the trash will have space for all that the planned `rollback` discards, even after the rollback
 * has written its files. This is an estimate that errs towards refusing. It does not block. */
int qfs_restore_check_trash(const QfsRollback *rollback, const CliStoreInfo *info);
/* Fails if the trash has refused a file of this host while `rollback` was applied, which the estimate cannot
 * rule out if other programs fill etcd at the same time. It blocks on the mount. */
int qfs_restore_confirm_trash(const QfsRollback *rollback, const CliStoreInfo *info);
