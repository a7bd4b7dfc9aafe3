/* put_and_delete.c - the commands `quorumfs put` and `quorumfs delete`, which change one key. */
#include "cluster/hybrid_clock.h"
#include "fs/cli/client/change.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/key.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/link_condition.h"
#include "fs/cli/common/output.h"
#include "fs/cli/input/entry.h"
#include "fs/cli/put/inotify_event.h"
#include "fs/util/shell.h"
#include "fs/util/ttl.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

/* The clock of a store shows a time between QFS_CLOCK_MIN_S and a day from now. */
#define STORE_CLOCK_LEAD_MAX_S 86400

typedef struct {
  const char *path;
  QfsKeyAction action;
  const char *value; /* For a put; NULL for standard input. */
} Change;

/* Returns the Unix time at which the store's clock issues `timestamp`. */
static gint64 clock_time_s(guint64 timestamp) {
  return (gint64)(timestamp >> QFS_CLOCK_MS_SHIFT) / 1000;
}

/* Explains why a timestamp on another scale, such as that of `date +%s`, has lost. A version does not
 * record who chose its timestamp, so the store's timestamps are recognized by their range. */
static void explain_superseded(const Change *change, guint64 stored) {
  const gint64 stored_s = clock_time_s(stored), now_s = g_get_real_time() / G_USEC_PER_SEC;
  if (!change->action.has_timestamp || clock_time_s(change->action.timestamp) >= QFS_CLOCK_MIN_S ||
      stored_s < QFS_CLOCK_MIN_S || stored_s > now_s + STORE_CLOCK_LEAD_MAX_S)
    return;
  g_autofree char *time = cli_time_text(stored_s);
  cli_note("%s: the store assigned the higher timestamp at about %s, as milliseconds since 1970 "
           "times 2^%d; omit --timestamp to supersede it",
           change->path, time, QFS_CLOCK_MS_SHIFT);
}

/* With --quiet, a conflict shows only in the exit status, because losing a race to another writer is not an
 * error. */
static int report_conflict(const Change *change, guint64 stored) {
  g_autofree char *timestamp = g_strdup_printf("%" G_GUINT64_FORMAT, stored);
  if (cli_refuse_link_condition(change->path, &change->action))
    return CLI_FAILED;
  if (cli_run.quiet)
    return CLI_CONFLICT;
  if (stored == 0)
    cli_fail_conflict(NULL, timestamp, "%s: --if-timestamp does not match: the key does not exist",
                      change->path);
  else
    cli_fail_conflict(NULL, timestamp,
                      "%s: --if-timestamp does not match: the current timestamp is %s",
                      change->path, timestamp);
  return CLI_CONFLICT;
}

/* Prints the outcome of a change, given the timestamp that is now stored. In JSON that is a string,
 * because it can exceed the range of JSON numbers. */
static int print_outcome(const Change *change, QfsStepOutcome outcome, guint64 stored) {
  g_autofree char *timestamp = g_strdup_printf("%" G_GUINT64_FORMAT, stored);
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_text(result, "outcome", outcome == QFS_STEP_APPLIED ? "applied" : "superseded");
  qfs_json_set_text(result, "timestamp", timestamp);
  if (outcome == QFS_STEP_APPLIED)
    return cli_confirm(result, "applied\n") == CLI_OK ? CLI_OK : CLI_UNKNOWN;
  const int status =
      cli_confirm(result, "%ssuperseded by %s\n", cli_run.dry_run ? "would be " : "", timestamp);
  if (!cli_run.json)
    explain_superseded(change, stored);
  return status;
}

/* For a dry run that the daemon would have applied. */
static int print_prediction(const Change *change, gboolean exists) {
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_text(result, "outcome", "applied");
  qfs_json_set_flag(result, "exists", exists);
  g_autofree char *word = qfs_shell_word(change->path);
  return cli_confirm(result, "would delete %s%s\n", word, exists ? "" : ", which does not exist");
}

