/* bucket.h - the object store operations of env.h, with a request queue and retries.
 *
 * A failed request is retried until the timeout has passed since its first attempt. A queued
 * request does not time out as long as other requests to the object store succeed. Each request
 * reports its outcome to its `done` callback.
 *
 * A request that makes no progress for a third of the timeout is sent once more on a new
 * connection, because a firewall may have dropped the old one silently. The first attempt goes on,
 * in case the server is merely slow, and the earlier answer counts. The other attempt may still
 * take effect later, like any attempt whose connection has failed.
 *
 * Threading: one thread makes all calls, and its main loop runs the callbacks. No function
 * blocks on the network.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/client/http.h"
#include "cluster/etcd/protocol/txn.h"

typedef struct Bucket Bucket;

/* Creates a client for the configured bucket without contacting it. The arguments are borrowed.
 * Returns NULL and sets `error` if the configuration is invalid. */
Bucket *bucket_new(const QfsEngineConfig *config, Http *http, GError **error);
/* Aborts all requests and frees the client. */
void bucket_free(Bucket *bucket);
/* Makes all later object names relative to `subfolder`. Initially they are relative to the
 * folder in the s3= option. */
void bucket_enter(Bucket *bucket, const char *subfolder);
/* Resends the stalled requests, and the failed ones whose retry delay has passed. Call it
 * periodically. */
void bucket_tick(Bucket *bucket);
/* Returns TRUE if an upload is in progress and the object store is not known to be failing. */
gboolean bucket_is_uploading(const Bucket *bucket);
/* Sets the fields bucket_requests and bucket_fault of `status`. */
void bucket_status(const Bucket *bucket, QfsMultihostStatus *status);

/* The following functions queue a request to the object store, as described in env.h. bucket_put
 * takes its own reference to `data`. */
void bucket_put(Bucket *bucket, const char *name, GBytes *data, EtcdDone done, gpointer user_data);
void bucket_get(Bucket *bucket, const char *name, gsize offset, gsize length, EtcdDone done,
                gpointer user_data);
void bucket_delete(Bucket *bucket, const char *name, EtcdDone done, gpointer user_data);
void bucket_list(Bucket *bucket, const char *prefix, const char *after, EtcdDone done,
                 gpointer user_data);
/* Like bucket_list, for the first page of the folder in the s3= option. */
void bucket_list_top(Bucket *bucket, const char *prefix, EtcdDone done, gpointer user_data);
