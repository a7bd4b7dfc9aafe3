/* scan.h - all keys of a table, page by page. Threading: the thread of the environment. */
#pragma once

#include "cluster/etcd/protocol/future.h"
#include "cluster/etcd/protocol/schema.h"

G_BEGIN_DECLS

typedef struct {
  const char *table; /* NULL: the scan is over */
  gboolean keys_only;
  EtcdKey from;
  EtcdFuture *page;
  guint row;
} EtcdScan;

/* `table` is static. */
void etcd_scan_begin(EtcdScan *scan, const char *table, gboolean keys_only);
void etcd_scan_end(EtcdScan *scan);
/* The next row, borrowed until the next call. NULL: there is none now, or the scan is over. */
const EtcdRow *etcd_scan_next(EtcdScan *scan, EtcdIo *io);

G_END_DECLS