/* A put must return before its key expires, so the event may take only half of the time to live. */
static void raise_inotify_event(const Change *change, const CliPath *found, gint64 sent_us) {
  if (change->action.ttl_ms == 0)
    cli_raise_inotify_event(found);
  else
    cli_raise_inotify_event_until(found, sent_us + (gint64)change->action.ttl_ms * 1000 / 2);
}

static gboolean read_argument(gconstpointer text, guint64 offset, gsize max, GByteArray *out,
                              GError **error) {
  const char *rest = (const char *)text + offset;
  g_byte_array_append(out, (const guint8 *)rest, (guint)strnlen(rest, max));
  return TRUE;
}

static gboolean read_input(gconstpointer unused, guint64 offset, gsize max, GByteArray *out,
                           GError **error) {
  struct stat st;
  const guint64 size = fstat(STDIN_FILENO, &st) == 0 ? (guint64)st.st_size : 0;
  const guint start = out->len;
  g_byte_array_set_size(out, start + (guint)max);
  gsize len = 0;
  for (gssize got = 1; got > 0 && len < max; len += (gsize)got) {
    cli_progress_set(offset + len, size);
    got = qfs_read_some(STDIN_FILENO, out->data + start + len, max - len);
    if (got < 0)
      return cli_set_failure(error, cli_code(errno), CLI_REASON_NONE,
                             "cannot read standard input: %s", g_strerror(errno));
  }
  g_byte_array_set_size(out, start + (guint)len);
  return TRUE;
}

static int send_step(const Change *change, const CliPath *found) {
  CliStep step = {.key = found->key,
                  .anchor = cli_path_anchor(found),
                  .action = change->action,
                  .read = change->value != NULL ? read_argument : read_input,
                  .value = change->value};
  const CliChangeFlags flags = CLI_CHANGE_SINGLE | (cli_run.dry_run ? CLI_CHANGE_DRY_RUN : 0);
  const gint64 sent_us = g_get_monotonic_time();
  g_autoptr(GError) error = NULL;
  if (!cli_change_send(found->store, change->path, &step, 1, flags, &error))
    return cli_report(error);
  if (step.outcome == QFS_STEP_CONFLICTS)
    return report_conflict(change, step.timestamp);
  if (step.outcome == QFS_STEP_APPLIED && cli_run.dry_run)
    return print_prediction(change, found->error != ENOENT);
  if (step.outcome == QFS_STEP_APPLIED && change->action.kind == QFS_KEY_PUT)
    raise_inotify_event(change, found, sent_us);
  return print_outcome(change, step.outcome, step.timestamp);
}

/* Parses the value of --OPTION, which may be NULL. Returns FALSE after printing an error. */
static gboolean parse_timestamp(const char *option, const char *text, gboolean *out_is_given,
                                guint64 *out) {
  *out_is_given = text != NULL;
  if (text == NULL || g_ascii_string_to_unsigned(text, 10, 0, G_MAXUINT64, out, NULL))
    return TRUE;
  cli_fail(CLI_CODE_USAGE, "invalid --%s '%s': expected an integer from 0 to 18446744073709551615",
           option, text);
  return FALSE;
}

static int change_key(Change *change, const char *timestamp, const char *if_timestamp) {
  QfsKeyAction *action = &change->action;
  const gboolean deletes = action->kind == QFS_KEY_DELETE;
  const char *path = change->path;
  signal(SIGPIPE, SIG_IGN); /* The exit status must tell whether the key may have changed. */
  if (!parse_timestamp("timestamp", timestamp, &action->has_timestamp, &action->timestamp) ||
      !parse_timestamp("if-timestamp", if_timestamp, &action->has_condition, &action->if_timestamp))
    return CLI_USAGE;
  /* A put follows a final symbolic link, as the shell's '>' does. A delete removes the link
   * itself, as rm(1) does. */
  g_autoptr(CliPath) found = cli_find_key(path, CLI_PATH_CHANGES | (deletes ? 0 : CLI_PATH_FOLLOW));
  if (found == NULL)
    return CLI_FAILED;
  if (g_str_has_suffix(path, "/")) {
    cli_refuse(CLI_CODE_NOT_A_KEY, CLI_REASON_INVALID_KEY, "%s: a key cannot end in '/'", path);
    return CLI_FAILED;
  }
  g_autofree char *name = g_path_get_basename(path);
  if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
    return cli_fail_errno(path, EISDIR, NULL);
  g_autoptr(GError) refusal = NULL;
  if (!cli_key_check(found->store, found, path, deletes ? CLI_USE_DELETE_ANY : CLI_USE_PUT,
                     &refusal))
    return cli_report(refusal);
  cli_path_let_go(found);
  const gboolean creates = !deletes && !qfs_action_needs_key(action);
  const int error = creates ? cli_path_make_parents(found) : 0;
  if (error != 0)
    return cli_fail_errno(path, error, cli_explain(found->store, CLI_WHILE_PREPARING, error));
  return send_step(change, found);
}

