/* json_stream.c - feeds Jansson from a buffer, and takes back what it has not used. See json_stream.h. */
#include "fs/cli/input/json_stream.h"

#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#define BUFFER_BYTES (1 << 16)
/* Enough for the beginning of an object, up to the end of its first name. */
#define PEEK_BYTES 64
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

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
  /* For UTF-16, the converter and the bytes that it has yet to convert. Otherwise NULL. */
  GIConv converter;
  char *raw;
  gsize raw_len;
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
  g_clear_pointer(&stream->converter, g_iconv_close);
  g_free(stream->raw);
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

/* Works like read(2), but yields UTF-8. Fails with EILSEQ if UTF-16 is invalid or cut off. */
static ssize_t read_text(CliJsonStream *stream, char *out, gsize size) {
  if (stream->on_idle != NULL &&
      poll(&(struct pollfd){stream->fd, POLLIN, 0}, 1, stream->idle_ms) <= 0)
    stream->on_idle(stream->idle_data);
  if (stream->converter == NULL)
    return TEMP_FAILURE_RETRY(read(stream->fd, out, size));
  for (;;) {
    char *in = stream->raw;
    gsize room = size;
    const gboolean is_invalid =
        g_iconv(stream->converter, &in, &stream->raw_len, &out, &room) == (gsize)-1 &&
        errno == EILSEQ;
    memmove(stream->raw, in, stream->raw_len);
    if (room < size)
      return (ssize_t)(size - room);
    const ssize_t got = is_invalid
                            ? 0
                            : TEMP_FAILURE_RETRY(read(stream->fd, stream->raw + stream->raw_len,
                                                      BUFFER_BYTES - stream->raw_len));
    if (got == 0 && stream->raw_len > 0) {
      errno = EILSEQ;
      return -1;
    }
    if (got <= 0)
      return got;
    stream->raw_len += (gsize)got;
  }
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

/* Hands the bytes that have been read over to a converter. Returns FALSE if the system has none. */
static gboolean begin_utf16(CliJsonStream *stream) {
  GIConv converter = g_iconv_open("UTF-8", "UTF-16");
  if ((gintptr)converter == -1)
    return FALSE;
  stream->converter = converter;
  stream->raw = g_memdup2(stream->buffer, BUFFER_BYTES);
  stream->raw_len = stream->end;
  stream->end = 0;
  return TRUE;
}

/* Skips spaces and byte-order marks. Returns FALSE at the end of the input. */
static gboolean find_value(CliJsonStream *stream) {
  while (fill(stream, 1)) {
    if (g_ascii_isspace(stream->buffer[stream->at]))
      stream->at++;
    else if (is_next(stream, BYTE_ORDER_MARK))
      stream->at += strlen(BYTE_ORDER_MARK);
    else
      return TRUE;
  }
  return FALSE;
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

static gboolean is_in_other_encoding(CliJsonStream *stream) {
  return is_utf16_mark_next(stream) ||
         (fill(stream, 2) &&
          (stream->buffer[stream->at] == 0) != (stream->buffer[stream->at + 1] == 0));
}

static void note_line(CliJsonStream *stream) {
  count_lines(stream);
  stream->line = stream->newlines + 1;
}

/* `flags` are added to Jansson's. */
static json_t *parse(CliJsonStream *stream, size_t flags) {
  find_value(stream);
  note_line(stream);
  stream->served = 0;
  if (is_in_other_encoding(stream)) {
    cli_json_stream_refuse(stream, "the encoding is unknown or mixed; save all of the text as "
                                   "UTF-8, or as UTF-16 with a byte-order mark");
    return NULL;
  }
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
    cli_json_stream_refuse(stream, "invalid JSON: %s",
                           is_cut ? "the input is cut off" : failure.text);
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
    json_t *value = name == NULL || !expect(stream, ":") ? NULL
                    : strcmp(name, "kvs") == 0 && skip(stream, "[")
                        ? split_array(stream, TRUE)
                        : parse(stream, JSON_DECODE_ANY);
    if (value == NULL)
      return NULL;
    json_object_set_new(listing, name, value);
  } while (skip(stream, ","));
  return expect(stream, "}") ? g_steal_pointer(&listing) : NULL;
}

static json_t *parse_outermost(CliJsonStream *stream) {
  note_line(stream);
  if (stream->take == NULL || is_in_other_encoding(stream))
    return parse(stream, 0);
  return skip(stream, "[")                              ? split_array(stream, FALSE)
         : is_listing_next(stream) && skip(stream, "{") ? split_listing(stream)
                                                        : parse(stream, 0);
}

/* ---- Values and lines ---- */

json_t *cli_json_stream_next(CliJsonStream *stream, int *out_status) {
  if (stream->line == 0 && is_utf16_mark_next(stream) && !begin_utf16(stream)) {
    cli_error("%s: %s is UTF-16, for which this system has no converter; save it as UTF-8",
              cli_run.command, stream->name);
    *out_status = CLI_FAILED;
    return NULL;
  }
  const gboolean has_value = find_value(stream);
  json_t *value = has_value ? parse_outermost(stream) : NULL;
  *out_status = has_value && value == NULL ? CLI_FAILED : CLI_OK;
  if (value == NULL && stream->error == EILSEQ) {
    stream->line = stream->newlines + 1;
    cli_json_stream_refuse(stream, "the UTF-16 text is invalid or cut off");
    *out_status = CLI_USAGE;
  } else if (value == NULL && stream->error != 0) {
    *out_status = cli_json_stream_end(stream);
  }
  return value;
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
  const gsize mark = g_str_has_prefix(line->str, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
  json_error_t failure;
  json_t *value = line->len <= stream->served_max
                      ? json_loadb(line->str + mark, line->len - mark,
                                   JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &failure)
                      : NULL;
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
