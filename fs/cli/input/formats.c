/* formats.c - turns the lines of `get --json`, Consul's export and etcdctl's JSON into entries. */
#include "fs/cli/input/entry.h"

#include "fs/cli/input/members.h"
#include "fs/util/exit_status.h"
#include "fs/util/json_text.h"
#include "fs/util/ttl.h"
#include "storage/record/record.h"

#include <string.h>

/* Enough for a value of 1 GiB in base64. Jansson counts bytes in an int. */
#define JSON_MIB_MAX 1536
/* Enough for a value of a transaction in which every byte is escaped. */
#define LINE_MIB_MAX 1

typedef struct {
  CliJsonStream *stream;
  CliReading *reading;
  GPtrArray *entries;
  char *partition, *namespace; /* Those of Consul's first key, or NULL. */
  gsize n_pairs;               /* The keys of the current listing of etcd. */
  gboolean has_values;         /* One of them has a value. */
} Reader;

#define REFUSE(reader, ...) cli_json_stream_refuse((reader)->stream, __VA_ARGS__)
#define REFUSE_MEMBER(reader, name) cli_member_refuse((reader)->stream, &line_format, name)

/* ---- The formats ---- */

#define DIGITS "a string of digits, because numbers lose precision"

static const CliFormat line_format = {
    (const CliMember[]){
        {"key", CLI_MEMBER_BYTES, NULL},
        {"value", CLI_MEMBER_BYTES, NULL},
        {"mode", CLI_MEMBER_TEXT, "an octal string such as \"0644\", without set-ID bits"},
        {"timestamp", CLI_MEMBER_ANY, DIGITS}, /* It is read only with --timestamps. */
        {"command", CLI_MEMBER_ANY, NULL},
        {"key_base64", CLI_MEMBER_BASE64, NULL},
        {"value_base64", CLI_MEMBER_BASE64, NULL},
        {"type", CLI_MEMBER_TEXT, "\"directory\" or \"symlink\""},
        {"expires", CLI_MEMBER_TEXT, "a time such as \"2030-01-31T12:00:00Z\""},
        {"ttl", CLI_MEMBER_TEXT, "a duration such as \"30s\""},
        {"delete", CLI_MEMBER_FLAG, NULL},
        {"if_timestamp", CLI_MEMBER_INTEGER, DIGITS},
        {"top_mode", CLI_MEMBER_TEXT, "an octal string such as \"0700\""},
        {"version", CLI_MEMBER_ANY, NULL},
        {"at", CLI_MEMBER_ANY, NULL},
        {"dry_run", CLI_MEMBER_ANY, NULL},
        {"author", CLI_MEMBER_ANY, NULL},
        {0},
    },
    "",
};

/* An element of the array that `consul kv export` prints. */
static const CliFormat consul_format = {
    (const CliMember[]){
        {"key", CLI_MEMBER_BYTES, NULL},
        {"flags", CLI_MEMBER_INTEGER, NULL},
        {"value", CLI_MEMBER_BASE64, NULL},
        {"namespace", CLI_MEMBER_TEXT, NULL},
        {"partition", CLI_MEMBER_TEXT, NULL},
        {0},
    },
    "; an array must be the output of 'consul kv export'",
};

/* etcd's RangeResponse. etcd omits members that are empty or 0, and its HTTP gateway quotes numbers. */
static const CliFormat listing_format = {
    (const CliMember[]){
        {"header", CLI_MEMBER_OBJECT, NULL},
        {"kvs", CLI_MEMBER_ARRAY, NULL},
        {"more", CLI_MEMBER_FLAG, NULL},
        {"count", CLI_MEMBER_INTEGER, NULL},
        {0},
    },
    "; only the reply of 'etcdctl get' can be imported, not that of txn, watch or another command",
};

