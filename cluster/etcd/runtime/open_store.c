/* open_store.c - checks the etcd cluster, the permissions and the bucket at mount time, and
 * creates the store if needed. */
#include "cluster/etcd/runtime/open_store.h"

#define FORMAT_HEAD "quorumfs 1 "
#define BUCKET_KEY "bucket"
#define PATIENCE_MS_MIN 5000

#define REFUSE(error, ...)                                                                         \
  (g_set_error(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_CONFIG, __VA_ARGS__), FALSE)

typedef struct {
  Network *network;
  const char *prefix;
  gint64 patience_us;
  gboolean is_new; /* No store existed under the prefix. */
  /* The following fields describe the most recent reply. */
  gboolean has_reply;
  EtcdOutcome outcome;
  char *reason;
  /* The values of the "format" and "bucket" keys, and the first key under the prefix, as last
   * read. Each is NULL if it does not exist. */
  char *format, *bucket_id, *first_key;
} Opening;

gint64 etcd_open_timeout_us(const QfsEngineConfig *config) {
  return (gint64)MAX(config->timeout_ms, PATIENCE_MS_MIN) * 1000;
}

/* ---- Connecting to the etcd members ---- */

static gboolean has_pending_query(const Members *members) {
  for (guint i = 0; i < members->all->len; i++) {
    const Member *member = members->all->pdata[i];
    if (member->state == MEMBER_NEW || member->metrics != NULL || member->listing.call != NULL ||
        member->alarms.call != NULL)
      return TRUE;
  }
  return FALSE;
}

/* Returns TRUE if an etcd member may still become usable. This includes a connected member that
 * has no leader, since an election may finish soon. */
static gboolean may_become_usable(const Members *members) {
  for (guint i = 0; i < members->all->len; i++) {
    const Member *member = members->all->pdata[i];
    if (member->state == MEMBER_DOWN && grpc_channel_received(member->channel) > 0)
      return TRUE;
  }
  return has_pending_query(members);
}

static gboolean reach_cluster(Opening *opening, GError **error) {
  Members *members = opening->network->members;
  gint64 deadline_us = qfs_boottime_us() + opening->patience_us;
  while (members_count(members, MEMBER_UP) == 0 && may_become_usable(members) &&
         network_turn(deadline_us))
    continue;
  /* Wait only briefly for the remaining members, so that one machine that is down does not delay
   * every mount. */
  deadline_us = MIN(deadline_us, qfs_boottime_us() + opening->patience_us / 5);
  while (has_pending_query(members) && network_turn(deadline_us))
    continue;
  g_autofree char *faults = members_explain(members);
  if (members_count(members, MEMBER_SUSPECT) + members_count(members, MEMBER_WRONG_STORE) > 0)
    return REFUSE(error, "the endpoints belong to different etcd clusters: %s", faults);
  if (members->chosen == NULL && members_choose(members) == NULL)
    return REFUSE(error, "cannot use %s", faults);
  return TRUE;
}

/* ---- Blocking requests ---- */

static void set_text(char **text, char *value) {
  g_free(*text);
  *text = value;
}

static char *first_value(const GArray *rows) {
  if (rows->len == 0)
    return NULL;
  gsize size;
  const char *data = g_bytes_get_data(g_array_index(rows, EtcdRow, 0).value, &size);
  return g_strndup(size > 0 ? data : "", size);
}

static void add_reads(GArray *ops) {
  etcd_get(ops, ETCD_FORMAT_KEY, NULL);
  etcd_get(ops, BUCKET_KEY, NULL);
  EtcdOp *any = etcd_get(ops, "", "");
  any->limit = 1;
  any->keys_only = TRUE;
}

