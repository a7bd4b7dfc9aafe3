/* chunk_map.h - where the chunks of a long value are.
 *
 * A piece is an immutable blob with the chunks that one write brought, each behind its checksum. A
 * region is one key of etcd that maps 256 chunks (16 MiB) of an object to their places in pieces. A
 * piece belongs to one region, and its name tells which. So one read shows whether it is garbage.
 *
 * Pure functions.
 */
#pragma once

#include "cluster/etcd/protocol/schema.h"

G_BEGIN_DECLS

#define ETCD_REGION_CHUNKS 256
#define ETCD_CHECKSUM_BYTES 8

typedef struct {
  /* the session that wrote it; twice a serial number, plus 1 if it is in the bucket */
  QfsObjectId piece;
  guint32 offset; /* of the checksum */
  guint32 length; /* of the chunk; 0: a hole */
} EtcdPlace;

typedef struct {
  guint64 number;
  EtcdPlace place[ETCD_REGION_CHUNKS];
} EtcdRegion;

static inline gboolean etcd_is_in_bucket(QfsObjectId piece) {
  return piece.unique % 2 == 1;
}
/* Does `b` begin where `a` ends? */
gboolean etcd_place_is_next(const EtcdPlace *a, const EtcdPlace *b);

EtcdKey etcd_region_key(QfsObjectId object, guint64 number);
GBytes *etcd_region_encode(const EtcdRegion *region); /* NULL: it has only holes */
/* `value` may be NULL. Newly allocated; NULL: damaged. */
EtcdRegion *etcd_region_decode(guint64 number, GBytes *value);
gboolean etcd_region_has_piece(const EtcdRegion *region, const char *name);

/* A list of pieces of one object (codec.h). This adds those of `region` that `kept` (may be NULL)
 * does not use. */
void etcd_piece_list_add(GByteArray *list, const EtcdRegion *region, const EtcdRegion *kept);
/* Adds their names to `names`, newly allocated. */
void etcd_piece_list_read(GBytes *list, QfsObjectId object, GPtrArray *names);

/* "SESSION/SERIAL-OBJECT-REGION". */
EtcdKey etcd_piece_name(QfsObjectId piece, QfsObjectId object, guint64 region);
EtcdKey etcd_piece_region_key(const char *name);
gboolean etcd_piece_is_in_bucket(const char *name);
/* What stands before a chunk in its piece. */
guint64 etcd_chunk_checksum(QfsObjectId object, guint64 index, QfsObjectId piece, GBytes *data);

G_END_DECLS