/* An element of "kvs". Protobuf's own JSON spells names in camel case. */
static const CliFormat etcd_format = {
    (const CliMember[]){
        {"key", CLI_MEMBER_BASE64, NULL},
        {"value", CLI_MEMBER_BASE64, NULL},
        {"create_revision", CLI_MEMBER_INTEGER, NULL},
        {"mod_revision", CLI_MEMBER_INTEGER, NULL},
        {"version", CLI_MEMBER_INTEGER, NULL},
        {"lease", CLI_MEMBER_INTEGER, NULL},
        {"createRevision", CLI_MEMBER_INTEGER, NULL},
        {"modRevision", CLI_MEMBER_INTEGER, NULL},
        {0},
    },
    "; \"kvs\" must be as 'etcdctl get -w json' prints it",
};

/* ---- The members of a line ---- */

/* Reads the member `name` or `encoded`, its form in base64. *out stays NULL if the line has neither. */
static gboolean read_bytes(const Reader *reader, const json_t *line, const char *name,
                           const char *encoded, GBytes **out) {
  const gboolean is_base64 = cli_member(line, encoded) != NULL;
  if (is_base64 && cli_member(line, name) != NULL)
    return REFUSE(reader, "give either \"%s\" or \"%s\"", name, encoded);
  *out = cli_member_bytes(line, is_base64 ? encoded : name, is_base64);
  return TRUE;
}

static gboolean read_timestamp(const Reader *reader, const json_t *line, const char *name,
                               gboolean *out_has, guint64 *out) {
  const json_t *member = cli_member(line, name);
  const char *text = json_string_value(member);
  *out_has = member != NULL;
  *out = 0;
  return member == NULL || (json_is_number(member) && json_number_value(member) == 0) ||
         (text != NULL && strlen(text) == json_string_length(member) &&
          g_ascii_string_to_unsigned(text, 10, 0, G_MAXUINT64, out, NULL)) ||
         REFUSE_MEMBER(reader, name);
}

/* A null in place of a timestamp usually comes from a failed lookup. Taking it as absent would make the
 * change unconditional. */
static gboolean check_not_null(const Reader *reader, const json_t *line, const char *name) {
  return !json_is_null(json_object_get(line, name)) ||
         REFUSE(reader, "\"%s\" is null, so the key would be changed without a check", name);
}

static gboolean read_timestamps(const Reader *reader, const json_t *line, CliEntry *entry) {
  QfsKeyAction *action = &entry->action;
  const CliTimestamps use = reader->reading->timestamps;
  if (!read_timestamp(reader, line, "if_timestamp", &action->has_condition, &action->if_timestamp))
    return FALSE;
  if (entry->type != CLI_ENTRY_VALUE)
    return !action->has_condition || REFUSE(reader, "only a value can have \"if_timestamp\"");
  if (use == CLI_TIMESTAMPS_KEEP &&
      !read_timestamp(reader, line, "timestamp", &action->has_timestamp, &action->timestamp))
    return FALSE;
  if (use >= CLI_TIMESTAMPS_CHECK && !action->has_condition &&
      !read_timestamp(reader, line, "timestamp", &action->has_condition, &action->if_timestamp))
    return FALSE;
  if (action->has_condition)
    return TRUE;
  if (!check_not_null(reader, line, "if_timestamp"))
    return FALSE;
  if (use == CLI_TIMESTAMPS_IGNORE || action->has_timestamp)
    return TRUE;
  if (use == CLI_TIMESTAMPS_CHECK_IF_GIVEN && cli_member(line, "version") != NULL)
    return REFUSE(reader, "\"version\" is not a condition; pass on the key's \"timestamp\" too");
  if (action->kind == QFS_KEY_DELETE || use == CLI_TIMESTAMPS_CHECK_IF_GIVEN)
    return check_not_null(reader, line, "timestamp");
  return REFUSE(
      reader,
      "the key '%.200s' has no \"timestamp\", which --timestamps needs; pass on the one that "
      "'quorumfs get --json' prints%s",
      entry->key,
      reader->reading->takes_exports ? "" : ", or give a new key \"if_timestamp\": \"0\"");
}

