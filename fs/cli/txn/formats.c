/* formats.c - turns the lines of `get --json`, Consul's export and etcdctl's JSON into entries.
 *
 * All input is read before anything is changed. Large values wait in an unnamed temporary file.
 */
#include "fs/cli/txn/entry.h"

#include "fs/cli/txn/json_stream.h"
#include "fs/util/ttl.h"
#include "storage/os/plain_file.h"
#include "storage/record/record.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <string.h>
#include <unistd.h>

/* A large value in the temporary file. */
typedef struct {
  CliEntry *entry;
  gsize offset, len;
} Spooled;

typedef struct {
  CliJsonStream *stream;
  CliReading *reading;
  GPtrArray *entries;
  int spool; /* The temporary file, or -1. */
  gsize spool_size;
  GArray *spooled;
} Reader;

#define REFUSE(reader, ...) cli_json_stream_refuse((reader)->stream, __VA_ARGS__)

/* ---- Members ---- */

/* Returns the bytes of a string, or NULL if `string` is none or is not valid base64. */
static GBytes *decode(const json_t *string, gboolean is_base64) {
  const char *text = json_string_value(string);
  gsize len = json_string_length(string);
  if (text == NULL || !is_base64)
    return text != NULL ? g_bytes_new(text, len) : NULL;
  /* GLib would skip what it does not understand. */
  const gsize digits = strspn(text, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "+/");
  if (len % 4 != 0 || len - digits > 2 || strspn(text + digits, "=") != len - digits)
    return NULL;
  guchar *data = g_base64_decode(text, &len);
  return g_bytes_new_take(data, len);
}

/* Reads the member `name` or NAME_base64 of a line. *out stays NULL if it has neither. */
static gboolean read_bytes(const Reader *reader, const json_t *line, const char *name,
                           GBytes **out) {
  g_autofree char *other = g_strconcat(name, "_base64", NULL);
  const json_t *plain = json_object_get(line, name), *encoded = json_object_get(line, other);
  if (plain != NULL && encoded != NULL)
    return REFUSE(reader, "give either \"%s\" or \"%s\"", name, other);
  *out = decode(plain != NULL ? plain : encoded, plain == NULL);
  if (*out != NULL || (plain == NULL && encoded == NULL))
    return TRUE;
  return plain != NULL ? REFUSE(reader, "\"%s\" must be a string", name)
                       : REFUSE(reader, "\"%s\" must be a string in base64", other);
}

/* Returns the text of a member, "" if that is no usable string, or NULL if there is none. */
static const char *text_of(const json_t *line, const char *name) {
  const json_t *member = json_object_get(line, name);
  const char *text = json_string_value(member);
  return member == NULL                                               ? NULL
         : text != NULL && strlen(text) == json_string_length(member) ? text
                                                                      : "";
}

static gboolean read_timestamp(const Reader *reader, const json_t *line, const char *name,
                               gboolean *out_has, guint64 *out) {
  const json_t *member = json_object_get(line, name);
  *out_has = member != NULL;
  *out = 0;
  return member == NULL || (json_is_real(member) && json_real_value(member) == 0) ||
         g_ascii_string_to_unsigned(text_of(line, name), 10, 0, G_MAXUINT64, out, NULL) ||
         REFUSE(reader, "\"%s\" must be a string of digits, because numbers lose precision", name);
}

static gboolean read_timestamps(const Reader *reader, const json_t *line, CliEntry *entry) {
  CliAction *action = &entry->action;
  const CliTimestamps use = reader->reading->timestamps;
  if (!read_timestamp(reader, line, "if_timestamp", &action->has_condition, &action->if_timestamp))
    return FALSE;
  if (entry->type != CLI_ENTRY_VALUE)
    return !action->has_condition || REFUSE(reader, "only a value can have \"if_timestamp\"");
  if (use == CLI_TIMESTAMPS_IGNORE || (use == CLI_TIMESTAMPS_CHECK && action->has_condition))
    return TRUE;
  return use == CLI_TIMESTAMPS_KEEP
             ? read_timestamp(reader, line, "timestamp", &action->has_timestamp, &action->timestamp)
             : read_timestamp(reader, line, "timestamp", &action->has_condition,
                              &action->if_timestamp);
}

