/* error.c - prints the errors of the subcommands as a line of text or, with --json, as a JSON
 * object. */
#include "fs/cli/cli.h"
#include "fs/util/printable.h"
#include "fs/util/suggest.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* Error codes in JSON output. Scripts depend on these strings, which the man page lists under
 * "Errors as JSON". */
static const char *const words[] = {
    [CLI_CODE_FAILED] = "failed",
    [CLI_CODE_USAGE] = "usage",
    [CLI_CODE_NOT_MOUNTED] = "not-mounted",
    [CLI_CODE_NO_ANSWER] = "no-answer",
    [CLI_CODE_NOT_A_KEY] = "not-a-key",
    [CLI_CODE_NOT_FOUND] = "not-found",
    [CLI_CODE_CONFLICT] = "conflict",
    [CLI_CODE_NO_QUORUM] = "no-quorum",
    [CLI_CODE_TIMEOUT] = "timeout",
    [CLI_CODE_BLOCKED] = "waits",
    [CLI_CODE_BUSY] = "busy",
    [CLI_CODE_DENIED] = "denied",
    [CLI_CODE_NO_SPACE] = "no-space",
    [CLI_CODE_TOO_LARGE] = "too-large",
    [CLI_CODE_OVERFLOW] = "overflow",
    [CLI_CODE_TOO_OLD] = "too-old",
    [CLI_CODE_IO] = "io-error",
    [CLI_CODE_UNSUPPORTED] = "unsupported",
    [CLI_CODE_WARNING] = "warning",
};

static gboolean as_json;

void cli_errors_as_json(gboolean json) {
  as_json = json;
}

CliCode cli_code(int error) {
  switch (error) {
  case ENOENT:
    return CLI_CODE_NOT_FOUND;
  case EHOSTDOWN:
    return CLI_CODE_NO_QUORUM;
  case ETIMEDOUT:
    return CLI_CODE_TIMEOUT;
  case ENOTCONN:
  case ECONNABORTED:
    return CLI_CODE_NOT_MOUNTED;
  case EACCES:
  case EPERM:
  case EROFS:
    return CLI_CODE_DENIED;
  case EISDIR:
  case ENOTDIR:
  case ELOOP:
    return CLI_CODE_NOT_A_KEY;
  case EBUSY:
    return CLI_CODE_BUSY;
  case ENOSPC:
    return CLI_CODE_NO_SPACE;
  case EFBIG:
  case ENAMETOOLONG:
    return CLI_CODE_TOO_LARGE;
  case EOVERFLOW:
    return CLI_CODE_OVERFLOW;
  case EIO:
    return CLI_CODE_IO;
  default:
    return CLI_CODE_FAILED;
  }
}

static void report_json(CliCode code, const char *timestamp, const char *message) {
  g_autoptr(JsonObject) object = json_object_new();
  json_object_set_string_member(object, "code", words[code]);
  json_object_set_string_member(object, "message", message);
  if (timestamp != NULL)
    json_object_set_string_member(object, "timestamp", timestamp);
  g_autofree char *line = cli_json_line(object);
  fputs(line, stderr);
}

static void report(CliCode code, const char *timestamp, const char *format, va_list args) {
  g_autofree char *line = g_strdup_vprintf(format, args);
  fflush(stdout);
  if (as_json) {
    report_json(code, timestamp, line);
    return;
  }
  g_autoptr(GString) escaped = g_string_new(NULL);
  qfs_printable_escape(escaped, line, "");
  fprintf(stderr, "quorumfs: %s\n", escaped->str);
}

void cli_error(const char *format, ...) {
  va_list args;
  va_start(args, format);
  report(CLI_CODE_FAILED, NULL, format, args);
  va_end(args);
}

void cli_fail(CliCode code, const char *format, ...) {
  va_list args;
  va_start(args, format);
  report(code, NULL, format, args);
  va_end(args);
}

void cli_fail_conflict(const char *timestamp, const char *format, ...) {
  va_list args;
  va_start(args, format);
  report(CLI_CODE_CONFLICT, timestamp, format, args);
  va_end(args);
}

/* Returns what `word` stands for if it is a name from another tool or an earlier version, which a
 * search by spelling would not find. `command` is NULL for the program's first argument. */
static const char *synonym_of(const char *command, const char *word) {
  static const struct {
    const char *command, *word, *meant;
  } synonyms[] = {
      {NULL, "set", "put"},
      {NULL, "rm", "delete"},
      {NULL, "rollback", "restore"},
      {NULL, "version", "--version"},
      {NULL, "repair", "scrub --quick"},
      {"gc", "--past", "history"},
  };
  for (gsize i = 0; i < G_N_ELEMENTS(synonyms); i++)
    if (g_strcmp0(command, synonyms[i].command) == 0 && strcmp(word, synonyms[i].word) == 0)
      return synonyms[i].meant;
  return NULL;
}

void cli_fail_unknown(const char *command, const char *kind, const char *word,
                      const char *const *candidates, const char *hint) {
  const gsize dashes = strspn(word, "-");
  g_autofree char *name = g_strndup(word + dashes, strcspn(word + dashes, "="));
  const char *similar = synonym_of(command, word);
  if (similar == NULL)
    similar = qfs_suggest(name, candidates);
  g_autoptr(GString) text = g_string_new(NULL);
  if (command != NULL)
    g_string_printf(text, "%s: ", command);
  g_string_append_printf(text, "unknown %s '%s'; ", kind, word);
  if (similar != NULL)
    g_string_append_printf(text, "did you mean '%s%s'?", dashes > 0 ? "--" : "", similar);
  else
    g_string_append_printf(text, "%s%ssee 'quorumfs %s%s--help'", hint != NULL ? hint : "",
                           hint != NULL ? ", or " : "", command != NULL ? command : "",
                           command != NULL ? " " : "");
  cli_fail(CLI_CODE_USAGE, "%s", text->str);
}

void cli_announce_mount(const char *command, const char *mountpoint) {
  if (as_json)
    cli_json_name_mount(mountpoint);
  else
    cli_error("%s: using the store mounted at %s", command, mountpoint);
}
