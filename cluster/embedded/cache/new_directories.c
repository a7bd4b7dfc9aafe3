/* new_directories.c - proves without a read that a name is absent from a new directory.
 *
 * tar, cp and git create a directory and fill it, and the kernel looks up each name before
 * creating it. Normally two nodes would have to confirm that the row does not exist. However, if
 * this coordinator allocated the directory's number, then it has also written everything in the
 * directory. A Bloom filter with one hash function records the keys that have changed since the
 * allocation, and proves that all other keys are absent (Bloom, CACM 13(7), 1970). It records
 * the directories of those keys too, and so proves that the other new directories are empty.
 */
#include "cluster/embedded/cache/new_directories.h"

#define BITS (1u << 20)
/* When more bits than this are set, the next allocation of a file number clears the Bloom filter,
 * and the directories created so far no longer count as new. */
#define SET_MAX (BITS / 8)

/* Returns the key's bit in the Bloom filter. */
static guint bit_of(guint64 hash) {
  return (guint)(hash >> 32) % BITS;
}

static gboolean is_set(const QfsNewDirectories *dirs, guint bit) {
  return (dirs->changed[bit / 8] >> bit % 8 & 1) != 0;
}

void qfs_new_directories_note_number(QfsNewDirectories *dirs, guint64 number) {
  if (dirs->changed == NULL || number != dirs->last + 1 || dirs->n_set > SET_MAX) {
    g_free(dirs->changed);
    *dirs = (QfsNewDirectories){.first = number, .changed = g_malloc0(BITS / 8)};
  }
  dirs->last = number;
}

/* Returns a directory's bit in the Bloom filter. Consecutive numbers never share a bit, so they
 * need no hash function. */
static guint bit_of_directory(guint64 number) {
  return (guint)(number % BITS);
}

static void set(QfsNewDirectories *dirs, guint bit) {
  if (dirs->changed == NULL || is_set(dirs, bit))
    return;
  dirs->changed[bit / 8] |= (guint8)(1u << bit % 8);
  dirs->n_set++;
}

void qfs_new_directories_note_key(QfsNewDirectories *dirs, const char *key, guint64 hash) {
  set(dirs, bit_of(hash));
  set(dirs, bit_of_directory(qfs_key_dir(key)));
}

static gboolean is_new(const QfsNewDirectories *dirs, guint64 dir) {
  return dir > QFS_ROOT_NUMBER && dir <= dirs->last && dir >= dirs->first;
}

gboolean qfs_new_directories_is_empty(const QfsNewDirectories *dirs, guint64 number) {
  return is_new(dirs, number) && !is_set(dirs, bit_of_directory(number));
}

gboolean qfs_new_directories_lack(const QfsNewDirectories *dirs, const char *key, guint64 hash) {
  return is_new(dirs, qfs_key_dir(key)) && !is_set(dirs, bit_of(hash));
}
