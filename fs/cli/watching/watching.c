/* watching.c - reads .quorumfs/events (see events.h), and prints changes as they are acknowledged, or runs
 * a command for each, or for each burst. See watching.h. The options are those of `quorumfs watch`.
 *
 * With --batch, the command also runs during steady changes. A failed run is retried after a second, and
 * then at doubling intervals of up to a minute; a new change replaces the retry. --exclude ignores a
 * rename or link only if it matches both paths, and never ignores a loss.
 *
 * A token is valid until the daemon exits, and reaches back 1 MiB of events, or 256 KiB for other users.
 * With --debounce, it never points past a change that is still being merged. A change to a file with
 * hard links is reported for up to 100 names that were looked up since the mount, and further names
 * count as a loss. Repairs are not reported, and an exchange of two names appears as two renames.
 *
 * With --since, a `progress` line gives a new token at least every 1000 unrelated changes, so that
 * the token of a quiet path does not become too old. With --debounce, any change other than put and
 * attr first releases those that are pending.
 */
#include "fs/cli/watching/watching.h"

#include "fs/cli/client/author.h"
#include "fs/cli/client/events.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/key.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/client/rpc.h"
#include "fs/cli/common/arguments.h"
#include "fs/cli/common/child.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/output.h"
#include "fs/cli/watching/debounce.h"
#include "fs/cli/watching/process_group.h"
#include "fs/cli/watching/watched_path.h"
#include "fs/control/events.h"
#include "fs/daemon/mount_users.h"
#include "fs/util/snapshot_name.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define READ_BYTES 65536
/* With --since, a new token is printed after this many unrelated changes, or after this many bytes
 * of them, because long paths displace the last token from the daemon's log sooner. */
#define PROGRESS_LINES 1000
#define PROGRESS_BYTES (96u << 10)
#define RETRY_FIRST_US G_TIME_SPAN_SECOND
#define RETRY_MAX_US G_TIME_SPAN_MINUTE

typedef struct {
  const char *root;    /* The mount point. */
  QfsMount *mount;     /* Its entry in the mount table at the start, or NULL. */
  int mount_table;     /* A descriptor that reports the changes of that table, or -1. */
  const char *command; /* Shell command to run for each change, or NULL to print the changes. */
  CliWatchAction on_batch;
  gpointer data;
  CliWatchedPath *path;
  char **excluded;       /* The patterns of --exclude, or NULL. */
  gboolean has_switched; /* Set once an event may have changed where the path leads. */
  CliDebounce *debounce; /* The pending events. It stays empty without --debounce and --batch. */
  gboolean debounces;
  gboolean
      batches; /* Set by --batch: all events merge into one that is pending under the key "". */
  gboolean has_failed; /* The command has failed for the last batch. */
  /* The interval before the last batch is retried, or 0 if it is not, and the time at which that ends. */
  gint64 retry_interval_us, retry_at_us;
  gboolean resumes; /* Set by --since: lines start with their token, and a gap is an error. */
  QfsEventsPosition position;             /* The place after the last line taken. */
  guint64 left;                           /* Number of changes to report before exiting. */
  gsize unrelated_lines, unrelated_bytes; /* The events since the last token. */
  GString *out;
} Watch;

typedef struct {
  char *time, *timestamp, *kind, *key, *new_key, *token;
  /* For a loss, the number of changes. If it is one change that the daemon could not report, `key`
   * and `new_key` are paths at or below which it lies. Otherwise they are NULL. */
  guint64 lost;
  gboolean is_expiry;
  QfsAuthorText author;
} Line;

static void line_clear(Line *line) {
  g_free(line->time);
  g_free(line->timestamp);
  g_free(line->kind);
  g_free(line->key);
  g_free(line->new_key);
  g_free(line->token);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Line, line_clear)

static gboolean is_loss(const Line *line) {
  return strcmp(line->kind, "lost") == 0;
}

static gboolean is_batch(const Line *line) {
  return strcmp(line->kind, "batch") == 0;
}

/* Returns the number of lines that this reader has skipped if `line` reports them, or else 0. */
static guint64 lines_skipped(const Line *line) {
  return line->key == NULL ? line->lost : 0;
}

