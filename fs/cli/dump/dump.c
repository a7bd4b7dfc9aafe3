/* dump.c - turns the frames of a scan into lines, and decides when to write them. See dump.h.
 *
 * The first HELD_BYTES of the output are held back. Most dumps therefore end before a slow reader can
 * keep their read view open, and can be repeated if the store gives it up. A longer dump is written so
 * that it always ends inside a line until it is complete. A reader in a pipeline, which cannot see the
 * exit status, then fails on a truncated dump too.
 */
#include "fs/cli/dump/dump.h"

#include "fs/cli/client/line.h"
#include "fs/cli/client/path.h"
#include "fs/cli/common/error.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define HELD_BYTES (24u << 20)
#define READ_BYTES (1u << 20)
/* The number of bytes at the end of the output that wait until more follows: a line's "}\n". */
#define LINE_END_BYTES 2
#define TRIES_MAX 3

/* A message about one file, which is held back together with the output. */
typedef struct {
  CliCode code;
  char *text;
} Notice;

typedef struct {
  const CliDump *dump;
  gboolean collects; /* The lines stay in `out`, for cli_dump_collect. */
  int status;

  GString *out, *key;
  CliLine line;
  GArray *notices;
  gsize notice_bytes;
  gboolean has_written;
  gboolean is_complete;
  gboolean is_skipping; /* The last file was hidden. */
} Output;

/* ---- Paths ---- */

void cli_dump_init(CliDump *dump, const CliStore *store) {
  *dump = (CliDump){.store = store,
                    .given = g_ptr_array_new(),
                    .keys = g_ptr_array_new_with_free_func(g_free),
                    .targets = g_ptr_array_new_with_free_func(g_free)};
}

void cli_dump_clear(CliDump *dump) {
  g_clear_pointer(&dump->given, g_ptr_array_unref);
  g_clear_pointer(&dump->keys, g_ptr_array_unref);
  g_clear_pointer(&dump->targets, g_ptr_array_unref);
}

/* The daemon follows the links, at its point in time, and would do so beneath a mount too. Only if there is
 * such a mount must they be followed here as well. */
gboolean cli_dump_add(CliDump *dump, const char *given, const char *key, const char *path) {
  g_autoptr(CliPath) target = NULL;
  if (path != NULL && dump->store->hidden->len > 0) {
    g_autoptr(GError) error = NULL;
    target = cli_path_find_in(dump->store, path, CLI_PATH_FOLLOW, &error);
    if (target == NULL) {
      cli_report(error);
      return FALSE;
    }
  }
  g_ptr_array_add(dump->given, (gpointer)given);
  g_ptr_array_add(dump->keys, g_strdup(key));
  g_ptr_array_add(dump->targets, target != NULL ? g_strdup(target->key) : NULL);
  return TRUE;
}

/* ---- Output ---- */

static void raise_status(Output *output, int status) {
  output->status = MAX(output->status, status);
}

static void notice_clear(gpointer notice) {
  g_free(((Notice *)notice)->text);
}

static void drop_notices(Output *output) {
  g_array_set_size(output->notices, 0);
  output->notice_bytes = 0;
}

static void print_notices(Output *output) {
  for (guint i = 0; i < output->notices->len; i++) {
    const Notice *notice = &g_array_index(output->notices, Notice, i);
    cli_refuse(notice->code,
               notice->code == CLI_CODE_NOT_A_KEY ? CLI_REASON_WRONG_TYPE : CLI_REASON_NONE, "%s",
               notice->text);
    if (notice->code != CLI_CODE_WARNING)
      raise_status(output, notice->code == CLI_CODE_NOT_FOUND ? GET_NONE : GET_ERROR);
  }
  drop_notices(output);
}

