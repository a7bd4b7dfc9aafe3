/* check_content.c - checks that the bytes that a get has read belong to the version that it
 * returned.
 *
 * A file of appended lines or of overwritten cells is the result of several operations.
 * Operations with a known version are replayed in version order. The effect of an operation with
 * an unknown outcome may be present or absent.
 */
#include "check.h"
#include "tests/sim/workloads/content.h"

/* Returns TRUE if the operation discards all previous contents of the key. */
static gboolean clears(const SimOp *op, const SimKey *key) {
  return op->kind == SIM_OP_WRITE || op->kind == SIM_OP_CREATE || sim_op_removes(op, key);
}

static gboolean has_version(const SimOp *op) {
  return op->record != NULL && (op->outcome == SIM_APPLIED || op->outcome == SIM_UNKNOWN);
}

/* Returns TRUE if operation `a` certainly wrote an older version than `b`, assuming that both
 * took effect. */
static gboolean certainly_older(const SimOp *a, const SimOp *b) {
  if (has_version(a) && has_version(b))
    return a->record->timestamp < b->record->timestamp;
  return a->end_us <= b->invoke_us;
}

/* ---- Values that are written in one piece ---- */

static void check_value(Sim *sim, SimOp *op, const QfsRecord *record, GBytes *data) {
  guint writer_id = sim_op_of_ns(record->attr.mtime_ns);
  const SimOp *writer = sim_history_op(sim->history, writer_id);
  SIM_CHECK(sim, writer != NULL, "%s read a value that no operation wrote", sim_op_text(op));
  gboolean moved = op->key->class == SIM_KEY_TOKEN;
  SIM_CHECK(sim, moved ? writer->key->class == SIM_KEY_TOKEN : writer->key == op->key,
            "%s read data that %s wrote to another key", sim_op_text(op), sim_op_text(writer));
  SIM_CHECK(sim, sim_op_possible(writer), "%s read data from %s, which cannot have taken effect",
            sim_op_text(op), sim_op_text(writer));
  SIM_CHECK(sim, record->attr.size == writer->size,
            "%s saw size %" G_GUINT64_FORMAT ", but %s wrote %" G_GSIZE_FORMAT " bytes",
            sim_op_text(op), record->attr.size, sim_op_text(writer), writer->size);
  if (data != NULL)
    SIM_CHECK(sim, sim_value_is(data, writer_id, writer->size),
              "%s read bytes that differ from those that %s wrote", sim_op_text(op),
              sim_op_text(writer));
  op->seen_content = writer_id;
}

/* ---- Files of appended lines ---- */

/* Returns the operations that wrote the lines in `data`, in file order. Checks that each line is
 * intact and appears only once. */
static GPtrArray *parse_lines(Sim *sim, SimOp *op, GBytes *data) {
  GPtrArray *lines = g_ptr_array_new();
  gsize len, at = 0;
  const guint8 *bytes = g_bytes_get_data(data, &len);
  while (at < len) {
    gsize start = at;
    guint id;
    SIM_CHECK(sim, sim_line_parse(bytes, len, &at, &id),
              "%s read a malformed line at offset %" G_GSIZE_FORMAT " of %" G_GSIZE_FORMAT " bytes",
              sim_op_text(op), start, len);
    SimOp *writer = sim_history_op(sim->history, id);
    SIM_CHECK(sim, writer != NULL && writer->key == op->key && sim_op_possible(writer),
              "%s read a line from %s, which cannot have written to this key", sim_op_text(op),
              sim_op_text(writer));
    SIM_CHECK(sim, !g_ptr_array_find(lines, writer, NULL), "%s read the line of %s twice",
              sim_op_text(op), sim_op_text(writer));
    if (writer->kind == SIM_OP_APPEND && writer->outcome == SIM_APPLIED)
      SIM_CHECK(sim, writer->offset == start,
                "%s read at offset %" G_GSIZE_FORMAT
                " the line that %s appended at offset %" G_GUINT64_FORMAT,
                sim_op_text(op), start, sim_op_text(writer), writer->offset);
    g_ptr_array_add(lines, writer);
  }
  return lines;
}

/* Returns TRUE if an overwrite or delete can explain why `line` is missing from the version with
 * this timestamp. */
static gboolean may_be_cleared(const SimKey *key, const SimOp *line, guint64 timestamp) {
  for (guint i = 0; i < key->ops->len; i++) {
    const SimOp *op = g_ptr_array_index(key->ops, i);
    if (op == line || !clears(op, key) || !sim_op_possible(op) || certainly_older(op, line))
      continue;
    if (!has_version(op) || op->record->timestamp <= timestamp)
      return TRUE;
  }
  return FALSE;
}

static gboolean is_cleared(const SimKey *key, const SimOp *line, guint64 timestamp) {
  for (guint i = 0; i < key->ops->len; i++) {
    const SimOp *op = g_ptr_array_index(key->ops, i);
    if (op != line && clears(op, key) && op->outcome == SIM_APPLIED && has_version(op) &&
        op->record->timestamp <= timestamp && certainly_older(line, op))
      return TRUE;
  }
  return FALSE;
}

