/* trash.c - the summary of the trash, and the choice of entries to discard. See trash.h. */
#include "cluster/replicas/replication/trash.h"

#include "cluster/replicas/replication/object.h"
#include "storage/broken.h"

#include <string.h>

#define SERIES_PAUSE_US G_USEC_PER_SEC
#define SERIES_SETS 512
#define SERIES_WAYS 8

/* The replacements of one key's value since their last pause. */
typedef struct {
  guint64 hash;
  gint64 last_us;
  guint kept;
} Series;

/* A large value that entries refer to. */
typedef struct {
  QfsObjectId id; /* First, because it is the hash table key. */
  guint64 until;  /* The UNTIL of its newest entry. */
  guint sweep;    /* The last sweep that has seen an entry. */
} Shared;

/* A directory that is in the trash or has entries there. */
typedef struct {
  guint64 number; /* First, because it is the hash table key. */
  guint64 parent, bytes;
  guint rank;
} Directory;

struct QfsTrash {
  guint64 room, total;
  guint64 bytes[QFS_TRASH_RANKS];
  guint64 expired_until;
  GHashTable *shared;      /* Set of Shared. */
  GHashTable *directories; /* Set of Directory from the last sweep, or NULL before the first. */
  guint64 measured_until;  /* The last sweep covered the entries up to this sequence number. */
  /* The last trim selected all entries up to `until` below `rank`, and `bytes` of that rank. */
  struct {
    guint64 until, bytes;
    guint rank;
  } cut;
  struct {
    guint id;
    guint64 until, durable_mark;
    guint64 bytes[QFS_TRASH_RANKS];
    GHashTable *directories;
  } sweep;
  /* A set-associative cache. A key that drops out of it only keeps more values. */
  Series series[SERIES_SETS][SERIES_WAYS];
};

QfsTrash *qfs_trash_new(void) {
  QfsTrash *trash = g_new0(QfsTrash, 1);
  trash->shared = g_hash_table_new_full(qfs_object_id_hash, qfs_object_id_equal, g_free, NULL);
  return trash;
}

void qfs_trash_free(QfsTrash *trash) {
  g_hash_table_unref(trash->shared);
  g_clear_pointer(&trash->directories, g_hash_table_unref);
  g_clear_pointer(&trash->sweep.directories, g_hash_table_unref);
  g_free(trash);
}

guint64 qfs_trash_bytes(const QfsTrash *trash) {
  return trash->total;
}

/* ---- Adding entries ---- */

static guint64 estimate(const QfsRecord *entry) {
  return qfs_disk_use_of_record(entry) + MIN(entry->tail_offset, qfs_record_stored(entry));
}

static void share(QfsTrash *trash, const QfsRecord *entry, guint64 until) {
  if (qfs_object_is_none(entry->object))
    return;
  Shared *shared = g_hash_table_lookup(trash->shared, &entry->object);
  if (shared == NULL) {
    shared = g_memdup2(&(Shared){.id = entry->object}, sizeof(Shared));
    g_hash_table_add(trash->shared, shared);
  }
  shared->until = MAX(shared->until, until);
  shared->sweep = trash->sweep.id;
}

void qfs_trash_set_room(QfsTrash *trash, guint64 bytes) {
  trash->room = bytes;
}

gboolean qfs_trash_count_replacement(QfsTrash *trash, guint64 hash, gint64 now_us) {
  Series *set = trash->series[hash % SERIES_SETS], *series = set;
  for (guint i = 1; i < SERIES_WAYS && series->hash != hash; i++)
    if (set[i].hash == hash || set[i].last_us < series->last_us)
      series = &set[i];
  if (series->hash != hash || now_us - series->last_us >= SERIES_PAUSE_US)
    *series = (Series){.hash = hash};
  series->last_us = now_us;
  if (series->kept == QFS_TRASH_PER_NAME)
    return BROKEN(busy_key_keeps_every_value);
  series->kept++;
  return TRUE;
}

gboolean qfs_trash_admits(const QfsTrash *trash, const QfsRecord *entry, gboolean shares_chunks) {
  if ((shares_chunks ? qfs_disk_use_of_record(entry) : estimate(entry)) > trash->room)
    return FALSE;
  /* Temporary files can arrive faster than sweeps discard them. */
  return trash->total / 2 <= trash->room || entry->kind == QFS_KIND_DIRECTORY ||
         qfs_trash_entry_rank(entry) > MAX(trash->cut.rank, 1);
}

gboolean qfs_trash_add(QfsTrash *trash, const QfsRecord *entry, gboolean is_in_snapshot) {
  const guint64 bytes = is_in_snapshot ? 0 : estimate(entry);
  const guint rank = qfs_trash_entry_rank(entry);
  share(trash, entry, entry->seq);
  trash->bytes[rank] += bytes;
  trash->sweep.bytes[rank] += bytes;
  trash->total += bytes;
  return trash->total > trash->room;
}

guint64 qfs_trash_shared_until(const QfsTrash *trash, QfsObjectId object, guint64 start) {
  if (qfs_object_is_none(object) || BROKEN(trash_chunks_discarded))
    return 0;
  const Shared *shared = g_hash_table_lookup(trash->shared, &object);
  const guint64 known = shared != NULL ? shared->until : 0;
  return trash->directories == NULL ? MAX(known, start) : known;
}

