/* redo.c - encodes, appends, syncs and loads the entries of the redo log. redo.h describes the
 * format. */
#include "storage/log/redo.h"

#include "storage/os/side_file.h"
#include "storage/record/author.h"
#include "storage/record/checksum.h"

#include <string.h>
#include <xxhash.h>

#define HEAD_BYTES 12
/* Maximum size of an entry. An entry that claims to be longer is invalid. */
#define ENTRY_MAX_BYTES (4u << 20)
/* Maximum size of the log. Bytes beyond this offset were not written by quorumfs and are
 * ignored. */
#define FILE_MAX_BYTES (8u << 20)
/* Number of zero bytes that a sync preallocates after the last entry. */
#define AHEAD_BYTES (64u << 10)
/* A logged record begins with 14 (WIDE) 64-bit fields: timestamp, seq, rdev, size, four file
 * times, object (two fields), tail_offset, digest, number and birth. Then follow 10 (NARROW)
 * 32-bit fields: kind, mode, uid, gid, nlink, the lengths of key, tail, xattrs and spans, and
 * the number of tail bytes that are omitted because the previous record has the same bytes. */
#define NARROW 10
#define WIDE 14
#define FIXED_BYTES (WIDE * 8 + NARROW * 4)
/* A chunk is logged as a record of this kind. Its 64-bit fields are version, seq, is_patch,
 * index, offset, checksum, two unused fields, object (two fields) and location. All other fields
 * are 0. */
#define KIND_CHUNK 255
/* An intent (a decided multi-key transaction) is logged as a record of this kind. Its fields are
 * the intent's id and the number of following records that belong to it. A count of 0 means that
 * the intent is deleted. */
#define KIND_INTENT 254
/* A copy of chunk data is logged as a record of this kind, followed by the data as the chunk file
 * stores it. Its only field is the data's location in the chunk file. */
#define KIND_COPY 253
/* This flag in a record's kind says that the tail is a reference (the rule on references). */
#define KIND_REFERENCE 256
/* A sync marker is an entry with one empty copy, which earlier versions of quorumfs skip. Its
 * fields are the location 0, the number of synced bytes, and a hash of that number and the salt. */
#define MARKER_BYTES (HEAD_BYTES + FIXED_BYTES)
/* Maximum bytes of chunk data that are copied into the log by one sync, and by all syncs since
 * the log was restarted. */
#define SYNC_COPIES_MAX_BYTES (128u << 10)
#define COPIES_MAX_BYTES (4u << 20)

struct QfsRedo {
  char *path, *mirror_path;
  sqlite3_file *file, *mirror; /* Each is NULL while the file is closed. */
  gsize mirrored;              /* The mirror has the entries up to this offset. */
  gboolean is_gone;            /* The file was deleted and has not been opened since. */
  gsize at;                    /* File offset of the next entry. */
  gsize ahead;                 /* The open file is known to have at least this many bytes. */
  gsize longest; /* Size that the file had reached before the log was last restarted. */
  guint64 salt;
  guint64 chain; /* Seed for the checksum of the next entry. */
  /* Beyond offset `at`, the file may have old entries that a new append could make valid again. */
  gboolean has_stale_tail;
  gboolean is_synced; /* Every log entry is on stable storage. */
  GByteArray *entry;  /* Buffer for the entry that is being built. */
  /* The last logged record, or NULL. The next record may omit inline data that repeats this
   * record's. */
  QfsRecord *last;
  GArray *unsynced;   /* The chunks (QfsLocatedChunk) logged since the last sync. */
  gsize copies_bytes; /* Total size of the entries that hold copies of chunk data or markers. */
};

QfsRedo *qfs_redo_new(const char *dir) {
  QfsRedo *redo = g_new0(QfsRedo, 1);
  redo->path = g_build_filename(dir, "replica.db-redo", NULL);
  redo->mirror_path = g_build_filename(dir, "replica.db-mirror", NULL);
  redo->entry = g_byte_array_new();
  redo->unsynced = g_array_new(FALSE, FALSE, sizeof(QfsLocatedChunk));
  return redo;
}

