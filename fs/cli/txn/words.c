/* words.c - parses the steps that `txn` gets as arguments. Each step has a fixed number of words, so no
 * key or value is ever taken for a step. */
#include "fs/cli/txn/words.h"

#include "cluster/request.h"
#include "fs/cli/common/error.h"
#include "fs/util/ttl.h"
#include "storage/record/record.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

typedef enum { CHECK, PUT, LOAD, DELETE, TTL, MODE, N_STEPS } Step;

static const char *const step_names[N_STEPS + 1] = {"check",  "put", "load",
                                                    "delete", "ttl", "mode"};
static const char *const operands[N_STEPS] = {"T", "VALUE", "FILE", NULL, "DURATION", "OCTAL"};

static CliEntry *entry_of(GPtrArray *entries, const char *key) {
  while (g_str_has_prefix(key, "./"))
    key += strlen("./");
  for (guint i = entries->len; i-- > 0;)
    if (strcmp(((const CliEntry *)entries->pdata[i])->key, key) == 0)
      return entries->pdata[i];
  return cli_entries_add(entries, g_strdup(key));
}

/* Reads at most one byte more than a transaction takes. Returns NULL after printing an error. */
static GBytes *load(const char *path) {
  const gboolean is_stdin = strcmp(path, "-") == 0;
  FILE *file = is_stdin ? stdin : fopen(path, "rbe");
  if (file != NULL && feof(file)) {
    cli_fail(CLI_CODE_USAGE, "txn: only one step can load standard input");
    return NULL;
  }
  g_autofree char *data = g_malloc(QFS_INLINE_MAX + 1);
  const gsize len = file != NULL ? fread(data, 1, QFS_INLINE_MAX + 1, file) : 0;
  const int error = file == NULL || ferror(file) ? errno : 0;
  if (file != NULL && !is_stdin)
    fclose(file);
  if (error == 0)
    return g_bytes_new(data, len);
  cli_refuse(cli_code(error), cli_reason(error), "txn: cannot load '%s': %s", path,
             g_strerror(error));
  return NULL;
}

static int refuse(Step step, const CliEntry *entry, const char *operand, const char *expected) {
  cli_fail(CLI_CODE_USAGE, "txn: %s %s: invalid value '%s': expected %s", step_names[step],
           entry->key, operand, expected);
  return CLI_USAGE;
}

static int apply(Step step, CliEntry *entry, const char *operand) {
  QfsKeyAction *action = &entry->action;
  const gboolean is_repeated = step == CHECK  ? action->has_condition
                               : step == TTL  ? action->ttl_ms != 0
                               : step == MODE ? action->has_mode
                                              : action->kind != QFS_KEY_REQUIRE;
  if (is_repeated) {
    cli_fail(CLI_CODE_USAGE, "txn: the key '%s' has more than one %s", entry->key,
             step == CHECK || step >= TTL ? step_names[step] : "change");
    return CLI_USAGE;
  }
  if (step == CHECK) {
    action->has_condition =
        g_ascii_string_to_unsigned(operand, 10, 0, G_MAXUINT64, &action->if_timestamp, NULL);
    return action->has_condition
               ? CLI_OK
               : refuse(step, entry, operand, "a timestamp, or 0 for an absent key");
  }
  if (step == TTL) {
    g_autofree char *expected = qfs_range_describe(QFS_TTL_RANGE);
    return qfs_range_parse(QFS_TTL_RANGE, operand, &action->ttl_ms)
               ? CLI_OK
               : refuse(step, entry, operand, expected);
  }
  if (step == MODE)
    return cli_entry_parse_mode(entry, operand)
               ? CLI_OK
               : refuse(step, entry, operand, "an octal number from 0 to 777");
  action->kind = step == DELETE ? QFS_KEY_DELETE : QFS_KEY_PUT;
  if (step == DELETE)
    return CLI_OK;
  GBytes *value = step == LOAD ? load(operand) : g_bytes_new(operand, strlen(operand));
  if (value == NULL)
    return CLI_FAILED;
  entry->value = cli_value_of(value);
  return CLI_OK;
}

int cli_parse_steps(char **words, GPtrArray *entries) {
  /* One key more than the limit is enough for the refusal. */
  while (*words != NULL && entries->len <= QFS_BATCH_KEYS_MAX) {
    Step step = 0;
    while (step < N_STEPS && strcmp(*words, step_names[step]) != 0)
      step++;
    if (step == N_STEPS && **words == '-')
      cli_fail(CLI_CODE_USAGE, "txn: unknown step '%s'; options must precede DIR", *words);
    else if (step == N_STEPS)
      cli_fail_unknown("txn", "step", *words, step_names, NULL);
    if (step == N_STEPS)
      return CLI_USAGE;
    if (words[1] == NULL || (operands[step] != NULL && words[2] == NULL)) {
      cli_fail(CLI_CODE_USAGE, "txn: the step '%s' lacks its %s", *words,
               words[1] == NULL ? "KEY" : operands[step]);
      return CLI_USAGE;
    }
    const int status =
        apply(step, entry_of(entries, words[1]), operands[step] != NULL ? words[2] : "");
    if (status != CLI_OK)
      return status;
    words += operands[step] != NULL ? 3 : 2;
  }
  for (guint i = 0; entries->len <= QFS_BATCH_KEYS_MAX && i < entries->len; i++) {
    const CliEntry *entry = entries->pdata[i];
    if (entry->action.kind != QFS_KEY_PUT &&
        (entry->action.has_mode || entry->action.ttl_ms != 0)) {
      cli_fail(CLI_CODE_USAGE, "txn: the step '%s' needs a put or load of the key '%s'",
               entry->action.has_mode ? "mode" : "ttl", entry->key);
      return CLI_USAGE;
    }
  }
  return CLI_OK;
}