static void on_reply(const EtcdReply *reply, gpointer data) {
  Opening *opening = data;
  opening->has_reply = TRUE;
  opening->outcome = reply->outcome;
  set_text(&opening->reason, g_strdup(reply->reason));
  if (reply->ranges == NULL || reply->ranges->len == 0)
    return;
  const GArray *any = reply->ranges->pdata[2];
  set_text(&opening->format, first_value(reply->ranges->pdata[0]));
  set_text(&opening->bucket_id, first_value(reply->ranges->pdata[1]));
  set_text(&opening->first_key,
           any->len > 0 ? g_strescape(g_array_index(any, EtcdRow, 0).key, NULL) : NULL);
}

static gboolean await_reply(Opening *opening) {
  for (opening->has_reply = FALSE; !opening->has_reply;)
    network_turn(G_MAXINT64);
  return opening->outcome == ETCD_OK;
}

/* Runs a transaction and waits for its reply, retrying temporary failures until the time limit.
 * `txn` must be safe to repeat. */
static gboolean run(Opening *opening, const EtcdTxn *txn, GError **error) {
  const gint64 deadline_us = qfs_boottime_us() + opening->patience_us;
  do {
    calls_txn(&opening->network->calls, txn, on_reply, opening);
    if (await_reply(opening))
      return TRUE;
    if (strstr(opening->reason, "permission denied") != NULL)
      return REFUSE(error,
                    "permission denied: the etcd user needs read and write access to the prefix %s",
                    opening->prefix);
  } while ((opening->outcome == ETCD_REFUSED || opening->outcome == ETCD_UNKNOWN) &&
           network_turn(deadline_us));
  g_set_error_literal(error, QFS_ENGINE_ERROR, QFS_ENGINE_ERROR_FAILED, opening->reason);
  return FALSE;
}

/* ---- Finding or creating the store ---- */

/* Checks write permission without writing. etcd checks the permissions for both branches of a
 * transaction, and the branch with the delete never runs. */
static gboolean check_right_to_write(Opening *opening, GError **error) {
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_delete(txn->otherwise, "unused", NULL);
  if (!run(opening, txn, error) && opening->outcome != ETCD_NO_SPACE)
    return FALSE;
  g_clear_error(error);
  return TRUE;
}

static gboolean check_format(const Opening *opening, GError **error) {
  const char *format = opening->format;
  if (opening->first_key == NULL)
    return TRUE;
  if (format == NULL || !g_str_has_prefix(format, "quorumfs "))
    return REFUSE(error,
                  "the etcd prefix %s contains keys that do not belong to a quorumfs store, such "
                  "as %s%.80s; choose another prefix=",
                  opening->prefix, opening->prefix, opening->first_key);
  if (!g_str_has_prefix(format, FORMAT_HEAD) ||
      !g_uuid_string_is_valid(format + strlen(FORMAT_HEAD)))
    return REFUSE(error,
                  "the store at the etcd prefix %s has an unsupported format; this version of "
                  "quorumfs reads only format 1",
                  opening->prefix);
  return TRUE;
}

static gboolean read_store(Opening *opening, GError **error) {
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  add_reads(txn->then);
  return run(opening, txn, error) && check_format(opening, error);
}

static gboolean find_store(Opening *opening, const QfsEngineConfig *config, GError **error) {
  if (!read_store(opening, error))
    return FALSE;
  opening->is_new = opening->format == NULL;
  return !opening->is_new || !config->existing ||
         REFUSE(error, "no store exists at the etcd prefix %s", opening->prefix);
}

/* Sets `key` to `value` if the etcd key range [first, end) is empty, and then rereads the
 * store's keys. If several mounts race, one of them wins, and all read the winner's value. */
static gboolean claim(Opening *opening, const char *key, const char *value, const char *first,
                      const char *end, GError **error) {
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  etcd_if_revision(txn, ETCD_REVISION_IS, first, end, 0);
  etcd_put(txn->then, key, g_bytes_new(value, strlen(value)));
  if (!run(opening, txn, error) || !read_store(opening, error))
    return FALSE;
  return opening->format != NULL ||
         REFUSE(error, "the store at the etcd prefix %s was deleted while it was being opened",
                opening->prefix);
}