static void close_file(QfsRedo *redo) {
  g_clear_pointer(&redo->file, qfs_side_file_close);
  g_clear_pointer(&redo->mirror, qfs_side_file_close);
}

void qfs_redo_free(QfsRedo *redo) {
  if (redo == NULL)
    return;
  close_file(redo);
  g_byte_array_unref(redo->entry);
  g_array_unref(redo->unsynced);
  qfs_record_unref(redo->last);
  g_free(redo->path);
  g_free(redo->mirror_path);
  g_free(redo);
}

static gboolean open_file(QfsRedo *redo) {
  if (redo->file != NULL)
    return TRUE;
  redo->is_gone = FALSE;
  redo->ahead = 0;
  redo->file = qfs_side_file_open(redo->path, TRUE);
  return redo->file != NULL;
}

/* Restarting closes the file, so that the next append reopens it by name. Otherwise a log file
 * that was deleted or replaced would be written to indefinitely. */
void qfs_redo_restart(QfsRedo *redo, guint64 salt) {
  close_file(redo);
  redo->longest = qfs_redo_file_size(redo);
  redo->at = redo->copies_bytes = redo->mirrored = 0;
  g_array_set_size(redo->unsynced, 0);
  g_clear_pointer(&redo->last, qfs_record_unref);
  redo->chain = redo->salt = salt;
  redo->has_stale_tail = FALSE;
  redo->is_synced = TRUE;
}

void qfs_redo_truncate(QfsRedo *redo) {
  if (redo->has_stale_tail && open_file(redo) &&
      redo->file->pMethods->xTruncate(redo->file, (sqlite3_int64)redo->at) == SQLITE_OK) {
    redo->has_stale_tail = FALSE;
    redo->ahead = 0;
  }
}

gsize qfs_redo_size(const QfsRedo *redo) {
  return redo->at - redo->copies_bytes;
}

gsize qfs_redo_file_size(const QfsRedo *redo) {
  return MAX(redo->longest, redo->at);
}

void qfs_redo_delete(QfsRedo *redo) {
  sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
  close_file(redo);
  if (!redo->is_gone) {
    vfs->xDelete(vfs, redo->mirror_path, 0);
    vfs->xDelete(vfs, redo->path, 0);
  }
  redo->is_gone = TRUE;
  redo->longest = 0;
}

/* ---- encoding and decoding records ---- */

gsize qfs_redo_record_size(const QfsRecord *record) {
  return FIXED_BYTES + strlen(record->key) + g_bytes_get_size(record->tail) +
         qfs_stored_xattrs_size(record) + g_bytes_get_size(record->spans);
}

static gsize records_size(const GPtrArray *records) {
  gsize bytes = 0;
  for (guint i = 0; records != NULL && i < records->len; i++)
    bytes += qfs_redo_record_size(records->pdata[i]);
  return bytes;
}

gsize qfs_redo_entry_size(const QfsChanges *changes) {
  gsize bytes =
      HEAD_BYTES + records_size(changes->records) + (gsize)changes->chunks->len * FIXED_BYTES;
  for (guint i = 0; i < changes->intents->len; i++)
    bytes += FIXED_BYTES + records_size(((const QfsIntent *)changes->intents->pdata[i])->records);
  return bytes;
}

static guint8 *put_bytes(guint8 *out, GBytes *bytes) {
  gsize len;
  gconstpointer data = g_bytes_get_data(bytes, &len);
  if (len > 0)
    memcpy(out, data, len);
  return out + len;
}

static void set_last(QfsRedo *redo, const QfsRecord *record) {
  qfs_record_unref(redo->last);
  redo->last = record != NULL ? qfs_record_ref(record) : NULL;
}

/* If the inline data of `record` begins with all the inline data of the previously logged record
 * `last`, returns the length of that prefix, which need not be logged again. Otherwise returns
 * 0. */
