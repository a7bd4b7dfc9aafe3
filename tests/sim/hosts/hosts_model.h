/* hosts_model.h - a sequential model of a POSIX filesystem, against which hosts.c checks
 * results.
 *
 * The model has inodes and names, and shares no code with cluster/rules/. It executes one
 * request at a time on one thread. A failed check aborts the process.
 */
#pragma once

#include "tests/lib/kv_table.h"

typedef struct HostsModel HostsModel;

HostsModel *hosts_model_new(void);
void hosts_model_free(HostsModel *model);
/* Executes the request on the model and checks that `decision` has the same result. The model
 * adopts only timestamps and the inode numbers of new files from `decision`. */
void hosts_model_apply(HostsModel *model, const QfsRequest *request, const QfsTxn *decision);
/* Checks that the table has exactly the model's names and files, and that parent directories,
 * inode numbers and hard links are consistent. Also compares file contents if `with_bytes` is
 * TRUE. */
void hosts_model_compare(const HostsModel *model, KvTable *table, gboolean with_bytes);
