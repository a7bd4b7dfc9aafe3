/* json_stream.c - feeds Jansson from a buffer, and takes back what it has not used. See json_stream.h. */
#include "fs/cli/input/json_stream.h"

#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#define BUFFER_BYTES (1 << 16)
/* Enough for the beginning of an object, up to the end of its first name. */
#define PEEK_BYTES 64
#define UTF8_MARK_BYTES 3
/* UTF-16 is converted in memory. */
#define UTF16_MIB_MAX 1024
#define ENCODING_HINT "; the text must be UTF-8, or UTF-16 with a byte-order mark"

struct CliJsonStream {
  int fd;
  const char *name;
  gsize served_max;
  char buffer[BUFFER_BYTES];
  gsize at, end;    /* The unread part of the buffer. */
  guint64 newlines; /* Their number before the buffer's offset `counted`. */
  gsize counted;
  guint64 line; /* The line on which the last value begins, or 0 before the first. */
  gsize served; /* How many bytes Jansson has got for that value. */
  int error;
  /* For UTF-16, the whole input as UTF-8, and how much of that has been read. Otherwise NULL. */
  char *converted;
  gsize converted_len, converted_at;
  CliJsonTake take; /* May be NULL. */
  gpointer take_data;
  int idle_ms;
  void (*on_idle)(gpointer data); /* May be NULL. */
  gpointer idle_data;
};

CliJsonStream *cli_json_stream_new(int fd, const char *name, guint mib_max) {
  CliJsonStream *stream = g_new0(CliJsonStream, 1);
  stream->fd = fd;
  stream->name = name;
  stream->served_max = (gsize)mib_max << 20;
  return stream;
}

void cli_json_stream_free(CliJsonStream *stream) {
  g_free(stream->converted);
  g_free(stream);
}

void cli_json_stream_on_idle(CliJsonStream *stream, int idle_ms, void (*on_idle)(gpointer data),
                             gpointer data) {
  stream->idle_ms = idle_ms;
  stream->on_idle = on_idle;
  stream->idle_data = data;
}

void cli_json_stream_split(CliJsonStream *stream, CliJsonTake take, gpointer data) {
  stream->take = take;
  stream->take_data = data;
}

/* Works like read(2), but yields UTF-8. */
static gssize read_text(CliJsonStream *stream, char *out, gsize size) {
  if (stream->converted != NULL) {
    const gsize len = MIN(size, stream->converted_len - stream->converted_at);
    memcpy(out, stream->converted + stream->converted_at, len);
    stream->converted_at += len;
    return (gssize)len;
  }
  if (stream->on_idle != NULL &&
      poll(&(struct pollfd){stream->fd, POLLIN, 0}, 1, stream->idle_ms) <= 0)
    stream->on_idle(stream->idle_data);
  return qfs_read_some(stream->fd, out, size);
}

static void count_lines(CliJsonStream *stream) {
  const char *at = stream->buffer + stream->counted, *end = stream->buffer + stream->at;
  for (; at < end && (at = memchr(at, '\n', (gsize)(end - at))) != NULL; at++)
    stream->newlines++;
  stream->counted = MAX(stream->counted, stream->at);
}

/* Returns TRUE once the buffer has `wanted` unread bytes, and FALSE if the input ends before. */
static gboolean fill(CliJsonStream *stream, gsize wanted) {
  while (stream->end - stream->at < wanted) {
    count_lines(stream);
    stream->end -= stream->at;
    memmove(stream->buffer, stream->buffer + stream->at, stream->end);
    stream->at = stream->counted = 0;
    const ssize_t got = read_text(stream, stream->buffer + stream->end, BUFFER_BYTES - stream->end);
    stream->error = got < 0 ? errno : stream->error;
    if (got <= 0)
      return FALSE;
    stream->end += (gsize)got;
  }
  return TRUE;
}

static gboolean is_next(CliJsonStream *stream, const char *bytes) {
  return fill(stream, 1) && stream->buffer[stream->at] == *bytes && fill(stream, strlen(bytes)) &&
         memcmp(stream->buffer + stream->at, bytes, strlen(bytes)) == 0;
}

static gboolean is_utf16_mark_next(CliJsonStream *stream) {
  return is_next(stream, "\xff\xfe") || is_next(stream, "\xfe\xff");
}

/* Returns the rest of the input, or NULL after printing an error. */
static GString *read_all(CliJsonStream *stream) {
  g_autoptr(GString) all = g_string_new(NULL);
  for (; fill(stream, 1); stream->at = stream->end) {
    g_string_append_len(all, stream->buffer + stream->at, (gssize)(stream->end - stream->at));
    if (all->len > (gsize)UTF16_MIB_MAX << 20) {
      cli_fail(CLI_CODE_USAGE, "%s: %s is UTF-16, which may have at most %u MiB; save it as UTF-8",
               cli_run.command, stream->name, UTF16_MIB_MAX);
      return NULL;
    }
  }
  stream->newlines = 0;
  return cli_json_stream_end(stream) == CLI_OK ? g_steal_pointer(&all) : NULL;
}