static gsize repeated_bytes(const QfsRecord *last, const QfsRecord *record) {
  if (last == NULL || strcmp(last->key, record->key) != 0)
    return 0;
  gsize last_len, len;
  gconstpointer before = g_bytes_get_data(last->tail, &last_len);
  gconstpointer bytes = g_bytes_get_data(record->tail, &len);
  return last_len > 0 && last_len <= len &&
                 (before == bytes || memcmp(before, bytes, last_len) == 0)
             ? last_len
             : 0;
}

static guint8 *put_record(QfsRedo *redo, guint8 *out, const QfsRecord *record,
                          gboolean is_reference) {
  const QfsAttr *attr = &record->attr;
  const gsize repeated = is_reference ? 0 : repeated_bytes(redo->last, record);
  guint8 checksum[8];
  gsize tail_len = sizeof checksum;
  const guint8 *tail = is_reference ? checksum : g_bytes_get_data(record->tail, &tail_len);
  if (is_reference)
    qfs_put_u64(checksum, qfs_record_checksum(record));
  const guint64 wide[] = {record->timestamp,
                          record->seq,
                          attr->rdev,
                          attr->size,
                          (guint64)attr->atime_ns,
                          (guint64)attr->mtime_ns,
                          (guint64)attr->ctime_ns,
                          (guint64)attr->btime_ns,
                          record->object.placement,
                          record->object.unique,
                          record->tail_offset,
                          record->digest,
                          record->number,
                          record->birth};
  const guint32 narrow[] = {(guint32)record->kind | (is_reference ? KIND_REFERENCE : 0),
                            attr->mode,
                            attr->uid,
                            attr->gid,
                            attr->nlink,
                            (guint32)strlen(record->key),
                            (guint32)(tail_len - repeated),
                            (guint32)qfs_stored_xattrs_size(record),
                            (guint32)g_bytes_get_size(record->spans),
                            (guint32)repeated};
  for (guint i = 0; i < G_N_ELEMENTS(wide); i++)
    out = qfs_put_u64(out, wide[i]);
  for (guint i = 0; i < G_N_ELEMENTS(narrow); i++)
    out = qfs_put_u32(out, narrow[i]);
  memcpy(out, record->key, narrow[5]);
  out += narrow[5];
  if (tail_len > repeated)
    memcpy(out, tail + repeated, tail_len - repeated);
  set_last(redo, is_reference ? NULL : record);
  return put_bytes(qfs_stored_xattrs_write(record, out + narrow[6]), record->spans);
}

static guint32 get_u32(const guint8 *from) {
  return (guint32)from[0] << 24 | (guint32)from[1] << 16 | (guint32)from[2] << 8 | from[3];
}
static guint64 get_u64(const guint8 *from) {
  return (guint64)get_u32(from) << 32 | get_u32(from + 4);
}

static GBytes *take_bytes(const guint8 **from, guint32 len) {
  GBytes *bytes = g_bytes_new(*from, len);
  *from += len;
  return bytes;
}

static guint8 *put_fixed(guint8 *out, const guint64 wide[WIDE], guint32 kind) {
  memset(out, 0, FIXED_BYTES);
  for (guint i = 0; i < WIDE; i++)
    out = qfs_put_u64(out, wide[i]);
  qfs_put_u32(out, kind);
  return out + FIXED_BYTES - WIDE * 8;
}

static guint8 *put_chunk(guint8 *out, const QfsLocatedChunk *located) {
  const QfsChunk *chunk = &located->chunk;
  const guint64 wide[WIDE] = {[0] = chunk->version,
                              [1] = chunk->seq,
                              [2] = (guint64)chunk->is_patch,
                              [3] = chunk->index,
                              [4] = chunk->offset,
                              [5] = located->checksum,
                              [8] = chunk->object.placement,
                              [9] = chunk->object.unique,
                              [10] = located->location};
  return put_fixed(out, wide, KIND_CHUNK);
}

static guint8 *put_intent(QfsRedo *redo, guint8 *out, const QfsIntent *intent) {
  const guint n = intent->records != NULL ? intent->records->len : 0;
  const guint64 wide[WIDE] = {intent->id, n};
  out = put_fixed(out, wide, KIND_INTENT);
  for (guint i = 0; i < n; i++)
    out = put_record(redo, out, intent->records->pdata[i], FALSE);
  return out;
}

