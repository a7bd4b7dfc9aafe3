/* bucket.h - the object store of env.h: queues requests, and repeats those that fail.
 *
 * A request is repeated until the timeout has passed since its first try. A request in the queue
 * waits as long as the store answers others.
 */
#pragma once

#include "cluster/engine.h"
#include "cluster/etcd/client/http.h"
#include "cluster/etcd/protocol/txn.h"

typedef struct Bucket Bucket;

/* Sends nothing. The arguments are borrowed. */
Bucket *bucket_new(const QfsEngineConfig *config, Http *http, GError **error);
/* Ends all requests first. */
void bucket_free(Bucket *bucket);
/* Names are below the folder of chunks= at first. From now on they are in its `subfolder`. */
void bucket_enter(Bucket *bucket, const char *subfolder);
void bucket_tick(Bucket *bucket);
/* Fills in bucket_requests and bucket_fault. */
void bucket_status(const Bucket *bucket, QfsSharedStatus *status);

/* `data` is referenced, not taken over. */
void bucket_put(Bucket *bucket, const char *name, GBytes *data, EtcdDone done, gpointer user_data);
void bucket_get(Bucket *bucket, const char *name, gsize offset, gsize length, EtcdDone done,
                gpointer user_data);
void bucket_delete(Bucket *bucket, const char *name, EtcdDone done, gpointer user_data);
void bucket_list(Bucket *bucket, const char *prefix, const char *after, EtcdDone done,
                 gpointer user_data);