/* Writes the held output. Returns FALSE after printing an error. */
static gboolean flush(Output *output) {
  GString *out = output->out;
  output->has_written = TRUE;
  print_notices(output);
  if (output->collects)
    return TRUE;
  const gsize len = output->is_complete ? out->len : out->len - MIN(out->len, LINE_END_BYTES);
  if (fwrite(out->str, 1, len, stdout) != len || fflush(stdout) != 0) {
    cli_error("cannot write to standard output: %s", g_strerror(errno));
    raise_status(output, GET_ERROR);
    return FALSE;
  }
  g_string_erase(out, 0, (gssize)len);
  return TRUE;
}

/* ---- Frames ---- */

/* Sets output->key to the frame's name, below the path that the user gave unless `is_relative`. */
static void set_key(Output *output, const QfsScanFrame *frame, const char *name,
                    gboolean is_relative) {
  GString *key =
      g_string_assign(output->key, is_relative ? "" : output->dump->given->pdata[frame->path]);
  while (key->len > 1 && key->str[key->len - 1] == '/')
    g_string_truncate(key, key->len - 1);
  if (key->len > 0 && key->str[key->len - 1] != '/' && frame->name_len > 0)
    g_string_append_c(key, '/');
  g_string_append_len(key, name, frame->name_len);
}

static void add_notice(Output *output, const QfsScanFrame *frame, const char *name, CliCode code,
                       const char *reason) {
  set_key(output, frame, name, FALSE);
  const Notice notice = {code, g_strdup_printf("%s: %s", output->key->str, reason)};
  g_array_append_val(output->notices, notice);
  output->notice_bytes += 2 * sizeof notice + strlen(notice.text);
}

static void take_missing(Output *output, const QfsScanFrame *frame, const char *name) {
  set_key(output, frame, name, FALSE);
  CliLine line = {.members = CLI_LINE_TIMESTAMP,
                  .key = output->key->str,
                  .key_len = output->key->len,
                  .is_ascii = TRUE};
  if (line.key_len > 0)
    cli_line_append(&line, NULL, 0, output->out);
}

static void take_error(Output *output, const QfsScanFrame *frame, const char *name) {
  const int error = (int)frame->error;
  if (error == ENOENT && output->collects)
    take_missing(output, frame, name);
  else if (error == EXDEV)
    add_notice(output, frame, name, CLI_CODE_OUTSIDE,
               "a symbolic link in this path leads out of the store");
  else if (error == EISDIR)
    add_notice(output, frame, name, cli_code(error),
               output->collects
                   ? "Is a directory (add \"recursive\": true to read the keys below it)"
                   : "Is a directory (add --recursive to print the keys below it)");
  else
    add_notice(output, frame, name, cli_code(error), g_strerror(error));
}

/* Returns TRUE if the file has a line, which has then begun. */
static gboolean take_file(Output *output, const QfsScanFrame *frame, const char *name) {
  const gboolean is_given = frame->name_len == 0, is_single = output->dump->is_single;
  CliLine *line = &output->line;
  if (!S_ISREG(frame->mode) && !S_ISDIR(frame->mode) && !S_ISLNK(frame->mode)) {
    if (is_given)
      add_notice(output, frame, name, CLI_CODE_NOT_A_KEY, "not a regular file");
    else
      add_notice(output, frame, name, CLI_CODE_WARNING,
                 "skipped, because a special file is not a key");
    return FALSE;
  }
  if (is_single && is_given && S_ISDIR(frame->mode)) {
    const gboolean is_public = (frame->mode & (S_IROTH | S_IXOTH)) == (S_IROTH | S_IXOTH);
    line->has_top_mode = !is_public;
    line->top_mode = frame->mode;
    return FALSE;
  }
  set_key(output, frame, name, is_single && !is_given);
  if (output->key->len == 0)
    return FALSE;
  line->file = *frame;
  line->key = output->key->str;
  line->key_len = output->key->len;
  cli_line_begin(line, output->out);
  return TRUE;
}

