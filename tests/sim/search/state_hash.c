/* state_hash.c - writes a state as a list of words, replaces some by their ranks, and hashes it.
 *
 * A field that is omitted here makes the search skip states without notice. The mutations that the
 * search must catch (mutations.sh) guard against that.
 */
#include "state_hash.h"

#include "cluster/embedded/membership/view.h"

#define WORDS_MAX 2048

typedef struct {
  guint n;
  guint16 at[WORDS_MAX]; /* The positions of the words that count only by their order. */
} Ordered;

typedef struct {
  guint n;
  guint64 words[WORDS_MAX];
  Ordered epochs, seqs, idle_seqs, timestamps;
} State;

static void add(State *state, guint64 word) {
  g_assert(state->n < WORDS_MAX);
  state->words[state->n++] = word;
}

static void add_ordered(State *state, Ordered *ordered, guint64 word) {
  if (word != 0)
    ordered->at[ordered->n++] = (guint16)state->n;
  add(state, word);
}

static void add_seq(State *state, guint64 seq) {
  add_ordered(state, &state->seqs, seq);
}

static void add_epoch(State *state, guint64 epoch) {
  add_ordered(state, &state->epochs, epoch);
}

static void add_mark(State *state, guint64 mark) {
  const guint64 flags = QFS_MARK_FILLING(0) | QFS_MARK_INCOMPLETE;
  add(state, mark >= QFS_MARK_EVICTED ? mark : mark & flags);
  if (mark < QFS_MARK_EVICTED && (mark & QFS_MARK_FILLING(0)) != 0)
    add_epoch(state, mark & ~flags);
  else if (mark < QFS_MARK_EVICTED)
    add_seq(state, mark & ~flags);
}

static void add_view(State *state, const QfsView *view) {
  add_epoch(state, view->epoch);
  add(state, view->in_sync << 32 | view->base);
  for (guint i = 0; i < view->nodes; i++) {
    /* Only the flags of an in-sync node's mark are ever read. */
    const guint64 used = qfs_node_set_has(view->in_sync, i + 1) ? QFS_MARK_INCOMPLETE : G_MAXUINT64;
    add_mark(state, view->left_mark[i] & used);
  }
  add(state, (guint64)view->n_non_durable_sets << 32 | view->n_partial_starts);
  for (guint i = 0; i < view->n_non_durable_sets; i++)
    add(state, view->non_durable[i].nodes);
  add_mark(state, view->no_strays_up_to);
  add_seq(state, view->discard_below);
  for (guint i = 0; i < view->n_partial_starts; i++) {
    const QfsPartialStart *start = &view->partial_starts[i];
    add_seq(state, start->below);
    add(state, start->n_sets << 32 | start->seen << 16 | start->evicted);
  }
}

static void add_record(State *state, const QfsRecord *record) {
  add(state, qfs_key_hash(record->key));
  add(state, record->attr.size << 8 | record->kind << 1 | record->is_placeholder);
  add(state, record->digest);
  add_ordered(state, &state->timestamps, record->timestamp);
  add_seq(state, record->seq);
  add_seq(state, record->birth);
}

static void add_rows(State *state, const MemDisk *disk) {
  add(state, (guint64)g_tree_nnodes(disk->rows));
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n)) {
    const MemRow *row = g_tree_node_value(n);
    add(state, (guint64)row->is_on_corrupt_page);
    add_record(state, row->placeholder != NULL ? row->placeholder : row->record);
  }
}

static void add_disk(State *state, const Harness *harness, const MemDisk *disk) {
  const QfsNodeMeta *meta = &disk->meta;
  /* A node's generation and own mark only show whether some view takes its replica for unusable. */
  for (guint i = 1; i <= harness->nodes; i++) {
    const QfsNodeMeta *other = &harness->node[i].disk->meta;
    gboolean is_damage;
    add(state, other->has_view && qfs_view_rebuild_reason(&other->view, meta, other->durable_mark,
                                                          &is_damage) != NULL);
  }
  add_epoch(state, meta->wiped);
  add_seq(state, meta->durable_mark);
  add_ordered(state, &state->idle_seqs, meta->idle_seq);
  add_ordered(state, &state->idle_seqs, meta->wake_seq);
  add(state, (guint64)meta->has_view << 1 | (disk->quarantined != NULL));
  if (meta->has_view)
    add_view(state, &meta->view);
  add_rows(state, disk);
  if (disk->quarantined != NULL)
    add_rows(state, disk->quarantined);
  add(state, (guint64)g_tree_nnodes(disk->intents));
  for (GTreeNode *n = g_tree_node_first(disk->intents); n != NULL; n = g_tree_node_next(n)) {
    const MemIntent *intent = g_tree_node_value(n);
    add_seq(state, intent->id);
    add(state, intent->records->len);
    for (guint i = 0; i < intent->records->len; i++)
      add_record(state, intent->records->pdata[i]);
  }
}

