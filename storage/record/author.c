/* author.c - encodes and decodes the author of a version. See author.h. */
#include "storage/record/author.h"
#include "storage/record/checksum.h"
#include "storage/record/decimal.h"
#include "storage/record/xattrs.h"

#define HOST_CHARACTERS G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS ".-_"
/* The start of the attribute's entry, up to the last byte of the length of its value. */
static const char prefix[] = "\x04" QFS_XATTR_AUTHOR "\0\0\0";
#define PREFIX_BYTES (sizeof prefix - 1)
#define HEAD_BYTES (PREFIX_BYTES + 1 + 4) /* Includes that byte, and the hash of the timestamp. */
#define AUTHOR_BYTES (1 + 4 + 1)          /* The kind, the user ID, and the length of the host. */

QfsAuthor qfs_author_user(guint32 uid, gboolean names_host) {
  static gsize host;
  if (names_host && g_once_init_enter(&host)) {
    g_autofree char *name = g_strndup(g_get_host_name(), QFS_AUTHOR_HOST_MAX);
    g_once_init_leave(
        &host, g_quark_from_string(*name != '\0' ? g_strcanon(name, HOST_CHARACTERS, '_') : "_"));
  }
  return (QfsAuthor){QFS_AUTHOR_USER, uid, names_host ? (GQuark)host : 0};
}

static guint32 hash_of(guint64 timestamp) {
  return (guint32)(timestamp ^ timestamp >> 32);
}

static gboolean is_current(const QfsRecord *record) {
  return record != NULL && record->authors.timestamp_hash == hash_of(record->timestamp);
}

QfsAuthor qfs_author_of(const QfsRecord *record) {
  return is_current(record) ? record->authors.author : (QfsAuthor){0};
}

QfsAuthor qfs_remover_of(const QfsRecord *entry) {
  return is_current(entry) ? entry->authors.remover : (QfsAuthor){0};
}

static gboolean is_known(QfsAuthor author) {
  return author.kind != QFS_AUTHOR_UNKNOWN;
}

/* A record without authors has only zeros there, as it has after decoding. */
static void set_authors(QfsRecord *record, QfsAuthor author, QfsAuthor remover) {
  record->authors = is_known(author) || is_known(remover)
                        ? (QfsAuthors){hash_of(record->timestamp), author, remover}
                        : (QfsAuthors){0};
}

void qfs_author_set(QfsRecord *record, QfsAuthor author) {
  set_authors(record, author, (QfsAuthor){0});
}

void qfs_author_keep(QfsRecord *record, const QfsRecord *base) {
  if (base != NULL && base->timestamp == record->timestamp)
    record->authors = base->authors;
  else
    qfs_author_set(record, qfs_author_of(base));
}

void qfs_remover_set(QfsRecord *entry, const QfsRecord *successor) {
  set_authors(entry, qfs_author_of(entry), qfs_author_of(successor));
}

static const char *host_of(QfsAuthor author) {
  return author.host != 0 ? g_quark_to_string(author.host) : "";
}

QfsAuthorText qfs_author_text(QfsAuthor author) {
  QfsAuthorText out = {""};
  if (author.kind == QFS_AUTHOR_EXPIRY)
    return (QfsAuthorText){QFS_AUTHOR_EXPIRY_TEXT};
  if (author.kind == QFS_AUTHOR_USER) {
    char *end = g_stpcpy(out.text, qfs_decimal(author.uid, &(QfsDecimal){0}));
    if (author.host != 0)
      g_stpcpy(g_stpcpy(end, "@"), host_of(author));
  }
  return out;
}

/* ---- Encoding ---- */

static gsize entry_size(const QfsAuthors *authors) {
  const gsize remover =
      is_known(authors->remover) ? AUTHOR_BYTES + strlen(host_of(authors->remover)) : 0;
  return is_known(authors->author) || remover > 0
             ? HEAD_BYTES + AUTHOR_BYTES + strlen(host_of(authors->author)) + remover
             : 0;
}

static guint8 *put_bytes(guint8 *out, gconstpointer bytes, gsize from, gsize to) {
  if (to > from)
    memcpy(out, (const guint8 *)bytes + from, to - from);
  return out + (to - from);
}

