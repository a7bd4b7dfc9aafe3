/* lock_list.c - splits, merges, compares and encodes byte-range locks. */
#include "cluster/etcd/coherence/lock_list.h"
#include "cluster/etcd/protocol/codec.h"

GArray *etcd_lock_list_new(void) {
  return g_array_new(FALSE, FALSE, sizeof(QfsLock));
}

static gboolean has_same_owner(const QfsLock *a, const QfsLock *b) {
  return !a->is_flock == !b->is_flock && a->owner == b->owner;
}

static gboolean overlaps(const QfsLock *a, const QfsLock *b) {
  return a->first <= b->last && b->first <= a->last;
}

static gboolean follows(const QfsLock *a, const QfsLock *b) {
  return a->first > 0 && a->first - 1 == b->last;
}

static void add_part(GArray *list, QfsLock lock, guint64 first, guint64 last) {
  lock.first = first;
  lock.last = last;
  g_array_append_val(list, lock);
}

static gboolean cut_out(GArray *list, const QfsLock *range) {
  gboolean had_some = FALSE;
  for (guint i = list->len; i-- > 0;) {
    const QfsLock old = g_array_index(list, QfsLock, i);
    if (!has_same_owner(&old, range) || !overlaps(&old, range))
      continue;
    had_some = TRUE;
    g_array_remove_index(list, i);
    if (old.first < range->first)
      add_part(list, old, old.first, range->first - 1);
    if (old.last > range->last)
      add_part(list, old, range->last + 1, old.last);
  }
  return had_some;
}

static void add_merged(GArray *list, QfsLock lock) {
  for (guint i = list->len; i-- > 0;) {
    const QfsLock *old = &g_array_index(list, QfsLock, i);
    if (!has_same_owner(old, &lock) || old->mode != lock.mode ||
        !(follows(old, &lock) || follows(&lock, old)))
      continue;
    lock.first = MIN(lock.first, old->first);
    lock.last = MAX(lock.last, old->last);
    g_array_remove_index(list, i);
  }
  g_array_append_val(list, lock);
}

gboolean etcd_lock_list_set(GArray *list, const QfsLock *lock) {
  const gboolean had_some = cut_out(list, lock);
  if (lock->mode != QFS_LOCK_NONE)
    add_merged(list, *lock);
  return had_some;
}

void etcd_lock_list_downgrade(GArray *list, const QfsLock *range) {
  g_autoptr(GArray) before = g_array_copy(list);
  for (guint i = 0; i < before->len; i++) {
    QfsLock part = g_array_index(before, QfsLock, i);
    if (!has_same_owner(&part, range) || !overlaps(&part, range))
      continue;
    part.mode = QFS_LOCK_SHARED;
    part.first = MAX(part.first, range->first);
    part.last = MIN(part.last, range->last);
    etcd_lock_list_set(list, &part);
  }
}

const QfsLock *etcd_lock_list_conflict(const GArray *list, const QfsLock *lock, gboolean is_local) {
  for (guint i = 0; i < list->len; i++) {
    const QfsLock *other = &g_array_index(list, QfsLock, i);
    if (!other->is_flock == !lock->is_flock && overlaps(other, lock) &&
        !(is_local && other->owner == lock->owner) &&
        (other->mode == QFS_LOCK_EXCLUSIVE || lock->mode == QFS_LOCK_EXCLUSIVE))
      return other;
  }
  return NULL;
}

GBytes *etcd_lock_list_encode(const GArray *list, EtcdLockHeader header) {
  GByteArray *out = g_byte_array_new();
  etcd_write_number(out, header.session);
  etcd_write_number(out, header.is_closing != 0);
  for (guint i = 0; i < list->len; i++) {
    const QfsLock *lock = &g_array_index(list, QfsLock, i);
    etcd_write_number(out, lock->mode == QFS_LOCK_EXCLUSIVE);
    etcd_write_number(out, lock->is_flock != 0);
    etcd_write_number(out, lock->first);
    etcd_write_number(out, lock->last);
  }
  return etcd_seal(out);
}

GArray *etcd_lock_list_decode(GBytes *value, EtcdLockHeader *out_header) {
  GArray *list = etcd_lock_list_new();
  EtcdReader in = etcd_reader(value);
  EtcdLockHeader header = {.session = etcd_read_number(&in)};
  header.is_closing = etcd_read_number(&in) != 0;
  while (etcd_has_more(&in)) {
    QfsLock lock = {.mode = etcd_read_number(&in) != 0 ? QFS_LOCK_EXCLUSIVE : QFS_LOCK_SHARED};
    lock.is_flock = etcd_read_number(&in) != 0;
    lock.first = etcd_read_number(&in);
    lock.last = etcd_read_number(&in);
    g_array_append_val(list, lock);
  }
  /* A corrupt list could have held any lock, so treat the whole file as locked. */
  for (int is_flock = 0; in.is_damaged && is_flock <= 1; is_flock++)
    add_part(list, (QfsLock){.mode = QFS_LOCK_EXCLUSIVE, .is_flock = is_flock}, 0, G_MAXINT64);
  if (out_header != NULL)
    *out_header = in.is_damaged ? (EtcdLockHeader){0} : header;
  return list;
}
