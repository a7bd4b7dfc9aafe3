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

void cli_announce_history_loss(const char *command, const char *root, guint64 keep_s) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_read_status(root, parser, NULL);
  if (status == NULL || cli_number(status, "history_bytes") == 0)
    return;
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
    removed += keep_s == 0 || now_s - time_s > (gint64)keep_s;
  }
  g_autofree char *size =
      g_format_size_full((guint64)cli_number(status, "history_bytes"), G_FORMAT_SIZE_IEC_UNITS);
  if (removed > 0)
    cli_error("%s: discarding %u automatic snapshot%s with %s %s of old file versions", command,
              removed, removed == 1 ? "" : "s", removed < automatic ? "up to" : "about", size);
}

static void announce_history_loss(const char *root, gpointer json) {
  if (!*(const gboolean *)json)
    cli_announce_history_loss("gc", root, 0);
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
