/* batch.c - the client's side of the transactions of .quorumfs/rpc. See batch.h. */
#include "fs/cli/txn/batch.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Takes the words "ERRNO MESSAGE" of an answer. */
static int note_refusal(char **words, const CliStep *step, CliRefusal *out) {
  g_autofree char *explanation = g_strjoinv(" ", words + 1);
  out->error = atoi(words[0]);
  out->step = step;
  g_strlcpy(out->explanation, explanation, sizeof out->explanation);
  return out->error == ETIMEDOUT ? CLI_UNKNOWN : CLI_FAILED;
}

static int read_answer(const char *path, const char *answer, CliStep *steps, guint n,
                       CliRefusal *out_refusal) {
  g_auto(GStrv) words = g_strsplit(answer, " ", -1);
  const guint count = g_strv_length(words);
  if (count == n + 1 && strcmp(words[0], "applied") == 0) {
    for (guint i = 0; i < n; i++)
      steps[i].timestamp = strtoull(words[i + 1], NULL, 10);
    return CLI_OK;
  }
  if (count == 2 && strcmp(words[0], "superseded") == 0)
    return CLI_CONFLICT;
  if (count >= 2 && strcmp(words[0], "error") == 0)
    return note_refusal(words + 1, NULL, out_refusal);
  for (guint i = 1; i < count; i++) {
    char *rest;
    const gulong position = strtoul(words[i], &rest, 10);
    if (position < 1 || position > n)
      break;
    CliStep *step = &steps[position - 1];
    if (count >= 3 && strcmp(words[0], "failed") == 0)
      return note_refusal(words + 2, step, out_refusal);
    if (strcmp(words[0], "conflict") != 0 || *rest != ':')
      break;
    step->conflicts = TRUE;
    step->timestamp = strtoull(rest + 1, NULL, 10);
    if (i + 1 == count)
      return CLI_CONFLICT;
  }
  return cli_rpc_misunderstood(path);
}

/* Sends `head` and `body`, and sets *out_answer unless it returns a failure. */
static int call(const CliStore *store, const char *path, const GString *head, GBytes *body,
                char **out_answer) {
  g_auto(CliFd) fd = cli_rpc_open(store, path);
  if (fd < 0)
    return CLI_FAILED;
  if (!qfs_write_all(fd, head->str, head->len) ||
      (body != NULL && !qfs_write_all(fd, g_bytes_get_data(body, NULL), g_bytes_get_size(body))))
    return errno == EINVAL
               ? cli_rpc_failed(
                     path, EINVAL,
                     "the daemon may run an older version of quorumfs; mount the store again")
               : cli_rpc_refused(store, path, errno);
  *out_answer = cli_rpc_execute(fd);
  const int error = errno;
  return *out_answer != NULL ? CLI_OK
                             : cli_rpc_commit_failed(path, error, cli_explain(store, error));
}

int cli_batch_send(const CliStore *store, const char *path, CliStep *steps, guint n,
                   gboolean is_dry_run, CliRefusal *out_refusal) {
  g_autoptr(GString) request = g_string_new(NULL);
  for (guint i = 0; i < n; i++) {
    gsize len = 0;
    const char *value = steps[i].value != NULL ? g_bytes_get_data(steps[i].value, &len) : NULL;
    g_string_append_printf(request, "%" G_GSIZE_FORMAT " ", len);
    cli_rpc_append_line(request, &steps[i].action, steps[i].anchor, steps[i].key, FALSE);
    g_string_append_len(request, value, (gssize)len);
    steps[i].conflicts = FALSE;
  }
  g_autofree char *header = g_strdup_printf("%stxn %" G_GSIZE_FORMAT "\n",
                                            is_dry_run ? "check " : "", request->len),
                  *answer = NULL;
  *out_refusal = (CliRefusal){0};
  const int status = call(store, path, g_string_prepend(request, header), NULL, &answer);
  return status == CLI_OK ? read_answer(path, answer, steps, n, out_refusal) : status;
}

int cli_batch_send_alone(const CliStore *store, const char *path, CliStep *step,
                         CliRefusal *out_refusal) {
  g_autoptr(GString) line = g_string_new(NULL);
  g_autofree char *answer = NULL;
  cli_rpc_append_line(line, &step->action, step->anchor, step->key, FALSE);
  *out_refusal = (CliRefusal){.step = step};
  int status = call(store, path, line, step->value, &answer);
  if (status == CLI_OK)
    status = read_answer(path, answer, step, 1, out_refusal);
  out_refusal->step = step;
  step->conflicts = status == CLI_CONFLICT;
  return status;
}

int cli_batch_report(const CliStore *store, const char *path, const CliRefusal *refusal) {
  g_autofree char *of_step =
      refusal->step != NULL ? g_build_filename(store->path, refusal->step->key, NULL) : NULL;
  const char *named = of_step != NULL ? of_step : path;
  switch (refusal->error) {
  case EINVAL:
    cli_fail(CLI_CODE_NOT_A_KEY, "%s: not a regular file", named);
    return CLI_FAILED;
  case EMLINK:
    return cli_rpc_failed(named, EMLINK,
                          "a file that has or had hard links can neither be in a transaction nor "
                          "expire; delete it first");
  case ESTALE:
    return cli_rpc_failed(named, ENOENT, "its directory was replaced meanwhile");
  case EFBIG:
    return cli_rpc_failed(named, EFBIG,
                          "the transaction exceeds a limit; see 'quorumfs txn --help'");
  case EBUSY:
    return cli_rpc_failed(named, EBUSY, "other hosts kept changing the keys; nothing was changed");
  default:
    return cli_rpc_commit_failed(named, refusal->error, refusal->explanation);
  }
}
