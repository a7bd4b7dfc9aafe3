/* chunk_survey.c - describes chunks from the listing of their rows. See chunk_survey.h. */
#include "cluster/embedded/protocol/chunk_survey.h"

/* Most surveys end at their first chunk, so the pages start small and grow. */
#define PAGE_ROWS_MIN 2
#define PAGE_ROWS_MAX 512

void qfs_chunk_survey_init(QfsChunkSurvey *survey, QfsReplica *replica, QfsObjectId object,
                           GBytes *spans, guint64 index, guint64 end) {
  *survey = (QfsChunkSurvey){
      .replica = replica,
      .spans = spans,
      .end = end,
      .object = object,
      .last = qfs_chunk_before(object, index),
      .page = g_ptr_array_new_with_free_func((GDestroyNotify)qfs_chunk_free),
      .has_more = TRUE,
  };
}

void qfs_chunk_survey_clear(QfsChunkSurvey *survey) {
  g_clear_pointer(&survey->page, g_ptr_array_unref);
}

/* Sets *out_row to the next row (borrowed) without advancing, or to NULL at the end of the survey. */
static gboolean peek(QfsChunkSurvey *survey, const QfsChunk **out_row, GError **error) {
  if (survey->at == survey->page->len && survey->has_more) {
    const guint limit = CLAMP(2 * survey->n_rows, PAGE_ROWS_MIN, PAGE_ROWS_MAX);
    g_ptr_array_set_size(survey->page, 0);
    survey->at = 0;
    if (!survey->replica->ops->chunk_list(survey->replica, &survey->last, limit, survey->page,
                                          &survey->has_more, error))
      return FALSE;
  }
  const QfsChunk *row = survey->at < survey->page->len ? survey->page->pdata[survey->at] : NULL;
  const gboolean is_inside =
      row != NULL && qfs_object_equal(row->object, survey->object) && row->index < survey->end;
  *out_row = is_inside ? row : NULL;
  return TRUE;
}

static void add_row(QfsChunkSummary *summary, const QfsChunk *row, GBytes *spans) {
  if (qfs_spans_have(spans, row->version)) {
    summary->has_whole_row |= !row->is_patch;
    summary->is_empty = !row->is_patch && row->is_listed_empty;
    summary->n_patches = row->is_patch ? summary->n_patches + 1 : 0;
  } else if (row->version > qfs_spans_newest(spans)) {
    summary->is_rewritten |= !row->is_patch;
  }
}

gboolean qfs_chunk_survey_next(QfsChunkSurvey *survey, QfsChunkSummary *out, GError **error) {
  const QfsChunk *row;
  if (!peek(survey, &row, error))
    return FALSE;
  QfsChunkSummary summary = {.index = row != NULL ? row->index : survey->end};
  while (row != NULL && row->index == summary.index) {
    add_row(&summary, row, survey->spans);
    survey->last = *row;
    survey->at++;
    survey->n_rows++;
    if (!peek(survey, &row, error))
      return FALSE;
  }
  *out = summary;
  return TRUE;
}
