/* session.c - the `quorumfs session` command and its loop. session_private.h lists the other parts. */
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/session/session_private.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

/* Enough for a transaction in which every byte is escaped. */
#define LINE_MIB_MAX 8
/* An open store blocks an unmount, so it is closed after this much silence. */
#define IDLE_MS 20

static const CliUsage usage = {
    .arguments = "DIR",
    .summary = "Answer each line of JSON on standard input with one line, for programs that read\n"
               "and change keys below DIR, a directory in a mounted store. Requests:\n\n"
               "  {\"id\":1,\"get\":[\"a\",\"b\"]}\n"
               "  {\"id\":2,\"get\":[\"tree\"],\"recursive\":true}\n"
               "  {\"id\":3,\"txn\":[{\"key\":\"a\",\"value\":\"8\",\"timestamp\":\"T\"}]}",
    .description =
        "A reply has the request's \"id\", the \"status\" of 'get' or 'txn', and \"entries\" or\n"
        "\"errors\". An entry of a transaction takes effect only if its key still has its\n"
        "\"timestamp\", which is \"0\" for an absent key.\n",
    .min = 1,
    .max = 1,
};

/* Appends the reply to the next line. Returns FALSE at the end of the input. */
static gboolean serve_line(Session *session, GString *out) {
  g_autoptr(GString) lines = g_string_new(NULL);
  int status;
  g_autoptr(json_t) request = cli_json_stream_next_line(session->input, &status);
  if (request == NULL && status != CLI_USAGE)
    return FALSE;
  if (request != NULL)
    status = session_run(session, request, lines);
  status = cli_exit_status(status);
  if (status != CLI_OK && status != CLI_CONFLICT) /* The store may have been mounted again. */
    session_close_store(session);
  const gboolean has_lines = status == CLI_OK && session_is_get(request);
  session_append_reply(out, request, status, has_lines ? lines->str : NULL, lines->len);
  return TRUE;
}

static int serve(Session *session) {
  for (;;) {
    g_autoptr(json_t) members = cli_run.reply = json_object();
    g_autoptr(GString) out = g_string_new(NULL);
    const gboolean has_line = session_serve_joined(session, out) || serve_line(session, out);
    cli_run.reply = NULL;
    if (!has_line)
      return cli_json_stream_end(session->input);
    if (!qfs_write_all(STDOUT_FILENO, out->str, out->len)) {
      cli_error("cannot write to standard output: %s", g_strerror(errno));
      return CLI_UNKNOWN;
    }
  }
}

int cli_session(int argc, char **argv) {
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, NULL, &status);
  if (arguments == NULL)
    return status;
  signal(SIGPIPE, SIG_IGN);
  g_autofree char *here = *arguments[0] != '/' ? getcwd(NULL, 0) : NULL,
                  *path = g_build_filename(here != NULL ? here : "", arguments[0], NULL);
  g_autoptr(CliPath) top = cli_find_top(path);
  if (top == NULL)
    return CLI_FAILED;
  g_clear_pointer(&top, cli_path_free);
  /* A working directory in the store would block an unmount too. */
  if (*path == '/' && chdir("/") != 0)
    return cli_fail_errno("/", errno, NULL);
  g_autoptr(CliJsonStream) input =
      cli_json_stream_new(STDIN_FILENO, "standard input", LINE_MIB_MAX);
  g_auto(CliFd) mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
  if (mounts < 0)
    return cli_fail_errno("/proc/self/mountinfo", errno, NULL);
  Session session = {.path = path, .input = input, .mounts = mounts};
  cli_json_stream_on_idle(input, IDLE_MS, session_close_store, &session);
  cli_run.json = TRUE;
  status = serve(&session);
  session_close_store(&session);
  return status;
}