static guint8 *put_author(guint8 *out, QfsAuthor author) {
  const gsize len = strlen(host_of(author));
  *out++ = (guint8)author.kind;
  out = qfs_put_u32(out, author.uid);
  *out++ = (guint8)len;
  return put_bytes(out, host_of(author), 0, len);
}

gsize qfs_stored_xattrs_size(const QfsRecord *record) {
  return g_bytes_get_size(record->xattrs) + entry_size(&record->authors);
}

guint8 *qfs_stored_xattrs_write(const QfsRecord *record, guint8 *out) {
  const QfsAuthors *authors = &record->authors;
  const gsize size = entry_size(authors);
  gsize len;
  const guint8 *list = g_bytes_get_data(record->xattrs, &len);
  if (size == 0)
    return put_bytes(out, list, 0, len);
  const gsize place = qfs_xattrs_place(list, len, QFS_XATTR_AUTHOR);
  out = put_bytes(put_bytes(out, list, 0, place), prefix, 0, PREFIX_BYTES);
  *out++ = (guint8)(size - PREFIX_BYTES - 1);
  out = put_author(qfs_put_u32(out, authors->timestamp_hash), authors->author);
  if (is_known(authors->remover))
    out = put_author(out, authors->remover);
  return put_bytes(out, list, place, len);
}

/* ---- Decoding ---- */

static guint32 get_u32(const guint8 *from) {
  guint32 number;
  memcpy(&number, from, sizeof number);
  return GUINT32_FROM_BE(number);
}

/* Returns the end of the author at `from`, or NULL if that is malformed. */
static const guint8 *get_author(const guint8 *from, const guint8 *end, QfsAuthor *out) {
  if (end - from < AUTHOR_BYTES || from[0] > QFS_AUTHOR_EXPIRY)
    return NULL;
  const gsize len = from[AUTHOR_BYTES - 1];
  if (len > MIN(QFS_AUTHOR_HOST_MAX, (gsize)(end - from) - AUTHOR_BYTES))
    return NULL;
  *out = (QfsAuthor){from[0], get_u32(from + 1), 0};
  if (len > 0) {
    char host[QFS_AUTHOR_HOST_MAX + 1] = "";
    memcpy(host, from + AUTHOR_BYTES, len);
    if (strspn(host, HOST_CHARACTERS) != len)
      return NULL;
    out->host = g_quark_from_string(host);
  }
  return from + AUTHOR_BYTES + len;
}

/* Returns the size of the attribute's entry, which begins at *out_place, or 0 if there is no valid one. */
static gsize find_entry(const guint8 *stored, gsize len, gsize *out_place, QfsAuthors *out) {
  *out_place = qfs_xattrs_place(stored, len, QFS_XATTR_AUTHOR);
  const gsize left = len - *out_place;
  if (left < HEAD_BYTES || memcmp(stored + *out_place, prefix, PREFIX_BYTES) != 0)
    return 0;
  const guint8 *entry = stored + *out_place;
  const gsize size = PREFIX_BYTES + 1 + entry[PREFIX_BYTES];
  if (size > left)
    return 0;
  QfsAuthors authors = {.timestamp_hash = get_u32(entry + PREFIX_BYTES + 1)};
  const guint8 *at = get_author(entry + HEAD_BYTES, entry + size, &authors.author);
  if (at != NULL && at < entry + size)
    at = get_author(at, entry + size, &authors.remover);
  /* In an unsorted list, the entry would be written back to another place. */
  if (at == NULL || entry_size(&authors) != size ||
      qfs_xattrs_place(entry + size, left - size, QFS_XATTR_AUTHOR) != 0)
    return 0;
  *out = authors;
  return size;
}

void qfs_stored_xattrs_read(QfsRecord *record, const guint8 *stored, gsize len) {
  gsize place;
  const gsize size = find_entry(stored, len, &place, &record->authors);
  if (size == len)
    return;
  guint8 *list = g_malloc(len - size);
  put_bytes(put_bytes(list, stored, 0, place), stored, place + size, len);
  qfs_set_bytes(&record->xattrs, g_bytes_new_take(list, len - size));
}

gsize qfs_stored_xattrs_net_size(const guint8 *stored, gsize len) {
  gsize place;
  return len - find_entry(stored, len, &place, &(QfsAuthors){0});
}
