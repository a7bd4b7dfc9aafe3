/* future.c - stores the replies to asynchronous requests, and paces the retries of failed
 * requests. */
#include "cluster/etcd/protocol/future.h"

#define PAUSE_US 20000
#define PAUSE_WHILE_FULL_US 200000

void etcd_note_fault(EtcdIo *io, const char *format, ...) {
  va_list args;
  va_start(args, format);
  g_free(io->last_fault);
  io->last_fault = g_strdup_vprintf(format, args);
  va_end(args);
}

static void report_corruption(EtcdIo *io) {
  io->report_corruption_until_us = etcd_now_us(io) + G_TIME_SPAN_HOUR;
}

void etcd_note_corrupt_key(EtcdIo *io, const char *key) {
  etcd_note_fault(io, "the etcd key %s is corrupt", key);
  io->bad_records++;
  report_corruption(io);
}

void etcd_note_corrupt_chunk(EtcdIo *io) {
  io->bad_chunks++;
  report_corruption(io);
}

void etcd_note_loss(EtcdIo *io, const char *reason) {
  if (io->loss == NULL)
    io->loss = g_strdup(reason);
  io->may_delete_until_us = 0;
}

gboolean etcd_is_due(const EtcdIo *io, gint64 *at_us, gint64 period_us) {
  const gint64 now_us = etcd_now_us(io);
  if (now_us < *at_us)
    return FALSE;
  *at_us = now_us + period_us;
  return TRUE;
}

EtcdFuture *etcd_future_new(EtcdIo *io) {
  EtcdFuture *future = g_new0(EtcdFuture, 1);
  future->io = io;
  future->sent_us = etcd_now_us(io);
  future->sent_head = io->head;
  return future;
}

static void describe_ops(GString *text, const char *branch, const GArray *ops) {
  static const char *const verbs[] = {
      [ETCD_GET] = "get", [ETCD_PUT] = "put", [ETCD_DELETE] = "delete"};
  for (guint i = 0; i < ops->len; i++) {
    const EtcdOp *op = &g_array_index(ops, EtcdOp, i);
    g_string_append_printf(text, "%s %s %s%s", i == 0 ? branch : ",", verbs[op->kind], op->key,
                           op->end != NULL ? "..." : "");
  }
}

static void trace_txn(EtcdFuture *future, const EtcdTxn *txn) {
  g_autoptr(GString) text = g_string_new(NULL);
  for (guint i = 0; i < txn->compares->len; i++)
    g_string_append_printf(text, "%s %s", i == 0 ? " checks" : ",",
                           g_array_index(txn->compares, EtcdCompare, i).key);
  describe_ops(text, txn->compares->len > 0 ? "; then" : "", txn->then);
  describe_ops(text, "; else", txn->otherwise);
  future->traced = ++future->io->n_traced;
  g_debug("transaction %" G_GUINT64_FORMAT ":%s", future->traced, text->str);
}

static void trace_reply(const EtcdFuture *future, const EtcdReply *reply) {
  if (reply->outcome != ETCD_OK)
    g_debug("transaction %" G_GUINT64_FORMAT ": %s: %s", future->traced,
            reply->outcome == ETCD_UNKNOWN ? "outcome unknown" : "failed", reply->reason);
  else
    g_debug("transaction %" G_GUINT64_FORMAT ": %s at revision %" G_GINT64_FORMAT, future->traced,
            reply->succeeded ? "succeeded" : "a check failed", reply->revision);
}

void etcd_future_done(const EtcdReply *reply, gpointer data) {
  EtcdFuture *future = data;
  EtcdIo *io = future->io;
  if (G_UNLIKELY(future->traced != 0))
    trace_reply(future, reply);
  io->revision = MAX(io->revision, reply->revision);
  if (future->is_dropped) {
    g_free(future);
    return;
  }
  if (reply->reason != NULL && reply->outcome != ETCD_COMPACTED && reply->outcome != ETCD_NOT_FOUND)
    etcd_note_fault(io, "%s", reply->reason);
  future->is_done = TRUE;
  future->done_us = etcd_now_us(io);
  future->reply = *reply;
  future->reply.reason = NULL;
  if (reply->ranges != NULL)
    g_ptr_array_ref(reply->ranges);
  if (reply->names != NULL)
    g_ptr_array_ref(reply->names);
  if (reply->data != NULL)
    g_bytes_ref(reply->data);
  io->wake(io->user_data);
}

void etcd_drop(EtcdFuture **place) {
  EtcdFuture *future = g_steal_pointer(place);
  if (future == NULL)
    return;
  future->is_dropped = TRUE;
  if (!future->is_done)
    return;
  g_clear_pointer(&future->reply.ranges, g_ptr_array_unref);
  g_clear_pointer(&future->reply.names, g_ptr_array_unref);
  g_bytes_unref(future->reply.data);
  g_free(future);
}

EtcdFuture *etcd_send(EtcdIo *io, EtcdTxn *txn) {
  EtcdFuture *future = etcd_future_new(io);
  if (G_UNLIKELY(io->traces))
    trace_txn(future, txn);
  io->env->txn(io->env, txn, etcd_future_done, future);
  return future;
}

void etcd_post(EtcdIo *io, EtcdTxn *txn) {
  EtcdFuture *future = etcd_send(io, txn);
  etcd_drop(&future);
}

gboolean etcd_may_repeat(const EtcdFuture *future) {
  const gint64 pause_us = future->reply.outcome == ETCD_NO_SPACE ? PAUSE_WHILE_FULL_US : PAUSE_US;
  return etcd_now_us(future->io) >= future->done_us + pause_us;
}

const EtcdReply *etcd_await_ok(EtcdFuture **future) {
  if (*future == NULL || !(*future)->is_done)
    return NULL;
  if ((*future)->reply.outcome == ETCD_OK)
    return &(*future)->reply;
  if (etcd_may_repeat(*future))
    etcd_drop(future);
  return NULL;
}

const EtcdReply *etcd_await(EtcdFuture **future) {
  if (*future == NULL || !(*future)->is_done)
    return NULL;
  const EtcdReply *reply = &(*future)->reply;
  const gboolean may_pass = reply->outcome == ETCD_REFUSED || reply->outcome == ETCD_UNKNOWN;
  return may_pass ? etcd_await_ok(future) : reply;
}

const EtcdRow *etcd_row(const EtcdReply *reply, guint range, guint row) {
  const GArray *rows = reply->ranges->pdata[range];
  return row < rows->len ? &g_array_index(rows, EtcdRow, row) : NULL;
}
