/* watch.c - runs the etcd watch stream, and delivers its events one revision at a time.
 *
 * The code relies on etcd never splitting a revision across two responses unless the client asks
 * for that.
 */
#include "cluster/etcd/client/watch.h"

#include "cluster/etcd/client/etcd_messages.h"

void watch_stop(Watch *watch) {
  g_clear_pointer(&watch->stream, login_cancel);
  watch->func = NULL;
  watch->generation++;
}

static void end_watch(Watch *watch, EtcdOutcome outcome) {
  const EtcdWatchFunc func = watch->func;
  watch_stop(watch);
  func(outcome, NULL, watch->user_data);
}

static EtcdOutcome add_event(GArray *rows, const RpcStore *store, const Pb__Event *event) {
  EtcdRow *row = rpc_add_row(rows, store, event->kv);
  if (row == NULL)
    return ETCD_UNKNOWN;
  if (event->is_delete)
    g_clear_pointer(&row->value, g_bytes_unref);
  if (event->prev_kv != NULL)
    row->before = cipher_read_value(store->cipher, row->key, event->prev_kv->value.data,
                                    event->prev_kv->value.len);
  else if (event->is_delete || row->version > 1)
    return ETCD_COMPACTED; /* etcd silently omits a previous value (prev_kv) that was compacted. */
  return ETCD_OK;
}

static gint64 revision_of(const Pb__Event *event) {
  return event->kv != NULL ? event->kv->mod_revision : G_MAXINT64;
}

static void deliver_revision(Watch *watch, Pb__Event **events, gsize count) {
  MemberShared *shared = &watch->members->shared;
  g_autoptr(GArray) rows = etcd_rows_new();
  for (gsize i = 0; i < count; i++) {
    const EtcdOutcome outcome = add_event(rows, &shared->store, events[i]);
    if (outcome != ETCD_OK) {
      end_watch(watch, outcome);
      return;
    }
  }
  shared->revision = MAX(shared->revision, revision_of(events[0]));
  watch->func(ETCD_OK, rows, watch->user_data);
}

static void deliver(Watch *watch, Pb__Event **events, gsize count) {
  const guint generation = watch->generation;
  for (gsize first = 0, end = 0; first < count && watch->generation == generation; first = end) {
    while (end < count && revision_of(events[end]) == revision_of(events[first]))
      end++;
    deliver_revision(watch, events + first, end - first);
  }
}

static void on_result(const GrpcResult *result, gpointer data) {
  Watch *watch = data;
  RPC_AUTO Pb__WatchResponse *response = rpc_unpack(&pb__watch_response__descriptor, result);
  if (result->code != GRPC_OK)
    watch->stream = NULL;
  if (response == NULL) {
    end_watch(watch, ETCD_UNKNOWN);
  } else if (response->compact_revision != 0) {
    end_watch(watch, ETCD_COMPACTED);
  } else if (response->canceled) {
    /* A cancelled watch may mean that its token has expired, so log in again. */
    login_forget(watch->member->login);
    end_watch(watch, ETCD_REFUSED);
  } else {
    deliver(watch, response->events, response->n_events);
  }
}

void watch_start(Watch *watch, const char *key, const char *end, gint64 revision,
                 EtcdWatchFunc func, gpointer user_data) {
  watch_stop(watch);
  watch->func = func;
  watch->user_data = user_data;
  watch->member = members_choose(watch->members);
  if (watch->member == NULL)
    return;
  g_autoptr(GBytes) message = rpc_pack_watch(&watch->members->shared.store, key, end, revision);
  watch->stream = login_call(watch->member->login, &(GrpcRequest){ETCD_METHOD("Watch/Watch"),
                                                                  message, TRUE, on_result, watch});
}

void watch_tick(Watch *watch) {
  if (watch->func != NULL &&
      (watch->member == NULL || watch->member != members_choose(watch->members)))
    end_watch(watch, ETCD_REFUSED);
}