static guint32 kind_at(const guint8 *from, const guint8 *end) {
  return end - from >= FIXED_BYTES ? get_u32(from + WIDE * 8) : 0;
}

static void take_chunk(const guint8 **from, GArray *out) {
  const guint8 *wide = *from;
  const QfsLocatedChunk located = {
      .chunk = {.version = get_u64(wide),
                .seq = get_u64(wide + 8),
                .is_patch = get_u64(wide + 2 * 8) != 0,
                .index = get_u64(wide + 3 * 8),
                .offset = (guint32)get_u64(wide + 4 * 8),
                .object = {.placement = get_u64(wide + 8 * 8), .unique = get_u64(wide + 9 * 8)}},
      .checksum = get_u64(wide + 5 * 8),
      .location = get_u64(wide + 10 * 8)};
  g_array_append_val(out, located);
  *from += FIXED_BYTES;
}

/* Reconstructs a record's inline data by appending `rest` to the inline data of the previously
 * logged record `last`. */
static GBytes *whole_tail(const QfsRecord *last, GBytes *rest) {
  gsize len, rest_len;
  gconstpointer bytes = g_bytes_get_data(last->tail, &len);
  gconstpointer rest_bytes = g_bytes_get_data(rest, &rest_len);
  if (rest_len == 0)
    return g_bytes_ref(last->tail);
  guint8 *tail = g_malloc(len + rest_len);
  memcpy(tail, bytes, len);
  memcpy(tail + len, rest_bytes, rest_len);
  return g_bytes_new_take(tail, len + rest_len);
}

/* Decodes the record at *from and advances *from. Returns NULL if the remaining bytes do not
 * form a record. */
static QfsRecord *get_record(const QfsRecord *last, const guint8 **from, const guint8 *end) {
  guint64 wide[WIDE];
  guint32 narrow[NARROW];
  if (end - *from < FIXED_BYTES)
    return NULL;
  for (guint i = 0; i < G_N_ELEMENTS(wide); i++, *from += 8)
    wide[i] = get_u64(*from);
  for (guint i = 0; i < G_N_ELEMENTS(narrow); i++, *from += 4)
    narrow[i] = get_u32(*from);
  if ((guint64)narrow[5] + narrow[6] + narrow[7] + narrow[8] > (guint64)(end - *from) ||
      (narrow[9] != 0 && (last == NULL || narrow[9] != g_bytes_get_size(last->tail))))
    return NULL;
  g_autofree char *key = g_strndup((const char *)*from, narrow[5]);
  *from += narrow[5];
  QfsRecord *record = qfs_record_new(key);
  record->timestamp = wide[0];
  record->seq = wide[1];
  record->kind = (QfsKind)narrow[0];
  record->attr = (QfsAttr){.mode = narrow[1],
                           .uid = narrow[2],
                           .gid = narrow[3],
                           .nlink = narrow[4],
                           .rdev = wide[2],
                           .size = wide[3],
                           .atime_ns = (gint64)wide[4],
                           .mtime_ns = (gint64)wide[5],
                           .ctime_ns = (gint64)wide[6],
                           .btime_ns = (gint64)wide[7]};
  record->object = (QfsObjectId){.placement = wide[8], .unique = wide[9]};
  record->tail_offset = wide[10];
  record->digest = wide[11];
  record->number = wide[12];
  record->birth = wide[13];
  qfs_set_bytes(&record->tail, take_bytes(from, narrow[6]));
  qfs_stored_xattrs_read(record, *from, narrow[7]);
  *from += narrow[7];
  qfs_set_bytes(&record->spans, take_bytes(from, narrow[8]));
  if (narrow[9] != 0)
    qfs_set_bytes(&record->tail, whole_tail(last, record->tail));
  return record;
}

/* ---- entries ---- */

/* Returns the checksum of a log entry, which covers its length and its payload. */
static guint64 sum_of(const guint8 *entry, gsize len, guint64 chain) {
  return XXH3_64bits_withSeed(entry + HEAD_BYTES, len - HEAD_BYTES, chain ^ (guint64)len);
}