static char *key_of(const char *text, gsize len) {
  return len == 1 && *text == '.' ? g_strdup("") : qfs_events_unescape(text, len);
}

static const char separators[] = {' ', QFS_EVENTS_EXPIRED, '\0'};

static gboolean parse_line(const char *text, Line *out) {
  g_auto(GStrv) fields = g_strsplit_set(text, separators, 4);
  if (g_strv_length(fields) != 4)
    return FALSE;
  char *author = strchr(fields[3], QFS_EVENTS_AUTHOR);
  if (author != NULL) {
    *author = '\0';
    g_strlcpy(out->author.text, author + 1, sizeof out->author.text);
  }
  out->time = g_strdup(fields[0]);
  out->timestamp = g_strdup(fields[1]);
  out->kind = g_strdup(fields[2]);
  out->is_expiry = strchr(text, QFS_EVENTS_EXPIRED) != NULL;
  const char *keys = fields[3];
  if (is_loss(out)) {
    out->lost = g_ascii_strtoull(keys, NULL, 10);
    keys += strcspn(keys, "\t\n");
    if (*keys++ != '\t')
      return TRUE;
  }
  const char *tab = strchr(keys, '\t');
  out->key = key_of(keys, strcspn(keys, "\t"));
  out->new_key = tab != NULL ? key_of(tab + 1, strlen(tab + 1)) : NULL;
  return TRUE;
}

static char *token_of(const QfsEventsPosition *position) {
  return g_strdup_printf("%016" G_GINT64_MODIFIER "x-%" G_GUINT64_FORMAT, position->log,
                         position->lines);
}

gboolean cli_watch_parse_token(const char *token, QfsEventsPosition *out) {
  g_auto(GStrv) parts = g_strsplit(token, "-", 2);
  return g_strv_length(parts) == 2 && strlen(parts[0]) == 16 &&
         g_ascii_string_to_unsigned(parts[0], 16, 1, G_MAXUINT64, &out->log, NULL) &&
         g_ascii_string_to_unsigned(parts[1], 10, 0, G_MAXUINT64, &out->lines, NULL);
}

static void fail_too_old(const char *reason) {
  cli_fail(CLI_CODE_TOO_OLD,
           "watch: the token is too old: %s; watch with '--since now' and read the files again",
           reason);
}

static gboolean overlaps(const char *a, const char *b) {
  return cli_is_within(a, b) || cli_is_within(b, a);
}

/* Returns TRUE if the event affects `key`: the name itself, something below it, or an ancestor that
 * was renamed or became a symbolic link. A loss matches unless it is known to lie elsewhere. */
static gboolean affects(const Line *line, const char *key) {
  if (line->key == NULL)
    return TRUE;
  if (line->new_key != NULL)
    return overlaps(line->key, key) || overlaps(line->new_key, key);
  return is_loss(line) || strcmp(line->kind, "symlink") == 0 ? overlaps(line->key, key)
                                                             : cli_is_within(line->key, key);
}

/* Returns TRUE if one of the names in `key` that lie below the watched path matches --exclude. */
static gboolean is_excluded(const Watch *watch, const char *key) {
  if (watch->excluded == NULL || !cli_is_within(key, watch->path->key))
    return FALSE;
  g_auto(GStrv) names = g_strsplit(key + strlen(watch->path->key), "/", -1);
  for (char **name = names; *name != NULL; name++)
    if (**name != '\0' && cli_is_excluded(watch->excluded, *name))
      return TRUE;
  return FALSE;
}

static gboolean is_ignored(const Watch *watch, const Line *line) {
  return !is_loss(line) && is_excluded(watch, line->key) &&
         (line->new_key == NULL || is_excluded(watch, line->new_key));
}

/* Returns TRUE if the event may have changed who can reach the path, and that matters to the watch. */
static gboolean changes_access(const Watch *watch, const Line *line) {
  return watch->on_batch != NULL && strcmp(line->kind, "attr") == 0 &&
         cli_is_within(watch->path->key, line->key);
}