static void check_lines(Sim *sim, SimOp *op, const QfsRecord *record, GBytes *data) {
  if (data == NULL)
    return;
  g_autoptr(GPtrArray) lines = parse_lines(sim, op, data);
  guint64 timestamp = record->timestamp;
  for (guint i = 0; i < lines->len; i++) {
    const SimOp *line = g_ptr_array_index(lines, i);
    SIM_CHECK(sim, !has_version(line) || line->record->timestamp <= timestamp,
              "%s read version @%" G_GUINT64_FORMAT ", which contains a line from the later %s",
              sim_op_text(op), timestamp, sim_op_text(line));
    SIM_CHECK(sim, i == 0 || !certainly_older(line, g_ptr_array_index(lines, i - 1)),
              "%s read lines out of order: the line of %s follows a newer one", sim_op_text(op),
              sim_op_text(line));
    SIM_CHECK(sim, !is_cleared(op->key, line, timestamp),
              "%s read the line of %s although it had been overwritten or deleted", sim_op_text(op),
              sim_op_text(line));
  }
  for (guint i = 0; i < op->key->ops->len; i++) {
    SimOp *line = g_ptr_array_index(op->key->ops, i);
    gboolean is_line =
        line->kind == SIM_OP_APPEND || (line->kind == SIM_OP_WRITE && line->size > 0);
    if (!is_line || line->outcome != SIM_APPLIED || line->record->timestamp > timestamp)
      continue;
    SIM_CHECK(sim, g_ptr_array_find(lines, line, NULL) || may_be_cleared(op->key, line, timestamp),
              "%s read version @%" G_GUINT64_FORMAT
              ", which lacks the line that %s wrote in version @%" G_GUINT64_FORMAT,
              sim_op_text(op), timestamp, sim_op_text(line), line->record->timestamp);
  }
}

/* ---- Files of cells that are overwritten in place ---- */

/* Returns TRUE if `op` changes the cell. `out_id` then receives the operation's number, or 0 if
 * the operation leaves zeros. */
static gboolean leaves(const SimOp *op, const SimKey *key, guint cell, guint *out_id) {
  *out_id = 0;
  if (op->kind == SIM_OP_PATCH) {
    *out_id = op->id;
    return cell >= op->first && cell < op->first + op->count;
  }
  if (op->kind == SIM_OP_ZERO)
    return (op->zero_flags & QFS_WRITE_ZERO) != 0 && cell >= op->first &&
           cell < op->first + op->count;
  if (op->kind == SIM_OP_TRUNCATE)
    return cell >= op->first;
  return clears(op, key);
}

static void check_cell(Sim *sim, SimOp *op, guint64 timestamp, guint cell, guint seen) {
  const SimKey *key = op->key;
  const SimOp *last = NULL; /* The newest applied operation that changed the cell. */
  guint wanted = 0, id;
  for (guint i = 0; i < key->ops->len; i++) {
    const SimOp *other = g_ptr_array_index(key->ops, i);
    if (other->outcome == SIM_APPLIED && has_version(other) &&
        other->record->timestamp <= timestamp && leaves(other, key, cell, &id) &&
        (last == NULL || other->record->timestamp > last->record->timestamp)) {
      last = other;
      wanted = id;
    }
  }
  if (seen == wanted)
    return;
  for (guint i = 0; i < key->ops->len; i++) {
    const SimOp *other = g_ptr_array_index(key->ops, i);
    if (other->outcome != SIM_APPLIED && sim_op_possible(other) && leaves(other, key, cell, &id) &&
        id == seen && (last == NULL || !certainly_older(other, last)))
      return;
  }
  sim_fail(sim,
           "%s read version @%" G_GUINT64_FORMAT
           ", in which cell %u has the bytes of op %u instead of those of %s",
           sim_op_text(op), timestamp, cell, seen, sim_op_text(last));
}

static void check_cells(Sim *sim, SimOp *op, const QfsRecord *record, GBytes *data) {
  SIM_CHECK(sim, record->attr.size % SIM_CELL == 0, "%s saw the unexpected size %" G_GUINT64_FORMAT,
            sim_op_text(op), record->attr.size);
  if (data == NULL)
    return;
  const guint8 *bytes = g_bytes_get_data(data, NULL);
  for (guint cell = 0; cell < SIM_CELLS_MAX; cell++) {
    guint seen = 0; /* A cell beyond the end of the file counts as zeros. */
    if (cell < record->attr.size / SIM_CELL)
      SIM_CHECK(sim, sim_cell_parse(bytes + (gsize)cell * SIM_CELL, cell, &seen),
                "%s read a torn cell %u", sim_op_text(op), cell);
    check_cell(sim, op, record->timestamp, cell, seen);
  }
}

void sim_check_content(Sim *sim, SimOp *op, const QfsRecord *record, GBytes *data) {
  if (data != NULL)
    SIM_CHECK(sim, g_bytes_get_size(data) == record->attr.size,
              "%s read %" G_GSIZE_FORMAT " bytes, but the size of the value is %" G_GUINT64_FORMAT,
              sim_op_text(op), g_bytes_get_size(data), record->attr.size);
  switch (op->key->class) {
  case SIM_KEY_LOG:
    check_lines(sim, op, record, data);
    break;
  case SIM_KEY_PATCHED:
    check_cells(sim, op, record, data);
    break;
  case SIM_KEY_VALUE:
  case SIM_KEY_STAMPED:
  case SIM_KEY_TOKEN:
  case SIM_KEY_CHILD:
    check_value(sim, op, record, data);
    break;
  case SIM_KEY_DIRECTORY:
    break;
  }
}
