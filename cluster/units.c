/* units.c - parses and formats switches, counts, sizes and durations. See units.h. */
#include "cluster/units.h"

#include <string.h>

/* Maximum number of decimal places. With this limit, the digits after the point times the
 * largest unit (2^40) fit in 64 bits. */
#define DECIMALS_MAX 6
#define DIGITS "0123456789"

typedef struct {
  const char *name, *synonym;
  guint64 factor;
  gboolean is_input_only;
} Suffix;

/* The unit suffixes for sizes and for durations. Both lists are sorted by descending factor and
 * end with an empty element. The factors are in bytes and in milliseconds. */
static const Suffix size_suffixes[] = {
    {"T", "TiB", .factor = G_GUINT64_CONSTANT(1) << 40},
    {"G", "GiB", .factor = 1 << 30},
    {"M", "MiB", .factor = 1 << 20},
    {"K", "KiB", .factor = 1 << 10},
    {"B", .factor = 1},
    {0},
};
static const Suffix duration_suffixes[] = {
    {"w", .factor = 604800000, .is_input_only = TRUE},
    {"d", .factor = 86400000},
    {"h", .factor = 3600000},
    {"m", "min", .factor = 60000},
    {"s", .factor = 1000},
    {"ms", .factor = 1},
    {0},
};

/* Returns the number of bytes or milliseconds in one `unit`. */
static guint64 factor_of_unit(QfsUnit unit) {
  return unit == QFS_UNIT_SECONDS ? 1000 : 1;
}

/* Returns the factor of the suffix `name`, or 0 if `unit` has no such suffix. Durations are case
 * sensitive, because "1M" could mean a month. */
static guint64 factor_of_suffix(QfsUnit unit, const char *name) {
  const gboolean is_size = unit == QFS_UNIT_BYTES;
  int (*const compare)(const char *, const char *) = is_size ? g_ascii_strcasecmp : strcmp;
  if (*name == '\0')
    return factor_of_unit(unit);
  for (const Suffix *s = is_size ? size_suffixes : duration_suffixes; s->name != NULL; s++)
    if (compare(name, s->name) == 0 || (s->synonym != NULL && compare(name, s->synonym) == 0))
      return s->factor;
  return 0;
}

static gboolean parse_switch(const char *text, guint64 *out) {
  static const char *const on[] = {"on", "yes", "true", "1", NULL};
  static const char *const off[] = {"off", "no", "false", "0", NULL};
  *out = g_strv_contains(on, text) ? 1 : 0;
  return *out == 1 || g_strv_contains(off, text);
}

/* Parses one number with an optional suffix into bytes or milliseconds. */
static gboolean parse_term(QfsUnit unit, const char *text, guint64 *out) {
  g_autofree char *digits = g_strndup(text, strspn(text, DIGITS));
  const char *rest = text + strlen(digits);
  guint64 whole, numerator = 0, denominator = 1;
  if (!g_ascii_string_to_unsigned(digits, 10, 0, G_MAXUINT64, &whole, NULL))
    return FALSE;
  if (*rest == '.') {
    const gsize decimals = strspn(++rest, DIGITS);
    if (decimals == 0 || decimals > DECIMALS_MAX)
      return FALSE;
    for (gsize i = 0; i < decimals; i++, denominator *= 10)
      numerator = numerator * 10 + (guint64)g_ascii_digit_value(*rest++);
  }
  const guint64 factor = factor_of_suffix(unit, rest), fraction = numerator * factor;
  const gboolean is_exact = fraction % denominator == 0;
  guint64 total;
  if (factor == 0 || (!is_exact && (unit != QFS_UNIT_BYTES || factor == 1)) ||
      !g_uint64_checked_mul(&total, whole, factor) ||
      !g_uint64_checked_add(&total, total, fraction / denominator + !is_exact))
    return FALSE;
  *out = total;
  return TRUE;
}

gboolean qfs_text_has_unit(const char *text) {
  return *text != '\0' && g_ascii_isalpha(text[strlen(text) - 1]);
}

char *qfs_unit_complete(QfsUnit unit, const char *saved) {
  const char *suffix = unit == QFS_UNIT_SECONDS ? "s" : unit == QFS_UNIT_MILLISECONDS ? "ms" : "";
  const gboolean is_bare = saved[strspn(saved, DIGITS ".")] == '\0' && strcmp(saved, "0") != 0;
  return g_strconcat(saved, is_bare ? suffix : "", NULL);
}

