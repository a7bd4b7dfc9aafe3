/* info.h - the typed description of a store. fs/protocol/store_info.h lists its members.
 *
 * Threading: as in rpc.h. The daemon answers from memory, without asking a node or etcd.
 */
#pragma once

#include "fs/cli/client/failure.h"
#include "fs/cli/client/store.h"
#include "fs/protocol/store_info.h"

typedef QfsStoreInfo CliStoreInfo;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CliStoreInfo, qfs_store_info_free)

/* Any user may ask. The errors are those of rpc.h, so a daemon of another protocol is refused. */
CliStoreInfo *cli_info_read(const CliStore *store, GError **error);
/* Replaces the contents of `info`, which ends all that was borrowed from it. A failure changes nothing. */
gboolean cli_info_refresh(CliStoreInfo *info, const CliStore *store, GError **error);

/* Returns the borrowed snapshot at `index`, which must exist. */
const QfsSnapshotInfo *cli_info_snapshot(const CliStoreInfo *info, guint index);
/* Returns the borrowed snapshot of that name, or NULL. A named one comes before an automatic one. */
const QfsSnapshotInfo *cli_info_find_snapshot(const CliStoreInfo *info, const char *name);
guint cli_info_count_named(const CliStoreInfo *info);
