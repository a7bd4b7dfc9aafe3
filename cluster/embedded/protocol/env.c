/* env.c - executes direct reads (QfsRead) against a replica. All environments share this code,
 * which keeps no state. */
#include "cluster/embedded/protocol/env.h"

#include "cluster/embedded/protocol/chunk_survey.h"

QfsRead *qfs_read_new(QfsReadKind kind, guint node) {
  QfsRead *read = g_slice_new0(QfsRead);
  read->kind = kind;
  read->node = node;
  return read;
}

static void free_answer(QfsRead *read) {
  g_clear_pointer(&read->reason, g_free);
  g_clear_pointer(&read->bad, qfs_bad_row_free);
  g_clear_pointer(&read->record, qfs_record_unref);
  g_clear_pointer(&read->list, g_ptr_array_unref);
  for (guint i = 0; read->chunks != NULL && i < read->count; i++)
    qfs_chunk_free(read->chunks[i]);
  g_clear_pointer(&read->chunks, g_free);
}

void qfs_read_clear(QfsRead *read) {
  free_answer(read);
  g_clear_pointer(&read->key, g_ref_string_release);
  g_free(read->after);
  g_clear_pointer(&read->spans, g_bytes_unref);
  g_clear_pointer(&read->known, g_bytes_unref);
  g_clear_pointer(&read->expected, qfs_record_unref);
}

void qfs_read_free(QfsRead *read) {
  if (read == NULL)
    return;
  qfs_read_clear(read);
  g_slice_free(QfsRead, read);
}

void qfs_read_fail(QfsRead *read, QfsStatus status, const char *reason) {
  free_answer(read);
  read->status = status;
  read->reason = g_strdup(reason);
}

void qfs_read_fail_with(QfsRead *read, const GError *error) {
  qfs_read_fail(read, QFS_IO, error != NULL ? error->message : "unknown storage failure");
  read->cause = qfs_cause_of(error);
  read->corrupt = g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_CORRUPT);
}

gboolean qfs_read_has_holes(const QfsRead *read) {
  for (guint i = 0; i < read->count; i++)
    if (read->chunks[i] == NULL)
      return TRUE;
  return FALSE;
}

static gboolean is_same_write(const QfsRecord *a, const QfsRecord *b) {
  return a->seq == b->seq && qfs_record_version_digest(a) == qfs_record_version_digest(b);
}

static gboolean read_record(QfsRead *read, QfsReplica *replica, GError **error) {
  g_autoptr(QfsRecord) head = NULL;
  if (read->expected != NULL && g_bytes_get_size(read->expected->tail) > 0 &&
      !replica->ops->record_head(replica, read->key, &head, error))
    return FALSE;
  if (head == NULL || !is_same_write(head, read->expected))
    return replica->ops->record_get(replica, read->key, &read->record, error);
  read->record = qfs_record_ref(read->expected);
  return TRUE;
}

/* count_later_rows lists this many rows more than it expects (one for each chunk, plus known
 * patches), so that one page is usually enough. */
#define SPARE_ROWS 2

/* Compares the replica's rows with read->known, without reading any data. n_later[i] counts the
 * version's rows of chunk i that are newer than the known whole row. A patch counts as 1. A newer
 * whole row replaces the known patches, so it counts as their number plus 1. */
static gboolean count_later_rows(const QfsRead *read, QfsReplica *replica, guint *n_later,
                                 GError **error) {
  const QfsChunkRows *known = g_bytes_get_data(read->known, NULL);
  QfsChunk after = {.object = read->object, .index = read->index};
  for (gboolean more = TRUE; more;) {
    g_autoptr(GPtrArray) rows = qfs_chunks_new();
    const guint at = (guint)(after.index - read->index);
    after.version = MAX(after.version, known[at].version);
    const guint limit = read->count - at + known[at].n_patches + SPARE_ROWS;
    if (!replica->ops->chunk_list(replica, &after, limit, rows, &more, error))
      return FALSE;
    for (guint r = 0; r < rows->len; r++) {
      const QfsChunk *row = rows->pdata[r];
      const guint64 i = row->index - read->index;
      guint64 floor;
      if (!qfs_object_equal(row->object, read->object) || i >= read->count)
        return TRUE;
      if (row->version > known[i].version && qfs_spans_floor(read->spans, row->version, &floor) &&
          floor == row->version)
        n_later[i] += row->is_patch ? 1 : known[i].n_patches + 1;
      after.index = row->index;
      after.version = row->version;
    }
  }
  return TRUE;
}

static gboolean read_chunks(QfsRead *read, QfsReplica *replica, GError **error) {
  const QfsChunkRows *known = read->known != NULL ? g_bytes_get_data(read->known, NULL) : NULL;
  g_autofree guint *n_later = known != NULL ? g_new0(guint, read->count) : NULL;
  if (known != NULL && !count_later_rows(read, replica, n_later, error))
    return FALSE;
  read->chunks = g_new0(QfsChunk *, MAX(read->count, 1));
  for (guint i = 0; i < read->count; i++) {
    gboolean newer = FALSE;
    if (known != NULL && known[i].exists && n_later[i] <= known[i].n_patches)
      continue;
    if (!qfs_replica_chunk(replica, read->object, read->index + i, read->spans, &read->chunks[i],
                           &newer, error))
      return FALSE;
    read->newer |= newer && read->chunks[i] == NULL;
    read->is_overwritten |= newer;
  }
  return TRUE;
}

