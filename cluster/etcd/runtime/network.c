/* network.c - implements the host's environment (env.h) with the etcd and S3 clients in client/. */
#include "cluster/etcd/runtime/network.h"
#include "cluster/etcd/protocol/owner.h"
#include "storage/record/record.h"

#include "cluster/engine_status.h"
#include "cluster/etcd/host.h"

#include <string.h>
#include <time.h>

static Network *network_of(EtcdEnv *env) {
  return (Network *)env;
}

static gint64 env_now_us(EtcdEnv *env) {
  return qfs_boottime_us();
}

/* Returns an ID that two processes share only if they read the same monotonic clock, or 0 if it is
 * unknown. That clock starts anew at each boot, and has its own offset in each time namespace. */
static guint64 identify_clock(void) {
  g_autofree char *boot = NULL, *offsets = NULL;
  if (!g_file_get_contents("/proc/sys/kernel/random/boot_id", &boot, NULL, NULL))
    return 0;
  g_file_get_contents("/proc/self/timens_offsets", &offsets, NULL, NULL);
  g_autofree char *both = g_strconcat(boot, offsets, NULL);
  return qfs_digest(both, strlen(both));
}

static gint64 env_wall_ns(EtcdEnv *env) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return (gint64)now.tv_sec * 1000000000 + now.tv_nsec;
}

static void env_txn(EtcdEnv *env, EtcdTxn *txn, EtcdDone done, gpointer user_data) {
  calls_txn(&network_of(env)->calls, txn, done, user_data);
  etcd_txn_free(txn);
}

static void env_watch(EtcdEnv *env, const char *key, const char *end, gint64 revision,
                      EtcdWatchFunc func, gpointer user_data) {
  watch_start(&network_of(env)->watch, key, end, revision, func, user_data);
}

static void env_grant(EtcdEnv *env, guint ttl_s, EtcdDone done, gpointer user_data) {
  calls_grant(&network_of(env)->calls, ttl_s, done, user_data);
}

static void env_renew(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer user_data) {
  calls_renew(&network_of(env)->calls, lease, done, user_data);
}

static void env_revoke(EtcdEnv *env, gint64 lease, EtcdDone done, gpointer user_data) {
  calls_revoke(&network_of(env)->calls, lease, done, user_data);
}

static void env_compact(EtcdEnv *env, gint64 revision, EtcdDone done, gpointer user_data) {
  calls_compact(&network_of(env)->calls, revision, done, user_data);
}

static EtcdUsage env_usage(EtcdEnv *env, gint64 age_max_us) {
  EtcdUsage usage = members_usage(network_of(env)->members, age_max_us);
  usage.denies_compaction = network_of(env)->calls.may_not_compact;
  return usage;
}

static guint64 env_conceal(EtcdEnv *env, guint64 digest) {
  return cipher_conceal(network_of(env)->cipher, digest);
}

static void env_blob_put(EtcdEnv *env, const char *name, GBytes *data, EtcdDone done,
                         gpointer user_data) {
  const Cipher *cipher = network_of(env)->cipher;
  g_autoptr(GBytes) stored =
      cipher != NULL ? cipher_encrypt_blob(cipher, name, data) : g_bytes_ref(data);
  bucket_put(network_of(env)->bucket, name, stored, done, user_data);
}

/* A read that waits for the encrypted frames of a blob. */
typedef struct {
  const Cipher *cipher;
  char *name;
  CipherRange wanted;
  EtcdDone done;
  gpointer user_data;
} Decryption;

static void on_frames(const EtcdReply *reply, gpointer data) {
  g_autofree Decryption *read = data;
  g_autofree char *name = read->name;
  g_autoptr(GBytes) bytes = reply->data != NULL
                                ? cipher_decrypt_blob(read->cipher, name, read->wanted, reply->data)
                                : NULL;
  EtcdReply decrypted = *reply;
  decrypted.data = bytes;
  read->done(&decrypted, read->user_data);
}

static void env_blob_get(EtcdEnv *env, const char *name, gsize offset, gsize length, EtcdDone done,
                         gpointer user_data) {
  Network *network = network_of(env);
  if (network->cipher == NULL) {
    bucket_get(network->bucket, name, offset, length, done, user_data);
    return;
  }
  Decryption *read = g_new(Decryption, 1);
  *read = (Decryption){network->cipher, g_strdup(name), {offset, length}, done, user_data};
  const CipherRange frames = cipher_frames_of(read->wanted);
  bucket_get(network->bucket, name, frames.offset, frames.length, on_frames, read);
}

static void env_blob_delete(EtcdEnv *env, const char *name, EtcdDone done, gpointer user_data) {
  bucket_delete(network_of(env)->bucket, name, done, user_data);
}

/* A listing that waits for the check of the marker. */
typedef struct {
  Network *network;
  char *prefix, *after;
  EtcdDone done;
  gpointer user_data;
} Listing;