/* Returns TRUE if the event affects a symbolic link on the way, or may have put one there. */
static gboolean may_switch(const CliWatchedPath *path, const Line *line) {
  for (guint i = 0; i < path->links->len; i++)
    if (affects(line, path->links->pdata[i]))
      return TRUE;
  if (line->key == NULL)
    return TRUE;
  if (line->new_key != NULL)
    return cli_is_within(path->key, line->new_key);
  if (strcmp(line->kind, "delete") == 0 && g_strcmp0(line->key, path->former_link) == 0)
    return cli_is_within(path->key, line->key);
  return (is_loss(line) || strcmp(line->kind, "symlink") == 0) &&
         cli_is_within(path->key, line->key);
}

static char *json_of(const Line *line) {
  g_autoptr(json_t) object = cli_json_result();
  if (!is_batch(line))
    qfs_json_set_text(object, "token", line->token);
  qfs_json_set_text(object, "time", line->time);
  if (is_loss(line)) {
    qfs_json_set_text(object, "change", line->kind);
    qfs_json_set_number(object, "lost", (gint64)line->lost);
    return cli_json_line(object);
  }
  if (!is_batch(line))
    qfs_json_set_text(object, "timestamp", line->timestamp);
  qfs_json_set_text(object, "change", line->kind);
  if (line->is_expiry)
    qfs_json_set_flag(object, "expired", TRUE);
  qfs_json_set_text(object, "key", line->key);
  if (line->new_key != NULL)
    qfs_json_set_text(object, "new_key", line->new_key);
  if (!is_batch(line))
    json_object_set_new(object, "author", cli_author_json(line->author.text));
  return cli_json_line(object);
}

static char *path_of(const Watch *watch, const Line *line) {
  if (is_batch(line))
    return g_strdup(watch->path->given);
  return g_build_filename(watch->root, is_loss(line) ? watch->path->key : line->key, NULL);
}

/* Runs the command for `line` and waits for it. Names are passed only in the environment, so the
 * shell never parses them. */
static gboolean spawn_command(const Watch *watch, const Line *line, GError **error) {
  g_autofree char *path = path_of(watch, line);
  g_autofree char *new_path = line->new_key != NULL && !is_loss(line)
                                  ? g_build_filename(watch->root, line->new_key, NULL)
                                  : g_strdup("");
  g_autofree char *author =
      *line->author.text != '\0' ? cli_author_word(line->author.text) : g_strdup("");
  g_auto(GStrv) env = g_get_environ();
  env = g_environ_setenv(env, "QUORUMFS_AUTHOR", author, TRUE);
  env = g_environ_setenv(env, "QUORUMFS_CHANGE", line->kind, TRUE);
  env = g_environ_setenv(env, "QUORUMFS_EXPIRED", line->is_expiry ? "1" : "", TRUE);
  env = g_environ_setenv(env, "QUORUMFS_PATH", path, TRUE);
  env = g_environ_setenv(env, "QUORUMFS_NEW_PATH", new_path, TRUE);
  env = g_environ_setenv(env, "QUORUMFS_TIMESTAMP", line->timestamp, TRUE);
  env = g_environ_setenv(env, "QUORUMFS_TOKEN", line->token, TRUE);
  return cli_process_group_run(watch->command, NULL, env, error);
}

/* Runs the command for `line`. A change whose paths do not fit in the environment counts as lost.
 * On failure, prints an error and returns FALSE. */
static gboolean run_command(const Watch *watch, const Line *line) {
  g_autoptr(GError) error = NULL;
  if (spawn_command(watch, line, &error))
    return TRUE;
  if (g_error_matches(error, G_SPAWN_ERROR, G_SPAWN_ERROR_TOO_BIG) && !is_loss(line)) {
    if (watch->resumes) {
      fail_too_old("the path of a change is too long for the command's environment");
      return FALSE;
    }
    char kind[] = "lost", timestamp[] = "0";
    const Line loss = {.kind = kind, .timestamp = timestamp, .token = line->token, .lost = 1};
    g_clear_error(&error);
    if (spawn_command(watch, &loss, &error))
      return TRUE;
  }
  g_autofree char *path = path_of(watch, line);
  cli_fail(CLI_CODE_FAILED, "watch: the command failed for %s: %s", path, error->message);
  return FALSE;
}