/* Starts a log entry of at most `len` bytes and returns the buffer for its payload. Returns NULL
 * if the entry cannot be appended. */
static guint8 *begin_entry(QfsRedo *redo, gsize len) {
  if (redo->has_stale_tail || len > ENTRY_MAX_BYTES || redo->at + len > FILE_MAX_BYTES ||
      !open_file(redo))
    return NULL;
  g_byte_array_set_size(redo->entry, (guint)len);
  return redo->entry->data + HEAD_BYTES;
}

static gboolean write_entry(QfsRedo *redo, const guint8 *end) {
  const gsize len = (gsize)(end - redo->entry->data);
  g_assert(len <= redo->entry->len);
  const guint64 sum = sum_of(redo->entry->data, len, redo->chain);
  qfs_put_u64(qfs_put_u32(redo->entry->data, (guint32)(len - HEAD_BYTES)), sum);
  if (!qfs_side_file_write(redo->file, redo->entry->data, len, redo->at)) {
    redo->has_stale_tail = TRUE; /* The entry may have reached the file despite the error. */
    set_last(redo, NULL);
    qfs_redo_truncate(redo);
    return FALSE;
  }
  redo->at += len;
  redo->chain = sum;
  redo->is_synced = FALSE;
  return TRUE;
}

gboolean qfs_redo_append(QfsRedo *redo, const QfsChanges *changes) {
  guint8 *out = begin_entry(redo, qfs_redo_entry_size(changes));
  if (out == NULL)
    return FALSE;
  for (guint i = 0; i < changes->records->len; i++)
    out = put_record(redo, out, changes->records->pdata[i],
                     g_ptr_array_find(changes->references, changes->records->pdata[i], NULL));
  for (guint i = 0; i < changes->chunks->len; i++)
    out = put_chunk(out, &g_array_index(changes->chunks, QfsLocatedChunk, i));
  for (guint i = 0; i < changes->intents->len; i++)
    out = put_intent(redo, out, changes->intents->pdata[i]);
  if (!write_entry(redo, out))
    return FALSE;
  g_array_append_vals(redo->unsynced, changes->chunks->data, changes->chunks->len);
  return TRUE;
}

/* Appends an entry with copies of the unsynced chunk data. Returns FALSE if there is too much
 * data or the append fails. The caller must then sync the chunk file. */
static gboolean copy_unsynced(QfsRedo *redo, QfsChunkFile *blocks) {
  gsize len = HEAD_BYTES;
  for (guint i = 0; i < redo->unsynced->len; i++)
    len += FIXED_BYTES +
           qfs_location_length(g_array_index(redo->unsynced, QfsLocatedChunk, i).location);
  if (len > SYNC_COPIES_MAX_BYTES || redo->copies_bytes + len > COPIES_MAX_BYTES)
    return FALSE;
  guint8 *out = begin_entry(redo, len);
  for (guint i = 0; out != NULL && i < redo->unsynced->len; i++) {
    const QfsLocatedChunk *located = &g_array_index(redo->unsynced, QfsLocatedChunk, i);
    g_autoptr(GBytes) bytes = qfs_chunk_file_read_stored(blocks, located);
    out = bytes != NULL
              ? put_bytes(put_fixed(out, (guint64[WIDE]){located->location}, KIND_COPY), bytes)
              : NULL;
  }
  if (out == NULL || !write_entry(redo, out))
    return FALSE;
  redo->copies_bytes += len;
  return TRUE;
}

/* Preallocates the log by writing zeros after its end. Syncing bytes inside a file writes only
 * those bytes, whereas syncing a file that has grown also writes its inode or the file system's
 * journal. Zeros are not a valid entry, and a failure to write them is harmless. */
static void grow_ahead(QfsRedo *redo) {
  static const guint8 zeros[AHEAD_BYTES];
  sqlite3_int64 size = 0;
  if (redo->at <= redo->ahead)
    return;
  if (redo->ahead == 0 && qfs_side_file_size(redo->file, &size))
    redo->ahead = (gsize)size;
  if (redo->at >= redo->ahead && redo->file->pMethods->xWrite(redo->file, zeros, AHEAD_BYTES,
                                                              (sqlite3_int64)redo->at) == SQLITE_OK)
    redo->ahead = redo->at + AHEAD_BYTES;
}