static gboolean read_deadline(const Reader *reader, const json_t *line, QfsKeyAction *action) {
  const char *ttl = cli_member_text(line, "ttl"), *expires = cli_member_text(line, "expires");
  if (ttl != NULL) /* It replaces the deadline of a line that was read from the store. */
    return qfs_range_parse(QFS_TTL_RANGE, ttl, &action->ttl_ms) || REFUSE_MEMBER(reader, "ttl");
  if (expires == NULL)
    return TRUE;
  g_autoptr(GDateTime) time = g_date_time_new_from_iso8601(expires, NULL);
  if (time == NULL ||
      g_date_time_to_unix(time) > G_GINT64_CONSTANT(253402300799)) /* The year 9999. */
    return REFUSE_MEMBER(reader, "expires");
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

static gboolean set_value(const Reader *reader, CliEntry *entry, GBytes *value) {
  entry->action.kind = QFS_KEY_PUT;
  if (reader->reading->admit == NULL && entry->type == CLI_ENTRY_VALUE)
    return cli_value_grow(&entry->value, g_bytes_get_data(value, NULL), g_bytes_get_size(value));
  entry->value = cli_value_of(g_bytes_ref(value));
  return TRUE;
}

/* ---- The lines of `get` ---- */

static gboolean read_type(const Reader *reader, const json_t *line, CliEntry *entry) {
  const char *type = cli_member_text(line, "type");
  const json_t *deletes = json_object_get(line, "delete");
  if (g_strcmp0(type, "directory") == 0)
    entry->type = CLI_ENTRY_DIRECTORY;
  else if (g_strcmp0(type, "symlink") == 0)
    entry->type = CLI_ENTRY_SYMLINK;
  else if (type != NULL)
    return REFUSE_MEMBER(reader, "type");
  if (json_is_true(deletes) && entry->type == CLI_ENTRY_DIRECTORY)
    return REFUSE(reader, "a directory cannot be deleted");
  if (json_is_true(deletes)) {
    entry->type = CLI_ENTRY_VALUE;
    entry->action.kind = QFS_KEY_DELETE;
  }
  return TRUE;
}

/* Reads the value, mode and deadline. */
static gboolean read_content(Reader *reader, const json_t *line, CliEntry *entry) {
  const char *mode = cli_member_text(line, "mode");
  g_autoptr(GBytes) value = NULL;
  if (!read_bytes(reader, line, "value", "value_base64", &value))
    return FALSE;
  const gboolean is_directory = entry->type == CLI_ENTRY_DIRECTORY;
  if (is_directory && value != NULL)
    return REFUSE(reader, "a directory cannot have a value");
  if (!is_directory && value == NULL && !entry->action.has_condition)
    return REFUSE(reader, "the key has neither \"value\", \"value_base64\" nor \"delete\"");
  if (!is_directory && value == NULL)
    return (mode == NULL && cli_member(line, "ttl") == NULL &&
            cli_member(line, "expires") == NULL) ||
           REFUSE(reader, "a check without \"value\" cannot set \"mode\", \"ttl\" or \"expires\"");
  if (mode != NULL && !cli_entry_parse_mode(entry, mode))
    return REFUSE_MEMBER(reader, "mode");
  entry->action.mode_use = QFS_MODE_LISTED;
  if (!read_deadline(reader, line, &entry->action))
    return FALSE;
  if (entry->type != CLI_ENTRY_VALUE && entry->action.ttl_ms + entry->action.deadline_ms != 0)
    return REFUSE(reader, "only a value can expire");
  entry->action.kind = QFS_KEY_PUT;
  return is_directory || set_value(reader, entry, value);
}

static gboolean read_top_mode(const Reader *reader, const json_t *line) {
  const char *text = cli_member_text(line, "top_mode");
  CliEntry top = {.type = CLI_ENTRY_DIRECTORY};
  if (text != NULL && !cli_entry_parse_mode(&top, text))
    return REFUSE_MEMBER(reader, "top_mode");
  if (text != NULL)
    reader->reading->top_mode &= (int)top.action.mode;
  return TRUE;
}

static gboolean read_line(Reader *reader, json_t *line) {
  g_autoptr(GBytes) key = NULL;
  if (!cli_members_check(reader->stream, &line_format, line, 0) || !read_top_mode(reader, line) ||
      !read_bytes(reader, line, "key", "key_base64", &key))
    return FALSE;
  if (key == NULL)
    return REFUSE(reader,
                  "the member \"key\" is missing; 'quorumfs get --json --recursive' prints it");
  CliEntry *entry = add_entry(reader, g_bytes_get_data(key, NULL), g_bytes_get_size(key));
  /* A deletion ignores the rest, so that `jq '.delete = true'` can turn a line into one. */
  return read_type(reader, line, entry) && read_timestamps(reader, line, entry) &&
         (entry->action.kind == QFS_KEY_DELETE || read_content(reader, line, entry));
}

/* ---- Consul and etcd ---- */

/* Adds a key of another store, in which a final slash marks a directory. */
static gboolean add_exported(Reader *reader, const json_t *pair, gsize position,
                             gboolean is_key_base64) {
  g_autoptr(GBytes) key = cli_member_bytes(pair, "key", is_key_base64),
                    value = cli_member_bytes(pair, "value", TRUE);
  if (key == NULL)
    return REFUSE(reader, "element %" G_GSIZE_FORMAT " has no \"key\"", position);
  if (value == NULL)
    value = g_bytes_new(NULL, 0);
  gsize len;
  const char *name = g_bytes_get_data(key, &len);
  const gboolean is_folder = len > 0 && name[len - 1] == '/',
                 is_directory = is_folder && g_bytes_get_size(value) == 0;
  const gsize skipped = len > 0 && name[0] == '/';
  if (is_directory && len == 1)
    return TRUE;
  CliEntry *entry = add_entry(reader, len > 0 ? name + skipped : "", len - skipped - is_directory);
  entry->type = is_directory ? CLI_ENTRY_DIRECTORY : CLI_ENTRY_VALUE;
  entry->action.kind = QFS_KEY_PUT;
  entry->is_folder = is_folder && !is_directory;
  return is_directory || set_value(reader, entry, value);
}

static const char *or_default(const char *name) {
  return name != NULL && *name != '\0' ? name : "default";
}

/* The keys of two namespaces would end up in one tree, where nothing tells them apart. */
static gboolean check_namespace(Reader *reader, const json_t *pair) {
  const char *partition = or_default(cli_member_text(pair, "partition")),
             *namespace = or_default(cli_member_text(pair, "namespace"));
  if (reader->namespace == NULL) {
    reader->partition = g_strdup(partition);
    reader->namespace = g_strdup(namespace);
  }
  return (strcmp(partition, reader->partition) == 0 && strcmp(namespace, reader->namespace) == 0) ||
         REFUSE(reader,
                "the export mixes the namespaces '%.64s/%.64s' and '%.64s/%.64s' "
                "(partition/namespace); "
                "export each on its own, and import it into its own directory",
                reader->partition, reader->namespace, partition, namespace);
}

static gboolean read_consul_pair(Reader *reader, json_t *pair, gsize i) {
  /* Consul needs no flags, but in any other array plain text might only look like base64. */
  if (cli_member(pair, "key") != NULL && cli_member(pair, "flags") == NULL)
    return REFUSE(
        reader,
        "element %" G_GSIZE_FORMAT " lacks the \"flags\" of 'consul kv export', so the "
        "encoding of the values is unknown; if they are base64, as for Consul, convert the "
        "input with \"jq 'map(.flags //= 0)'\"; if they are plain text, with \"jq '.[]'\"",
        i);
  if (!cli_members_check(reader->stream, &consul_format, pair, i) || !check_namespace(reader, pair))
    return FALSE;
  /* Consul's API prints null for an empty value, but nothing in Consul omits the member. */
  if (!qfs_json_has(pair, "value"))
    return REFUSE(reader, "element %" G_GSIZE_FORMAT " has no \"value\"", i);
  reader->reading->flagged += cli_member_integer(pair, "flags") != 0;
  return add_exported(reader, pair, i, FALSE);
}

static gboolean read_pair(json_t *pair, gsize i, gboolean is_of_etcd, gpointer data) {
  Reader *reader = data;
  if (reader->reading->timestamps != CLI_TIMESTAMPS_IGNORE)
    return REFUSE(reader, "--timestamps needs the lines of 'quorumfs get --json'; the exports of "
                          "Consul and etcd have no timestamps");
  if (!is_of_etcd)
    return read_consul_pair(reader, pair, i);
  if (!cli_members_check(reader->stream, &etcd_format, pair, i))
    return FALSE;
  const gboolean is_leased = cli_member_integer(pair, "lease") != 0;
  reader->n_pairs++;
  reader->has_values |= cli_member(pair, "value") != NULL;
  reader->reading->leased += (guint64)is_leased;
  return is_leased || add_exported(reader, pair, i, TRUE);
}

/* The stream has usually passed the keys to read_pair already. */
static gboolean read_etcd(Reader *reader, json_t *listing) {
  if (!cli_members_check(reader->stream, &listing_format, listing, 0))
    return FALSE;
  json_t *pair;
  for (gsize i = 1; (pair = json_array_get(cli_member(listing, "kvs"), i - 1)) != NULL; i++)
    if (!read_pair(pair, i, TRUE, reader))
      return FALSE;
  if (json_is_true(cli_member(listing, "more")) ||
      cli_member_integer(listing, "count") > (double)reader->n_pairs)
    return REFUSE(reader, "etcd has listed only a part of the keys; list them without --limit, "
                          "--count-only or a filter");
  if (!reader->has_values && reader->n_pairs > 0)
    return REFUSE(reader,
                  "no key in etcd's listing has a value; list them without --keys-only, or see "
                  "'man quorumfs' if all values really are empty");
  reader->n_pairs = 0;
  reader->has_values = FALSE;
  return TRUE;
}

static gboolean read_value(Reader *reader, json_t *value) {
  /* `etcdctl watch` capitalises its members. */
  if (json_is_object(value) && !qfs_json_has(value, "header") && !qfs_json_has(value, "Header"))
    return read_line(reader, value);
  if (!reader->reading->takes_exports)
    return REFUSE(reader, "expected an object with \"key\"; 'quorumfs import' takes exports");
  return json_is_array(value) || read_etcd(reader, value);
}

gboolean cli_read_array(CliJsonStream *stream, const json_t *array, CliReading *reading,
                        GPtrArray *entries) {
  Reader reader = {.stream = stream, .reading = reading, .entries = entries};
  json_t *line;
  reading->top_mode = -1;
  for (gsize i = 1; (line = json_array_get(array, i - 1)) != NULL; i++)
    if (!json_is_object(line))
      return cli_members_check(stream, &line_format, line, i);
    else if (!read_line(&reader, line) || !reading->admit(entries))
      return FALSE;
  return TRUE;
}

int cli_read_entries(int fd, const char *name, CliReading *reading, GPtrArray *entries) {
  g_autoptr(CliJsonStream) stream =
      cli_json_stream_new(fd, name, reading->admit != NULL ? LINE_MIB_MAX : JSON_MIB_MAX);
  Reader reader = {.stream = stream, .reading = reading, .entries = entries};
  int status = CLI_OK;
  reading->top_mode = -1;
  if (reading->takes_exports)
    cli_json_stream_split(stream, read_pair, &reader);
  while (status == CLI_OK) {
    g_autoptr(json_t) value = cli_json_stream_next(stream, &status);
    if (value == NULL)
      break;
    status = read_value(&reader, value) && (reading->admit == NULL || reading->admit(entries))
                 ? CLI_OK
                 : CLI_FAILED;
  }
  g_free(reader.partition);
  g_free(reader.namespace);
  return status;
}
