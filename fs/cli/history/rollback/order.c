/* order.c - orders the steps of a rollback, and computes the space that they need. See
 * rollback.h.
 *
 * The steps are taken phase by phase, and each one is preceded by those that it needs. This is a
 * topological sort by depth-first search. Every cycle contains a step that waits for its rename_out, and is
 * broken by parking that step's file.
 */
#include "fs/cli/history/common/copy_file.h"
#include "fs/cli/history/common/history.h"
#include "fs/cli/history/rollback/rollback.h"

#include <string.h>

typedef enum { PHASE_ENTER, PHASE_ADD, PHASE_REPLACE, PHASE_REMOVE, PHASE_LEAVE, PHASES } Phase;

QfsStep *qfs_rollback_add_step(QfsRollback *rollback, QfsStepKind kind, const char *key,
                               const char *live_key) {
  QfsStep *step = g_new(QfsStep, 1);
  *step = (QfsStep){.kind = kind,
                    .error = ECANCELED,
                    .index = rollback->steps->len,
                    .key = g_strdup(key),
                    .live_key = g_strdup(live_key)};
  g_ptr_array_add(rollback->steps, step);
  return step;
}

gboolean qfs_step_copies_data(const QfsStep *step) {
  return step->kind >= QFS_STEP_ADD && !step->reuses && step->link_source == NULL;
}

static Phase phase_of(const QfsStep *step) {
  switch (step->kind) {
  case QFS_STEP_ENTER:
    return PHASE_ENTER;
  case QFS_STEP_ADD:
    return step->contested != 0 ? PHASE_REMOVE : PHASE_ADD;
  case QFS_STEP_RENAME:
  case QFS_STEP_CHANGE:
    if (step->is_directory)
      return step->kind == QFS_STEP_RENAME ? PHASE_ADD : PHASE_LEAVE;
    return step->contested != 0 ? PHASE_REMOVE : PHASE_REPLACE;
  case QFS_STEP_LEAVE:
    return PHASE_LEAVE;
  default:
    return PHASE_REMOVE;
  }
}

static gboolean is_pending(const QfsStep *step) {
  return step != NULL && step->state < QFS_STEP_ORDERED;
}

static QfsStep *leader_of(QfsStep *step) {
  return step->leader != NULL ? step->leader : step;
}

/* Returns a step that must precede `step` or its followers and is not in order yet, or NULL. */
static QfsStep *next_needed(const QfsRollback *rollback, QfsStep *step) {
  g_assert(step != NULL);
  for (const QfsStep *member = step; member != NULL; member = member->follower) {
    QfsStep *const needed[] = {member->parent, member->blocker, member->rename_out,
                               member->link_source};
    for (gsize i = 0; i < G_N_ELEMENTS(needed); i++)
      if (is_pending(needed[i]))
        return needed[i];
  }
  if (step->kind == QFS_STEP_REMOVE && step->is_directory)
    for (; step->next_entry < step->index; step->next_entry++)
      if (is_pending(rollback->steps->pdata[step->next_entry]))
        return rollback->steps->pdata[step->next_entry];
  return NULL;
}

static void append(QfsRollback *rollback, QfsStep *step) {
  for (; step != NULL; step = step->follower) {
    step->state = QFS_STEP_ORDERED;
    g_ptr_array_add(rollback->order, step);
  }
}

/* Moves the live file of `step` to a temporary name in the nearest directory that stays, so that the
 * step need not wait for its rename_out. */
static void park(QfsRollback *rollback, QfsStep *step) {
  g_autofree char *sibling = g_strndup(step->key,
                                       step->contested != 0 ? step->contested : strlen(step->key)),
                  *dir = g_strndup(sibling, (gsize)(cli_name_of(sibling) - sibling)),
                  *name = qfs_draft_name(), *key = g_strconcat(dir, name, NULL);
  QfsStep *parking = qfs_rollback_add_step(rollback, QFS_STEP_PARK, key, step->live_key);
  parking->from = g_strdup(step->key);
  parking->parent = step->parent;
  parking->live = step->live;
  append(rollback, parking);
  if (step->rename_out->rename_source == step) {
    g_free(step->rename_out->from);
    step->rename_out->from = g_strdup(key);
    step->rename_out->parking = parking;
  } else {
    QfsStep *drop = qfs_rollback_add_step(rollback, QFS_STEP_DROP, key, step->live_key);
    drop->rename_out = step->rename_out;
    drop->parking = parking;
    drop->live = step->live;
  }
  step->rename_out = parking;
}

