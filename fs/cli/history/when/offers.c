/* offers.c - describes versions, and builds the commands that select them. See offers.h. */
#include "fs/cli/history/when/offers.h"
#include "fs/cli/common/output.h"
#include "fs/cli/history/when/choice.h"
#include "fs/cli/history/when/state_at.h"
#include "fs/util/shell.h"

#define VERSIONS_OFFERED 5

gboolean cli_cuts_hard_link(const CliHistory *history, const CliState *at) {
  if (history->effect != CLI_REPLACES_FILES)
    return FALSE;
  g_auto(CliFile) live = cli_state_find(history, CLI_NOW), old = cli_state_find(history, at);
  return live.error == 0 && old.error == 0 && !S_ISDIR(live.st.st_mode) && live.st.st_nlink > 1 &&
         cli_file_compare(&old, &live) != QFS_NOTHING_DIFFERS;
}

static char *command_for(const CliHistory *history, const char *at) {
  g_autofree char *path = cli_path_word(*history->path == '-' ? "." : "", history->path, FALSE),
                  *word = qfs_shell_word(at),
                  *into = history->into != NULL ? qfs_shell_word(history->into) : NULL;
  return g_strconcat("quorumfs ", history->command, " ",
                     history->operands != NULL ? history->operands : path, " --at ", word,
                     cli_run.dry_run ? " --dry-run" : "", into != NULL ? " --into " : NULL, into,
                     NULL);
}

CliOffers cli_offers_new(void) {
  return (CliOffers){json_array(), g_string_new(NULL), CLI_REASON_SEVERAL_VERSIONS};
}

void cli_offers_clear(CliOffers *offers) {
  json_decref(offers->choices);
  g_string_free(offers->text, TRUE);
}

int cli_offers_fail(const CliOffers *offers, const CliHistory *history, const char *format, ...) {
  va_list arguments;
  va_start(arguments, format);
  g_autofree char *reason = g_strdup_vprintf(format, arguments),
                  *message = g_strdup_printf("%s: %s: %s", history->command, history->path, reason);
  va_end(arguments);
  cli_fail_ambiguous(offers->reason, message, offers->choices, offers->text->str);
  return CLI_FAILED;
}

json_t *cli_offer(CliOffers *offers, const CliHistory *history, const char *at, gint64 time_s,
                  const char *what) {
  const CliState state = cli_state_named(history, at);
  GString *text = offers->text;
  g_autofree char *time = qfs_snapshot_time_text(time_s), *local = cli_local_time(time),
                  *command = command_for(history, at);
  json_t *choice = json_object();
  qfs_json_set_text(choice, "at", at);
  qfs_json_set_text(choice, "time", time);
  qfs_json_set_text(choice, "command", command);
  json_array_append_new(offers->choices, choice);
  cli_choice_add(history, at, qfs_json_length(offers->choices));
  if (cli_choice_is_possible())
    g_string_append_printf(text, "%u)", qfs_json_length(offers->choices));
  g_string_append_printf(text, "  %s  %s%s\n", local, what,
                         cli_cuts_hard_link(history, &state) ? " (the hard link will be cut)" : "");
  if (cli_choice_is_possible()) {
    g_auto(CliFile) version = cli_state_find(history, &state),
                    live = cli_state_find(history, CLI_NOW);
    cli_choice_append_preview(text, &version, &live);
  }
  g_string_append_printf(text, "    %s\n", command);
  return choice;
}

void cli_offer_row(CliOffers *offers, const CliHistory *history, const QfsTimelineRow *row,
                   const CliState *at) {
  g_autofree char *size = cli_size_text(row->size),
                  *what = g_strconcat(size, "  ", row->change, NULL);
  cli_offer(offers, history, at->name, row->time_s, what);
}

void cli_offer_versions(CliOffers *offers, const CliHistory *history, const CliFile *live,
                        gint64 time_s) {
  int status;
  g_autoptr(GArray) rows = qfs_timeline_rows(history, &status);
  const guint limit = qfs_json_length(offers->choices) + VERSIONS_OFFERED;
  for (guint i = 0; i < rows->len && qfs_json_length(offers->choices) < limit; i++) {
    const QfsTimelineRow *row = &g_array_index(rows, QfsTimelineRow, i);
    g_auto(CliFile) version = cli_state_find(history, &row->at);
    if (row->size >= 0 && version.error == 0 && row->at.kind != CLI_STATE_NOW &&
        (i + 1 == rows->len || row[1].time_s <= time_s) &&
        (live->error != 0 || cli_file_compare(&version, live) == QFS_CONTENT_DIFFERS))
      cli_offer_row(offers, history, row,
                    row->database_at.kind != CLI_STATE_NONE ? &row->database_at : &row->at);
  }
}

void cli_offer_revision(CliOffers *offers, const CliHistory *history, CliWhen when,
                        const QfsTimelineRow *rows, guint count) {
  CliState at;
  if (!history->is_multihost || cli_state_at(history, when, &at) != 0)
    return;
  g_auto(CliFile) old = cli_state_find(history, &at);
  if (old.error != 0 || S_ISDIR(old.st.st_mode))
    return;
  for (guint i = 0; i < count; i++) {
    g_auto(CliFile) listed = cli_state_find(history, &rows[i].at);
    if (listed.error == 0 && cli_file_compare(&old, &listed) == QFS_NOTHING_DIFFERS)
      return;
  }
  const QfsTimelineRow row = {
      .change = "revision", .time_s = old.st.st_ctim.tv_sec, .size = old.st.st_size};
  cli_offer_row(offers, history, &row, &at);
}