static guint64 marker_hash(guint64 synced, guint64 salt) {
  guint8 bytes[8];
  qfs_put_u64(bytes, synced);
  return XXH3_64bits_withSeed(bytes, sizeof bytes, salt);
}

/* Records that all entries so far are on stable storage. The marker itself need not get there, and
 * a failure to write it loses no transaction. */
static void append_marker(QfsRedo *redo) {
  const guint64 wide[WIDE] = {0, redo->at, marker_hash(redo->at, redo->salt)};
  guint8 *out = begin_entry(redo, MARKER_BYTES);
  if (out != NULL && write_entry(redo, put_fixed(out, wide, KIND_COPY)))
    redo->copies_bytes += MARKER_BYTES;
}

/* Returns TRUE if a marker shows that the log was synced beyond the entries that were loaded. The
 * lengths of entries cannot be trusted after an invalid one, so every offset is tried. */
static gboolean was_synced_further(const QfsRedo *redo, const guint8 *data, gsize size) {
  for (gsize at = redo->at; at + MARKER_BYTES <= size; at++) {
    if (get_u32(data + at) != FIXED_BYTES)
      continue;
    const guint64 synced = get_u64(data + at + HEAD_BYTES + 8);
    if (synced > redo->at &&
        get_u64(data + at + HEAD_BYTES + 16) == marker_hash(synced, redo->salt))
      return TRUE;
  }
  return FALSE;
}

/* Copies the newly synced entries to the mirror. After a failure, the next sync tries again. */
static void update_mirror(QfsRedo *redo) {
  const int len = (int)(redo->at - redo->mirrored);
  const sqlite3_int64 offset = (sqlite3_int64)redo->mirrored;
  if (redo->mirror == NULL)
    redo->mirror = qfs_side_file_open(redo->mirror_path, TRUE);
  g_autofree guint8 *bytes = g_malloc((gsize)len);
  if (redo->mirror != NULL &&
      redo->file->pMethods->xRead(redo->file, bytes, len, offset) == SQLITE_OK &&
      qfs_side_file_write(redo->mirror, bytes, (gsize)len, redo->mirrored))
    redo->mirrored = redo->at;
}

/* SQLite's VFS also syncs the directory on the first sync of a file that was opened for
 * creation, so the log's name becomes durable too. */
gboolean qfs_redo_sync(QfsRedo *redo, QfsChunkFile *blocks) {
  const int flags = SQLITE_SYNC_NORMAL | SQLITE_SYNC_DATAONLY;
  const gboolean must_sync_data = redo->unsynced->len > 0 && !copy_unsynced(redo, blocks);
  if (must_sync_data && !qfs_chunk_file_sync(blocks))
    return FALSE;
  g_array_set_size(redo->unsynced, 0);
  if (redo->is_synced || redo->file == NULL)
    return redo->is_synced;
  grow_ahead(redo);
  if (qfs_side_file_sync(redo->file, flags) != SQLITE_OK)
    return FALSE;
  update_mirror(redo);
  append_marker(redo);
  return redo->is_synced = TRUE;
}

/* Reads a log or its mirror up to the maximum valid size. A missing file is empty. Returns NULL on
 * a read error. */
static GBytes *read_file(const char *path) {
  if (!qfs_side_file_may_exist(path))
    return g_bytes_new_static("", 0);
  sqlite3_file *file = qfs_side_file_open(path, FALSE);
  sqlite3_int64 size = 0;
  gboolean ok = file != NULL && qfs_side_file_size(file, &size);
  const gsize len = (gsize)CLAMP(size, 0, FILE_MAX_BYTES);
  g_autofree guint8 *data = g_malloc(len + 1);
  ok = ok && (len == 0 || file->pMethods->xRead(file, data, (int)len, 0) == SQLITE_OK);
  qfs_side_file_close(file);
  return ok ? g_bytes_new_take(g_steal_pointer(&data), len) : NULL;
}