/* Parses a duration, which is a sum of one or more terms, as in "1d12h". The unit may be omitted
 * only for a duration of 0. */
static gboolean parse_duration(QfsUnit unit, const char *text, guint64 *out) {
  guint64 total_ms = 0;
  const char *rest = text;
  do {
    const gsize number = strspn(rest, DIGITS "."), suffix = strcspn(rest + number, DIGITS);
    g_autofree char *term = g_strndup(rest, number + suffix);
    guint64 term_ms;
    if (!parse_term(unit, term, &term_ms) || (suffix == 0 && (rest != text || term_ms != 0)) ||
        !g_uint64_checked_add(&total_ms, total_ms, term_ms))
      return FALSE;
    rest += number + suffix;
  } while (*rest != '\0');
  *out = total_ms / factor_of_unit(unit);
  return total_ms % factor_of_unit(unit) == 0;
}

static gboolean parse_compression(const char *text, guint64 *out) {
  *out = strcmp(text, "zstd") == 0;
  return *out != 0 || strcmp(text, "none") == 0;
}

gboolean qfs_range_parse(const QfsRange *range, const char *text, guint64 *out) {
  guint64 value = 0;
  gboolean ok;
  if (range->unit == QFS_UNIT_SWITCH)
    ok = parse_switch(text, &value);
  else if (range->unit == QFS_UNIT_COMPRESSION)
    ok = parse_compression(text, &value);
  else if (range->unit == QFS_UNIT_COUNT)
    ok = g_ascii_string_to_unsigned(text, 10, 0, G_MAXUINT64, &value, NULL);
  else if (range->unit == QFS_UNIT_BYTES)
    ok = parse_term(range->unit, text, &value);
  else
    ok = parse_duration(range->unit, text, &value);
  if (!ok || value < range->min || value > range->max)
    return FALSE;
  *out = value;
  return TRUE;
}

char *qfs_range_describe(const QfsRange *range) {
  g_autofree char *min = qfs_unit_format(range->unit, range->min),
                  *max = qfs_unit_format(range->unit, range->max);
  if (range->unit == QFS_UNIT_SWITCH)
    return g_strdup("'on' or 'off'");
  if (range->unit == QFS_UNIT_COMPRESSION)
    return g_strdup("'zstd' or 'none'");
  if (range->unit == QFS_UNIT_COUNT)
    return g_strdup_printf("a whole number from %s to %s", min, max);
  if (range->unit == QFS_UNIT_BYTES)
    return g_strdup_printf("a size such as 500M or 1.5G, from %s to %s", min, max);
  return g_strdup_printf(
      "a duration from %s to %s, in whole %s and with a unit (ms, s, m, h, d or w)", min, max,
      range->unit == QFS_UNIT_SECONDS ? "seconds" : "milliseconds");
}

/* Formats a size with up to two decimal places, so that a size that was given as "1.5G" is shown
 * that way. */
static char *format_size(guint64 bytes) {
  for (const Suffix *s = size_suffixes;; s++) {
    const guint64 whole = bytes / s->factor, rest = bytes % s->factor;
    const guint64 hundredths = rest * 100 / s->factor;
    if (whole == 0 || (hundredths * s->factor + 99) / 100 != rest)
      continue;
    if (hundredths == 0)
      return g_strdup_printf("%" G_GUINT64_FORMAT "%s", whole, s->name);
    const gboolean has_one_place = hundredths % 10 == 0;
    return g_strdup_printf("%" G_GUINT64_FORMAT ".%0*u%s", whole, has_one_place ? 1 : 2,
                           (guint)(has_one_place ? hundredths / 10 : hundredths), s->name);
  }
}

static char *format_duration(QfsUnit unit, guint64 value) {
  for (const Suffix *s = duration_suffixes;; s++) {
    const guint64 factor = s->factor / factor_of_unit(unit);
    if (!s->is_input_only && value % factor == 0)
      return g_strdup_printf("%" G_GUINT64_FORMAT "%s", value / factor, s->name);
  }
}

char *qfs_unit_format(QfsUnit unit, guint64 value) {
  if (unit == QFS_UNIT_SWITCH)
    return g_strdup(value != 0 ? "on" : "off");
  if (unit == QFS_UNIT_COMPRESSION)
    return g_strdup(value != 0 ? "zstd" : "none");
  if (unit == QFS_UNIT_COUNT || value == 0)
    return g_strdup_printf("%" G_GUINT64_FORMAT, value);
  return unit == QFS_UNIT_BYTES ? format_size(value) : format_duration(unit, value);
}