static gboolean read_deadline(const Reader *reader, const json_t *line, CliAction *action) {
  const char *ttl = text_of(line, "ttl"), *expires = text_of(line, "expires");
  if (ttl != NULL && expires != NULL)
    return REFUSE(reader, "give either \"ttl\" or \"expires\"");
  if (ttl != NULL)
    return qfs_range_parse(QFS_TTL_RANGE, ttl, &action->ttl_ms) ||
           REFUSE(reader, "\"ttl\" must be a duration such as \"30s\"");
  if (expires == NULL)
    return TRUE;
  g_autoptr(GDateTime) time = g_date_time_new_from_iso8601(expires, NULL);
  if (time == NULL ||
      g_date_time_to_unix(time) > G_GINT64_CONSTANT(253402300799)) /* The year 9999. */
    return REFUSE(reader, "\"expires\" must be a time such as \"2030-01-31T12:00:00Z\"");
  const gint64 ms =
      g_date_time_to_unix(time) * 1000 + (g_date_time_get_microsecond(time) + 500) / 1000;
  action->deadline_ms = (guint64)CLAMP(ms, 1, G_GINT64_CONSTANT(253402300799999));
  return TRUE;
}

/* ---- Entries ---- */

static CliEntry *add_entry(const Reader *reader, const char *key, gsize len) {
  const char *nul = len > 0 ? memchr(key, '\0', len) : NULL;
  CliEntry *entry = cli_entries_add(reader->entries, g_strndup(len > 0 ? key : "", len));
  if (nul != NULL) {
    entry->whole_key = g_bytes_new(key, len);
    entry->objection = "is followed by a NUL byte, which no name can contain";
  }
  return entry;
}

/* Takes ownership of `value`. */
static gboolean set_value(Reader *reader, CliEntry *entry, GBytes *value) {
  const Spooled spooled = {entry, reader->spool_size, g_bytes_get_size(value)};
  entry->action.verb = CLI_VERB_PUT;
  entry->value = value;
  if (spooled.len <= QFS_INLINE_MAX)
    return TRUE;
  if (reader->spool < 0) {
    g_autofree char *path = g_build_filename(g_get_tmp_dir(), "quorumfs-XXXXXX", NULL);
    if ((reader->spool = g_mkstemp_full(path, O_RDWR | O_CLOEXEC, 0600)) >= 0)
      g_unlink(path);
  }
  if (reader->spool < 0 ||
      !qfs_write_all(reader->spool, g_bytes_get_data(value, NULL), spooled.len)) {
    cli_fail(cli_code(errno),
             "%s: cannot keep the large values in %s: %s; set TMPDIR to another directory",
             cli_run.command, g_get_tmp_dir(), g_strerror(errno));
    return FALSE;
  }
  reader->spool_size += spooled.len;
  g_array_append_val(reader->spooled, spooled);
  g_clear_pointer(&entry->value, g_bytes_unref);
  return TRUE;
}

static gboolean map_spooled(const Reader *reader) {
  g_autoptr(GError) error = NULL;
  g_autoptr(GMappedFile) file = g_mapped_file_new_from_fd(reader->spool, FALSE, &error);
  if (file == NULL) {
    cli_error("%s: %s", cli_run.command, error->message);
    return FALSE;
  }
  g_autoptr(GBytes) all = g_mapped_file_get_bytes(file);
  for (guint i = 0; i < reader->spooled->len; i++) {
    const Spooled *spooled = &g_array_index(reader->spooled, Spooled, i);
    spooled->entry->value = g_bytes_new_from_bytes(all, spooled->offset, spooled->len);
  }
  return TRUE;
}

/* ---- The lines of `get` ---- */

