/* read_leases.c - acquires, uses and releases read leases, and acknowledges the commits of other
 * hosts. */
#include "cluster/etcd/coherence/read_leases.h"
#include "cluster/etcd/protocol/codec.h"
#include "storage/mutation.h"
#include "storage/record/hash.h"

/* Maximum number of directories on which a host holds read leases. Each read in any other
 * directory needs a round trip to etcd. */
#define LEASES_MAX 4096
#define PROMISE_US G_USEC_PER_SEC
#define SWEEP_US (G_USEC_PER_SEC / 2)
/* A read lease is released after it has been unused for this long. The shorter limit applies if
 * the lease delays another host's write. */
#define UNUSED_US (60 * G_USEC_PER_SEC)
#define UNUSED_IN_THE_WAY_US (2 * G_USEC_PER_SEC)

typedef struct {
  guint64 directory;
  /* Revision of the read lease's key in etcd, or 0 if this host does not see such a key. */
  gint64 revision;
  gboolean is_ending;
  /* Time of the last read under the lease. The kernel may cache the result for PROMISE_US
   * longer. */
  gint64 used_us;
  gint64 first_us; /* Start time of the first system call that read in the directory. */
  gint64 ask_us;   /* Earliest time for the next request to acquire or release the lease. */
} Lease;

void etcd_read_leases_init(EtcdReadLeases *leases, EtcdSession *session) {
  *leases = (EtcdReadLeases){.session = session};
  g_mutex_init(&leases->lock);
  leases->leases = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
  leases->writing = g_hash_table_new_full(qfs_str_hash, g_str_equal, g_free, NULL);
}

void etcd_read_leases_clear(EtcdReadLeases *leases) {
  etcd_drop(&leases->ack);
  g_hash_table_unref(leases->leases);
  g_hash_table_unref(leases->writing);
  g_mutex_clear(&leases->lock);
}

static EtcdIo *io_of(const EtcdReadLeases *leases) {
  return leases->session->mirror->io;
}

/* Returns the number of the directory whose read lease covers `key`. The root's own record
 * counts as part of the root, and all internal keys share the number 0. */
static guint64 directory_of(const char *key) {
  return *key == '\0' ? QFS_ROOT_NUMBER : qfs_key_dir(key);
}

gboolean etcd_event_directory(const EtcdRow *event, guint64 *out) {
  if (!g_str_has_prefix(event->key, ETCD_ENTRIES) && !g_str_has_prefix(event->key, ETCD_TOMBSTONES))
    return FALSE;
  *out = directory_of(etcd_key_file(event->key));
  return TRUE;
}

static EtcdKey key_of(const EtcdReadLeases *leases, guint64 directory) {
  return etcd_session_key(leases->session, etcd_table(ETCD_READ_LEASES, directory).text);
}

static Lease *lease_locked(EtcdReadLeases *leases, guint64 directory) {
  Lease *lease = g_hash_table_lookup(leases->leases, &directory);
  if (lease == NULL) {
    lease = g_new0(Lease, 1);
    lease->directory = directory;
    g_hash_table_insert(leases->leases, &lease->directory, lease);
  }
  return lease;
}

/* ---- Reading under a lease ---- */

/* Marks the read lease that covers `key` as used, and returns the number of microseconds for
 * which it is guaranteed to last. The result is zero or negative if there is no valid lease. */
static gint64 use_locked(EtcdReadLeases *leases, const char *key, gint64 now_us) {
  const guint64 directory = directory_of(key);
  Lease *lease = g_hash_table_lookup(leases->leases, &directory);
  if (lease == NULL || lease->revision == 0 || lease->is_ending)
    return 0;
  lease->used_us = MAX(lease->used_us, now_us);
  const gint64 left_us = leases->session->valid_until_us - now_us;
  if (MUTATION(etcd_answer_after_lease))
    return PROMISE_US;
  return MIN(left_us, PROMISE_US);
}

static gboolean is_writing_locked(EtcdReadLeases *leases, const char *key) {
  return g_hash_table_contains(leases->writing, key) &&
         !MUTATION(etcd_cache_served_during_own_write);
}

gboolean etcd_read_leases_cover(EtcdReadLeases *leases, const char *key) {
  g_mutex_lock(&leases->lock);
  const gboolean covers =
      !is_writing_locked(leases, key) && use_locked(leases, key, etcd_now_us(io_of(leases))) > 0;
  g_mutex_unlock(&leases->lock);
  return covers;
}

gint64 etcd_read_leases_current_us(EtcdReadLeases *leases, const char *key, gint64 since_us) {
  const EtcdSession *session = leases->session;
  const gint64 now_us = etcd_now_us(io_of(leases));
  const gint64 fresh_until_us =
      session->mirror->confirmed_us + (gint64)session->config->stale_reads_ms * 1000;
  g_mutex_lock(&leases->lock);
  const gboolean is_writing = is_writing_locked(leases, key);
  const gint64 leased_us = use_locked(leases, key, now_us);
  g_mutex_unlock(&leases->lock);
  if (is_writing || (leased_us <= 0 && fresh_until_us < (since_us != 0 ? since_us : now_us)))
    return -1;
  return MAX(MAX(leased_us, fresh_until_us - now_us), 0);
}

