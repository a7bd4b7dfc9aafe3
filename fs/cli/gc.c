/* gc.c - the `quorumfs gc` command, which immediately collects tombstones and reclaims unused
 * chunks, or deletes all automatic snapshots. */
#include "fs/cli/cli.h"
#include "fs/util/snapshot_name.h"

static int print_result(const CliJob *run, JsonObject *status, gpointer data) {
  const gint64 chunks = cli_number(status, "gc_last_chunks"),
               collected = cli_number(status, "gc_last_collected");
  const gboolean *json = data;
  if (*json) {
    g_autoptr(JsonObject) object = cli_json_result(run->command);
    json_object_set_int_member(object, "purged_tombstones", collected);
    json_object_set_int_member(object, "reclaimed_chunks", chunks);
    return cli_print_json(object) ? CLI_OK : CLI_FAILED;
  }
  g_autofree char *line = g_strdup_printf("purged %" G_GINT64_FORMAT " tombstone%s\n", collected,
                                          collected == 1 ? "" : "s");
  g_autofree char *more = g_strdup_printf(
      "freed %" G_GINT64_FORMAT " unused chunk%s of large files\n", chunks, chunks == 1 ? "" : "s");
  return cli_print(line) && (chunks == 0 || cli_print(more)) ? CLI_OK : CLI_FAILED;
}

/* ---- Saying how much history is about to be discarded ---- */

#define MEASURE_POLL_US (20 * 1000)
/* On a busy store a measurement may never be current. An earlier one is then used. */
#define MEASURE_POLLS_MAX (10 * G_USEC_PER_SEC / MEASURE_POLL_US)

/* Returns the status, which `parser` owns, once the history has been measured. Returns NULL if the
 * status cannot be read. */
static JsonObject *read_measured_status(const char *root, JsonParser *parser) {
  const gboolean is_measuring = cli_write_control(root, "gc", "measure") == 0;
  for (guint polls = 0;; polls++) {
    JsonObject *status = cli_read_status(root, parser, NULL);
    if (status == NULL || !is_measuring || polls == MEASURE_POLLS_MAX ||
        !json_object_get_boolean_member_with_default(status, "history_gc_running", FALSE) ||
        json_object_get_string_member_with_default(status, "history_gc_waits_for", NULL) != NULL)
      return status;
    g_usleep(MEASURE_POLL_US);
  }
}

static char *size_text(guint64 bytes) {
  return g_format_size_full(bytes, G_FORMAT_SIZE_IEC_UNITS);
}

static void announce_expiry(const char *command, JsonObject *status, guint64 keep_s) {
  JsonArray *snapshots = json_object_get_array_member(status, "snapshots");
  const gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
  guint automatic = 0, removed = 0;
  for (guint i = 0; i < json_array_get_length(snapshots); i++) {
    JsonObject *snapshot = json_array_get_object_element(snapshots, i);
    gint64 time_s = now_s;
    if (!json_object_get_null_member(snapshot, "name"))
      continue;
    qfs_snapshot_time_parse(json_object_get_string_member(snapshot, "time"), now_s, &time_s);
    automatic++;
    removed += keep_s == 0 || now_s - time_s >= (gint64)keep_s;
  }
  g_autofree char *size = size_text((guint64)cli_number(status, "disk_history_bytes"));
  if (removed > 0)
    cli_error("%s: discarding %u automatic snapshot%s with %s %s of old file versions", command,
              removed, removed == 1 ? "" : "s", removed < automatic ? "up to" : "about", size);
}

/* Returns the disk space that the changed settings allow for history, in bytes for all replicas, or
 * G_MAXUINT64 if they set no limit. The engine's rule is in cluster/replicas/history/budget.c. */
static guint64 new_budget(JsonObject *status, const QfsSettings *changes) {
  const guint64 history_size = qfs_settings_get(changes, QFS_SETTING_HISTORY_SIZE),
                size = qfs_settings_get(changes, QFS_SETTING_SIZE),
                left = size - MIN(size, (guint64)cli_number(status, "value_bytes"));
  guint64 budget;
  if (size == 0 || !g_uint64_checked_mul(&budget, left, (guint64)cli_number(status, "replicas")))
    budget = G_MAXUINT64;
  return changes->is_set[QFS_SETTING_HISTORY_SIZE] && history_size != 0 ? MIN(budget, history_size)
                                                                        : budget;
}