/* Returns TRUE if a mount hides the frame's file from the caller. */
static gboolean skip_hidden(Output *output, const QfsScanFrame *frame, const char *name) {
  const char *target = output->dump->targets->pdata[frame->path];
  if (target == NULL || frame->type == QFS_SCAN_END)
    return FALSE;
  if (frame->type == QFS_SCAN_DATA)
    return output->is_skipping;
  g_autofree char *below = g_strndup(name, frame->name_len),
                  *key = g_build_filename(target, below, NULL);
  const char *hider = cli_store_hider(output->dump->store, key);
  if (g_strcmp0(hider, key) == 0 && frame->type == QFS_SCAN_FILE)
    add_notice(output, frame, name, CLI_CODE_WARNING,
               "skipped, because another filesystem is mounted there");
  output->is_skipping = hider != NULL;
  return output->is_skipping;
}

static gboolean take_frame(const QfsScanFrame *frame, const char *name, gpointer data) {
  Output *output = data;
  if (skip_hidden(output, frame, name))
    return TRUE;
  output->is_complete = frame->type == QFS_SCAN_END;
  if (frame->type == QFS_SCAN_ERROR) {
    take_error(output, frame, name);
  } else if (frame->type == QFS_SCAN_DATA ||
             (frame->type == QFS_SCAN_FILE && take_file(output, frame, name))) {
    cli_line_add(&output->line, name + frame->name_len, frame->data_len, output->out);
    if (!frame->continues)
      cli_line_end(&output->line, output->out);
  }
  const gsize held = output->out->len + output->notice_bytes;
  if (output->collects && held >= HELD_BYTES) {
    cli_fail(CLI_CODE_TOO_LARGE,
             "a reply may have at most %u MiB; read fewer keys, or use 'quorumfs get'",
             HELD_BYTES >> 20);
    raise_status(output, GET_ERROR);
    return FALSE;
  }
  const gsize held_max = output->has_written ? READ_BYTES : HELD_BYTES;
  return (!output->is_complete && held < held_max) || flush(output);
}

/* ---- The scan ---- */

/* Scans again while the store gives up the point in time before anything has been written. */
static gboolean scan(Output *output, GError **error) {
  const CliDump *dump = output->dump;
  QfsScanOptions options = dump->options;
  options.accepts_stale = TRUE;
  for (guint tries = 1;; tries++) {
    g_string_truncate(output->out, 0);
    drop_notices(output);
    if (cli_scan(dump->store, (const char *const *)dump->keys->pdata, dump->keys->len, options,
                 take_frame, output, error))
      return TRUE;
    if ((*error)->code != ESTALE || output->has_written || tries == TRIES_MAX)
      return FALSE;
    g_clear_error(error);
    options.is_live = options.accepts_stale = FALSE;
  }
}

static int run(const CliDump *dump, gboolean collects, GString *out) {
  g_autoptr(GString) key = g_string_new(NULL);
  g_autoptr(GArray) notices = g_array_new(FALSE, FALSE, sizeof(Notice));
  g_array_set_clear_func(notices, notice_clear);
  Output output = {
      .dump = dump,
      .collects = collects,
      .out = out,
      .key = key,
      .line = {.members = CLI_LINE_VALUE | CLI_LINE_MODE | CLI_LINE_TIMESTAMP | CLI_LINE_STORED,
               .is_ascii = collects},
      .notices = notices};
  g_autoptr(GError) error = NULL;
  if (dump->keys->len == 0 || scan(&output, &error))
    return output.status;
  cli_fail(error->code == ENOENT ? CLI_CODE_FAILED : cli_code(error->code), "%s: %s: %s",
           dump->store->path,
           output.has_written ? "the output is incomplete" : "cannot read the keys",
           cli_failure_cause(error));
  return GET_ERROR;
}

int cli_dump_print(const CliDump *dump) {
  /* The buffer never moves. GString rounds its size up to a power of two, here 32 MiB. */
  g_autoptr(GString) out = g_string_sized_new(HELD_BYTES + 7 * READ_BYTES);
  return run(dump, FALSE, out);
}

int cli_dump_collect(const CliDump *dump, GString *out) {
  return run(dump, TRUE, out);
}
