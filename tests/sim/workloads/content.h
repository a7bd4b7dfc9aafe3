/* content.h - test data that identifies the operation that wrote it.
 *
 * A reader can use this data to distinguish a complete value from a mixture of several writes.
 * There are three formats:
 *
 * - A value is "v<op>:<size>:" followed by pseudo-random bytes. A value smaller than
 *   SIM_VALUE_MIN may contain only part of this header.
 * - A line is "<op>:<length> " followed by letters and a newline.
 * - A cell is SIM_CELL bytes at a fixed position in a file that is overwritten in place. A cell
 *   that was never written contains zeros.
 *
 * The bytes depend only on the operation's number and on the size or position. All functions are
 * pure, and the caller owns each returned GBytes.
 */
#pragma once

#include <glib.h>

#define SIM_VALUE_MIN 24
#define SIM_CELL 1000
#define SIM_CELLS_MAX 300

/* Returns the value of `size` bytes that operation `op` writes. */
GBytes *sim_value_bytes(guint op, gsize size);
/* Returns TRUE if `data` is exactly the value of `size` bytes that operation `op` writes. */
gboolean sim_value_is(GBytes *data, guint op, gsize size);

/* Returns the line that operation `op` writes. `size` includes the newline and is at least 24. */
GBytes *sim_line_bytes(guint op, gsize size);
/* Parses the line at offset *at, stores the number of its writer in `out_op` and advances *at.
 * Returns FALSE if the bytes are not a complete, intact line. */
gboolean sim_line_parse(const guint8 *data, gsize len, gsize *at, guint *out_op);

/* Returns the bytes that operation `op` writes to `count` cells, starting at cell `first`. */
GBytes *sim_cell_bytes(guint op, guint first, guint count);
/* Stores in `out_op` the number of the operation that wrote the cell, or 0 if the cell contains
 * zeros. Returns FALSE if the cell is torn. */
gboolean sim_cell_parse(const guint8 *data, guint cell, guint *out_op);
