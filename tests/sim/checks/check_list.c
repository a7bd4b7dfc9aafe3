/* check_list.c - checks one page of a directory listing against the known state of each key.
 *
 * Like readdir(3), a listing is not an atomic view of several keys. Each key is therefore
 * checked separately against the states that it may have had while the listing ran.
 */
#include "check.h"

#include "cluster/embedded/membership/undecided.h"

#include <string.h>

/* Returns TRUE if `key` is in the listed directory and its name lies in the range of this page.
 * `last` is the page's last name, or NULL if the range has no upper bound. */
static gboolean is_in_page(const SimKey *key, const SimOp *op, const char *last) {
  gsize dir_len;
  const char *name;
  qfs_key_split(key->name, &dir_len, &name);
  return dir_len == strlen(op->dir) && strncmp(key->name, op->dir, dir_len) == 0 &&
         (op->after == NULL || strcmp(name, op->after) > 0) &&
         (last == NULL || strcmp(name, last) <= 0);
}

static gboolean is_version(const QfsRecord *listed, const QfsRecord *whole) {
  return whole != NULL && listed->timestamp == whole->timestamp && listed->kind == whole->kind &&
         listed->digest == whole->digest && listed->attr.ctime_ns == whole->attr.ctime_ns &&
         listed->attr.atime_ns == whole->attr.atime_ns;
}

/* Checks the version of a listed entry. A listed record lacks its data and cannot be compared
 * directly, so the check uses the complete record if the history has it. */
static void check_version(Sim *sim, SimOp *op, SimKey *key, const QfsRecord *entry,
                          const SimFloor *floor) {
  const SimOp *maker = sim_check_writer(sim, op, key, entry);
  const QfsRecord *before = sim_floor_record(key, floor);
  if (is_version(entry, key->floor))
    sim_check_seen(sim, op, key, key->floor, floor);
  else if (is_version(entry, before))
    sim_check_seen(sim, op, key, before, floor);
  else if (is_version(entry, maker->record))
    sim_check_seen(sim, op, key, maker->record, floor);
  else /* Of two records with the same timestamp, the one with the later atime is newer. */
    SIM_CHECK(sim,
              before == NULL || entry->timestamp > before->timestamp ||
                  (entry->timestamp == before->timestamp &&
                   entry->attr.atime_ns >= before->attr.atime_ns),
              "stale listing: %s saw %s@%" G_GUINT64_FORMAT
              ", but clients had already seen @%" G_GUINT64_FORMAT,
              sim_op_text(op), key->name, entry->timestamp, floor->record->timestamp);
}

static void check_entry(Sim *sim, SimOp *op, const QfsRecord *entry, const char *previous) {
  gsize dir_len;
  const char *name;
  qfs_key_split(entry->key, &dir_len, &name);
  SIM_CHECK(sim, previous == NULL || strcmp(name, previous) > 0,
            "%s: the listing is out of order: %s follows %s", sim_op_text(op), name, previous);
  SIM_CHECK(sim, entry->kind != QFS_KIND_TOMBSTONE, "%s: the listing contains the tombstone %s",
            sim_op_text(op), entry->key);
  SimKey *key = sim_history_find_key(sim->history, entry->key);
  SIM_CHECK(sim, key != NULL && is_in_page(key, op, NULL),
            "%s: the listing contains %s, which no operation wrote", sim_op_text(op), entry->key);
  /* An undecided key is listed by its name alone, and every access to it fails (S115). */
  if (entry->is_placeholder && qfs_is_undecided(sim->coordinator, entry->key))
    return;
  const SimFloor *floor = &op->floors[key->index];
  check_version(sim, op, key, entry, floor);
  SIM_CHECK(sim, sim_may_exist(key, floor, NULL),
            "%s: the listing contains %s, which was absent throughout", sim_op_text(op),
            entry->key);
}

static gboolean is_listed(GPtrArray *entries, const char *key) {
  for (guint i = 0; i < entries->len; i++)
    if (strcmp(((const QfsRecord *)g_ptr_array_index(entries, i))->key, key) == 0)
      return TRUE;
  return FALSE;
}

void sim_check_list(Sim *sim, SimOp *op, GPtrArray *entries, gboolean more) {
  const char *last = NULL;
  for (guint i = 0; i < entries->len; i++) {
    const QfsRecord *entry = g_ptr_array_index(entries, i);
    check_entry(sim, op, entry, last);
    gsize dir_len;
    qfs_key_split(entry->key, &dir_len, &last);
  }
  SIM_CHECK(sim, !more || entries->len > 0, "%s: an empty page claims that more pages follow",
            sim_op_text(op));
  for (guint i = 0; i < sim->history->keys->len; i++) {
    const SimKey *key = g_ptr_array_index(sim->history->keys, i);
    if (is_in_page(key, op, more ? last : NULL) && !is_listed(entries, key->name))
      SIM_CHECK(sim, sim_may_be_absent(key, &op->floors[i], NULL),
                "%s: %s is missing from the listing", sim_op_text(op), key->name);
  }
}