static const char *reason_of_loss(const Line *line) {
  if (line->key != NULL)
    return "the path of a change is unknown or too long to report";
  return line->lost > 0 ? "the watch fell behind, and changes were discarded"
                        : "this host has missed changes";
}

/* Returns the line to print for the event `text`. A loss has one form, whatever its cause. */
static char *text_of(const Line *line, const char *text) {
  const char *rest = text + strlen(line->time);
  const char ends[] = {QFS_EVENTS_AUTHOR, is_loss(line) ? '\t' : '\0', '\0'};
  g_autofree char *time = cli_local_time(line->time), *shown = g_strndup(rest, strcspn(rest, ends));
  return g_strconcat(time, g_strdelimit(shown, separators, ' '), "\n", NULL);
}

/* Returns the token with which a watch would report every change that this one has not yet. */
static char *current_token(const Watch *watch) {
  QfsEventsPosition position = watch->position;
  position.lines = MIN(position.lines, cli_debounce_oldest_position(watch->debounce));
  return token_of(&position);
}

/* Prints the event `text` or runs the command for it. Returns FALSE after printing an error. */
static gboolean report(Watch *watch, Line *line, const char *text) {
  watch->left--;
  watch->unrelated_lines = watch->unrelated_bytes = 0;
  line->token = current_token(watch);
  if (watch->on_batch != NULL)
    return watch->on_batch(watch->path->given, watch->data);
  if (watch->command != NULL)
    return run_command(watch, line);
  if (watch->resumes && !cli_run.json)
    g_string_append_printf(watch->out, "%s ", line->token);
  g_autofree char *printed = cli_run.json ? json_of(line) : text_of(line, text);
  g_string_append(watch->out, printed);
  return TRUE;
}

static int fail(int error) {
  const CliCode code = cli_code(error);
  cli_fail(code, "%s: %s", cli_run.command,
           code == CLI_CODE_NOT_MOUNTED ? "the store was unmounted" : g_strerror(error));
  return CLI_FAILED;
}

/* The events outlast a lazy unmount. A backup would then mirror an empty directory, and a service would miss the
 * changes of the next mount. */
static gboolean is_still_mounted(const Watch *watch) {
  g_autoptr(QfsMount) mount = cli_mount_of(watch->root);
  return mount != NULL && watch->mount != NULL && mount->minor == watch->mount->minor;
}

/* Prints a batch or runs the command for it, whose failure does not end the watch. Returns FALSE
 * after printing an error. */
static gboolean report_batch(Watch *watch) {
  if (!is_still_mounted(watch)) {
    fail(ENOTCONN);
    return FALSE;
  }
  g_autofree char *time = qfs_snapshot_time_text(g_get_real_time() / G_USEC_PER_SEC);
  g_autoptr(GString) text = g_string_new(time);
  g_string_append(text, " 0 batch ");
  qfs_events_escape(text, *watch->path->key != '\0' ? watch->path->key : ".");
  g_auto(Line) line = {0};
  watch->has_failed = !parse_line(text->str, &line) || !report(watch, &line, text->str);
  watch->retry_interval_us =
      watch->has_failed ? CLAMP(2 * watch->retry_interval_us, RETRY_FIRST_US, RETRY_MAX_US) : 0;
  watch->retry_at_us = g_get_monotonic_time() + watch->retry_interval_us;
  return TRUE;
}

static gint64 next_retry_us(const Watch *watch) {
  return watch->retry_interval_us != 0 ? watch->retry_at_us : G_MAXINT64;
}

/* Repeats a failed batch if that is due at `now_us`. Returns FALSE after printing an error. */
static gboolean retry_batch(Watch *watch, gint64 now_us) {
  if (watch->left == 0 || now_us < next_retry_us(watch))
    return TRUE;
  watch->left++; /* A retry does not count. */
  return report_batch(watch);
}