void etcd_read_leases_note_write(EtcdReadLeases *leases, const char *key, int delta) {
  g_mutex_lock(&leases->lock);
  const int count = GPOINTER_TO_INT(g_hash_table_lookup(leases->writing, key)) + delta;
  if (count > 0)
    g_hash_table_insert(leases->writing, g_strdup(key), GINT_TO_POINTER(count));
  else
    g_hash_table_remove(leases->writing, key);
  g_mutex_unlock(&leases->lock);
}

/* ---- Acquiring and releasing leases ---- */

static void ask(EtcdReadLeases *leases, guint64 directory) {
  EtcdTxn *txn = etcd_txn_new();
  etcd_if_revision(txn, ETCD_REVISION_IS, key_of(leases, directory).text, NULL, 0);
  etcd_session_put(leases->session, txn->then, etcd_table(ETCD_READ_LEASES, directory).text,
                   qfs_bytes_none());
  etcd_post(io_of(leases), txn);
}

/* A `since_us` of 0 requests the lease immediately, without waiting for a second read. */
void etcd_read_leases_note_read(EtcdReadLeases *leases, const char *key, gint64 since_us) {
  const guint64 directory = directory_of(key);
  const gint64 now_us = etcd_now_us(io_of(leases));
  if (!leases->session->config->read_leases || !etcd_session_may_write(leases->session))
    return;
  g_mutex_lock(&leases->lock);
  gboolean asks = FALSE;
  if (g_hash_table_size(leases->leases) < LEASES_MAX ||
      g_hash_table_contains(leases->leases, &directory)) {
    Lease *lease = lease_locked(leases, directory);
    if (lease->first_us == 0)
      lease->first_us = MAX(since_us, 1);
    if (lease->revision == 0)
      lease->used_us = now_us;
    asks = lease->revision == 0 && since_us != lease->first_us &&
           etcd_is_due(io_of(leases), &lease->ask_us, G_USEC_PER_SEC);
  }
  g_mutex_unlock(&leases->lock);
  if (asks)
    ask(leases, directory);
}

/* Releases a read lease by deleting its etcd key. The revision check prevents a delayed request
 * from deleting a newer lease. */
static void return_lease(EtcdReadLeases *leases, const Lease *lease) {
  const EtcdKey key = key_of(leases, lease->directory);
  EtcdTxn *txn = etcd_txn_new();
  etcd_if_revision(txn, ETCD_REVISION_IS, key.text, NULL, lease->revision);
  etcd_delete(txn->then, key.text, NULL);
  etcd_post(io_of(leases), txn);
}

static void look_up_locked(EtcdReadLeases *leases, Lease *lease) {
  const EtcdSlot *slot =
      etcd_mirror_find(leases->session->mirror, key_of(leases, lease->directory).text);
  const gint64 revision = slot != NULL ? slot->revision : 0;
  lease->is_ending = lease->is_ending && revision == lease->revision;
  lease->revision = revision;
}

/* Releases a read lease if it is no longer wanted. Returns TRUE if the lease's entry should be
 * removed from the hash table. */
static gboolean sweep_locked(gpointer directory, gpointer value, gpointer data) {
  EtcdReadLeases *leases = data;
  Lease *lease = value;
  const gint64 now_us = etcd_now_us(io_of(leases));
  look_up_locked(leases, lease);
  const gboolean is_unwanted = now_us >= lease->used_us + UNUSED_US;
  if (lease->revision == 0)
    return is_unwanted;
  lease->is_ending |= is_unwanted;
  /* Release the read lease only after everything that the kernel cached under it has expired. */
  if (lease->is_ending && now_us >= lease->used_us + PROMISE_US &&
      etcd_is_due(io_of(leases), &lease->ask_us, 5 * G_USEC_PER_SEC))
    return_lease(leases, lease);
  return FALSE;
}

/* ---- Acknowledging commits ---- */

gint64 etcd_acknowledged_by(const EtcdMirror *mirror, guint64 session) {
  return (gint64)etcd_mirror_counter(mirror, etcd_key(ETCD_ACKS, session).text);
}

static void schedule_ack(EtcdReadLeases *leases) {
  if (leases->pending_ack == 0)
    leases->pending_ack_us = etcd_now_us(io_of(leases));
  leases->pending_ack = leases->session->mirror->applied;
}

/* Refreshes the table of this host's read leases and, if there are any, schedules an
 * acknowledgement. This is needed after this host has reloaded its copy of the etcd keys. It is
 * also needed when any host writes its fencing epoch, because that host may have missed commits
 * in any directory. */