/* A state has only a few different numbers, so an insertion sort suffices. */
static void replace_by_ranks(State *state, const Ordered *ordered) {
  guint64 sorted[WORDS_MAX];
  guint n = 0;
  for (guint i = 0; i < ordered->n; i++) {
    const guint64 word = state->words[ordered->at[i]];
    guint at = n;
    while (at > 0 && sorted[at - 1] > word)
      at--;
    if (at > 0 && sorted[at - 1] == word)
      continue;
    for (guint j = n++; j > at; j--)
      sorted[j] = sorted[j - 1];
    sorted[at] = word;
  }
  for (guint i = 0; i < ordered->n; i++) {
    guint64 *word = &state->words[ordered->at[i]];
    guint rank = n;
    while (sorted[rank - 1] != *word)
      rank--;
    *word = rank;
  }
}

static void add_play(State *state, const SearchPlay *play, SearchStepEnd end) {
  add(state, play->victim);
  add(state, end == END_SOON || end == END_REST ? play->harness->unavailable << 8 | end : 0);
  for (guint i = 0; i < play->outcomes.n; i++) {
    const SearchOutcome *outcome = &play->outcomes.all[i];
    if (!outcome->is_replaced)
      add(state, (guint64)outcome->values[0] << 16 | outcome->values[1] << 8 | outcome->is_hidden);
  }
}

guint64 search_state_hash(const SearchPlay *play, SearchStepEnd end) {
  static State state;
  state.n = state.epochs.n = state.seqs.n = state.idle_seqs.n = state.timestamps.n = 0;
  add_play(&state, play, end);
  for (guint i = 1; i <= play->harness->nodes; i++)
    add_disk(&state, play->harness, play->harness->node[i].disk);
  replace_by_ranks(&state, &state.epochs);
  replace_by_ranks(&state, &state.seqs);
  replace_by_ranks(&state, &state.idle_seqs);
  replace_by_ranks(&state, &state.timestamps);
  return MAX(qfs_digest(state.words, state.n * sizeof state.words[0]), 1);
}

/* ---- Coarse states ---- */

static const QfsView *newest_view(const Harness *harness) {
  const QfsView *newest = &harness->node[1].disk->meta.view;
  for (guint i = 2; i <= harness->nodes; i++)
    if (harness->node[i].disk->meta.view.epoch > newest->epoch)
      newest = &harness->node[i].disk->meta.view;
  return newest;
}

static void add_coarse_disk(State *state, const MemDisk *disk, const QfsView *view) {
  const guint64 mark = view->left_mark[disk->meta.node - 1];
  const gboolean is_in_sync = qfs_node_set_has(view->in_sync, disk->meta.node);
  add(state, (guint64)disk->meta.has_view);
  add(state, mark >> 62);
  add(state, (guint64)g_tree_nnodes(disk->intents));
  for (GTreeNode *n = g_tree_node_first(disk->rows); n != NULL; n = g_tree_node_next(n)) {
    const MemRow *row = g_tree_node_value(n);
    const gboolean is_recent = row->record->seq > (is_in_sync ? disk->meta.durable_mark : mark);
    add(state, qfs_key_hash(row->record->key) + row->record->attr.size);
    add(state, row->placeholder != NULL);
    add(state, !is_recent ? 0 : is_in_sync || row->record->seq >= view->discard_below ? 1 : 2);
  }
}

guint64 search_coarse_hash(const SearchPlay *play, SearchStepEnd end) {
  static State state;
  const QfsView *view = newest_view(play->harness);
  state.n = 0;
  add_play(&state, play, end);
  add(&state, view->in_sync << 32 | view->base);
  for (guint i = 1; i <= play->harness->nodes; i++)
    add_coarse_disk(&state, play->harness->node[i].disk, view);
  return MAX(qfs_digest(state.words, state.n * sizeof state.words[0]), 1);
}
