/* chunk_map.h - maps the chunks of a large value to their locations in blobs.
 *
 * A blob is an immutable sequence of chunks from one write, each preceded by its checksum. A
 * region is one etcd key that maps 256 chunks (16 MiB) of an object to their locations in blobs.
 * Each blob belongs to one region, which is encoded in its name, so a single read shows whether
 * the blob is garbage.
 *
 * Threading: the functions have no shared state and do no I/O.
 */
#pragma once

#include "cluster/etcd/protocol/schema.h"

#define ETCD_REGION_CHUNKS 256
#define ETCD_CHECKSUM_BYTES 8

typedef struct {
  /* ID of the blob that contains the chunk. The first half of the ID is the session that wrote
   * the blob. The second half is twice a serial number, plus 1 if the blob is in the object
   * store. */
  QfsObjectId blob;
  guint32 offset; /* Offset in the blob of the checksum that precedes the chunk. */
  guint32 length; /* Length of the chunk in bytes, or 0 for a hole. */
} EtcdPlace;

typedef struct {
  guint64 number;
  EtcdPlace place[ETCD_REGION_CHUNKS];
} EtcdRegion;

/* Returns TRUE if the blob with this ID is in the object store, and FALSE if it is in etcd. */
static inline gboolean etcd_is_in_bucket(QfsObjectId blob) {
  return blob.unique % 2 == 1;
}
/* Returns TRUE if chunk `b` directly follows chunk `a` in the same blob. */
gboolean etcd_place_is_next(const EtcdPlace *a, const EtcdPlace *b);

/* Returns the etcd key that stores region `number` of the chunk map of the large value `object`. */
EtcdKey etcd_region_key(QfsObjectId object, guint64 number);
/* Encodes a region of the chunk map as an etcd value. Returns NULL if the region contains only
 * holes. */
GBytes *etcd_region_encode(const EtcdRegion *region);
/* Decodes a region of the chunk map into a newly allocated structure, or returns NULL if it is
 * corrupt. A NULL `value` yields a region that contains only holes. */
EtcdRegion *etcd_region_decode(guint64 number, GBytes *value);
/* Returns TRUE if this region of the chunk map refers to the blob with the given name. */
gboolean etcd_region_has_blob(const EtcdRegion *region, const char *name);

/* Appends to `list` each blob that `region` refers to, except for blobs that the region `kept`
 * (may be NULL) also refers to. The list is encoded as in codec.h, and all its blobs belong to
 * one large value. */
void etcd_blob_list_add(GByteArray *list, const EtcdRegion *region, const EtcdRegion *kept);
/* Returns a new encoded list that has only the named blob. */
GBytes *etcd_blob_list_of(const char *name);
/* Decodes a list of blobs of `object`, and appends their newly allocated names to `names`. */
void etcd_blob_list_read(GBytes *list, QfsObjectId object, GPtrArray *names);

/* Returns the name of a blob, which has the form "SESSION/SERIAL-OBJECT-REGION". */
EtcdKey etcd_blob_name(QfsObjectId blob, QfsObjectId object, guint64 region);
/* Returns the etcd key of the chunk map region to which the named blob belongs. */
EtcdKey etcd_blob_region_key(const char *name);
/* Returns a key in ETCD_GARBAGE_BLOBS that belongs to the named blob alone. */
EtcdKey etcd_blob_garbage_key(const char *name);
/* Returns TRUE if the named blob is in the object store, and FALSE if it is in etcd. */
gboolean etcd_blob_is_in_bucket(const char *name);
/* Returns the big-endian checksum that precedes a chunk in its blob. */
guint64 etcd_chunk_checksum(QfsObjectId object, guint64 index, QfsObjectId blob, GBytes *data);
