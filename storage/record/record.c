/* record.c - in-memory records, the order of versions, and the structure of keys.
 *
 * Records are immutable and have an atomic reference count, so any thread may call these
 * functions. checksum.c defines the encoding that ordering and checksums use.
 *
 * A key is split into directory and name at its last '/', and joining the two with '/' restores
 * the key. Internal keys begin with '/'. To keep "/x" distinct from "x", a prefix that consists
 * only of slashes counts as the directory, so "/x" is the name "x" in the directory "/".
 * Splitting is thus reversible for any sequence of bytes.
 */
#include "storage/record/record.h"
#include "storage/record/decimal.h"

#include <string.h>
#include <sys/stat.h>

/* Returns the number of slashes at the start of `key`. */
static gsize leading_slashes(const char *key) {
  return strspn(key, "/");
}

/* Returns TRUE if `dir` is empty or consists only of slashes. A name is appended to such a
 * directory without a separator. */
static gboolean is_slashes(const char *dir) {
  return dir[leading_slashes(dir)] == '\0';
}

GBytes *qfs_bytes_none(void) {
  static GBytes *none;
  if (g_once_init_enter(&none))
    g_once_init_leave(&none, g_bytes_new_static("", 0));
  return g_bytes_ref(none);
}

/* Allocates an empty record followed by key_size bytes for its key, including the NUL. */
static QfsRecord *new_empty(gsize key_size) {
  QfsRecord *record = g_malloc(sizeof *record + key_size);
  memset(record, 0, sizeof *record);
  g_atomic_ref_count_init(&record->refs);
  record->key = (char *)(record + 1);
  record->kind = QFS_KIND_TOMBSTONE;
  record->tail = qfs_bytes_none();
  record->xattrs = qfs_bytes_none();
  record->spans = qfs_bytes_none();
  return record;
}

QfsRecord *qfs_record_new(const char *key) {
  g_assert(key != NULL);
  QfsRecord *record = new_empty(0);
  record->key = g_strdup(key);
  return record;
}

QfsRecord *qfs_record_new_in(const char *dir, const char *name) {
  const gsize dir_len = strlen(dir), name_size = strlen(name) + 1;
  const gboolean joined = !is_slashes(dir);
  QfsRecord *record = new_empty(dir_len + (joined ? 1 : 0) + name_size);
  char *end = record->key;
  memcpy(end, dir, dir_len);
  end += dir_len;
  if (joined)
    *end++ = '/';
  memcpy(end, name, name_size);
  return record;
}

/* Checks that a value's chunks and inline data fit within the value's size. If the inline data
 * was not loaded, it is empty and passes the check. */
QfsRecord *qfs_record_new_placeholder(const char *key, guint64 seq, const QfsRecord *head) {
  QfsRecord *record = qfs_record_new(key);
  record->is_placeholder = TRUE;
  record->seq = record->birth = seq & G_MAXINT64;
  record->kind = head != NULL && head->kind == QFS_KIND_TOMBSTONE ? head->kind : QFS_KIND_VALUE;
  if (head != NULL) {
    record->timestamp = head->timestamp;
    record->birth = head->birth;
  }
  if (head != NULL && head->kind == QFS_KIND_VALUE) {
    record->number = head->number;
    record->attr = head->attr;
    record->attr.holes = 0;
    qfs_set_bytes(&record->xattrs, g_bytes_ref(head->xattrs));
  }
  /* An empty file could be read without an error. */
  record->attr.size = record->tail_offset = MAX(record->attr.size, 1);
  record->object = QFS_LOST_OBJECT;
  qfs_set_bytes(&record->spans, qfs_spans_new(1, 1));
  return record;
}

gboolean qfs_record_is_version_of(const QfsRecord *record, const QfsRecord *placeholder) {
  /* Explicit timestamps let different versions share a timestamp, so it does not identify one. */
  return !record->is_placeholder && record->timestamp == placeholder->timestamp &&
         record->birth == placeholder->birth;
}

/* Earlier releases stored no birth for snapshots and for the tombstones of historical versions. */
static gboolean has_birth(const QfsRecord *record) {
  return record->birth > QFS_BIRTH_UNKNOWN && (!record->is_placeholder || record->timestamp != 0);
}

gboolean qfs_record_is_certainly_later(const QfsRecord *a, const QfsRecord *b) {
  return has_birth(a) && a->birth > (has_birth(b) ? b->birth : b->seq);
}

gboolean qfs_record_is_later(const QfsRecord *a, const QfsRecord *b) {
  return has_birth(a) && has_birth(b) ? a->birth > b->birth : a->seq > b->seq;
}