int cli_put(int argc, char **argv) {
  g_autofree char *timestamp = NULL, *if_timestamp = NULL, *ttl = NULL, *mode = NULL;
  const GOptionEntry entries[] = {
      {"timestamp", 't', 0, G_OPTION_ARG_FILENAME, &timestamp,
       "use timestamp T (default: the store's clock)", "T"},
      {"if-timestamp", 'i', 0, G_OPTION_ARG_FILENAME, &if_timestamp,
       "write only if the key's current timestamp is T", "T"},
      {"ttl", 0, 0, G_OPTION_ARG_FILENAME, &ttl, "delete the key after DURATION, such as 30s",
       "DURATION"},
      {"mode", 0, 0, G_OPTION_ARG_FILENAME, &mode,
       "set the permissions with the value, such as 600", "MODE"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH VALUE|-",
      .summary = "Set the value of a key atomically. PATH is the key's file in a mounted store.\n"
                 "If VALUE is '-', the value is read from standard input.",
      .description =
          "The highest timestamp wins. The command prints 'applied', or 'superseded by T'\n"
          "if the key has a newer version. Both count as success.\n"
          "For compare-and-swap, pass the timestamp from 'quorumfs get --json PATH' to\n"
          "--if-timestamp, or 0 to require that the key does not exist.\n",
      .min = 2,
      .max = 2,
      .takes_value = TRUE,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  guint64 ttl_ms = 0;
  if (ttl != NULL && !qfs_range_parse(QFS_TTL_RANGE, ttl, &ttl_ms)) {
    g_autofree char *expected = qfs_range_describe(QFS_TTL_RANGE);
    cli_fail(CLI_CODE_USAGE, "invalid --ttl '%s': expected %s", ttl, expected);
    return CLI_USAGE;
  }
  CliEntry entry = {.action = {.kind = QFS_KEY_PUT, .ttl_ms = ttl_ms}};
  if (mode != NULL && !cli_entry_parse_mode(&entry, mode)) {
    cli_fail(CLI_CODE_USAGE, "invalid --mode '%s': expected an octal number from 0 to 777", mode);
    return CLI_USAGE;
  }
  Change change = {arguments[0], entry.action,
                   strcmp(arguments[1], "-") == 0 ? NULL : arguments[1]};
  cli_progress_run_for(change.value == NULL ? STDIN_FILENO : -1);
  return change_key(&change, timestamp, if_timestamp);
}

int cli_delete(int argc, char **argv) {
  g_autofree char *timestamp = NULL, *if_timestamp = NULL;
  const GOptionEntry entries[] = {
      {"timestamp", 't', 0, G_OPTION_ARG_FILENAME, &timestamp,
       "use timestamp T (default: the store's clock)", "T"},
      {"if-timestamp", 'i', 0, G_OPTION_ARG_FILENAME, &if_timestamp,
       "delete only if the key's current timestamp is T", "T"},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "PATH",
      .summary = "Delete a key. PATH is the key's file in a mounted store.",
      .description =
          "Deleting a missing key succeeds. The command prints 'applied', or 'superseded\n"
          "by T' if the key has a newer version. Both count as success.\n",
      .min = 1,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  Change change = {.path = arguments[0], .action.kind = QFS_KEY_DELETE};
  return change_key(&change, timestamp, if_timestamp);
}
