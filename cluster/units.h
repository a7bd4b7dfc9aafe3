/* units.h - parses and formats the values of options: switches, counts, sizes and durations.
 *
 * A size or a duration is a decimal number with up to six decimal places and a unit,
 * such as "1.5G" or "250ms". Only a number of bytes and a duration of 0 may lack the unit. A duration may also be a sum of numbers that all have a unit, such as
 * "1d12h". Signs, exponents and spaces are not accepted. The arithmetic uses only integers, and
 * neither parsing nor formatting depends on the locale.
 *
 *   sizes       B, K, M, G, T or KiB, MiB, GiB, TiB, in powers of 1024 and in any case
 *   durations   ms, s, m or min, h, d, w
 *   switches    on, yes, true, 1 and off, no, false, 0
 *
 * Threading: the functions have no state, and any thread may call them.
 */
#pragma once

#include <glib.h>

/* The unit in which an option's value is stored. */
typedef enum {
  QFS_UNIT_SWITCH,      /* 1 for on and 0 for off. */
  QFS_UNIT_COMPRESSION, /* 1 for "zstd" and 0 for "none". */
  QFS_UNIT_COUNT,
  QFS_UNIT_BYTES,
  QFS_UNIT_SECONDS,
  QFS_UNIT_MILLISECONDS,
} QfsUnit;

/* The values that an option accepts. Both limits are inclusive. */
typedef struct {
  QfsUnit unit;
  guint64 min, max;
} QfsRange;

/* Parses `text` into a value in the unit of `range`. A size such as "1.1K" is rounded up to
 * whole bytes. Returns FALSE and leaves *out unchanged if the text is malformed, if the value is
 * out of range, if it is a fractional number of plain bytes, or if a duration is not a whole
 * number of the range's unit. */
gboolean qfs_range_parse(const QfsRange *range, const char *text, guint64 *out);
/* Returns TRUE if `text`, a size or a duration, is written with a unit. */
gboolean qfs_text_has_unit(const char *text);
/* Returns a newly allocated copy of a saved value. Earlier versions accepted a duration without a
 * unit, so the suffix of `unit` is appended to such a value. */
char *qfs_unit_complete(QfsUnit unit, const char *saved);
/* Returns a newly allocated phrase that can follow "expected" in an error message, such as "a
 * whole number from 1 to 64". */
char *qfs_range_describe(const QfsRange *range);

/* Returns `value` as newly allocated text with the largest unit that represents it exactly, so
 * that qfs_range_parse returns the same value. */
char *qfs_unit_format(QfsUnit unit, guint64 value);

/* Returns the ending of an English noun that follows `count`. */
static inline const char *qfs_plural(guint64 count) {
  return count == 1 ? "" : "s";
}