/* Reports the line in which the first `valid` bytes of the UTF-16 `raw` end. */
static void refuse_utf16(CliJsonStream *stream, const GString *raw, gsize valid) {
  g_autofree char *start = g_convert(raw->str, (gssize)valid, "UTF-8", "UTF-16", NULL, NULL, NULL);
  stream->line = 1;
  for (const char *at = start; at != NULL && *at != '\0'; at++)
    stream->line += *at == '\n';
  cli_json_stream_refuse(stream, "the UTF-16 text is invalid or cut off");
}

/* Replaces the input with its conversion to UTF-8. Returns an exit status. */
static int convert_utf16(CliJsonStream *stream) {
  g_autoptr(GString) raw = read_all(stream);
  if (raw == NULL)
    return CLI_FAILED;
  g_autoptr(GError) error = NULL;
  gsize valid;
  stream->converted = g_convert(raw->str, (gssize)raw->len, "UTF-8", "UTF-16", &valid,
                                &stream->converted_len, &error);
  if (g_error_matches(error, G_CONVERT_ERROR, G_CONVERT_ERROR_NO_CONVERSION)) {
    cli_error("%s: %s is UTF-16, for which this system has no converter; save it as UTF-8",
              cli_run.command, stream->name);
    return CLI_FAILED;
  }
  if (stream->converted != NULL && valid == raw->len)
    return CLI_OK;
  refuse_utf16(stream, raw, valid);
  return CLI_USAGE;
}

/* Skips spaces and byte-order marks. Returns FALSE at the end of the input. */
static gboolean find_value(CliJsonStream *stream) {
  for (;;) {
    fill(stream, UTF8_MARK_BYTES);
    const char *next = stream->buffer + stream->at;
    if (stream->at == stream->end)
      return FALSE;
    const gsize skipped =
        g_ascii_isspace(*next) ? 1 : qfs_byte_order_mark_length(next, stream->end - stream->at);
    if (skipped == 0)
      return TRUE;
    stream->at += skipped;
  }
}

static size_t serve(void *out, size_t size, void *data) {
  CliJsonStream *stream = data;
  if (stream->served > stream->served_max || !fill(stream, 1))
    return 0;
  size = MIN(size, stream->end - stream->at);
  memcpy(out, stream->buffer + stream->at, size);
  stream->at += size;
  stream->served += size;
  return size;
}

static void note_line(CliJsonStream *stream) {
  count_lines(stream);
  stream->line = stream->newlines + 1;
}

/* Text in another encoding fails at its first line, or at its first byte that is not UTF-8. */
static const char *hint_for(const CliJsonStream *stream, const json_error_t *failure) {
  return stream->line == 1 || json_error_code(failure) == json_error_invalid_utf8 ? ENCODING_HINT
                                                                                  : "";
}

/* `flags` are added to Jansson's. */
static json_t *parse(CliJsonStream *stream, size_t flags) {
  find_value(stream);
  note_line(stream);
  stream->served = 0;
  json_error_t failure;
  /* etcd's identifiers exceed the range of Jansson's integers. */
  json_t *value = json_load_callback(serve, stream,
                                     flags | JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL |
                                         JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL,
                                     &failure);
  if (value != NULL) {
    stream->at -= MIN(stream->at, stream->served - (gsize)failure.position);
  } else if (stream->served > stream->served_max) {
    cli_json_stream_refuse(stream, "one JSON value may have at most %zu MiB",
                           stream->served_max >> 20);
  } else if (stream->error == 0) {
    const gboolean is_cut = json_error_code(&failure) == json_error_premature_end_of_input;
    stream->line += is_cut ? 0 : (guint64)MAX(failure.line, 1) - 1;
    cli_json_stream_refuse(stream, "invalid JSON: %s%s",
                           is_cut ? "the input is cut off" : failure.text,
                           hint_for(stream, &failure));
  }
  return value;
}

/* ---- Exports, which are too large to be parsed as a whole ---- */

static gboolean skip(CliJsonStream *stream, const char *character) {
  const gboolean is_there = find_value(stream) && is_next(stream, character);
  stream->at += (gsize)is_there;
  return is_there;
}

static gboolean expect(CliJsonStream *stream, const char *character) {
  if (skip(stream, character))
    return TRUE;
  note_line(stream);
  return stream->error == 0 &&
         (stream->at == stream->end
              ? cli_json_stream_refuse(stream, "invalid JSON: the input is cut off")
              : cli_json_stream_refuse(stream, "invalid JSON: '%s' expected", character));
}

/* Reads the rest of an array. */
static json_t *split_array(CliJsonStream *stream, gboolean is_in_object) {
  for (gsize position = 1; !skip(stream, "]"); position++) {
    g_autoptr(json_t) element =
        position == 1 || expect(stream, ",") ? parse(stream, JSON_DECODE_ANY) : NULL;
    if (element == NULL || !stream->take(element, position, is_in_object, stream->take_data))
      return NULL;
  }
  return json_array();
}

