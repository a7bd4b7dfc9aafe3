/* foreign_keys.c - searches etcd for a key that belongs to no store. It builds its own requests,
 * because those of txn.h can read only the store's prefix, and only keys that are text. */
#include "cluster/etcd/runtime/foreign_keys.h"

#include "cluster/etcd/client/etcd_messages.h"
#include "cluster/etcd/protocol/schema.h"

#include <limits.h>
#include <string.h>

typedef struct {
  Network *network;
  gint64 timeout_us;
  /* The remaining fields describe the most recent read. */
  LoginCall *call; /* NULL once it has ended. */
  enum { ANSWERED, DENIED, FAILED } outcome;
  char *reason; /* Why it has failed. */
  /* The first row of the answer, or NULL. Each string ends at its first null byte. */
  char *key, *value;
} Search;

static void forget_answer(Search *search) {
  search->outcome = FAILED;
  g_clear_pointer(&search->reason, g_free);
  g_clear_pointer(&search->key, g_free);
  g_clear_pointer(&search->value, g_free);
}

static char *text_of(ProtobufCBinaryData bytes) {
  return g_strndup(bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
}

/* Turns "" into a null byte, which etcd takes for the lowest key, or for a range without an end. */
static ProtobufCBinaryData bound_of(const char *text) {
  return (ProtobufCBinaryData){MAX(strlen(text), 1), (uint8_t *)text};
}

static void on_range(const GrpcResult *result, gpointer data) {
  Search *search = data;
  RPC_AUTO Pb__RangeResponse *range = rpc_unpack(&pb__range_response__descriptor, result);
  search->call = NULL;
  if (range == NULL) {
    search->outcome = rpc_is_denied(result) ? DENIED : FAILED;
    search->reason = g_strdup(result->code == GRPC_OK ? ETCD_MALFORMED : result->reason);
    return;
  }
  search->outcome = ANSWERED;
  if (range->n_kvs > 0) {
    search->key = text_of(range->kvs[0]->key);
    search->value = text_of(range->kvs[0]->value);
  }
}

static void try_read(Search *search, GBytes *message, gint64 deadline_us) {
  Members *members = search->network->members;
  const Member *member = members_choose(members);
  forget_answer(search);
  if (member != NULL)
    search->call = login_call(
        member->login, &(GrpcRequest){ETCD_METHOD("KV/Range"), message, FALSE, on_range, search});
  while (search->call != NULL && member_fault(member) == NULL && network_turn(deadline_us))
    continue;
  g_clear_pointer(&search->call, login_cancel);
  if (search->outcome == FAILED && search->reason == NULL)
    search->reason = member == NULL ? members_explain(members) : g_strdup("etcd does not answer");
}

/* Reads the first key of [key, end) without its value, or, if `end` is NULL, `key` with its value.
 * Retries until the time limit. */
static void read_first(Search *search, const char *key, const char *end) {
  Pb__RangeRequest request = PB__RANGE_REQUEST__INIT;
  request.key = bound_of(key);
  if (end != NULL)
    request.range_end = bound_of(end);
  request.keys_only = end != NULL;
  request.limit = 1;
  g_autoptr(GBytes) message = rpc_pack(&request.base);
  const gint64 deadline_us = qfs_boottime_us() + search->timeout_us;
  do
    try_read(search, message, deadline_us);
  while (search->outcome == FAILED && network_turn(deadline_us));
}

/* Returns the end of the range of keys that begin with the first `length` bytes of `key`, the last of
 * which is a slash. Returns "" if `length` is 0. */
static char *end_of_prefix(const char *key, gsize length) {
  char *end = g_strndup(key, length);
  if (length > 0)
    end[length - 1]++;
  return end;
}

/* Returns the length of the prefix of the store to which `key` belongs, or 0 if there is none or a
 * read has failed. */
static gsize find_store_of(Search *search, const char *key) {
  for (gsize length = 2; *key == '/' && length <= MIN(strlen(key), PATH_MAX); length++) {
    if (key[length - 1] != '/')
      continue;
    g_autofree char *format = g_strdup_printf("%.*s" ETCD_FORMAT_KEY, (int)length, key);
    read_first(search, format, NULL);
    if (search->outcome == FAILED)
      break;
    if (search->value != NULL && g_str_has_prefix(search->value, "quorumfs "))
      return length;
  }
  return 0;
}

/* Returns the first key that begins with `length` bytes of the store's prefix and belongs to no store.
 * If the result is NULL, search->outcome says whether the search was complete. */
static char *find_foreign_key(Search *search, gsize length) {
  const char *prefix = search->network->members->shared.store.prefix;
  g_autofree char *start = g_strndup(prefix, length), *end = end_of_prefix(prefix, length);
  for (read_first(search, start, end); search->key != NULL; read_first(search, start, end)) {
    g_autofree char *key = g_steal_pointer(&search->key);
    const gsize store_length = find_store_of(search, key);
    if (store_length == 0)
      return search->outcome == FAILED ? NULL : g_steal_pointer(&key);
    g_free(start);
    start = end_of_prefix(key, store_length);
  }
  return NULL;
}

gboolean etcd_check_no_foreign_keys(Network *network, gint64 timeout_us, GError **error) {
  const char *prefix = network->members->shared.store.prefix;
  Search search = {.network = network, .timeout_us = timeout_us};
  g_autofree char *key = find_foreign_key(&search, 0);
  for (gsize length = 1; key == NULL && search.outcome == DENIED && prefix[length] != '\0';
       length++)
    if (prefix[length - 1] == '/')
      key = find_foreign_key(&search, length);
  const gboolean is_clear = key == NULL && search.outcome != FAILED;
  if (key != NULL) {
    g_autofree char *shown = g_strescape(key, NULL);
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG,
                "etcd holds keys of another program, such as \"%.80s\", and a new store would "
                "compact their history too; add compact=5m to allow that, or compact=0 if etcd "
                "compacts its own history (--auto-compaction-retention)",
                shown);
  } else if (!is_clear) {
    g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED,
                "cannot find out whether other programs use etcd: %s", search.reason);
  }
  forget_answer(&search);
  return is_clear;
}
