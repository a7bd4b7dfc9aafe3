/* brief_lease.c - takes, renews and returns the read lease on the whole store. */
#include "cluster/etcd/coherence/brief_lease.h"
#include "cluster/etcd/protocol/codec.h"
#include "storage/broken.h"

/* The holder trusts the lease for less than its term, in case its clock is slower than others. */
#define TRUSTED_US (ETCD_BRIEF_LEASE_US * 9 / 10)
/* The host asks for the lease at most once per period, and only if that would have saved at least
 * BUSY_CALLS requests during the period. */
#define PERIOD_US (ETCD_BRIEF_LEASE_US / 2)
#define BUSY_CALLS 16
/* After the lease has delayed another host's write, it is not taken again for this long. */
#define PAUSE_US (2 * G_USEC_PER_SEC)

typedef struct {
  gint64 asked_us, applied;
} Grant;

static Grant grant_decode(GBytes *value) {
  EtcdReader in = etcd_reader(value);
  Grant grant;
  grant.asked_us = (gint64)etcd_read_number(&in);
  grant.applied = (gint64)etcd_read_number(&in);
  return grant;
}

static gint64 now_us_of(const EtcdBriefLease *lease) {
  return etcd_now_us(lease->session->mirror->io);
}

/* ---- The holder ---- */

static void ask(EtcdBriefLease *lease, gint64 now_us) {
  const EtcdSession *session = lease->session;
  GByteArray *out = g_byte_array_new();
  etcd_write_number(out, (guint64)now_us);
  etcd_write_number(out, (guint64)session->mirror->applied);
  EtcdTxn *txn = etcd_txn_new();
  etcd_mirror_guard(session->mirror, txn); /* A restored etcd must not grant the lease. */
  etcd_session_put(session, txn->then, ETCD_BRIEF_LEASES, etcd_seal(out));
  etcd_post(session->mirror->io, txn);
  lease->asked_us = now_us;
}

/* Deletes the lease's key. The revision check keeps a delayed request from deleting a newer
 * lease. If the request is lost, other hosts wait until the lease has run out. */
static void give_back(EtcdBriefLease *lease, const EtcdSlot *slot) {
  EtcdTxn *txn = etcd_txn_new();
  etcd_if_revision(txn, ETCD_REVISION_IS, slot->key, NULL, slot->revision);
  etcd_delete(txn->then, slot->key, NULL);
  etcd_post(lease->session->mirror->io, txn);
  lease->returned = slot->revision;
}

static void follow_key(EtcdBriefLease *lease, gint64 now_us) {
  const EtcdSession *session = lease->session;
  const EtcdSlot *slot =
      etcd_mirror_find(session->mirror, etcd_session_key(session, ETCD_BRIEF_LEASES).text);
  const gint64 asked_us = slot != NULL ? grant_decode(slot->value).asked_us : 0;
  lease->valid_until_us = asked_us > lease->disturbed_us ? asked_us + TRUSTED_US : 0;
  if (slot != NULL && now_us >= lease->valid_until_us && slot->revision != lease->returned)
    give_back(lease, slot);
}

void etcd_brief_lease_step(EtcdBriefLease *lease) {
  const gint64 now_us = now_us_of(lease);
  follow_key(lease, now_us);
  const gboolean asks = lease->calls >= BUSY_CALLS && now_us >= lease->asked_us + PERIOD_US &&
                        now_us >= lease->disturbed_us + PAUSE_US &&
                        etcd_session_may_write(lease->session);
  if (asks)
    ask(lease, now_us);
  if (asks || now_us >= lease->counted_from_us + PERIOD_US) {
    lease->calls = 0;
    lease->counted_from_us = now_us;
  }
}

void etcd_brief_lease_note_foreign_change(EtcdBriefLease *lease) {
  const gint64 now_us = now_us_of(lease);
  lease->calls = 0;
  if (now_us < lease->asked_us + ETCD_BRIEF_LEASE_US)
    lease->disturbed_us = now_us;
}

void etcd_brief_lease_note_read(EtcdBriefLease *lease, gint64 since_us) {
  /* The count only guides a heuristic, so a race between two threads does no harm. */
  if (since_us <= lease->last_call_us)
    return;
  lease->last_call_us = since_us;
  lease->calls++;
}

gboolean etcd_brief_lease_is_valid(const EtcdBriefLease *lease) {
  const gint64 now_us = now_us_of(lease);
  const gint64 grace_us = BROKEN(etcd_brief_lease_used_too_long) ? G_USEC_PER_SEC : 0;
  return now_us < lease->valid_until_us + grace_us && now_us < lease->session->valid_until_us;
}

/* ---- The other hosts ---- */

gboolean etcd_brief_lease_may_miss(const EtcdSlot *slot, gint64 revision, gint64 now_us) {
  /* A key that is newer than the commit counts too, because it may have replaced one whose term is
   * still running. */
  return now_us < slot->seen_us + ETCD_BRIEF_LEASE_US &&
         grant_decode(slot->value).applied < revision && !BROKEN(etcd_brief_lease_not_awaited);
}
