/* scan.c - reads all etcd keys with a given prefix, one page at a time. */
#include "cluster/etcd/gc/scan.h"

#define PAGE_ROWS 2000

void etcd_scan_begin(EtcdScan *scan, const char *table, gboolean keys_only) {
  etcd_scan_end(scan);
  *scan = (EtcdScan){table, keys_only, etcd_join(table, ""), NULL, 0};
}

void etcd_scan_end(EtcdScan *scan) {
  scan->table = NULL;
  etcd_drop(&scan->page);
}

const EtcdRow *etcd_scan_next(EtcdScan *scan, EtcdIo *io) {
  if (scan->table == NULL)
    return NULL;
  if (scan->page == NULL || scan->row == PAGE_ROWS) {
    EtcdTxn *txn = etcd_txn_new();
    EtcdOp *get = etcd_get(txn->then, scan->from.text, etcd_end_of(scan->table).text);
    get->limit = PAGE_ROWS;
    get->keys_only = scan->keys_only;
    etcd_drop(&scan->page);
    scan->page = etcd_send(io, txn);
    scan->row = 0;
  }
  const EtcdReply *reply = etcd_await_ok(&scan->page);
  const EtcdRow *row = reply != NULL ? etcd_row(reply, 0, scan->row++) : NULL;
  if (row != NULL)
    scan->from = etcd_after(row->key);
  else if (reply != NULL)
    etcd_scan_end(scan);
  return row;
}