static void on_marker(const EtcdReply *reply, gpointer data) {
  g_autofree Listing *listing = data;
  g_autofree char *prefix = listing->prefix, *after = listing->after;
  Network *network = listing->network;
  if (reply->outcome != ETCD_OK) {
    listing->done(reply, listing->user_data);
    return;
  }
  g_clear_pointer(&network->unchecked_marker, g_free);
  bucket_enter(network->bucket, network->subfolder);
  bucket_list(network->bucket, prefix, after, listing->done, listing->user_data);
}

/* Lists the claims only if the bucket still has the store's marker. The claims alone cannot show
 * that the bucket was replaced with an empty one, because another host may already have written a
 * new claim. No running host writes the marker again. */
static void on_marker_listed(const EtcdReply *reply, gpointer data) {
  g_autofree Listing *listing = data;
  g_autofree char *prefix = listing->prefix;
  if (reply->outcome != ETCD_OK)
    listing->done(reply, listing->user_data);
  else if (reply->names->len == 0)
    listing->done(&(EtcdReply){.outcome = ETCD_REFUSED, .reason = "the bucket lacks the marker"},
                  listing->user_data);
  else
    bucket_list(listing->network->bucket, prefix, NULL, listing->done, listing->user_data);
}

static void env_blob_list(EtcdEnv *env, const char *prefix, const char *after, EtcdDone done,
                          gpointer user_data) {
  Network *network = network_of(env);
  const gboolean begins_check =
      network->marker != NULL && after == NULL && g_str_equal(prefix, ETCD_CLAIMS);
  if (network->unchecked_marker == NULL && !begins_check) {
    bucket_list(network->bucket, prefix, after, done, user_data);
    return;
  }
  Listing *listing = g_new(Listing, 1);
  *listing = (Listing){network, g_strdup(prefix), g_strdup(after), done, user_data};
  if (network->unchecked_marker != NULL)
    bucket_get(network->bucket, network->unchecked_marker, 0, 1, on_marker, listing);
  else
    bucket_list_top(network->bucket, network->marker, on_marker_listed, listing);
}

static gboolean add_bucket(Network *network, const QfsEngineConfig *config, GError **error) {
  network->env.blob_put = env_blob_put;
  network->env.blob_get = env_blob_get;
  network->env.blob_delete = env_blob_delete;
  network->env.blob_list = env_blob_list;
  network->bucket = bucket_new(config, network->http, error);
  return network->bucket != NULL;
}

static gboolean add_cipher(Network *network, const char *key_file, GError **error) {
  network->env.conceal = env_conceal;
  network->cipher = cipher_new(key_file, error);
  return network->cipher != NULL;
}

Network *network_new(const QfsEngineConfig *config, GError **error) {
  Network *network = g_new0(Network, 1);
  network->env = (EtcdEnv){.clock_id = identify_clock(),
                           .now_us = env_now_us,
                           .wall_ns = env_wall_ns,
                           .txn = env_txn,
                           .watch = env_watch,
                           .grant = env_grant,
                           .renew = env_renew,
                           .revoke = env_revoke,
                           .compact = env_compact,
                           .usage = env_usage};
  network->http = http_new(config->timeout_ms);
  const char *key_file = config->etcd.encryption_key_file;
  if ((key_file == NULL || add_cipher(network, key_file, error)) &&
      (config->etcd.s3_url == NULL || add_bucket(network, config, error)))
    network->members = members_new(config, network->http, network->cipher, error);
  network->calls.members = network->watch.members = network->members;
  if (network->members == NULL)
    g_clear_pointer(&network, network_free);
  return network;
}

void network_abort(Network *network) {
  watch_stop(&network->watch);
  calls_abort(&network->calls);
  g_clear_pointer(&network->bucket, bucket_free);
}

void network_free(Network *network) {
  network_abort(network);
  g_clear_pointer(&network->members, members_free);
  http_free(network->http);
  cipher_free(network->cipher);
  g_free(network->unchecked_marker);
  g_free(network->marker);
  g_free(network->subfolder);
  g_free(network);
  dialer_drain();
}

void network_tick(Network *network) {
  members_tick(network->members, ETCD_TICK_MS, calls_are_late(&network->calls));
  watch_tick(&network->watch);
  calls_tick(&network->calls);
  if (network->bucket != NULL)
    bucket_tick(network->bucket);
}

void network_status(const Network *network, QfsEngineStatus *status) {
  members_status(network->members, status);
  calls_status(&network->calls, status->multihost);
  if (network->bucket != NULL)
    bucket_status(network->bucket, status->multihost);
}

gboolean network_turn(gint64 deadline_us) {
  if (qfs_boottime_us() >= deadline_us)
    return FALSE;
  g_main_context_iteration(g_main_context_get_thread_default(), TRUE);
  return TRUE;
}