/* Breaks the cycle at the top of `stack`, and removes the steps that no longer have to wait there. */
static void break_cycle(QfsRollback *rollback, GPtrArray *stack) {
  for (;;) {
    QfsStep *step = stack->pdata[stack->len - 1];
    const QfsStep *needed = next_needed(rollback, step);
    QfsStep *member = step;
    while (member->rename_out != needed && member->follower != NULL)
      member = member->follower;
    if (member->rename_out != NULL && member->rename_out == needed) {
      park(rollback, member);
      return;
    }
    step->state = QFS_STEP_PLANNED;
    g_ptr_array_remove_index(stack, stack->len - 1);
  }
}

static void put_in_order(QfsRollback *rollback, QfsStep *first) {
  g_autoptr(GPtrArray) stack = g_ptr_array_new();
  g_ptr_array_add(stack, leader_of(first));
  while (stack->len > 0) {
    QfsStep *step = stack->pdata[stack->len - 1];
    /* A directory is made writable where it is now, before anything moves. */
    QfsStep *needed = step->kind != QFS_STEP_ENTER ? next_needed(rollback, step) : NULL;
    step->state = QFS_STEP_WAITING;
    if (needed == NULL)
      append(rollback, g_ptr_array_steal_index(stack, stack->len - 1));
    else if (leader_of(needed)->state == QFS_STEP_WAITING)
      break_cycle(rollback, stack);
    else
      g_ptr_array_add(stack, leader_of(needed));
  }
}

/* If two files have changed places, the first step exchanges them, and the second has no `from`. */
static void find_swap(QfsStep *step) {
  QfsStep *other = step->rename_out;
  if (other == NULL || other->rename_out != step || step->rename_source != other ||
      other->rename_source != step)
    return;
  step->rename_out = NULL;
  g_clear_pointer(&other->from, g_free);
}

void qfs_rollback_order(QfsRollback *rollback) {
  GPtrArray *steps = rollback->steps;
  rollback->order = g_ptr_array_new();
  for (guint i = 0; i < steps->len; i++)
    find_swap(steps->pdata[i]);
  for (Phase phase = 0; phase < PHASES; phase++)
    for (guint i = 0; i < steps->len; i++)
      if (is_pending(steps->pdata[i]) && phase_of(steps->pdata[i]) == phase)
        put_in_order(rollback, steps->pdata[i]);
}

QfsRollbackSpace qfs_rollback_space(const QfsRollback *rollback) {
  g_autoptr(GHashTable) linked = g_hash_table_new(g_int64_hash, g_int64_equal);
  QfsRollbackSpace space = {0};
  guint64 freed = 0, replaced = 0;
  for (guint i = 0; i < rollback->order->len; i++) {
    QfsStep *step = rollback->order->pdata[i];
    if (step->kind < QFS_STEP_ADD || (step->kind == QFS_STEP_CHANGE && step->reuses))
      continue;
    if (qfs_step_copies_data(step) &&
        (!step->old.is_linked || g_hash_table_add(linked, &step->old.ino)))
      space.written += step->old.bytes;
    space.growth = MAX(space.growth, space.written - MIN(space.written, freed));
    /* A file with a rename_out is renamed, or may stay until the end under a temporary name. */
    if (step->rename_out == NULL && !step->live.is_linked && step->rename_source == NULL)
      replaced += step->live.bytes;
    if (step->follower == NULL) /* All files of a database are copied before any is replaced. */
      freed = replaced;
  }
  return space;
}
