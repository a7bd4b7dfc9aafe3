/* user_memory.c - the total of each user's charges. See user_memory.h. */
#include "fs/util/user_memory.h"

static GMutex lock;
static GTree *totals; /* Under lock: maps a uid to its bytes. Users without a charge are absent. */

static gint compare_uids(gconstpointer a, gconstpointer b) {
  return (GPOINTER_TO_UINT(a) > GPOINTER_TO_UINT(b)) - (GPOINTER_TO_UINT(a) < GPOINTER_TO_UINT(b));
}

static gsize total_locked(uid_t uid) {
  return GPOINTER_TO_SIZE(g_tree_lookup(totals, GUINT_TO_POINTER(uid)));
}

static void set_total_locked(uid_t uid, gsize bytes) {
  if (bytes == 0)
    g_tree_remove(totals, GUINT_TO_POINTER(uid));
  else
    g_tree_insert(totals, GUINT_TO_POINTER(uid), GSIZE_TO_POINTER(bytes));
}

gboolean qfs_charge_set(QfsCharge *charge, uid_t uid, gsize bytes, gsize limit) {
  if (bytes == 0 && charge->bytes == 0)
    return TRUE;
  g_mutex_lock(&lock);
  if (totals == NULL)
    totals = g_tree_new(compare_uids);
  const gsize before = charge->uid == uid ? charge->bytes : 0;
  const gboolean fits = bytes <= before || total_locked(uid) - before + bytes <= limit;
  if (fits) {
    set_total_locked(charge->uid, total_locked(charge->uid) - charge->bytes);
    set_total_locked(uid, total_locked(uid) + bytes);
    *charge = (QfsCharge){uid, bytes};
  }
  g_mutex_unlock(&lock);
  return fits;
}

void qfs_charge_clear(QfsCharge *charge) {
  qfs_charge_set(charge, charge->uid, 0, 0);
}
