/* gc.c - the `quorumfs gc` command, which immediately collects tombstones and reclaims unused
 * chunks, or deletes all automatic snapshots. */
#include "fs/cli/cli.h"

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
  g_autofree char *line = g_strdup_printf("%" G_GINT64_FORMAT " deletes forgotten\n", collected);
  g_autofree char *more =
      g_strdup_printf("%" G_GINT64_FORMAT " unused chunks of long values removed\n", chunks);
  return cli_print(line) && (chunks == 0 || cli_print(more)) ? CLI_OK : CLI_FAILED;
}

static int print_history_result(const CliJob *run, JsonObject *status, gpointer data) {
  JsonArray *all_snapshots = json_object_get_array_member(status, "moments");
  const gboolean *json = data;
  guint snapshots = 0;
  for (guint i = 0; i < json_array_get_length(all_snapshots); i++)
    snapshots +=
        !json_object_get_null_member(json_array_get_object_element(all_snapshots, i), "snapshot");
  if (*json) {
    g_autoptr(JsonObject) object = cli_json_result(run->command);
    json_object_set_int_member(object, "named_snapshots", snapshots);
    return cli_print_json(object) ? CLI_OK : CLI_FAILED;
  }
  g_autofree char *line = g_strdup_printf("all automatic moments have ended; %u snapshot%s\n",
                                          snapshots, snapshots == 1 ? " stays" : "s stay");
  return cli_print(line) ? CLI_OK : CLI_FAILED;
}

int cli_gc(int argc, char **argv) {
  gboolean json = FALSE, history = FALSE;
  const GOptionEntry entries[] = {
      {"history", 0, 0, G_OPTION_ARG_NONE, &history, "delete all automatic snapshots instead",
       NULL},
      /* This is the former name of --history. */
      {"past", 0, G_OPTION_FLAG_HIDDEN, G_OPTION_ARG_NONE, &history, NULL, NULL},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print JSON, errors too", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "[PATH]",
      .summary = "Collects tombstones, whatever their age: the store no longer remembers what was "
                 "deleted, and\n"
                 "gives back space that no value uses any more, as a crash may leave it. Nothing\n"
                 "comes back by that: it needs every node to be up and in sync. PATH is in the "
                 "mount.\n"
                 "Exit status: 0 done, 1 not (it goes on when what it waits for is over), 2 wrong "
                 "usage.",
      .min = 0,
      .max = 1,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  static const CliJob run = {.command = "gc",
                             .running = "gc_running",
                             .waits_for = "gc_waits_for",
                             .access = CLI_DISRUPTS,
                             .on_finished = print_result};
  static const CliJob history_job = {.command = "gc",
                                     .word = "past",
                                     .running = "past_collecting",
                                     .waits_for = "past_waits_for",
                                     .access = CLI_DISRUPTS,
                                     .on_finished = print_history_result};
  return cli_run_job(arguments[0], history ? &history_job : &run, &json);
}
