/* choice.c - reads the number of an offer from the terminal, and runs its command. */
#include "fs/cli/history/choice.h"
#include "fs/daemon/inherited.h"
#include "fs/util/printable.h"

#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#define PREVIEW_BYTES 60

static GPtrArray *commands; /* For each offer, the program followed by its argv. */

gboolean cli_choice_is_possible(void) {
  return !cli_run.json && !cli_run.quiet && tcgetpgrp(STDIN_FILENO) == getpgrp() &&
         isatty(STDOUT_FILENO) && isatty(STDERR_FILENO);
}

void cli_choice_add(const CliHistory *history, const char *at, guint number) {
  g_autoptr(GStrvBuilder) words = g_strv_builder_new();
  g_strv_builder_add_many(words, "/proc/self/exe", "quorumfs", history->command, "--at", at, NULL);
  if (history->into != NULL)
    g_strv_builder_add_many(words, "--into", history->into, NULL);
  if (cli_run.dry_run)
    g_strv_builder_add(words, "--dry-run");
  g_strv_builder_add_many(words, "--", history->path, NULL);
  if (commands == NULL)
    commands = g_ptr_array_new_with_free_func((GDestroyNotify)g_strfreev);
  g_ptr_array_set_size(commands, (gint)number - 1);
  g_ptr_array_add(commands, g_strv_builder_end(words));
}

void cli_choice_append_preview(GString *text, const QfsVersion *version) {
  const int fd =
      version->error == 0 && S_ISREG(version->st.st_mode) ? qfs_version_open(version) : -1;
  char start[PREVIEW_BYTES + 1] = "";
  const char *end;
  if (fd < 0)
    return;
  const ssize_t length = read(fd, start, PREVIEW_BYTES);
  close(fd);
  const gboolean is_cut = length < version->st.st_size;
  /* The cut may leave up to three bytes of a character. */
  if (length <= 0 ||
      !(g_utf8_validate(start, length, &end) || (is_cut && end >= start + length - 3)))
    return;
  start[end - start] = '\0';
  qfs_printable_escape(g_string_append(text, "    \""), start, "\\\"");
  g_string_append(text, is_cut ? "\"...\n" : "\"\n");
}

/* Returns the chosen number, or 0. */
static guint64 ask(guint count) {
  char line[4097] = ""; /* The longest line of a terminal. */
  guint64 number = 0;
  qfs_inherited_restore_dispositions(); /* An earlier path may have left Ctrl-C caught. */
  signal(SIGCHLD, SIG_DFL);
  fprintf(stderr, "Run which command? [1..%u, or Enter for none] ", count);
  if (read(STDIN_FILENO, line, sizeof line - 1) <= 0 || !g_str_has_suffix(line, "\n"))
    fputc('\n', stderr);
  else if (*g_strstrip(line) != '\0' &&
           !g_ascii_string_to_unsigned(line, 10, 1, count, &number, NULL))
    cli_error("'%s' is not one of the numbers; nothing was changed", line);
  return number;
}

int cli_choice_run(int status) {
  const guint count = cli_run.offers;
  g_autoptr(GError) error = NULL;
  cli_run.offers = 0;
  if (count == 0 || cli_stopped_by != 0 || !cli_choice_is_possible())
    return status;
  cli_progress_run(FALSE);
  const guint64 number = ask(count);
  if (number == 0)
    return status;
  cli_stop_at_signals(); /* After Ctrl-C, wait until the command has cleaned up. */
  if (g_spawn_sync(NULL, commands->pdata[number - 1], NULL,
                   G_SPAWN_FILE_AND_ARGV_ZERO | G_SPAWN_CHILD_INHERITS_STDIN, NULL, NULL, NULL,
                   NULL, &status, &error))
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
  cli_error("%s", error->message);
  return CLI_FAILED;
}
