/* chunk_survey.h - describes the chunks of one version of a large value from a replica's listing of
 * its rows, without reading any data.
 *
 * The listing is not atomic, but a row is only ever discarded after a newer row of its chunk has
 * been stored, or when the value no longer has that chunk.
 *
 * Threading: a survey belongs to the thread that uses its replica, and blocks on the disk.
 */
#pragma once

#include "storage/replica.h"

typedef struct {
  guint64 index;
  gboolean has_whole_row; /* The version has a row with the whole chunk. */
  gboolean is_rewritten;  /* A write newer than the version has stored the whole chunk. */
  gboolean is_empty;      /* The version's newest row is intact and has no bytes. */
  guint n_patches;        /* Number of the version's patches after its newest whole row. */
} QfsChunkSummary;

/* Only n_rows may be read by the caller. */
typedef struct {
  guint n_rows; /* Number of rows that have been examined. */
  QfsReplica *replica;
  QfsObjectId object;
  GBytes *spans;
  guint64 end;
  QfsChunk last; /* The last row examined, after which the next page starts. */
  GPtrArray *page;
  guint at;
  gboolean has_more;
} QfsChunkSurvey;

/* Starts a survey of the chunks [index, end) of `object` in the version with the write numbers
 * `spans`. `replica` and `spans` are borrowed. */
void qfs_chunk_survey_init(QfsChunkSurvey *survey, QfsReplica *replica, QfsObjectId object,
                           GBytes *spans, guint64 index, guint64 end);
void qfs_chunk_survey_clear(QfsChunkSurvey *survey);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(QfsChunkSurvey, qfs_chunk_survey_clear)

/* Describes the next chunk that has a row of any version. If there is none, out->index is the end of
 * the survey and the other fields are 0. Returns FALSE on a storage error. */
gboolean qfs_chunk_survey_next(QfsChunkSurvey *survey, QfsChunkSummary *out, GError **error);