/* Limits on the chunks that one SEEK reads, and on the rows that one SEEK or GAP read lists, so that
 * they do not delay other reads of the replica. */
#define SEEK_CHUNKS_MAX 64
#define LISTED_ROWS_MAX 4096

/* Sets *out_length to the length in bytes of chunk read->index in the version being read, or to
 * 0 if the chunk is a hole. */
static gboolean chunk_length(QfsRead *read, QfsReplica *replica, guint *out_length,
                             GError **error) {
  g_autoptr(QfsChunk) chunk = NULL;
  gboolean newer = FALSE;
  if (!qfs_replica_chunk(replica, read->object, read->index, read->spans, &chunk, &newer, error))
    return FALSE;
  read->newer |= newer && chunk == NULL;
  *out_length = chunk != NULL ? (guint)g_bytes_get_size(chunk->data) : 0;
  return TRUE;
}

static void start_survey(QfsChunkSurvey *survey, const QfsRead *read, QfsReplica *replica,
                         guint64 end) {
  qfs_chunk_survey_init(survey, replica, read->object, read->spans, read->index, end);
}

/* Advances read->index to the next chunk that may have data, or to read->end, and adds the number
 * of rows listed to *n_rows. A removed chunk leaves an empty row, which hides any older rows of
 * that chunk, and a file can have any number of these. chunk_skip_empty skips them in one query,
 * but stops at an empty row that hides data, such as data kept for a snapshot. The survey skips
 * those. */
static gboolean skip_holes(QfsRead *read, QfsReplica *replica, guint *n_rows, GError **error) {
  if (!replica->ops->chunk_skip_empty(replica, read->object, qfs_spans_newest(read->spans),
                                      &read->index, error))
    return FALSE;
  read->index = MIN(read->index, read->end);
  if (read->index == read->end)
    return TRUE;
  g_auto(QfsChunkSurvey) survey;
  QfsChunkSummary chunk;
  start_survey(&survey, read, replica, read->end);
  do {
    if (!qfs_chunk_survey_next(&survey, &chunk, error))
      return FALSE;
  } while (chunk.is_empty && survey.n_rows < LISTED_ROWS_MAX);
  read->index = chunk.index;
  *n_rows += survey.n_rows;
  return TRUE;
}

static gboolean seek_chunks(QfsRead *read, QfsReplica *replica, GError **error) {
  guint n_rows = 0;
  for (guint n = 0; n < SEEK_CHUNKS_MAX && n_rows < LISTED_ROWS_MAX && read->index < read->end;
       n++) {
    if (!read->hole && !skip_holes(read, replica, &n_rows, error))
      return FALSE;
    if (read->index == read->end)
      return TRUE;
    if (!chunk_length(read, replica, &read->length, error))
      return FALSE;
    read->found = read->hole ? read->length < QFS_CHUNK_SIZE : read->length > 0;
    if (read->found)
      return TRUE;
    read->index++;
  }
  return TRUE;
}

static gboolean count_patches(QfsRead *read, QfsReplica *replica, GError **error) {
  g_auto(QfsChunkSurvey) survey;
  QfsChunkSummary chunk;
  start_survey(&survey, read, replica, read->index + 1);
  if (!qfs_chunk_survey_next(&survey, &chunk, error))
    return FALSE;
  read->n_patches = chunk.n_patches;
  return TRUE;
}

static gboolean find_gap(QfsRead *read, QfsReplica *replica, GError **error) {
  g_auto(QfsChunkSurvey) survey;
  start_survey(&survey, read, replica, read->end);
  for (; read->index < read->end && survey.n_rows < LISTED_ROWS_MAX; read->index++) {
    QfsChunkSummary chunk;
    if (!qfs_chunk_survey_next(&survey, &chunk, error))
      return FALSE;
    read->found = chunk.index != read->index || (!chunk.has_whole_row && !chunk.is_rewritten);
    if (read->found)
      break;
  }
  return TRUE;
}

gboolean qfs_read_run(QfsRead *read, QfsReplica *replica) {
  g_autoptr(GError) error = NULL;
  gboolean ok = FALSE;
  read->status = QFS_OK;
  read->corrupt = FALSE;
  switch (read->kind) {
  case QFS_READ_RECORD:
    ok = read_record(read, replica, &error);
    break;
  case QFS_READ_LIST:
    read->list = qfs_records_new();
    ok = replica->ops->record_list(replica, read->key, read->after, read->limit, read->whole,
                                   read->list, &read->more, &error);
    break;
  case QFS_READ_NUMBERED:
    read->list = qfs_records_new();
    ok = replica->ops->numbered(replica, read->index, read->list, &error);
    break;
  case QFS_READ_CHUNKS:
    ok = read_chunks(read, replica, &error);
    break;
  case QFS_READ_SEEK:
    ok = seek_chunks(read, replica, &error);
    break;
  case QFS_READ_PATCHES:
    ok = count_patches(read, replica, &error);
    break;
  case QFS_READ_GAP:
    ok = find_gap(read, replica, &error);
    break;
  }
  if (ok)
    return TRUE;
  qfs_read_fail_with(read, error);
  if (g_error_matches(error, QFS_REPLICA_ERROR, QFS_REPLICA_ERROR_BAD_ROW))
    read->bad = qfs_bad_row_copy(replica->ops->bad_row(replica));
  return read->bad != NULL;
}
