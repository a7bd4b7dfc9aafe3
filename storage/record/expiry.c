/* expiry.c - encodes deadlines and the entries of their index. QFS_SCHEMA_EXPIRY_NAME in
 * storage/sqlite/connection/schema.h computes the same names in SQL. */
#include "storage/record/expiry.h"

#include <string.h>

#define DIGITS 16
#define DEADLINE_FORMAT "%016" G_GINT64_FORMAT

/* The start of an encoded list of attributes (xattrs.h) whose first one is a deadline. */
static const char prefix[] = "\x07" QFS_XATTR_DEADLINE "\0\0\0\x10";
#define PREFIX_BYTES (sizeof prefix - 1)

static gint64 parse(const char *digits) {
  gint64 value = 0;
  for (guint i = 0; i < DIGITS; i++) {
    if (!g_ascii_isdigit(digits[i]))
      return 0;
    value = value * 10 + (digits[i] - '0');
  }
  return value;
}

gint64 qfs_expiry_of(const QfsRecord *record) {
  if (record == NULL || record->kind != QFS_KIND_VALUE || record->key[0] == '/')
    return 0;
  gsize len;
  const char *list = g_bytes_get_data(record->xattrs, &len);
  if (len < PREFIX_BYTES + DIGITS || memcmp(list, prefix, PREFIX_BYTES) != 0)
    return 0;
  return parse(list + PREFIX_BYTES);
}

gboolean qfs_expiry_is_due(gint64 deadline_ms, gint64 now_ms) {
  return deadline_ms != 0 && deadline_ms <= now_ms;
}

GBytes *qfs_expiry_encode(gint64 deadline_ms) {
  return g_bytes_new_take(g_strdup_printf(DEADLINE_FORMAT, deadline_ms), DIGITS);
}

gboolean qfs_expiry_is_index(const char *dir) {
  return g_strcmp0(dir, QFS_EXPIRY_DIR) == 0;
}

char *qfs_expiry_name_before(gint64 deadline_ms) {
  return g_strdup_printf(DEADLINE_FORMAT, deadline_ms);
}

QfsRecord *qfs_expiry_entry(const QfsRecord *file) {
  const gint64 deadline_ms = qfs_expiry_of(file);
  if (deadline_ms == 0)
    return NULL;
  gsize dir_len;
  const char *name;
  qfs_key_split(file->key, &dir_len, &name);
  g_autofree char *entry_name =
      g_strdup_printf(DEADLINE_FORMAT "%.*s:%s", deadline_ms, (int)dir_len, file->key, name);
  QfsRecord *entry = qfs_record_new_in(QFS_EXPIRY_DIR, entry_name);
  entry->kind = QFS_KIND_VALUE;
  entry->timestamp = file->timestamp;
  return entry;
}

gint64 qfs_expiry_entry_deadline(const QfsRecord *entry) {
  return parse(qfs_key_name(entry->key));
}

char *qfs_expiry_entry_file(const QfsRecord *entry) {
  const char *name = qfs_key_name(entry->key), *colon = strchr(name, ':');
  if (parse(name) == 0 || colon == NULL)
    return NULL;
  g_autofree char *dir = g_strndup(name + DIGITS, (gsize)(colon - name) - DIGITS);
  return qfs_key_join(dir, colon + 1);
}