gboolean qfs_record_displaces(const QfsRecord *record, const QfsRecord *stored) {
  if (record->is_placeholder)
    return qfs_record_is_later(record, stored);
  /* The record of a lost file is made in order to replace placeholders. */
  return record->seq == stored->seq || record->birth == stored->seq ||
         qfs_record_is_version_of(record, stored) ||
         qfs_record_is_certainly_later(record, stored) ||
         (qfs_record_is_lost(record) && record->seq > stored->seq);
}

static gboolean is_value_valid(const QfsRecord *record) {
  return record->attr.size <= QFS_VALUE_MAX && record->tail_offset <= record->attr.size &&
         g_bytes_get_size(record->tail) <= record->attr.size - record->tail_offset;
}

gboolean qfs_record_is_valid(const QfsRecord *record) {
  return (guint)record->kind <= QFS_KIND_LINK && record->seq <= G_MAXINT64 &&
         g_bytes_get_size(record->spans) % sizeof(QfsSpan) == 0 &&
         (qfs_object_is_none(record->object) || g_bytes_get_size(record->spans) > 0) &&
         (record->kind != QFS_KIND_VALUE || is_value_valid(record));
}

QfsRecord *qfs_record_new_tombstone(const char *key, guint64 timestamp) {
  QfsRecord *record = qfs_record_new(key);
  record->timestamp = timestamp;
  return record;
}

char *qfs_link_key(guint64 number) {
  return g_strdup_printf(QFS_LINK_DIR "/%" G_GUINT64_FORMAT, number);
}

QfsRecord *qfs_record_new_link(const char *key, const QfsRecord *file, guint64 timestamp) {
  QfsRecord *link = qfs_record_new(key);
  const gsize len = strlen(file->key);
  link->kind = QFS_KIND_LINK;
  link->timestamp = timestamp;
  link->number = file->number;
  link->attr.mode = file->attr.mode;
  link->attr.btime_ns = file->attr.btime_ns;
  link->attr.size = len; /* As for a symlink, the size is the length of the target. */
  g_bytes_unref(link->tail);
  link->tail = g_bytes_new(file->key, len);
  link->digest = qfs_digest(file->key, len);
  return link;
}

char *qfs_record_link_target(const QfsRecord *link) {
  gsize len;
  const char *key = g_bytes_get_data(link->tail, &len);
  return g_strndup(key, len);
}

QfsRecord *qfs_record_copy(const QfsRecord *record) {
  QfsRecord *copy = g_new(QfsRecord, 1);
  *copy = *record;
  g_atomic_ref_count_init(&copy->refs);
  copy->key = g_strdup(record->key);
  copy->tail = g_bytes_ref(record->tail);
  copy->xattrs = g_bytes_ref(record->xattrs);
  copy->spans = g_bytes_ref(record->spans);
  return copy;
}

QfsRecord *qfs_record_ref(const QfsRecord *record) {
  /* The reference count is the only field of a shared record that ever changes. */
  QfsRecord *shared = (QfsRecord *)record;
  g_atomic_ref_count_inc(&shared->refs);
  return shared;
}

void qfs_record_unref(QfsRecord *record) {
  if (record == NULL || !g_atomic_ref_count_dec(&record->refs))
    return;
  if (record->key != (char *)(record + 1))
    g_free(record->key);
  g_bytes_unref(record->tail);
  g_bytes_unref(record->xattrs);
  g_bytes_unref(record->spans);
  g_free(record);
}

guint64 qfs_record_newest_write(const QfsRecord *record) {
  return qfs_spans_newest(record->spans);
}

gboolean qfs_record_owns(const QfsRecord *record, guint64 number) {
  return qfs_spans_have(record->spans, number);
}

/* Returns TRUE if all encoded fields of the two records are equal. This is the common case
 * between replicas, and it avoids building the canonical encodings. */
static gboolean is_same_state(const QfsRecord *a, const QfsRecord *b) {
  /* The memcmp below requires that QfsAttr has no padding. */
  G_STATIC_ASSERT(sizeof(QfsAttr) == 4 * sizeof(guint32) + 6 * sizeof(guint64));
  return a->kind == b->kind && a->number == b->number && a->digest == b->digest &&
         a->tail_offset == b->tail_offset && qfs_object_equal(a->object, b->object) &&
         memcmp(&a->attr, &b->attr, sizeof a->attr) == 0 && g_bytes_equal(a->tail, b->tail) &&
         g_bytes_equal(a->xattrs, b->xattrs) && g_bytes_equal(a->spans, b->spans) &&
         memcmp(&a->authors, &b->authors, sizeof a->authors) == 0;
}

