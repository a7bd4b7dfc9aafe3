/* blobs.h - pieces by name, in the bucket or, in a store without one, in etcd.
 *
 * Every request may be repeated. A host without a bucket gets ETCD_REFUSED for a piece in one.
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/protocol/future.h"
#include "cluster/etcd/values/chunk_map.h"

G_BEGIN_DECLS

static inline gboolean etcd_has_bucket(const EtcdIo *io) {
  return io->env->piece_put != NULL;
}

EtcdFuture *etcd_piece_put(EtcdIo *io, const char *name, GBytes *data);
EtcdFuture *etcd_piece_delete(EtcdIo *io, const char *name);

EtcdFuture *etcd_piece_get(EtcdIo *io, const char *name, gsize offset, gsize length);
/* The bytes of its reply, borrowed; NULL: the piece is absent, or too short. */
const guint8 *etcd_piece_bytes(const EtcdReply *reply, gsize offset, gsize length);

/* Some pieces of a session, from the first after `after` (NULL: from the first of all). */
EtcdFuture *etcd_pieces_list(EtcdIo *io, guint64 session, gboolean in_bucket, const char *after);
/* Name `i` of its reply, borrowed; NULL: there are fewer. */
const char *etcd_listed_piece(const EtcdReply *reply, guint i);

G_END_DECLS
