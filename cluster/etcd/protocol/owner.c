/* owner.c - encodes and decodes the owner record and the names of claims. */
#include "cluster/etcd/protocol/owner.h"
#include "cluster/etcd/protocol/codec.h"

#include <string.h>

GBytes *etcd_owner_encode(const EtcdOwner *owner) {
  GByteArray *out = g_byte_array_new();
  etcd_write_number(out, owner->generation);
  etcd_write_number(out, owner->cluster_id);
  etcd_write_number(out, owner->log_index);
  for (char **address = owner->addresses; address != NULL && *address != NULL; address++)
    etcd_write_text(out, *address);
  return etcd_seal(out);
}

EtcdOwner etcd_owner_decode(GBytes *value) {
  EtcdReader in = value != NULL ? etcd_reader(value) : (EtcdReader){0};
  EtcdOwner owner;
  owner.generation = etcd_read_number(&in);
  owner.cluster_id = etcd_read_number(&in);
  owner.log_index = etcd_read_number(&in);
  GPtrArray *addresses = g_ptr_array_new();
  while (etcd_has_more(&in))
    g_ptr_array_add(addresses, etcd_read_text(&in));
  g_ptr_array_add(addresses, NULL);
  owner.addresses = (char **)g_ptr_array_free(addresses, FALSE);
  return owner;
}

void etcd_owner_clear(EtcdOwner *owner) {
  g_clear_pointer(&owner->addresses, g_strfreev);
}

guint64 etcd_next_generation(guint64 last, guint32 random) {
  return ((last >> 32) + 1) << 32 | random;
}

EtcdKey etcd_claim_name(EtcdClaim claim) {
  const EtcdKey generation = etcd_join(etcd_key(ETCD_CLAIMS, claim.generation).text, "-");
  const EtcdKey revision = etcd_join(etcd_key(generation.text, claim.revision).text, "-");
  return etcd_key(revision.text, claim.witness);
}

EtcdClaim etcd_claim_parse(const char *name) {
  const EtcdClaim claim = {etcd_key_number(ETCD_CLAIMS, name, 0),
                           etcd_key_number(ETCD_CLAIMS, name, 1),
                           etcd_key_number(ETCD_CLAIMS, name, 2)};
  return strcmp(etcd_claim_name(claim).text, name) == 0 ? claim : (EtcdClaim){0};
}
