/* Tests the parsing and formatting of switches, counts, sizes and durations. */
#include "cluster/settings.h"

#include <locale.h>

#define GIB (G_GUINT64_CONSTANT(1) << 30)

typedef struct {
  QfsUnit unit;
  const char *text;
  guint64 value;
  const char *formatted;
} Case;

static const Case valid[] = {
    {QFS_UNIT_SWITCH, "on", 1, "on"},
    {QFS_UNIT_SWITCH, "false", 0, "off"},
    {QFS_UNIT_COUNT, "1024", 1024, "1024"},
    {QFS_UNIT_BYTES, "0", 0, "0"},
    {QFS_UNIT_BYTES, "5000", 5000, "5000B"},
    {QFS_UNIT_BYTES, "4096b", 4096, "4K"},
    {QFS_UNIT_BYTES, "1.5G", 3 * GIB / 2, "1.5G"},
    {QFS_UNIT_BYTES, "1536MiB", 3 * GIB / 2, "1.5G"},
    {QFS_UNIT_BYTES, "1.05g", 1127428916, "1.05G"},
    {QFS_UNIT_BYTES, "0.000001K", 1, "1B"}, /* Rounding down would mean "no limit". */
    {QFS_UNIT_BYTES, "18446744073709551615", G_MAXUINT64, "18446744073709551615B"},
    {QFS_UNIT_SECONDS, "90s", 90, "90s"},
    {QFS_UNIT_SECONDS, "2000ms", 2, "2s"},
    {QFS_UNIT_SECONDS, "1.5h", 5400, "90m"},
    {QFS_UNIT_SECONDS, "10min", 600, "10m"},
    {QFS_UNIT_SECONDS, "2w", 1209600, "14d"},
    {QFS_UNIT_SECONDS, "1d12h", 129600, "36h"},
    {QFS_UNIT_SECONDS, "1min0.5s500ms", 61, "61s"},
    {QFS_UNIT_MILLISECONDS, "90ms", 90, "90ms"},
    {QFS_UNIT_MILLISECONDS, "0.25s", 250, "250ms"},
    {QFS_UNIT_MILLISECONDS, "1h", 3600000, "1h"},
};

static gboolean parse(QfsUnit unit, const char *text, guint64 *out) {
  return qfs_range_parse(&(QfsRange){unit, 0, G_MAXUINT64}, text, out);
}

static void assert_rejected(QfsUnit unit, const char *text) {
  guint64 value = 42;
  if (parse(unit, text, &value))
    g_error("'%s' was accepted", text);
  g_assert_cmpuint(value, ==, 42);
}

static void test_valid(void) {
  for (const Case *c = valid; c < valid + G_N_ELEMENTS(valid); c++) {
    guint64 value;
    g_assert_true(parse(c->unit, c->text, &value));
    g_assert_cmpuint(value, ==, c->value);
    g_autofree char *formatted = qfs_unit_format(c->unit, value);
    g_assert_cmpstr(formatted, ==, c->formatted);
  }
}

static void test_malformed(void) {
  static const char *const texts[] = {"",    "-1",  "+1",  " 1",  "1 ",  "1 s", "nan",
                                      "inf", "1e3", "0x1", "1,5", ".5",  "1.",  "1.5",
                                      "s",   "K",   "1x",  "1GB", "1h5", "1ss", "1.1234567"};
  for (QfsUnit unit = QFS_UNIT_SWITCH; unit <= QFS_UNIT_MILLISECONDS; unit++)
    for (gsize i = 0; i < G_N_ELEMENTS(texts); i++)
      assert_rejected(unit, texts[i]);
  assert_rejected(QFS_UNIT_COUNT, "1K");
  assert_rejected(QFS_UNIT_BYTES, "1d");
  assert_rejected(QFS_UNIT_BYTES, "1G5M");
  assert_rejected(QFS_UNIT_SECONDS, "1h.5m");
  assert_rejected(QFS_UNIT_SECONDS, "1h-5m");
  assert_rejected(QFS_UNIT_SECONDS, "1M");
  assert_rejected(QFS_UNIT_SECONDS, "250ms");
  assert_rejected(QFS_UNIT_MILLISECONDS, "0.5ms");
}

static void test_overflow_is_detected(void) {
  assert_rejected(QFS_UNIT_COUNT, "18446744073709551616");
  assert_rejected(QFS_UNIT_BYTES, "18446744073709551616");
  assert_rejected(QFS_UNIT_BYTES, "16777216T");
  assert_rejected(QFS_UNIT_SECONDS, "18446744073709552s");
  assert_rejected(QFS_UNIT_SECONDS, "1");
  assert_rejected(QFS_UNIT_MILLISECONDS, "1");
  assert_rejected(QFS_UNIT_MILLISECONDS, "18446744073709551.999s");
  assert_rejected(QFS_UNIT_MILLISECONDS, "18446744073709551615ms1ms");
}

static void test_limits_are_inclusive(void) {
  const QfsRange range = {QFS_UNIT_MILLISECONDS, 100, 600000};
  guint64 value;
  g_assert_false(qfs_range_parse(&range, "99ms", &value));
  g_assert_true(qfs_range_parse(&range, "0.1s", &value));
  g_assert_true(qfs_range_parse(&range, "10m", &value));
  g_assert_false(qfs_range_parse(&range, "600001ms", &value));
}

static void assert_round_trip(const QfsRange *range, guint64 value) {
  g_autofree char *text = qfs_unit_format(range->unit, value);
  guint64 parsed;
  g_assert_true(qfs_range_parse(range, text, &parsed));
  g_assert_cmpuint(parsed, ==, value);
}

/* store.conf holds the settings as text, so formatting must lose nothing. */
static void test_formatting_is_lossless(void) {
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    const QfsRange *range = &qfs_setting_table[i].range;
    assert_round_trip(range, qfs_setting_table[i].default_value);
    assert_round_trip(range, range->max);
    for (guint64 value = range->min; value < range->max; value += value / 1000 + 1)
      assert_round_trip(range, value);
  }
}

static void test_the_locale_has_no_effect(void) {
  if (setlocale(LC_ALL, "de_DE.UTF-8") == NULL) {
    g_test_message("no locale with a decimal comma is installed; using that of the environment");
    setlocale(LC_ALL, "");
  }
  test_valid();
  test_malformed();
  setlocale(LC_ALL, "C");
}

int main(int argc, char **argv) {
  g_test_init(&argc, &argv, NULL);
  g_test_add_func("/units/valid-values-are-parsed-and-formatted", test_valid);
  g_test_add_func("/units/malformed-values-are-rejected", test_malformed);
  g_test_add_func("/units/overflow-is-detected", test_overflow_is_detected);
  g_test_add_func("/units/limits-are-inclusive", test_limits_are_inclusive);
  g_test_add_func("/units/formatting-is-lossless", test_formatting_is_lossless);
  g_test_add_func("/units/the-locale-has-no-effect", test_the_locale_has_no_effect);
  return g_test_run();
}