static void postpone_batch(Watch *watch) {
  watch->retry_interval_us = 0;
  cli_debounce_put(watch->debounce, "", g_strdup(""), watch->position.lines,
                   g_get_monotonic_time());
}

/* Reports the pending events that are due at `now_us`, which is G_MAXINT64 for all of them. Returns
 * FALSE after printing an error. `is_current` is as for cli_debounce_take. */
static gboolean release(Watch *watch, gint64 now_us, gboolean is_current) {
  while (watch->left > 0) {
    g_autofree char *text = cli_debounce_take(watch->debounce, now_us, is_current);
    if (text != NULL && watch->batches)
      return report_batch(watch);
    g_auto(Line) line = {0};
    if (text == NULL || !parse_line(text, &line))
      break;
    if (!report(watch, &line, text))
      return FALSE;
    /* The other paths may have changed again while the command ran. */
    is_current &= watch->command == NULL;
  }
  return TRUE;
}

/* A batch is never released early: not for another event, and not when the store has gone. */
static gboolean release_all(Watch *watch) {
  return watch->batches || release(watch, G_MAXINT64, FALSE);
}

/* Adds the `put` or `attr` event `text` to the pending ones. A merged event has the time, timestamp and
 * author of its last part, and is a `put` if any part is. */
static void postpone(Watch *watch, const Line *line, const char *text) {
  const char *earlier = cli_debounce_find(watch->debounce, line->key);
  g_auto(Line) pending = {0};
  g_auto(GStrv) fields = g_strsplit(text, " ", 4);
  if (earlier != NULL && parse_line(earlier, &pending) && strcmp(pending.kind, "put") == 0) {
    g_free(fields[2]);
    fields[2] = g_steal_pointer(&pending.kind);
  }
  cli_debounce_put(watch->debounce, line->key, g_strjoinv(" ", fields), watch->position.lines,
                   g_get_monotonic_time());
}

/* Adds a `progress` line to the output. `utc` is a time in the format of the events. */
static void report_progress(Watch *watch, const char *utc) {
  g_autofree char *token = current_token(watch), *time = cli_local_time(utc);
  g_autoptr(json_t) object = cli_json_result();
  qfs_json_set_text(object, "token", token);
  qfs_json_set_text(object, "time", utc);
  qfs_json_set_text(object, "change", "progress");
  g_autofree char *printed =
      cli_run.json ? cli_json_line(object) : g_strdup_printf("%s %s 0 progress\n", token, time);
  g_string_append(watch->out, printed);
}

/* Counts an event of `bytes` bytes that does not concern the watch, and prints a token if it is due. */
static void note_progress(Watch *watch, const Line *line, gsize bytes) {
  if (!watch->resumes || watch->command != NULL)
    return;
  watch->unrelated_bytes += bytes;
  if (++watch->unrelated_lines < PROGRESS_LINES && watch->unrelated_bytes < PROGRESS_BYTES)
    return;
  watch->unrelated_lines = watch->unrelated_bytes = 0;
  report_progress(watch, line->time);
}

/* If the event `text` is a rename or link that brings a file to the watched path, returns a `put`
 * of that path to replace it. Otherwise returns NULL. The other name is usually a temporary one,
 * which is of no use to a command that reloads the file. */
static char *as_put(const Watch *watch, const char *text) {
  g_auto(Line) line = {0};
  if (!parse_line(text, &line) || line.new_key == NULL || is_loss(&line) ||
      !cli_watched_path_is_file_at(watch->path, line.new_key))
    return NULL;
  return g_strdup_printf("%s %s put %s", line.time, line.timestamp, strchr(text, '\t') + 1);
}

