/* blobs.h - stores, reads, lists and deletes the immutable blobs that hold the data of large
 * values.
 *
 * A blob is stored in the object store or, if the store has none, in etcd. Its name encodes the
 * location. Every request is safe to retry, and returns a future that the caller releases with
 * etcd_drop.
 *
 * In etcd, one transaction stores a blob as several keys of less than 32 KiB, called segments. A
 * compaction copies the values next to each revision that it removes (gc/space.h), so it would copy
 * a blob in a single key completely. A reader accepts segments of any size.
 *
 * Errors: on a host without an object store, a request for a blob in one fails with
 * ETCD_REFUSED.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/protocol/future.h"
#include "cluster/etcd/values/chunk_map.h"

/* The text that the status shows as the reason for a job's delay (for example in scrub_waits_for)
 * while its requests to the object store fail. */
#define ETCD_WAITS_FOR_BUCKET "the S3 object store"

/* Returns TRUE if this host was mounted with an object store. */
static inline gboolean etcd_has_bucket(const EtcdIo *io) {
  return io->env->blob_put != NULL;
}

/* Starts storing a blob, which must not be empty. The caller keeps its reference to `data`. */
EtcdFuture *etcd_blob_put(EtcdIo *io, const char *name, GBytes *data);
/* Starts deleting a blob. It is not an error if the blob does not exist. A deletion from the
 * object store fails with ETCD_REFUSED unless this host has recently proved that its etcd owns the
 * bucket (gc/ownership.h). */
EtcdFuture *etcd_blob_delete(EtcdIo *io, const char *name);
/* Starts deleting a blob that this host has uploaded and that no commit refers to. No copy of etcd
 * can need such a blob, so this needs no recent proof of ownership. */
EtcdFuture *etcd_blob_withdraw(EtcdIo *io, const char *name);

/* Starts reading `length` bytes at `offset` of a blob. Extract them from the reply with
 * etcd_blob_bytes. */
EtcdFuture *etcd_blob_get(EtcdIo *io, const char *name, gsize offset, gsize length);
/* Returns a new reference to the requested bytes from the reply to etcd_blob_get, or NULL if the
 * blob is missing or too short. */
GBytes *etcd_blob_bytes(const EtcdReply *reply, gsize offset, gsize length);

/* Starts listing one page of the blobs that a session wrote, beginning after the name `after`,
 * or at the first blob if `after` is NULL. */
EtcdFuture *etcd_blobs_list(EtcdIo *io, guint64 session, gboolean in_bucket, const char *after);
/* Appends newly allocated copies of the names in the reply to etcd_blobs_list to `names`. An empty
 * page ends the listing. */
void etcd_listed_blobs(const EtcdReply *reply, GPtrArray *names);