static gboolean ensure_store(Opening *opening, GError **error) {
  if (opening->format != NULL)
    return TRUE;
  g_autofree char *uuid = g_uuid_string_random();
  g_autofree char *format = g_strconcat(FORMAT_HEAD, uuid, NULL);
  return claim(opening, ETCD_FORMAT_KEY, format, "", "", error);
}

/* ---- Checking the bucket ---- */

static char *marker_name(const char *id) {
  return g_strconcat("marker-", id, NULL);
}

static gboolean await_bucket(Opening *opening, GError **error) {
  if (await_reply(opening))
    return TRUE;
  if (opening->outcome == ETCD_NOT_FOUND)
    return REFUSE(error,
                  "the store at the etcd prefix %s keeps its large values in a different S3 bucket "
                  "or folder; use the same s3= as on the other hosts, or, if it is the same, "
                  "restore the object marker-%s",
                  opening->prefix, opening->bucket_id);
  return REFUSE(error, "cannot use %s", opening->reason);
}

/* Associates the configured S3 bucket with the store. The S3 object that identifies the bucket
 * is written first, so that etcd stays unchanged if the bucket rejects writes. */
static gboolean adopt_bucket(Opening *opening, GError **error) {
  Bucket *bucket = opening->network->bucket;
  g_autofree char *id = g_uuid_string_random();
  g_autofree char *marker = marker_name(id);
  g_autoptr(GBytes) content = g_bytes_new(opening->prefix, strlen(opening->prefix));
  bucket_put(bucket, marker, content, on_reply, opening);
  if (!await_bucket(opening, error) || !ensure_store(opening, error) ||
      !claim(opening, BUCKET_KEY, id, BUCKET_KEY, NULL, error))
    return FALSE;
  if (g_strcmp0(opening->bucket_id, id) != 0) {
    bucket_delete(bucket, marker, on_reply, opening);
    await_reply(opening);
  }
  return TRUE;
}

static gboolean open_with_bucket(Opening *opening, GError **error) {
  Bucket *bucket = opening->network->bucket;
  g_autofree char *any_marker = marker_name("");
  bucket_list(bucket, any_marker, NULL, on_reply, opening);
  if (!await_bucket(opening, error) ||
      (opening->bucket_id == NULL && !adopt_bucket(opening, error)))
    return FALSE;
  g_autofree char *marker = marker_name(opening->bucket_id);
  bucket_get(bucket, marker, 0, 1, on_reply, opening);
  return await_bucket(opening, error);
}

static gboolean open_without_bucket(Opening *opening, GError **error) {
  if (!ensure_store(opening, error))
    return FALSE;
  if (opening->bucket_id != NULL)
    return REFUSE(error,
                  "the store at the etcd prefix %s keeps its large values in an S3 bucket; use the "
                  "same s3= as on the other hosts",
                  opening->prefix);
  return TRUE;
}

char *etcd_open_store(Network *network, gboolean *out_is_new, GError **error) {
  MemberShared *shared = &network->members->shared;
  Opening opening = {.network = network,
                     .prefix = shared->prefix,
                     .patience_us = etcd_open_timeout_us(shared->config)};
  char *uuid = NULL;
  if (reach_cluster(&opening, error) && find_store(&opening, shared->config, error) &&
      check_right_to_write(&opening, error) &&
      (network->bucket != NULL ? open_with_bucket : open_without_bucket)(&opening, error)) {
    uuid = g_strdup(opening.format + strlen(FORMAT_HEAD));
    *out_is_new = opening.is_new;
    shared->format = g_bytes_new(opening.format, strlen(opening.format));
    if (network->bucket != NULL)
      bucket_enter(network->bucket, uuid);
  }
  g_free(opening.reason);
  g_free(opening.format);
  g_free(opening.bucket_id);
  g_free(opening.first_key);
  return uuid;
}