/* ---- Discarding entries ---- */

gboolean qfs_trash_expire(QfsTrash *trash, guint64 until) {
  if (until <= trash->expired_until || BROKEN(trash_never_expires))
    return FALSE;
  trash->expired_until = until;
  return TRUE;
}

gboolean qfs_trash_has(const QfsTrash *trash, const QfsRecord *version, guint64 until) {
  return qfs_record_is_trash_entry(version) && until > trash->expired_until &&
         !BROKEN(trash_swept_at_once);
}

void qfs_trash_trim(QfsTrash *trash, guint64 bytes, guint64 until) {
  guint64 excess = trash->total - MIN(trash->total, bytes);
  guint rank = 0;
  for (; excess > trash->bytes[rank]; rank++)
    excess -= trash->bytes[rank];
  trash->cut.until = until;
  trash->cut.rank = rank;
  trash->cut.bytes = excess;
}

/* ---- The sweep ---- */

void qfs_trash_sweep_begin(QfsTrash *trash, guint64 last_seq, guint64 durable_mark) {
  g_clear_pointer(&trash->sweep.directories, g_hash_table_unref);
  trash->sweep.directories = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
  memset(trash->sweep.bytes, 0, sizeof trash->sweep.bytes);
  trash->sweep.id++;
  trash->sweep.until = last_seq;
  trash->sweep.durable_mark = durable_mark;
}

gboolean qfs_trash_is_unswept(const QfsTrash *trash, guint64 until) {
  return until > trash->sweep.until;
}

static guint rank_of(const QfsTrash *trash, const QfsRecord *entry, guint64 until) {
  if (entry->kind != QFS_KIND_DIRECTORY || BROKEN(trash_discards_directory_before_files))
    return qfs_trash_entry_rank(entry);
  const Directory *directory = until <= trash->measured_until
                                   ? g_hash_table_lookup(trash->directories, &entry->number)
                                   : NULL;
  return directory != NULL ? directory->rank : QFS_TRASH_RANKS;
}

gboolean qfs_trash_sweep_keeps(QfsTrash *trash, const QfsRecord *entry, guint64 until) {
  if (!qfs_trash_has(trash, entry, until))
    return FALSE;
  if (until > trash->cut.until)
    return TRUE;
  const guint rank = rank_of(trash, entry, until);
  if (rank != trash->cut.rank || trash->cut.bytes == 0)
    return rank >= trash->cut.rank;
  trash->cut.bytes -= MIN(trash->cut.bytes, estimate(entry));
  return FALSE;
}

static Directory *directory_of(QfsTrash *trash, guint64 number) {
  Directory *directory = g_hash_table_lookup(trash->sweep.directories, &number);
  if (directory == NULL) {
    directory = g_memdup2(&(Directory){.number = number}, sizeof(Directory));
    g_hash_table_add(trash->sweep.directories, directory);
  }
  return directory;
}

static void raise_directories(QfsTrash *trash, guint64 number, guint rank) {
  for (Directory *at; number != 0 && (at = directory_of(trash, number))->rank < rank;
       number = at->parent)
    at->rank = rank;
}

void qfs_trash_sweep_note(QfsTrash *trash, const QfsRecord *entry, const char *key, guint64 until,
                          guint64 bytes) {
  const guint rank = qfs_trash_entry_rank(entry);
  if (entry->kind == QFS_KIND_DIRECTORY) {
    Directory *directory = directory_of(trash, entry->number);
    directory->parent = qfs_key_dir(key);
    directory->bytes += bytes;
    directory->rank = MAX(directory->rank, rank);
    raise_directories(trash, directory->parent, directory->rank);
  } else {
    share(trash, entry, until);
    qfs_trash_sweep_count(trash, rank, bytes);
    raise_directories(trash, qfs_key_dir(key), rank + 1);
  }
}

void qfs_trash_sweep_count(QfsTrash *trash, guint rank, guint64 bytes) {
  trash->sweep.bytes[rank] += bytes;
}

static gboolean has_no_entry(gpointer key, gpointer value, gpointer data) {
  const QfsTrash *trash = data;
  const Shared *shared = key;
  return shared->sweep != trash->sweep.id && shared->until <= trash->sweep.durable_mark;
}

static void count_directory(gpointer key, gpointer value, gpointer trash) {
  const Directory *directory = key;
  qfs_trash_sweep_count(trash, directory->rank, directory->bytes);
}

void qfs_trash_sweep_end(QfsTrash *trash) {
  g_hash_table_foreach_remove(trash->shared, has_no_entry, trash);
  g_hash_table_foreach(trash->sweep.directories, count_directory, trash);
  g_clear_pointer(&trash->directories, g_hash_table_unref);
  trash->directories = g_steal_pointer(&trash->sweep.directories);
  trash->measured_until = trash->sweep.until;
  trash->total = 0;
  for (guint rank = 0; rank < QFS_TRASH_RANKS; rank++)
    trash->total += trash->bytes[rank] = trash->sweep.bytes[rank];
}