/* Reports the event `text` if it concerns the watch. Returns FALSE after printing an error. */
static gboolean take_line(Watch *watch, const char *text) {
  g_auto(Line) line = {0};
  if (watch->left == 0 || !parse_line(text, &line))
    return TRUE;
  const gboolean switches = may_switch(watch->path, &line);
  const gboolean is_related = switches || changes_access(watch, &line) ||
                              (affects(&line, watch->path->key) && !is_ignored(watch, &line));
  const gboolean keeps_names = strcmp(line.kind, "put") == 0 || strcmp(line.kind, "attr") == 0;
  const gboolean waits = is_related && !switches && watch->debounces && keeps_names;
  /* The position advances afterwards, so that the tokens of pending events precede this one. */
  if (waits)
    postpone(watch, &line, text);
  else if (is_related && !release_all(watch))
    return FALSE;
  watch->position.lines += MAX(lines_skipped(&line), 1);
  if (waits || watch->left == 0)
    return TRUE;
  if (!is_related) {
    note_progress(watch, &line, strlen(text) + 1);
    return TRUE;
  }
  if (watch->resumes && is_loss(&line)) {
    fail_too_old(reason_of_loss(&line));
    return FALSE;
  }
  watch->has_switched |= switches;
  if (switches || (watch->batches && !keeps_names)) {
    cli_watched_path_await(watch->path, line.key);
    cli_watched_path_await(watch->path, line.new_key);
  }
  if (watch->batches)
    postpone_batch(watch);
  return (watch->batches || report(watch, &line, text)) &&
         (!switches || watch->left == 0 || cli_watched_path_resolve(watch->path));
}

/* Reports the switch of a link outside the store, which has no event, as a loss. Returns FALSE after
 * printing an error. */
static gboolean poll_outside_links(Watch *watch) {
  gboolean switched;
  if (!cli_watched_path_poll(watch->path, &switched))
    return FALSE;
  if (switched && !release_all(watch))
    return FALSE;
  if (switched && watch->batches)
    postpone_batch(watch);
  if (!switched || watch->batches || watch->left == 0)
    return TRUE;
  if (watch->resumes) {
    fail_too_old("a symbolic link outside the store was switched");
    return FALSE;
  }
  g_autofree char *time = qfs_snapshot_time_text(g_get_real_time() / G_USEC_PER_SEC);
  g_autofree char *text = g_strconcat(time, " 0 lost 0", NULL);
  g_auto(Line) line = {0};
  return !parse_line(text, &line) || report(watch, &line, text);
}

/* An event precedes the reply to its change, so the kernel may still have had the old link when the
 * path was resolved. The path is therefore resolved again before the events of each read, unless they
 * include a switch, before which the old target applies. Returns FALSE after printing an error. */
static gboolean refresh_path(Watch *watch, const char *lines) {
  if (!watch->has_switched && watch->path->links->len == 0)
    return TRUE;
  const char *from = lines;
  for (const char *end; (end = strchr(from, '\n')) != NULL; from = end + 1) {
    g_autofree char *text = g_strndup(from, (gsize)(end - from));
    g_auto(Line) line = {0};
    if (parse_line(text, &line) && may_switch(watch->path, &line))
      return TRUE;
  }
  g_autofree char *before = g_strdup(watch->path->key);
  if (from != lines && !cli_watched_path_resolve(watch->path))
    return FALSE;
  /* The events that explain the new target may no longer match it. */
  if (watch->batches && strcmp(before, watch->path->key) != 0)
    postpone_batch(watch);
  return TRUE;
}

/* Returns the first line of `text` that is intact. The daemon reports skipped lines in a read of
 * their own, so a line before that report is one whose remainder was skipped. */
static char *skip_truncated_line(char *text) {
  char *end = strchr(text, '\n');
  g_auto(Line) next = {0};
  return end != NULL && parse_line(end + 1, &next) && lines_skipped(&next) > 0 ? end + 1 : text;
}

/* Reports the complete lines in `text` and removes them, leaving any partial last line. Returns
 * FALSE after printing an error. */
static gboolean take_lines(Watch *watch, GString *text) {
  char *from = skip_truncated_line(text->str), *end;
  gboolean taken = poll_outside_links(watch) && refresh_path(watch, from);
  while (taken && (end = strchr(from, '\n')) != NULL) {
    *end = '\0';
    g_autofree char *put = watch->command != NULL && !watch->batches ? as_put(watch, from) : NULL;
    taken = take_line(watch, put != NULL ? put : from);
    from = end + 1;
  }
  g_string_erase(text, 0, from - text->str);
  return taken;
}

