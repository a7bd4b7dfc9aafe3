/* read_cache.c - a direct-mapped cache of records, in which the hash of a key selects its slot. */
#include "storage/sqlite/connection/read_cache.h"

#include "storage/record/hash.h"

#include <string.h>

#define PLACES 256
/* SQLite maps the WAL index in regions of this size. */
#define INDEX_BYTES 32768
/* Records larger than this are not cached, because returning their data costs more than looking
 * them up. */
#define RECORD_MAX_BYTES 5120

/* The header of the WAL index (WalIndexHdr in SQLite's wal.c). It changes with every commit by
 * any process. */
typedef struct {
  guint32 words[12];
} LogState;

struct QfsReadCache {
  sqlite3_file *file;
  /* The two copies of the header at the start of the WAL index, or NULL if not located yet. */
  const volatile LogState *states;
  /* TRUE if `state` is a valid WAL index header and the cached records were read while it was
   * current. */
  gboolean is_known;
  LogState state;
  QfsRecord *place[PLACES];
  gboolean has_gap;
  /* The key range that was last found to have no rows. One range is enough, because new files
   * are mostly created in sequence in one directory. */
  QfsGap gap;
};

void qfs_gap_clear(QfsGap *gap) {
  g_clear_pointer(&gap->below, g_free);
  g_clear_pointer(&gap->above, g_free);
}

gboolean qfs_gap_has(const QfsGap *gap, const char *key) {
  return (gap->below == NULL || qfs_key_order(gap->below, key) < 0) &&
         (gap->above == NULL || qfs_key_order(key, gap->above) < 0);
}

QfsReadCache *qfs_read_cache_new(sqlite3_file *file) {
  QfsReadCache *read_cache = g_new0(QfsReadCache, 1);
  read_cache->file = file;
  return read_cache;
}

static void forget_all(QfsReadCache *read_cache) {
  read_cache->has_gap = FALSE;
  qfs_gap_clear(&read_cache->gap);
  for (guint i = 0; i < PLACES; i++)
    g_clear_pointer(&read_cache->place[i], qfs_record_unref);
}

void qfs_read_cache_free(QfsReadCache *read_cache) {
  if (read_cache == NULL)
    return;
  forget_all(read_cache);
  g_free(read_cache);
}

/* Reads the header of the WAL index into *out. SQLite writes the header's two copies in the
 * opposite order to this read, so the header is consistent if they are equal. Returns FALSE if
 * no consistent header is available at the moment. */
static gboolean log_state(const QfsReadCache *read_cache, LogState *out) {
  const volatile LogState *states = read_cache->states;
  guint32 differ = 0;
  if (states == NULL)
    return FALSE;
  for (guint i = 0; i < G_N_ELEMENTS(out->words); i++)
    out->words[i] = states[0].words[i];
  __atomic_thread_fence(__ATOMIC_SEQ_CST);
  for (guint i = 0; i < G_N_ELEMENTS(out->words); i++)
    differ |= out->words[i] ^ states[1].words[i];
  /* The first word is the format version, which is 0 until the WAL index is initialized. */
  return differ == 0 && out->words[0] != 0;
}

static gboolean is_as_before(const QfsReadCache *read_cache, LogState *out_state) {
  return log_state(read_cache, out_state) && read_cache->is_known &&
         memcmp(out_state, &read_cache->state, sizeof *out_state) == 0;
}

/* Obtains the address of the WAL index. SQLite mapped the index when it read the schema, and
 * keeps it mapped while the connection is open. */
static void find_index(QfsReadCache *read_cache) {
  volatile void *region = NULL;
  if (read_cache->states == NULL && read_cache->file->pMethods->xShmMap(
                                        read_cache->file, 0, INDEX_BYTES, 0, &region) == SQLITE_OK)
    read_cache->states = region;
}

gboolean qfs_read_cache_find(QfsReadCache *read_cache, const char *key, QfsRecord **out_record) {
  LogState state;
  find_index(read_cache);
  if (!is_as_before(read_cache, &state)) {
    forget_all(read_cache);
    read_cache->is_known = log_state(read_cache, &read_cache->state);
    return FALSE;
  }
  QfsRecord *record = read_cache->place[qfs_str_hash(key) % PLACES];
  const gboolean is_found = record != NULL && strcmp(record->key, key) == 0;
  if (!is_found && !(read_cache->has_gap && qfs_gap_has(&read_cache->gap, key)))
    return FALSE;
  *out_record = is_found ? qfs_record_ref(record) : NULL;
  return TRUE;
}

/* A record is cached only if the WAL index header is the same as before the record was read,
 * which proves that no commit happened in between. */
void qfs_read_cache_note(QfsReadCache *read_cache, QfsRecord *record) {
  LogState state;
  const gsize bytes = sizeof *record + strlen(record->key) + g_bytes_get_size(record->tail) +
                      g_bytes_get_size(record->xattrs) + g_bytes_get_size(record->spans);
  if (!is_as_before(read_cache, &state) || bytes > RECORD_MAX_BYTES)
    return;
  QfsRecord **place = &read_cache->place[qfs_str_hash(record->key) % PLACES];
  qfs_record_unref(*place);
  *place = qfs_record_ref(record);
}

void qfs_read_cache_note_gap(QfsReadCache *read_cache, const QfsGap *gap) {
  LogState state;
  if (!is_as_before(read_cache, &state))
    return;
  qfs_gap_clear(&read_cache->gap);
  read_cache->gap = (QfsGap){g_strdup(gap->below), g_strdup(gap->above)};
  read_cache->has_gap = TRUE;
}