static gboolean check_members(const Reader *reader, json_t *line) {
  static const char *const known[] = {
      "key",          "value", "mode",    "timestamp", "command", "key_base64",
      "value_base64", "type",  "expires", "ttl",       "delete",  "if_timestamp",
      "version",      "at",    "dry_run", "top_mode",  "author",  NULL};
  for (void *at = json_object_iter(line); at != NULL; at = json_object_iter_next(line, at))
    if (!g_strv_contains(known, json_object_iter_key(at)))
      return REFUSE(reader, "unknown member \"%.100s\"", json_object_iter_key(at));
  return TRUE;
}

static gboolean read_type(const Reader *reader, const json_t *line, CliEntry *entry) {
  const char *type = text_of(line, "type");
  const json_t *deletes = json_object_get(line, "delete");
  entry->type = g_strcmp0(type, "directory") == 0 ? CLI_ENTRY_DIRECTORY
                : g_strcmp0(type, "symlink") == 0 ? CLI_ENTRY_SYMLINK
                                                  : CLI_ENTRY_VALUE;
  if (type != NULL && entry->type == CLI_ENTRY_VALUE)
    return REFUSE(reader, "\"type\" must be \"directory\" or \"symlink\"");
  if (deletes != NULL && !json_is_boolean(deletes))
    return REFUSE(reader, "\"delete\" must be true or false");
  if (json_is_true(deletes) && entry->type == CLI_ENTRY_DIRECTORY)
    return REFUSE(reader, "a directory cannot be deleted");
  if (json_is_true(deletes)) {
    entry->type = CLI_ENTRY_VALUE;
    entry->action.verb = CLI_VERB_DELETE;
  }
  return TRUE;
}

/* Reads the value, mode and deadline. */
static gboolean read_content(Reader *reader, const json_t *line, CliEntry *entry) {
  const char *mode = text_of(line, "mode");
  g_autoptr(GBytes) value = NULL;
  if (!read_bytes(reader, line, "value", &value))
    return FALSE;
  const gboolean is_directory = entry->type == CLI_ENTRY_DIRECTORY;
  if (is_directory && value != NULL)
    return REFUSE(reader, "a directory cannot have a value");
  if (!is_directory && value == NULL)
    return (entry->action.has_condition && !qfs_json_has(line, "ttl")) ||
           REFUSE(reader, "the key has neither \"value\", \"value_base64\" nor \"delete\"");
  if (mode != NULL && !cli_entry_parse_mode(entry, mode))
    return REFUSE(reader, "\"mode\" must be an octal string such as \"0644\", without set-ID bits");
  entry->action.is_mode_listed = TRUE;
  if (!read_deadline(reader, line, &entry->action))
    return FALSE;
  if (entry->type != CLI_ENTRY_VALUE && entry->action.ttl_ms + entry->action.deadline_ms != 0)
    return REFUSE(reader, "only a value can expire");
  entry->action.verb = CLI_VERB_PUT;
  return is_directory || set_value(reader, entry, g_steal_pointer(&value));
}

static gboolean read_top_mode(const Reader *reader, const json_t *line) {
  const char *text = text_of(line, "top_mode");
  CliEntry top = {.type = CLI_ENTRY_DIRECTORY};
  if (text != NULL && !cli_entry_parse_mode(&top, text))
    return REFUSE(reader, "\"top_mode\" must be an octal string such as \"0700\"");
  if (text != NULL)
    reader->reading->top_mode &= (int)top.action.mode;
  return TRUE;
}

static gboolean read_line(Reader *reader, json_t *line) {
  g_autoptr(GBytes) key = NULL;
  if (!check_members(reader, line) || !read_top_mode(reader, line) ||
      !read_bytes(reader, line, "key", &key))
    return FALSE;
  if (key == NULL)
    return REFUSE(reader,
                  "the member \"key\" is missing; 'quorumfs get --json --recursive' prints it");
  CliEntry *entry = add_entry(reader, g_bytes_get_data(key, NULL), g_bytes_get_size(key));
  /* A deletion ignores the rest, so that `jq '.delete = true'` can turn a line into one. */
  return read_type(reader, line, entry) && read_timestamps(reader, line, entry) &&
         (entry->action.verb == CLI_VERB_DELETE || read_content(reader, line, entry));
}

