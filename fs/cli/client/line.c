/* line.c - writes the JSON line of a key, without holding a large value in memory. */
#include "fs/cli/client/line.h"
#include "fs/cli/client/author.h"
#include "storage/record/decimal.h"
#include "storage/record/hash.h"

#include <string.h>
#include <sys/stat.h>

char *cli_get_expires_text(gint64 deadline_ms) {
  g_autoptr(GDateTime) time = g_date_time_new_from_unix_utc(deadline_ms / 1000);
  /* RFC 3339 has no years after 9999. */
  g_autofree char *second = time != NULL ? g_date_time_format(time, "%Y-%m-%dT%H:%M:%S")
                                         : g_strdup("9999-12-31T23:59:59");
  return g_strdup_printf("%s.%03dZ", second, (int)(deadline_ms % 1000));
}

#define ESCAPE_MAX 6
#define BLOCK_BYTES 4096
#define RUN_BYTES 32

/* Writes the JSON escape of the character `c` to `to`, and returns its end. */
static char *write_escape(char *to, guchar c) {
  static const char letters[] = {['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f',
                                 ['\r'] = 'r', ['"'] = '"',  ['\\'] = '\\'};
  static const char digits[] = "0123456789abcdef";
  if (c < sizeof letters && letters[c] != '\0')
    return mempcpy(to, (const char[]){'\\', letters[c]}, 2);
  return mempcpy(to, (const char[]){'\\', 'u', '0', '0', digits[c >> 4], digits[c & 15]},
                 ESCAPE_MAX);
}

/* Returns TRUE if none of the next RUN_BYTES bytes can need an escape. Has no early exit, so that the
 * compiler can test them all at once. */
static gboolean is_plain_run(const char *text) {
  guint8 special = 0;
  for (guint i = 0; i < RUN_BYTES; i++) {
    const guchar c = (guchar)text[i];
    special |= (c < ' ') | (c == '"') | (c == '\\') | (c == 0x7f) | (c == 0xc2);
  }
  return special == 0;
}

/* Appends whole UTF-8 characters as part of a JSON string. U+007F to U+009F are escaped too, because a
 * terminal would interpret them. A GString is too slow for single characters, so they are collected. */
static void append_text(GString *out, const char *text, gsize len) {
  char block[ESCAPE_MAX * BLOCK_BYTES];
  for (gsize i = 0; i < len;) {
    char *to = block;
    for (const gsize end = MIN(len, i + BLOCK_BYTES); i < end;) {
      if (end - i >= RUN_BYTES && is_plain_run(text + i)) {
        to = mempcpy(to, text + i, RUN_BYTES);
        i += RUN_BYTES;
        continue;
      }
      for (const gsize run_end = MIN(end, i + RUN_BYTES); i < run_end; i++) {
        const guchar c = (guchar)text[i];
        if (c < ' ' || c == '"' || c == '\\' || c == 0x7f)
          to = write_escape(to, c);
        else if (c == 0xc2 && i + 1 < len && (guchar)text[i + 1] < 0xa0)
          to = write_escape(to, (guchar)text[++i]);
        else
          *to++ = (char)c;
      }
    }
    g_string_append_len(out, block, to - block);
  }
}

static void append_key(const GString *key, GString *out) {
  if (g_utf8_validate_len(key->str, key->len, NULL)) {
    g_string_append(out, "{\"key\":\"");
    append_text(out, key->str, key->len);
  } else {
    g_autofree char *encoded = g_base64_encode((const guchar *)key->str, key->len);
    g_string_append(out, "{\"key_base64\":\"");
    g_string_append(out, encoded);
  }
}

void cli_get_line_missing(const GString *key, GString *out) {
  append_key(key, out);
  g_string_append(out, "\",\"timestamp\":\"0\"}\n");
}

void cli_get_line_begin(CliGetLine *line, const QfsScanFrame *file, const GString *key,
                        GString *out) {
  *line = (CliGetLine){.file = *file, .top_mode = line->top_mode};
  append_key(key, out);
  if (S_ISDIR(file->mode)) {
    g_string_append(out, "\",\"type\":\"directory");
    return;
  }
  if (S_ISLNK(file->mode))
    g_string_append(out, "\",\"type\":\"symlink");
  g_string_append(out, file->is_text ? "\",\"value\":\"" : "\",\"value_base64\":\"");
}

/* Appends the base64 of `data`, or with NULL the end of the encoding. */
static void append_base64(CliGetLine *line, const char *data, gsize len, GString *out) {
  const gsize at = out->len;
  g_string_set_size(out, at + (len / 3 + 2) * 4);
  const gsize added =
      data != NULL
          ? g_base64_encode_step((const guchar *)data, len, FALSE, out->str + at,
                                 &line->base64_state, &line->base64_save)
          : g_base64_encode_close(FALSE, out->str + at, &line->base64_state, &line->base64_save);
  g_string_truncate(out, at + added);
}

void cli_get_line_add(CliGetLine *line, const char *data, gsize len, GString *out) {
  if (line->file.is_text)
    append_text(out, data, len);
  else
    append_base64(line, data, len, out);
}

/* Returns the borrowed JSON of an author. It is formatted once, because most keys share a few authors. */
static const char *author_json(const QfsAuthorText *author) {
  static GHashTable *formatted;
  if (formatted == NULL)
    formatted = g_hash_table_new(qfs_str_hash, g_str_equal);
  char *text = g_hash_table_lookup(formatted, author->text);
  if (text == NULL) {
    g_autoptr(json_t) json = cli_author_json(author->text);
    text = json_is_null(json) ? g_strdup("null") : g_strchomp(qfs_json_text(json, FALSE));
    g_hash_table_insert(formatted, g_strdup(author->text), text);
  }
  return text;
}

void cli_get_line_end(CliGetLine *line, GString *out) {
  const QfsScanFrame *file = &line->file;
  if (!file->is_text)
    append_base64(line, NULL, 0, out);
  if (!S_ISLNK(file->mode)) {
    const guint mode = file->mode & (S_ISDIR(file->mode) ? S_ISVTX | 0777 : 0777);
    g_string_append(out, "\",\"mode\":\"");
    for (int shift = 9; shift >= 0; shift -= 3)
      g_string_append_c(out, (char)('0' + (mode >> shift & 7)));
  }
  if (line->top_mode != 0)
    g_string_append_printf(out, "\",\"top_mode\":\"%04o", line->top_mode & 01777);
  g_string_append(out, "\",\"timestamp\":\"");
  g_string_append(out, qfs_decimal(file->timestamp, &(QfsDecimal){0}));
  if (file->deadline_ms != 0) {
    g_autofree char *expires = cli_get_expires_text(file->deadline_ms);
    g_string_append(out, "\",\"expires\":\"");
    g_string_append(out, expires);
  }
  g_string_append(out, "\",\"author\":");
  g_string_append(out, author_json(&file->author));
  g_string_append(out, "}\n");
}