void cli_announce_history_loss(const char *command, const char *root, const QfsSettings *changes) {
  if (!changes->is_set[QFS_SETTING_HISTORY] && !changes->is_set[QFS_SETTING_HISTORY_SIZE] &&
      !changes->is_set[QFS_SETTING_SIZE])
    return;
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = read_measured_status(root, parser);
  const guint64 used = status != NULL ? (guint64)cli_number(status, "disk_history_bytes") : 0;
  if (used == 0)
    return;
  const guint64 keep_s = qfs_settings_get(changes, QFS_SETTING_HISTORY),
                budget = new_budget(status, changes);
  if (changes->is_set[QFS_SETTING_HISTORY] &&
      (keep_s == 0 || keep_s < (guint64)cli_number(status, "history_s")))
    announce_expiry(command, status, keep_s);
  if (keep_s == 0 || used <= budget)
    return;
  g_autofree char *excess = size_text(used - budget), *all = size_text(used);
  cli_error("%s: discarding the oldest automatic snapshots, with at least %s of the %s of old file "
            "versions",
            command, excess, all);
}

/* ---- The command ---- */

static void announce_history_loss(const char *root, gpointer json) {
  const QfsSettings no_history = {.is_set[QFS_SETTING_HISTORY] = TRUE};
  if (!*(const gboolean *)json)
    cli_announce_history_loss("gc", root, &no_history);
}

static int print_history_result(const CliJob *run, JsonObject *status, gpointer data) {
  JsonArray *all_snapshots = json_object_get_array_member(status, "snapshots");
  const gboolean *json = data;
  guint snapshots = 0;
  for (guint i = 0; i < json_array_get_length(all_snapshots); i++)
    snapshots +=
        !json_object_get_null_member(json_array_get_object_element(all_snapshots, i), "name");
  if (*json) {
    g_autoptr(JsonObject) object = cli_json_result(run->command);
    json_object_set_int_member(object, "named_snapshots", snapshots);
    return cli_print_json(object) ? CLI_OK : CLI_FAILED;
  }
  g_autofree char *line =
      g_strdup_printf("deleted all automatic snapshots; kept %u named snapshot%s\n", snapshots,
                      snapshots == 1 ? "" : "s");
  return cli_print(line) ? CLI_OK : CLI_FAILED;
}

int cli_gc(int argc, char **argv) {
  gboolean json = FALSE, history = FALSE;
  const GOptionEntry entries[] = {
      {"history", 0, 0, G_OPTION_ARG_NONE, &history, "delete all automatic snapshots instead",
       NULL},
      /* --past is the old name of --history. */
      {"past", 0, G_OPTION_FLAG_HIDDEN, G_OPTION_ARG_NONE, &history, NULL, NULL},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "[PATH]",
      .summary = "Run garbage collection now. This purges all tombstones (the records of deleted\n"
                 "keys), regardless of their age, and frees the chunks of data that no file uses.\n"
                 "All nodes must be up and in sync, so that no deleted key can reappear.",
      .description = CLI_HELP_PATH
      "\n"
      "With --history, the command deletes all automatic snapshots and the old file\n"
      "versions that only they contain, after saying how much that is. This cannot be\n"
      "undone. Named snapshots are kept.\n"
      "\n"
      "Exit status:\n"
      "  0  the collection finished\n"
      "  1  it failed, or it is blocked and will resume in the background\n"
      "  2  usage error, or no store could be chosen",
      .min = 0,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  static const char *const options[] = {"history", NULL};
  static const CliKeywords keywords = {options, "--", ""};
  static const CliJob run = {.command = "gc",
                             .running = "gc_running",
                             .waits_for = "gc_waits_for",
                             .access = CLI_DISRUPTS,
                             .keywords = &keywords,
                             .on_finished = print_result};
  static const CliJob history_job = {.command = "gc",
                                     .word = "history",
                                     .running = "history_gc_running",
                                     .waits_for = "history_gc_waits_for",
                                     .access = CLI_DISRUPTS,
                                     .on_start = announce_history_loss,
                                     .on_finished = print_history_result};
  return cli_run_job(arguments[0], history ? &history_job : &run, &json);
}
