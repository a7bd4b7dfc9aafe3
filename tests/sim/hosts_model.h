/* hosts_model.h - a filesystem as POSIX describes it, one request at a time: the judge of hosts.c.
 *
 * The model has inodes and names, and shares no code with cluster/files/. A failed check ends the
 * process.
 */
#pragma once

#include "tests/lib/kv_table.h"

typedef struct HostsModel HostsModel;

HostsModel *hosts_model_new(void);
void hosts_model_free(HostsModel *model);
/* Carries out the request, and checks that `decision` says the same. The model takes only the
 * numbers of new files and the timestamps from it. */
void hosts_model_apply(HostsModel *model, const QfsRequest *request, const QfsTxn *decision);
/* The table has the model's names and files and no others, and keeps F1 to F3 of files.h. */
void hosts_model_compare(const HostsModel *model, KvTable *table, gboolean with_bytes);
