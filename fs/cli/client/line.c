/* line.c - writes the JSON line of a key. See line.h.
 *
 * The members that every line of a dump has are written directly, because Jansson would take several times as
 * long as reading the key.
 */
#include "fs/cli/client/line.h"

#include "fs/cli/client/author.h"
#include "storage/record/decimal.h"
#include "storage/record/hash.h"

#include <string.h>
#include <sys/stat.h>

/* ---- Streamed text ---- */

#define ESCAPE_BYTES 6
#define BLOCK_BYTES 4096
#define RUN_BYTES 32
#define DEL 0x7f
/* The first byte of U+0080 to U+00BF, of which those before U+00A0 are control characters. */
#define C1_LEAD 0xc2

static char *write_unit(char *to, guint unit) {
  static const char digits[] = "0123456789abcdef";
  const char escape[ESCAPE_BYTES] = {'\\',
                                     'u',
                                     digits[unit >> 12],
                                     digits[unit >> 8 & 15],
                                     digits[unit >> 4 & 15],
                                     digits[unit & 15]};
  return mempcpy(to, escape, sizeof escape);
}

/* Writes the JSON escape of the character `c` to `to`, and returns its end. */
static char *write_escape(char *to, gunichar c) {
  static const char letters[] = {['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f',
                                 ['\r'] = 'r', ['"'] = '"',  ['\\'] = '\\'};
  if (c < sizeof letters && letters[c] != '\0')
    return mempcpy(to, (const char[]){'\\', letters[c]}, 2);
  if (c < 0x10000)
    return write_unit(to, c);
  to = write_unit(to, 0xd800 + ((c - 0x10000) >> 10)); /* A surrogate pair. */
  return write_unit(to, 0xdc00 + (c & 0x3ff));
}

/* Has no branches, so that the compiler can test a run of bytes at once. */
static inline gboolean may_need_escape(guchar c, gboolean is_ascii) {
  return (c < ' ') | (c == '"') | (c == '\\') | (c == DEL) | (c == C1_LEAD) |
         ((c > DEL) & is_ascii);
}

static gboolean is_plain_run(const char *text, gboolean is_ascii) {
  guint8 special = 0;
  for (guint i = 0; i < RUN_BYTES; i++)
    special |= (guint8)may_need_escape((guchar)text[i], is_ascii);
  return special == 0;
}

/* Copies the byte at *at to `to`, or escapes the character that begins there. Advances *at, and returns the
 * end of the output. */
static inline char *write_next(char *to, const char **at, gboolean is_ascii) {
  const guchar first = (guchar) * *at;
  const gboolean is_printable_latin1 = first == C1_LEAD && (guchar)(*at)[1] >= 0xa0 && !is_ascii;
  if (!may_need_escape(first, is_ascii) || is_printable_latin1) {
    *to = *(*at)++;
    return to + 1;
  }
  to = write_escape(to, first <= DEL ? first : g_utf8_get_char(*at));
  *at = g_utf8_next_char(*at);
  return to;
}

/* Appends whole UTF-8 characters as part of a JSON string. U+007F to U+009F are escaped too, because a
 * terminal would interpret them. A GString is too slow for single characters, so they are collected. */
static void append_text(GString *out, const char *text, gsize len, gboolean is_ascii) {
  char block[ESCAPE_BYTES * (BLOCK_BYTES + 1)]; /* Its last character may need a surrogate pair. */
  for (const char *at = text; (gsize)(at - text) < len;) {
    char *to = block;
    const char *end = at + MIN(len - (gsize)(at - text), BLOCK_BYTES);
    while (at < end) {
      const char *run_end = at + MIN(end - at, RUN_BYTES);
      if (run_end - at == RUN_BYTES && is_plain_run(at, is_ascii)) {
        to = mempcpy(to, at, RUN_BYTES);
        at = run_end;
      }
      while (at < run_end)
        to = write_next(to, &at, is_ascii);
    }
    g_string_append_len(out, block, to - block);
  }
}

/* Appends the base64 of `data`, or with NULL the end of the encoding. */
static void append_base64(CliLine *line, const char *data, gsize len, GString *out) {
  const gsize at = out->len;
  g_string_set_size(out, at + (len / 3 + 2) * 4);
  const gsize added =
      data != NULL
          ? g_base64_encode_step((const guchar *)data, len, FALSE, out->str + at,
                                 &line->base64_state, &line->base64_save)
          : g_base64_encode_close(FALSE, out->str + at, &line->base64_state, &line->base64_save);
  g_string_truncate(out, at + added);
}

/* ---- Members ---- */

static gsize flags_of(const CliLine *line) {
  return JSON_COMPACT | (line->is_ascii ? JSON_ENSURE_ASCII : 0);
}

/* Appends the comma before a member, and `start`, which is its beginning. */
static void begin_member(CliLine *line, const char *start, GString *out) {
  if (line->has_members)
    g_string_append_c(out, ',');
  line->has_members = TRUE;
  g_string_append(out, start);
}

/* Appends a member whose `text` needs no escapes. `start` ends with the string's opening quote. */
static void append_plain(CliLine *line, const char *start, const char *text, GString *out) {
  begin_member(line, start, out);
  g_string_append_c(g_string_append(out, text), '"');
}

/* Appends the members of `object`, which must have some. */
static void append_members(CliLine *line, json_t *object, GString *out) {
  begin_member(line, "", out);
  qfs_json_append(out, object, flags_of(line) | JSON_EMBED);
}

static void append_string(CliLine *line, const char *name, const char *text, GString *out) {
  g_autoptr(json_t) object = json_object();
  qfs_json_set_text(object, name, text);
  append_members(line, object, out);
}

static void append_key(CliLine *line, GString *out) {
  if (g_utf8_validate_len(line->key, line->key_len, NULL)) {
    begin_member(line, "\"key\":\"", out);
    append_text(out, line->key, line->key_len, line->is_ascii);
    g_string_append_c(out, '"');
    return;
  }
  g_autoptr(json_t) object = json_object(), key = json_stringn_nocheck(line->key, line->key_len);
  qfs_json_add_encoded(object, "key", key, QFS_JSON_BASE64);
  append_members(line, object, out);
}

static void append_mode(CliLine *line, const char *start, guint mode, GString *out) {
  char digits[] = "0000";
  for (guint i = 0; i < strlen(digits); i++)
    digits[i] = (char)('0' + (mode >> (9 - 3 * i) & 7));
  append_plain(line, start, digits, out);
}

static void append_deadline(CliLine *line, GString *out) {
  const gint64 deadline_ms = line->file.deadline_ms;
  g_autoptr(GDateTime) time = g_date_time_new_from_unix_utc(deadline_ms / 1000);
  /* RFC 3339 has no years after 9999. */
  g_autofree char *second = time != NULL ? g_date_time_format(time, "%Y-%m-%dT%H:%M:%S")
                                         : g_strdup("9999-12-31T23:59:59");
  g_autofree char *text = g_strdup_printf("%s.%03dZ", second, (int)(deadline_ms % 1000));
  append_plain(line, "\"expires\":\"", text, out);
}

/* Returns the borrowed JSON of an author. It is formatted once, because most keys share a few authors. */
static const char *author_json(const CliLine *line) {
  static GHashTable *formatted[2]; /* Indexed by `is_ascii`. */
  GHashTable **table = &formatted[line->is_ascii];
  if (*table == NULL)
    *table = g_hash_table_new(qfs_str_hash, g_str_equal);
  GString *text = g_hash_table_lookup(*table, line->file.author.text);
  if (text == NULL) {
    g_autoptr(json_t) json = cli_author_json(line->file.author.text);
    text = g_string_new(NULL);
    qfs_json_append(text, json, flags_of(line));
    g_hash_table_insert(*table, g_strdup(line->file.author.text), text);
  }
  return text->str;
}

/* ---- Lines ---- */

static gboolean has(const CliLine *line, CliLineMembers member) {
  return (line->members & member) != 0;
}

static gboolean has_value(const CliLine *line) {
  return has(line, CLI_LINE_VALUE) && !S_ISDIR(line->file.mode);
}

void cli_line_begin(CliLine *line, GString *out) {
  line->has_members = FALSE;
  line->base64_state = line->base64_save = 0;
  g_string_append_c(out, '{');
  if (line->leading != NULL)
    append_members(line, line->leading, out);
  if (line->key != NULL)
    append_key(line, out);
  if (S_ISDIR(line->file.mode) || S_ISLNK(line->file.mode))
    append_plain(line, "\"type\":\"", S_ISDIR(line->file.mode) ? "directory" : "symlink", out);
  if (has(line, CLI_LINE_DELETE))
    begin_member(line, "\"delete\":true", out);
  if (has_value(line))
    begin_member(line, line->file.is_text ? "\"value\":\"" : "\"value_base64\":\"", out);
}

void cli_line_add(CliLine *line, const char *data, gsize len, GString *out) {
  if (len == 0)
    return;
  g_assert(has_value(line));
  if (line->file.is_text)
    append_text(out, data, len, line->is_ascii);
  else
    append_base64(line, data, len, out);
}

void cli_line_end(CliLine *line, GString *out) {
  const QfsScanFrame *file = &line->file;
  if (has_value(line) && !file->is_text)
    append_base64(line, NULL, 0, out);
  if (has_value(line))
    g_string_append_c(out, '"');
  if (has(line, CLI_LINE_MODE) && !S_ISLNK(file->mode))
    append_mode(line, "\"mode\":\"", file->mode & (S_ISDIR(file->mode) ? S_ISVTX | 0777 : 0777),
                out);
  if (line->has_top_mode)
    append_mode(line, "\"top_mode\":\"", line->top_mode & (S_ISVTX | 0777), out);
  if (has(line, CLI_LINE_TIMESTAMP))
    append_plain(line, "\"timestamp\":\"", qfs_decimal(file->timestamp, &(QfsDecimal){0}), out);
  if (has(line, CLI_LINE_VERSION))
    append_string(line, "version", file->version, out);
  if (line->at != NULL)
    append_string(line, "at", line->at, out);
  if (line->ttl_ms != 0) {
    g_autofree char *ttl = g_strdup_printf("%" G_GUINT64_FORMAT "ms", line->ttl_ms);
    append_string(line, "ttl", ttl, out);
  }
  if (file->deadline_ms != 0)
    append_deadline(line, out);
  if (has(line, CLI_LINE_STORED)) {
    begin_member(line, "\"author\":", out);
    g_string_append(out, author_json(line));
  }
  g_string_append(out, "}\n");
}

void cli_line_append(CliLine *line, const void *value, gsize len, GString *out) {
  line->file.is_text = len == 0 || g_utf8_validate_len(value, len, NULL);
  cli_line_begin(line, out);
  cli_line_add(line, value, len, out);
  cli_line_end(line, out);
}