/* Writes the collected output. Returns FALSE after printing an error. */
static gboolean flush(Watch *watch) {
  const gboolean printed = watch->out->len == 0 || cli_print(watch->out->str);
  g_string_truncate(watch->out, 0);
  return printed;
}

/* Set when the mount is gone, or `quorumfs umount` signals this process to exit. The signal is unblocked only while
 * the process is waiting for events, so that all earlier events are printed first. */
static volatile sig_atomic_t is_unmounting;

static void note_unmount(int number) {
  is_unmounting = 1;
}

void cli_watch_defer_unmount_signal(void) {
  const struct sigaction action = {.sa_handler = note_unmount};
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, QFS_WATCH_END);
  sigprocmask(SIG_BLOCK, &set, NULL);
  sigaction(QFS_WATCH_END, &action, NULL);
}

/* Blocks until there are new events, the store is about to be unmounted, or `timeout_us` has passed,
 * unless that is G_MAXINT64. Returns FALSE if the other end of `output`, which may be -1, was closed. */
static gboolean wait_for_changes(const Watch *watch, int fd, int output, gint64 timeout_us) {
  const struct timespec timeout = {timeout_us / G_USEC_PER_SEC, timeout_us % G_USEC_PER_SEC * 1000};
  struct pollfd fds[] = {
      {.fd = fd, .events = POLLIN}, {.fd = output}, {.fd = watch->mount_table, .events = POLLPRI}};
  sigset_t none;
  sigemptyset(&none);
  while (ppoll(fds, G_N_ELEMENTS(fds), timeout_us < G_MAXINT64 ? &timeout : NULL, &none) < 0 &&
         errno == EINTR && !is_unmounting)
    ;
  if (fds[2].revents != 0 && watch->mount != NULL && !is_still_mounted(watch))
    is_unmounting = 1;
  return (fds[1].revents & (POLLERR | POLLHUP)) == 0;
}

static gint64 idle_time_us(const Watch *watch) {
  const gint64 due_us = MIN(cli_debounce_next_due_us(watch->debounce), next_retry_us(watch));
  const gint64 idle_us = due_us < G_MAXINT64 ? MAX(due_us - g_get_monotonic_time(), 0) : G_MAXINT64;
  const gboolean polls = g_hash_table_size(watch->path->outside_links) > 0;
  return polls ? MIN(idle_us, CLI_WATCHED_PATH_POLL_US) : idle_us;
}

static gboolean only_prints(const Watch *watch) {
  return watch->command == NULL && watch->on_batch == NULL;
}

/* Returns the descriptor whose closing ends the watch, or -1. A command is still of use after its user has
 * logged out. isatty(3) would fail for a terminal that has been closed already. */
static int output_of(const Watch *watch) {
  struct stat st;
  const gboolean is_terminal = fstat(STDOUT_FILENO, &st) == 0 && S_ISCHR(st.st_mode);
  return !only_prints(watch) && is_terminal ? -1 : STDOUT_FILENO;
}

static int end_without_output(const Watch *watch) {
  if (only_prints(watch))
    return CLI_OK;
  cli_fail(CLI_CODE_FAILED, "%s: standard output was closed, so the command no longer runs",
           cli_run.command);
  return CLI_FAILED;
}

static int run(Watch *watch, int fd) {
  const int output = output_of(watch);
  g_autoptr(GString) text = g_string_new(NULL);
  g_autofree char *buffer = g_malloc(READ_BYTES);
  if (watch->batches && (!report_batch(watch) || !flush(watch)))
    return CLI_FAILED;
  while (watch->left > 0) {
    const gint64 now_us = g_get_monotonic_time();
    ssize_t got = read(fd, buffer, READ_BYTES);
    if (got < 0 && errno == EINTR)
      continue;
    if (got < 0 || (got == 0 && is_unmounting)) {
      const int error = got < 0 ? errno : ENOTCONN;
      const gboolean released = release_all(watch);
      if (!flush(watch) || !released)
        return CLI_FAILED;
      return watch->left > 0 ? fail(error) : CLI_OK;
    }
    g_string_append_len(text, buffer, got);
    /* A short read has returned every event before `now_us`. */
    const gboolean taken = take_lines(watch, text) && release(watch, now_us, got < READ_BYTES) &&
                           retry_batch(watch, now_us);
    if (!flush(watch) || !taken)
      return CLI_FAILED;
    if (got == 0 && watch->left > 0 && !wait_for_changes(watch, fd, output, idle_time_us(watch)))
      return end_without_output(watch);
  }
  return watch->has_failed ? CLI_FAILED : CLI_OK;
}