int qfs_record_compare(const QfsRecord *a, const QfsRecord *b) {
  if (a == b)
    return 0;
  if (a == NULL || b == NULL)
    return a == NULL ? -1 : 1;
  if (a->timestamp != b->timestamp)
    return (a->timestamp < b->timestamp) ? -1 : 1;

  gboolean a_is_tombstone = a->kind == QFS_KIND_TOMBSTONE;
  gboolean b_is_tombstone = b->kind == QFS_KIND_TOMBSTONE;
  if (a_is_tombstone != b_is_tombstone)
    return b_is_tombstone ? -1 : 1;
  if (a->kind != b->kind)
    return a->kind < b->kind ? -1 : 1;
  if (a->digest != b->digest)
    return a->digest < b->digest ? -1 : 1;

  if (is_same_state(a, b))
    return 0;
  g_autoptr(GBytes) a_bytes = qfs_record_canonical(a);
  g_autoptr(GBytes) b_bytes = qfs_record_canonical(b);
  /* This compares like memcmp, and a prefix sorts before the longer encoding. */
  int order = g_bytes_compare(a_bytes, b_bytes);
  return order < 0 ? -1 : order > 0 ? 1 : 0;
}

void qfs_key_split(const char *key, gsize *out_dir_len, const char **out_name) {
  const char *slash = strrchr(key, '/');

  if (slash == NULL) {
    *out_dir_len = 0;
    *out_name = key;
    return;
  }
  gsize dir_len = (gsize)(slash - key);
  if (*key == '/' && leading_slashes(key) == dir_len + 1)
    dir_len++; /* Only slashes precede the name, as in "/x", so they form the directory. */
  *out_dir_len = dir_len;
  *out_name = slash + 1;
}

const char *qfs_key_name(const char *key) {
  const char *slash = strrchr(key, '/');
  return slash != NULL ? slash + 1 : key;
}

gboolean qfs_keys_are_siblings(const char *a, const char *b) {
  const gsize len = (gsize)(qfs_key_name(a) - a);
  return (gsize)(qfs_key_name(b) - b) == len && memcmp(a, b, len) == 0;
}

int qfs_key_order(const char *a, const char *b) {
  gsize a_len, b_len;
  const char *a_name, *b_name;
  qfs_key_split(a, &a_len, &a_name);
  qfs_key_split(b, &b_len, &b_name);
  int order = memcmp(a, b, MIN(a_len, b_len));
  if (order == 0)
    order = (a_len > b_len) - (a_len < b_len);
  return order != 0 ? order : strcmp(a_name, b_name);
}

char *qfs_key_join(const char *dir, const char *name) {
  if (is_slashes(dir))
    return g_strconcat(dir, name, NULL);
  return g_strconcat(dir, "/", name, NULL);
}

gboolean qfs_key_is_in(const char *key, const char *dir) {
  const gsize len = strlen(dir);
  return strncmp(key, dir, len) == 0 && key[len] == '/';
}

char *qfs_key_in(guint64 dir, const char *name) {
  g_assert(dir != 0);
  return dir == QFS_ROOT_NUMBER ? g_strdup(name)
                                : g_strconcat(qfs_decimal(dir, &(QfsDecimal){0}), "/", name, NULL);
}

guint64 qfs_key_dir(const char *key) {
  if (*key == '\0' || *key == '/')
    return 0;
  return strchr(key, '/') != NULL ? g_ascii_strtoull(key, NULL, 10) : QFS_ROOT_NUMBER;
}

char *qfs_key_to_path(const char *key, const char *(*directory)(guint64 number, gconstpointer data),
                      gconstpointer data) {
  /* The path components, from the last to the first. */
  g_autoptr(GPtrArray) names = g_ptr_array_new();
  GString *path = g_string_new(NULL);
  guint64 number = 0;
  for (; key != NULL && (number = qfs_key_dir(key)) > QFS_ROOT_NUMBER;
       key = names->len < QFS_DEPTH_MAX ? directory(number, data) : NULL)
    g_ptr_array_add(names, (gpointer)(strchr(key, '/') + 1));
  if (key == NULL)
    g_string_printf(path, "#%" G_GUINT64_FORMAT, number);
  else
    g_string_append(path, key);
  for (guint i = names->len; i > 0; i--) {
    g_string_append_c(path, '/');
    g_string_append(path, names->pdata[i - 1]);
  }
  return g_string_free(path, FALSE);
}

char *qfs_dir_text(guint64 dir) {
  return dir == QFS_ROOT_NUMBER ? g_strdup("") : g_strdup_printf("%" G_GUINT64_FORMAT, dir);
}

gboolean qfs_name_is_valid(const char *name, gboolean *out_too_long) {
  const gboolean is_too_long = strlen(name) > QFS_NAME_MAX;
  if (out_too_long != NULL)
    *out_too_long = is_too_long;
  return !is_too_long && *name != '\0' && strchr(name, '/') == NULL && strcmp(name, ".") != 0 &&
         strcmp(name, "..") != 0;
}

guint32 qfs_setid_bits(guint32 mode) {
  return mode & (S_ISUID | ((mode & S_IXGRP) ? S_ISGID : 0));
}