/* Decodes the next record and appends it to `out`. Returns FALSE if the record is missing or
 * invalid. */
static gboolean take_record(QfsRedo *redo, const guint8 **from, const guint8 *end, GPtrArray *out) {
  QfsRecord *record = get_record(redo->last, from, end);
  set_last(redo, record);
  if (record != NULL)
    g_ptr_array_add(out, record);
  return record != NULL && qfs_record_is_valid(record);
}

static gboolean take_reference(QfsRedo *redo, const guint8 **from, const guint8 *end,
                               QfsChanges *out) {
  QfsRecord *record = get_record(NULL, from, end);
  set_last(redo, NULL);
  if (record == NULL)
    return FALSE;
  record->kind = QFS_KIND_VALUE;
  g_ptr_array_add(out->records, record);
  g_ptr_array_add(out->references, record);
  return qfs_record_is_valid(record) && g_bytes_get_size(record->tail) == sizeof(guint64);
}

static gboolean take_intent(QfsRedo *redo, const guint8 **from, const guint8 *end, GPtrArray *out) {
  QfsIntent *intent = qfs_intent_new(get_u64(*from), NULL);
  const guint64 n = get_u64(*from + 8);
  g_ptr_array_add(out, intent);
  *from += FIXED_BYTES;
  if (n > 0)
    intent->records = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_record_unref);
  for (guint64 i = 0; i < n; i++)
    if (!take_record(redo, from, end, intent->records))
      return FALSE;
  return TRUE;
}

/* Supplies chunk data while the redo log is loaded. If a chunk's data is missing, power failed
 * before it was written, and the log is taken to end there. A read error does not prove that the
 * data is missing, so it sets `failed` instead. */
typedef struct {
  QfsChunkFile *blocks;
  gboolean failed;
} ChunkSource;

static gboolean take_parts(QfsRedo *redo, const guint8 *from, const guint8 *end,
                           ChunkSource *source, QfsChanges *out) {
  while (from < end) {
    const guint32 kind = kind_at(from, end);
    if (kind == KIND_CHUNK) {
      take_chunk(&from, out->chunks);
      const QfsLocatedChunk *located =
          &g_array_index(out->chunks, QfsLocatedChunk, out->chunks->len - 1);
      g_autoptr(GBytes) bytes =
          qfs_chunk_file_read_verified(source->blocks, located, &source->failed);
      if (bytes == NULL)
        return FALSE;
    } else if (kind == (QFS_KIND_VALUE | KIND_REFERENCE)) {
      if (!take_reference(redo, &from, end, out))
        return FALSE;
    } else if (kind == KIND_INTENT ? !take_intent(redo, &from, end, out->intents)
                                   : !take_record(redo, &from, end, out->records)) {
      return FALSE;
    }
  }
  return TRUE;
}

/* Appends the changes of one log entry to `out`. If any part is invalid, appends nothing and
 * returns FALSE. */
static gboolean take_entry(QfsRedo *redo, const guint8 *entry, gsize len, ChunkSource *source,
                           QfsChanges *out) {
  const guint records = out->records->len, chunks = out->chunks->len, intents = out->intents->len;
  const guint references = out->references->len;
  if (take_parts(redo, entry + HEAD_BYTES, entry + len, source, out))
    return TRUE;
  g_ptr_array_set_size(out->references, (int)references);
  g_ptr_array_set_size(out->records, (int)records);
  g_array_set_size(out->chunks, chunks);
  g_ptr_array_set_size(out->intents, (int)intents);
  return FALSE;
}

/* Returns the length of the log entry at offset `at`, or 0 if its length or checksum is invalid.
 * `chain` is the seed of the checksum. */
static gsize entry_length(const guint8 *data, gsize size, gsize at, guint64 chain) {
  if (size - at < HEAD_BYTES)
    return 0;
  const gsize len = (gsize)get_u32(data + at) + HEAD_BYTES;
  return len > HEAD_BYTES && len <= MIN(size - at, ENTRY_MAX_BYTES) &&
                 get_u64(data + at + 4) == sum_of(data + at, len, chain)
             ? len
             : 0;
}

