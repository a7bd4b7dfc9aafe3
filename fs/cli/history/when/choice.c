/* choice.c - reads the number of an offer from the terminal, and runs its command. */
#include "fs/cli/history/when/choice.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/daemon/inherited.h"
#include "fs/util/printable.h"

#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define PREVIEW_BYTES 60
#define COMPARED_BYTES (1 << 20)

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

/* Returns the first COMPARED_BYTES of a regular file, or else an empty string. */
static GString *read_start(const CliFile *version) {
  g_auto(CliFd) fd =
      version->error == 0 && S_ISREG(version->st.st_mode) ? cli_file_open(version) : -1;
  GString *start = g_string_sized_new(COMPARED_BYTES);
  const ssize_t length = fd >= 0 ? read(fd, start->str, COMPARED_BYTES) : 0;
  return g_string_set_size(start, (gsize)MAX(length, 0));
}

/* Appends the quoted line of `content` that contains the byte at `offset`, or a part of it near that byte.
 * Appends nothing if that is not text. */
static void append_line(GString *text, const GString *content, gsize offset, const char *remark) {
  const char *at = content->str + offset, *line = content->str, *end = at, *valid_end;
  guint number = 1;
  for (const char *c = content->str; c < at; c++)
    if (*c == '\n') {
      number++;
      line = c + 1;
    }
  while (end < content->str + content->len && *end != '\n')
    end++;
  const char *from = end - line > PREVIEW_BYTES && at - line > PREVIEW_BYTES / 2
                         ? g_utf8_find_prev_char(line, at - PREVIEW_BYTES / 2)
                         : line;
  if (from == NULL)
    return;
  const gssize length = MIN(end - from, PREVIEW_BYTES);
  const gboolean is_cut = from + length < end;
  /* The cut may leave up to three bytes of a character. */
  if (!g_utf8_validate(from, length, &valid_end) && !(is_cut && valid_end >= from + length - 3))
    return;
  g_autofree char *part = g_strndup(from, (gsize)(valid_end - from));
  g_string_append_printf(text, "    line %u%s: %s\"", number, remark, from > line ? "..." : "");
  qfs_printable_escape(text, part, "\\\"");
  g_string_append(text, is_cut ? "\"...\n" : "\"\n");
}

void cli_choice_append_preview(GString *text, const CliFile *version, const CliFile *live) {
  char target[PATH_MAX] = "";
  if (version->error == 0 && S_ISLNK(version->st.st_mode) &&
      readlinkat(version->fd, "", target, sizeof target - 1) > 0) {
    qfs_printable_escape(g_string_append(text, "    link to \""), target, "\\\"");
    g_string_append(text, "\"\n");
    return;
  }
  g_autoptr(GString) old = read_start(version), current = read_start(live);
  if (old->len == 0 || strlen(old->str) < old->len)
    return;
  gsize same = 0;
  while (same < MIN(old->len, current->len) && old->str[same] == current->str[same])
    same++;
  if (same < old->len)
    append_line(text, old, same, "");
  else if (same < current->len) /* The current file only adds to this version. */
    append_line(text, old, same - 1, " (the last)");
  else
    append_line(text, old, 0, "");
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
