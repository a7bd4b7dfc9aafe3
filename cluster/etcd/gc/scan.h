/* scan.h - iterates over all etcd keys with a given prefix, one page at a time.
 *
 * The pages are read at different revisions. A failed read is retried.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/protocol/future.h"
#include "cluster/etcd/protocol/schema.h"

typedef struct {
  const char *table; /* The prefix being scanned, or NULL when the scan has ended. */
  gboolean keys_only;
  EtcdKey from;
  EtcdFuture *page;
  guint row;
} EtcdScan;

/* Starts a scan of the keys with the prefix `table`, which must be a static string. Any previous
 * scan is ended. */
void etcd_scan_begin(EtcdScan *scan, const char *table, gboolean keys_only);
/* Ends the scan and releases its current page. */
void etcd_scan_end(EtcdScan *scan);
/* Returns the next row, which is valid until the next call. Returns NULL while a page is being
 * fetched, and when the scan has ended; in the latter case scan->table is NULL. */
const EtcdRow *etcd_scan_next(EtcdScan *scan, EtcdIo *io);
