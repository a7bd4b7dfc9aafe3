/* decimal.h - formats numbers on paths that every request takes, where printf is too slow.
 *
 * Any thread may call the function.
 */
#pragma once

#include <glib.h>

typedef struct {
  char text[sizeof "18446744073709551615"];
} QfsDecimal;

/* Returns `number` as a decimal string, which lies within `buffer`. */
static inline const char *qfs_decimal(guint64 number, QfsDecimal *buffer) {
  char *at = buffer->text + sizeof buffer->text;
  *--at = '\0';
  do
    *--at = (char)('0' + number % 10);
  while ((number /= 10) != 0);
  return at;
}
