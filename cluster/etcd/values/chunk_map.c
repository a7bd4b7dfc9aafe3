/* chunk_map.c - encodes the regions of the chunk map, and builds and parses blob names.
 *
 * A region is stored as runs of equally long chunks that are adjacent in one blob. Each run
 * consists of the first chunk, the chunk count, the blob ID, the offset and the chunk length.
 */
#include "cluster/etcd/values/chunk_map.h"
#include "cluster/etcd/protocol/codec.h"
#include "storage/replica.h"

#include <string.h>

gboolean etcd_place_is_next(const EtcdPlace *a, const EtcdPlace *b) {
  return qfs_object_equal(a->blob, b->blob) &&
         b->offset == a->offset + ETCD_CHECKSUM_BYTES + a->length;
}

EtcdKey etcd_region_key(QfsObjectId object, guint64 number) {
  return etcd_key(etcd_object_table(ETCD_REGIONS, object).text, number);
}

static void write_blob_id(GByteArray *out, QfsObjectId blob) {
  etcd_write_number(out, blob.placement);
  etcd_write_padded(out, blob.unique); /* It is a hash of the content (upload.c). */
}

GBytes *etcd_region_encode(const EtcdRegion *region) {
  g_autoptr(GByteArray) out = g_byte_array_new();
  for (guint first = 0, n; first < ETCD_REGION_CHUNKS; first += n) {
    const EtcdPlace *run = &region->place[first];
    for (n = 1; first + n < ETCD_REGION_CHUNKS; n++)
      if (run[n].length != run->length || !etcd_place_is_next(&run[n - 1], &run[n]))
        break;
    if (run->length == 0)
      continue;
    etcd_write_number(out, first);
    etcd_write_number(out, n);
    write_blob_id(out, run->blob);
    etcd_write_number(out, run->offset);
    etcd_write_number(out, run->length);
  }
  return out->len > 0 ? etcd_seal(g_steal_pointer(&out)) : NULL;
}

EtcdRegion *etcd_region_decode(guint64 number, GBytes *value) {
  g_autofree EtcdRegion *region = g_new0(EtcdRegion, 1);
  EtcdReader in = value != NULL ? etcd_reader(value) : (EtcdReader){0};
  region->number = number;
  while (etcd_has_more(&in)) {
    const guint64 first = etcd_read_number(&in), n = etcd_read_number(&in);
    EtcdPlace place;
    place.blob.placement = etcd_read_number(&in);
    place.blob.unique = etcd_read_number(&in);
    place.offset = (guint32)etcd_read_number(&in);
    place.length = (guint32)etcd_read_number(&in);
    if (first >= ETCD_REGION_CHUNKS || n > ETCD_REGION_CHUNKS - first ||
        place.length > QFS_CHUNK_SIZE || place.offset > G_MAXINT32)
      return NULL;
    for (guint i = 0; i < n; i++, place.offset += ETCD_CHECKSUM_BYTES + place.length)
      region->place[first + i] = place;
  }
  return in.is_damaged ? NULL : g_steal_pointer(&region);
}

/* Returns TRUE if any of the first `n` chunks of the region is stored in the blob `blob`. */
static gboolean uses(const EtcdRegion *region, guint n, QfsObjectId blob) {
  while (n-- > 0)
    if (region->place[n].length > 0 && qfs_object_equal(region->place[n].blob, blob))
      return TRUE;
  return FALSE;
}

void etcd_blob_list_add(GByteArray *list, const EtcdRegion *region, const EtcdRegion *kept) {
  for (guint i = 0; i < ETCD_REGION_CHUNKS; i++) {
    const QfsObjectId blob = region->place[i].blob;
    if (region->place[i].length == 0 || uses(region, i, blob) ||
        (kept != NULL && uses(kept, ETCD_REGION_CHUNKS, blob)))
      continue;
    write_blob_id(list, blob);
    etcd_write_number(list, region->number);
  }
}

GBytes *etcd_blob_list_of(const char *name) {
  GByteArray *list = g_byte_array_new();
  write_blob_id(list, etcd_key_object("", name));
  etcd_write_number(list, etcd_key_number("", name, 4));
  return etcd_seal(list);
}

void etcd_blob_list_read(GBytes *list, QfsObjectId object, GPtrArray *names) {
  for (EtcdReader in = etcd_reader(list); etcd_has_more(&in);) {
    QfsObjectId blob;
    blob.placement = etcd_read_number(&in);
    blob.unique = etcd_read_number(&in);
    g_ptr_array_add(names, g_strdup(etcd_blob_name(blob, object, etcd_read_number(&in)).text));
  }
}

gboolean etcd_region_has_blob(const EtcdRegion *region, const char *name) {
  return uses(region, ETCD_REGION_CHUNKS, etcd_key_object("", name));
}

EtcdKey etcd_blob_name(QfsObjectId blob, QfsObjectId object, guint64 region) {
  EtcdKey name = etcd_key(etcd_object_table(etcd_object_table("", blob).text, object).text, region);
  g_strdelimit(strchr(name.text, '/') + 1, "/", '-');
  return name;
}

static QfsObjectId object_of(const char *name) {
  return (QfsObjectId){etcd_key_number("", name, 2), etcd_key_number("", name, 3)};
}

EtcdKey etcd_blob_region_key(const char *name) {
  return etcd_region_key(object_of(name), etcd_key_number("", name, 4));
}

EtcdKey etcd_blob_garbage_key(const char *name) {
  return etcd_join(etcd_object_table(ETCD_GARBAGE_BLOBS, object_of(name)).text, name);
}

gboolean etcd_blob_is_in_bucket(const char *name) {
  return etcd_is_in_bucket(etcd_key_object("", name));
}

guint64 etcd_chunk_checksum(QfsObjectId object, guint64 index, QfsObjectId blob, GBytes *data) {
  const QfsChunk name = {
      .object = object, .index = index, .version = blob.placement, .seq = blob.unique};
  const guint64 sum = qfs_chunk_checksum(&name, data);
  return GUINT64_TO_BE(sum);
}