/* Returns the number of bytes that the entries with valid checksums take at the start of `log`. */
static gsize valid_bytes(GBytes *log, guint64 chain) {
  gsize size = 0, at = 0;
  const guint8 *data = log != NULL ? g_bytes_get_data(log, &size) : NULL;
  for (gsize len; (len = entry_length(data, size, at, chain)) > 0; at += len)
    chain = get_u64(data + at + 4);
  return at;
}

/* Passes all copies of chunk data in the log to `blocks`. This needs a separate first pass,
 * because a copy is logged after the entry that refers to the data. */
static void find_copies(const guint8 *data, gsize size, guint64 chain, QfsChunkFile *blocks) {
  qfs_chunk_file_forget_copies(blocks);
  for (gsize at = 0, len; (len = entry_length(data, size, at, chain)) > 0; at += len) {
    const guint8 *from = data + at + HEAD_BYTES, *end = data + at + len;
    while (kind_at(from, end) == KIND_COPY) {
      const guint64 location = get_u64(from);
      from += FIXED_BYTES;
      const guint64 n = qfs_location_length(location);
      if (n == 0 || n > MIN(QFS_CHUNK_SIZE, (gsize)(end - from)))
        break;
      qfs_chunk_file_keep_copy(blocks, location, take_bytes(&from, (guint32)n));
    }
    chain = get_u64(data + at + 4);
  }
}

/* Loads the log entry at redo->at and advances past it. Returns FALSE if there is no valid
 * entry. */
static gboolean next_entry(QfsRedo *redo, const guint8 *data, gsize size, ChunkSource *source,
                           QfsChanges *out) {
  const guint8 *entry = data + redo->at;
  const gsize len = entry_length(data, size, redo->at, redo->chain);
  if (len == 0)
    return FALSE;
  if (kind_at(entry + HEAD_BYTES, entry + len) == KIND_COPY)
    redo->copies_bytes += len;
  else if (!take_entry(redo, entry, len, source, out))
    return FALSE;
  redo->at += len;
  redo->chain = get_u64(entry + 4);
  redo->is_synced = FALSE;
  return TRUE;
}

QfsRedoState qfs_redo_load(QfsRedo *redo, guint64 salt, QfsChunkFile *blocks, QfsChanges *changes) {
  qfs_redo_restart(redo, salt);
  g_autoptr(GBytes) bytes = read_file(redo->path);
  redo->has_stale_tail = bytes == NULL || g_bytes_get_size(bytes) > 0;
  if (bytes == NULL)
    return QFS_REDO_UNREADABLE;
  gsize size = 0;
  const guint8 *data = g_bytes_get_data(bytes, &size);
  redo->longest = size;
  find_copies(data, size, salt, blocks);
  ChunkSource source = {blocks, FALSE};
  while (next_entry(redo, data, size, &source, changes)) {
  }
  g_array_append_vals(redo->unsynced, changes->chunks->data, changes->chunks->len);
  set_last(redo, NULL); /* The last decoded record may belong to an invalid entry. */
  if (source.failed)
    return QFS_REDO_UNREADABLE;
  g_autoptr(GBytes) mirror = read_file(redo->mirror_path);
  return was_synced_further(redo, data, size) || valid_bytes(mirror, salt) > redo->at
             ? QFS_REDO_CORRUPT
             : QFS_REDO_LOADED;
}

gboolean qfs_redo_repair(QfsRedo *redo, guint64 salt) {
  g_autoptr(GBytes) mirror = read_file(redo->mirror_path);
  const gsize to = valid_bytes(mirror, salt);
  g_autoptr(GBytes) log = to > 0 ? read_file(redo->path) : NULL;
  const gsize from = valid_bytes(log, salt);
  if (to <= from)
    return FALSE;
  const guint8 *entries = (const guint8 *)g_bytes_get_data(mirror, NULL) + from;
  return open_file(redo) && qfs_side_file_write(redo->file, entries, to - from, from) &&
         qfs_side_file_sync(redo->file, SQLITE_SYNC_NORMAL) == SQLITE_OK;
}