static void schedule_ack_for_all_locked(EtcdReadLeases *leases) {
  ETCD_FOR_EACH (slot, leases->session->mirror, ETCD_READ_LEASES) {
    if (etcd_session_of(slot->key) != leases->session->id)
      continue;
    look_up_locked(leases, lease_locked(leases, etcd_key_number(ETCD_READ_LEASES, slot->key, 0)));
    schedule_ack(leases);
  }
}

static void follow_locked(EtcdReadLeases *leases, const EtcdRow *event, gboolean is_own) {
  guint64 directory;
  if (etcd_event_directory(event, &directory)) {
    Lease *lease = g_hash_table_lookup(leases->leases, &directory);
    if (is_own || lease == NULL || lease->revision == 0)
      return;
    schedule_ack(leases);
    lease->is_ending |= etcd_now_us(io_of(leases)) >= lease->used_us + UNUSED_IN_THE_WAY_US;
  } else if (g_str_has_prefix(event->key, ETCD_GUARDS) && event->value != NULL) {
    schedule_ack_for_all_locked(leases);
  } else if (g_str_has_prefix(event->key, ETCD_READ_LEASES) &&
             etcd_session_of(event->key) == leases->session->id) {
    look_up_locked(leases, lease_locked(leases, etcd_key_number(ETCD_READ_LEASES, event->key, 0)));
  }
}

void etcd_read_leases_follow(EtcdReadLeases *leases, const GArray *events, gboolean is_own) {
  g_mutex_lock(&leases->lock);
  for (guint i = 0; i < events->len; i++)
    follow_locked(leases, &g_array_index(events, EtcdRow, i), is_own);
  g_mutex_unlock(&leases->lock);
}

/* Acknowledges all commits that the mirror has applied. The value check prevents a delayed
 * request from overwriting a newer acknowledgement. */
static void send_ack(EtcdReadLeases *leases) {
  const EtcdKey key = etcd_session_key(leases->session, ETCD_ACKS);
  EtcdTxn *txn = etcd_txn_new();
  leases->sent = leases->session->mirror->applied;
  etcd_if_value(txn, ETCD_VALUE_BELOW, key.text, etcd_counter_new((guint64)leases->sent));
  etcd_session_put(leases->session, txn->then, ETCD_ACKS, etcd_counter_new((guint64)leases->sent));
  leases->ack = etcd_send(io_of(leases), txn);
}

static void mark_ending(gpointer directory, gpointer lease, gpointer unused) {
  ((Lease *)lease)->is_ending = TRUE;
}

static void acknowledge(EtcdReadLeases *leases) {
  const EtcdReply *reply = etcd_await(&leases->ack);
  if (reply != NULL && reply->outcome == ETCD_NO_SPACE && !MUTATION(etcd_full_ack_ends_session)) {
    /* A full etcd still accepts deletions. Release all read leases, so that other hosts stop
     * waiting for this host. */
    g_mutex_lock(&leases->lock);
    g_hash_table_foreach(leases->leases, mark_ending, NULL);
    g_mutex_unlock(&leases->lock);
    leases->pending_ack_us = etcd_now_us(io_of(leases));
    etcd_await_ok(&leases->ack);
  } else if (reply != NULL && reply->outcome != ETCD_OK) {
    /* The acknowledgement could not be written. End the session, so that other hosts stop
     * waiting for this host. */
    etcd_session_end(leases->session);
  } else if (reply != NULL) {
    leases->pending_ack = leases->pending_ack > leases->sent ? leases->pending_ack : 0;
    leases->pending_ack_us = etcd_now_us(io_of(leases));
    etcd_drop(&leases->ack);
  }
  if (leases->pending_ack != 0 && leases->ack == NULL)
    send_ack(leases);
}

gboolean etcd_read_leases_are_overdue(const EtcdReadLeases *leases) {
  const gint64 lease_us = (gint64)leases->session->config->lease_s * G_USEC_PER_SEC;
  return leases->pending_ack != 0 && etcd_now_us(io_of(leases)) > leases->pending_ack_us + lease_us;
}

void etcd_read_leases_step(EtcdReadLeases *leases) {
  g_mutex_lock(&leases->lock);
  if (leases->session_id != leases->session->id) {
    leases->session_id = leases->session->id;
    leases->pending_ack = 0;
    etcd_drop(&leases->ack);
    g_hash_table_remove_all(leases->leases);
  }
  if (leases->reloads != leases->session->mirror->reloads) {
    leases->reloads = leases->session->mirror->reloads;
    schedule_ack_for_all_locked(leases);
  }
  if (etcd_is_due(io_of(leases), &leases->sweep_us, SWEEP_US))
    g_hash_table_foreach_remove(leases->leases, sweep_locked, leases);
  g_mutex_unlock(&leases->lock);
  acknowledge(leases);
}