/* Opens the events of `store` at *position; see qfs_events_start_at. Returns the
 * descriptor, or -1 after printing an error. */
static int open_events(const CliStore *store, gboolean resumes, QfsEventsPosition *position) {
  g_autoptr(GError) error = NULL;
  const int fd = cli_events_open(store, &error);
  if (fd < 0) {
    if (error->code == EBUSY)
      cli_fail(CLI_CODE_BUSY, "%s: too many processes are already watching the store",
               cli_run.command);
    else
      cli_report_for(cli_run.command, error);
    return -1;
  }
  if (ioctl(fd, QFS_IOCTL_EVENTS_START, position) == 0)
    return fd;
  if (errno == ENODATA)
    fail_too_old("changes after it have been discarded");
  else if (errno == ESTALE)
    fail_too_old("it is from an earlier mount, or from another host or user");
  else
    fail(errno);
  close(fd);
  return -1;
}

/* A path may be watched before it exists, but the user may also have mistyped it. */
static void warn_if_missing(const CliPath *path) {
  g_autofree char *above = g_path_get_dirname(path->key);
  g_autofree char *parent = g_build_filename(path->store->path, above, "/", NULL);
  if (path->error == ENOTDIR || (path->error == ENOENT && strchr(path->rest, '/') != NULL))
    cli_warn("watch: warning: the directory %s does not exist yet", parent);
  else if (path->error == ENOENT)
    cli_note("watch: %s/%s does not exist yet", path->store->path, path->key);
}

int cli_watch_run(const CliWatchOptions *options) {
  g_assert(options->on_batch == NULL || options->batches);
  g_auto(CliFd) mount_table = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
  g_autoptr(CliPath) found = cli_find(options->path, CLI_PATH_FOLLOW);
  if (found == NULL)
    return CLI_FAILED;
  g_autoptr(QfsMount) mount = cli_mount_of(found->store->path);
  cli_watch_defer_unmount_signal();
  cli_child_obey_signals_as_init();
  QfsEventsPosition position = options->position;
  const int fd = open_events(found->store, options->resumes, &position);
  if (fd < 0)
    return CLI_FAILED;
  g_autoptr(CliWatchedPath) path = cli_watched_path_new(options->path, found);
  /* A link may have been switched before the events were opened. */
  if (!cli_watched_path_resolve(path)) {
    close(fd);
    return CLI_FAILED;
  }
  if (options->on_batch == NULL)
    warn_if_missing(found);
  g_autofree char *root = g_strdup(found->store->path);
  /* `quorumfs umount` ends only a watch that has nothing but the events open. */
  g_clear_pointer(&found, cli_path_free);
  g_autoptr(CliDebounce) pending = cli_debounce_new((gint64)options->quiet_ms * 1000);
  Watch watch = {.root = root,
                 .mount = mount,
                 .mount_table = mount_table,
                 .command = options->command,
                 .on_batch = options->on_batch,
                 .data = options->data,
                 .path = path,
                 .excluded = options->excluded,
                 .debounce = pending,
                 .debounces = options->debounces,
                 .batches = options->batches,
                 .resumes = options->resumes,
                 .position = position,
                 .left = options->count,
                 .out = g_string_new(NULL)};
  if (options->prints_first_token) {
    g_autofree char *time = qfs_snapshot_time_text(g_get_real_time() / G_USEC_PER_SEC);
    report_progress(&watch, time);
  }
  const int status = flush(&watch) ? run(&watch, fd) : CLI_FAILED;
  g_string_free(watch.out, TRUE);
  close(fd);
  return status;
}