static gboolean is_listing_next(CliJsonStream *stream) {
  fill(stream, PEEK_BYTES);
  char start[PEEK_BYTES + 1] = "";
  memcpy(start, stream->buffer + stream->at, MIN(PEEK_BYTES, stream->end - stream->at));
  const char *name = start + 1 + strspn(start + 1, " \t\r\n");
  return *start == '{' &&
         (g_str_has_prefix(name, "\"header\"") || g_str_has_prefix(name, "\"count\""));
}

/* Reads the rest of an object. */
static json_t *split_listing(CliJsonStream *stream) {
  g_autoptr(json_t) listing = json_object();
  do {
    g_autoptr(json_t) key = parse(stream, JSON_DECODE_ANY);
    const char *name = json_string_value(key);
    if (key != NULL &&
        (name == NULL || strlen(name) != json_string_length(key) || qfs_json_has(listing, name))) {
      cli_json_stream_refuse(stream,
                             "invalid JSON: the name of a member is missing, invalid or repeated");
      return NULL;
    }
    if (name == NULL || !expect(stream, ":"))
      return NULL;
    const gboolean has_keys = strcmp(name, "kvs") == 0 && skip(stream, "[");
    json_t *value = has_keys ? split_array(stream, TRUE) : parse(stream, JSON_DECODE_ANY);
    if (value == NULL)
      return NULL;
    json_object_set_new(listing, name, value);
  } while (skip(stream, ","));
  return expect(stream, "}") ? g_steal_pointer(&listing) : NULL;
}

static json_t *parse_outermost(CliJsonStream *stream) {
  note_line(stream);
  if (stream->take != NULL && skip(stream, "["))
    return split_array(stream, FALSE);
  if (stream->take != NULL && is_listing_next(stream) && skip(stream, "{"))
    return split_listing(stream);
  return parse(stream, 0);
}

/* ---- Values and lines ---- */

json_t *cli_json_stream_next(CliJsonStream *stream, int *out_status) {
  *out_status = stream->line == 0 && is_utf16_mark_next(stream) ? convert_utf16(stream) : CLI_OK;
  if (*out_status != CLI_OK)
    return NULL;
  const gboolean has_value = find_value(stream);
  json_t *value = has_value ? parse_outermost(stream) : NULL;
  if (value == NULL && stream->error != 0)
    *out_status = cli_json_stream_end(stream);
  else if (value == NULL && has_value)
    *out_status = CLI_FAILED;
  return value;
}

json_t *cli_json_parse_line(const char *line, gsize len, json_error_t *out_failure) {
  const gsize mark = qfs_byte_order_mark_length(line, len);
  return json_loadb(line + mark, len - mark, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, out_failure);
}

json_t *cli_json_stream_next_line(CliJsonStream *stream, int *out_status) {
  g_autoptr(GString) line = g_string_new(NULL);
  const char *newline = NULL;
  while (newline == NULL && fill(stream, 1)) {
    const char *start = stream->buffer + stream->at;
    newline = memchr(start, '\n', stream->end - stream->at);
    const gsize len = newline != NULL ? (gsize)(newline + 1 - start) : stream->end - stream->at;
    if (line->len <= stream->served_max)
      g_string_append_len(line, start, (gssize)len);
    stream->at += len;
  }
  *out_status = CLI_OK;
  if (line->len == 0 || stream->error != 0)
    return NULL;
  stream->line++;
  json_error_t failure;
  json_t *value =
      line->len <= stream->served_max ? cli_json_parse_line(line->str, line->len, &failure) : NULL;
  if (line->len > stream->served_max)
    cli_json_stream_refuse(stream, "a line may have at most %zu MiB", stream->served_max >> 20);
  else if (value == NULL)
    cli_json_stream_refuse(stream, "invalid JSON: %s", failure.text);
  *out_status = value != NULL ? CLI_OK : CLI_USAGE;
  return value;
}

const char *cli_json_stream_pending(const CliJsonStream *stream, gsize *out_len) {
  *out_len = stream->end - stream->at;
  return stream->buffer + stream->at;
}

void cli_json_stream_drop(CliJsonStream *stream, gsize len, guint lines) {
  stream->at += len;
  stream->line += lines;
}

int cli_json_stream_end(const CliJsonStream *stream) {
  if (stream->error == 0)
    return CLI_OK;
  cli_fail(cli_code(stream->error), "%s: cannot read %s: %s", cli_run.command, stream->name,
           g_strerror(stream->error));
  return CLI_FAILED;
}

gboolean cli_json_stream_refuse(const CliJsonStream *stream, const char *format, ...) {
  va_list args;
  va_start(args, format);
  g_autofree char *message = g_strdup_vprintf(format, args);
  va_end(args);
  cli_fail(CLI_CODE_USAGE, "%s: %s, line %" G_GUINT64_FORMAT ": %s", cli_run.command, stream->name,
           stream->line, message);
  return FALSE;
}