/* ---- Consul and etcd ---- */

/* Adds a key of another store, in which a final slash marks a directory. */
static gboolean add_exported(Reader *reader, const json_t *pair, gboolean is_key_base64) {
  const json_t *encoded = json_object_get(pair, "value");
  g_autoptr(GBytes) key = decode(json_object_get(pair, "key"), is_key_base64),
                    value = encoded == NULL || json_is_null(encoded) ? g_bytes_new(NULL, 0)
                                                                     : decode(encoded, TRUE);
  if (key == NULL || value == NULL)
    return REFUSE(reader, "an element lacks a valid \"key\", or its \"value\" is not base64");
  gsize len;
  const char *name = g_bytes_get_data(key, &len);
  const gboolean is_directory = len > 0 && name[len - 1] == '/' && g_bytes_get_size(value) == 0;
  const gsize skipped = len > 0 && name[0] == '/';
  if (is_directory && len == 1)
    return TRUE;
  CliEntry *entry = add_entry(reader, len > 0 ? name + skipped : "", len - skipped - is_directory);
  entry->type = is_directory ? CLI_ENTRY_DIRECTORY : CLI_ENTRY_VALUE;
  entry->action.verb = CLI_VERB_PUT;
  return is_directory || set_value(reader, entry, g_steal_pointer(&value));
}

static gboolean read_consul(Reader *reader, const json_t *pairs) {
  const json_t *pair;
  for (gsize i = 0; (pair = json_array_get(pairs, i)) != NULL; i++) {
    /* The values of any other array might be plain text that only looks like base64. */
    if (!json_is_real(json_object_get(pair, "flags")) || !qfs_json_has(pair, "value"))
      return REFUSE(reader,
                    "an array must be the output of 'consul kv export', whose elements have "
                    "\"key\", \"flags\" and \"value\"; split another one with \"jq '.[]'\"");
    reader->reading->flagged += json_real_value(json_object_get(pair, "flags")) != 0;
    if (!add_exported(reader, pair, FALSE))
      return FALSE;
  }
  return TRUE;
}

static gboolean read_etcd(Reader *reader, const json_t *response) {
  const json_t *pairs = json_object_get(response, "kvs"), *pair;
  if (json_is_true(json_object_get(response, "more")) ||
      json_real_value(json_object_get(response, "count")) > (double)json_array_size(pairs))
    return REFUSE(reader, "etcdctl has printed only a part of the keys; run it without --limit");
  for (gsize i = 0; (pair = json_array_get(pairs, i)) != NULL; i++)
    if (json_real_value(json_object_get(pair, "lease")) != 0)
      reader->reading->leased++;
    else if (!add_exported(reader, pair, TRUE))
      return FALSE;
  return TRUE;
}

static gboolean read_value(Reader *reader, json_t *value) {
  if (json_is_object(value) && !qfs_json_has(value, "header"))
    return read_line(reader, value);
  if (!reader->reading->takes_exports)
    return REFUSE(reader, "expected an object with \"key\"; 'quorumfs import' takes exports");
  return json_is_array(value) ? read_consul(reader, value) : read_etcd(reader, value);
}

int cli_read_entries(int fd, const char *name, CliReading *reading, GPtrArray *entries) {
  g_autoptr(CliJsonStream) stream = cli_json_stream_new(fd, name);
  g_autoptr(GArray) spooled = g_array_new(FALSE, FALSE, sizeof(Spooled));
  Reader reader = {stream, reading, entries, .spool = -1, .spooled = spooled};
  int status = CLI_OK;
  reading->top_mode = -1;
  while (status == CLI_OK && entries->len <= reading->keys_max) {
    g_autoptr(json_t) value = cli_json_stream_next(stream, &status);
    if (value == NULL)
      break;
    status = read_value(&reader, value) ? CLI_OK : CLI_FAILED;
  }
  if (status == CLI_OK && reader.spool >= 0 && !map_spooled(&reader))
    status = CLI_FAILED;
  cli_fd_close(reader.spool);
  return status;
}
