/* xattrs.c - searches and edits the encoded list of a record's extended attributes. */
#include "storage/record/xattrs.h"

#include <errno.h>
#include <string.h>

typedef struct {
  const guint8 *start; /* First byte of the encoded entry. */
  const guint8 *name;
  gsize name_len;
  const guint8 *value;
  gsize value_len;
} Entry;

typedef struct {
  const guint8 *at, *end;
} Reader;

static Reader reader_of(GBytes *list) {
  gsize len = 0;
  const guint8 *bytes = list != NULL ? g_bytes_get_data(list, &len) : NULL;
  return (Reader){bytes, len > 0 ? bytes + len : bytes};
}

/* Decodes the next entry and advances past it. Returns FALSE if there is no valid entry. */
static inline gboolean next(Reader *in, Entry *out) {
  if (in->at == in->end || in->at[0] == 0 || 1 + in->at[0] + 4 > in->end - in->at)
    return FALSE;
  out->start = in->at;
  out->name_len = in->at[0];
  out->name = in->at + 1;
  guint32 value_len;
  memcpy(&value_len, out->name + out->name_len, sizeof value_len);
  out->value_len = GUINT32_FROM_BE(value_len);
  out->value = out->name + out->name_len + 4;
  if (out->value_len > (gsize)(in->end - out->value))
    return FALSE;
  in->at = out->value + out->value_len;
  return TRUE;
}

/* Returns <0, 0 or >0 if the entry's name sorts before, equal to, or after the `len` bytes of
 * `name`. */
static int order(const Entry *entry, const char *name, gsize len) {
  int bytes = memcmp(entry->name, name, MIN(entry->name_len, len));
  return bytes != 0 ? bytes : (entry->name_len > len) - (entry->name_len < len);
}

/* Advances past the entries that sort before `name`, and then past the entry of that name. Returns
 * TRUE and stores that entry in *out if it exists. Every change of a file looks for several names of
 * the store and the kernel, which sort before "user.", so those searches end at once. */
static gboolean seek(Reader *in, const char *name, Entry *out) {
  const gsize len = strlen(name);
  while (next(in, out)) {
    const int side = order(out, name, len);
    if (side > 0)
      in->at = out->start;
    if (side >= 0)
      return side == 0;
  }
  return FALSE;
}

const guint8 *qfs_xattrs_find(GBytes *list, const char *name, gsize *out_len) {
  Reader in = reader_of(list);
  Entry entry;
  if (!seek(&in, name, &entry))
    return NULL;
  *out_len = entry.value_len;
  return entry.value;
}

gsize qfs_xattrs_place(const guint8 *list, gsize len, const char *name) {
  if (len == 0)
    return 0;
  Reader in = {list, list + len};
  Entry entry;
  return (gsize)((seek(&in, name, &entry) ? entry.start : in.at) - list);
}

static void append(GByteArray *out, const char *name, const void *value, gsize len) {
  guint8 name_len = (guint8)strlen(name);
  guint32 value_len = GUINT32_TO_BE((guint32)len);
  g_byte_array_append(out, &name_len, 1);
  g_byte_array_append(out, (const guint8 *)name, name_len);
  g_byte_array_append(out, (const guint8 *)&value_len, sizeof value_len);
  if (len > 0)
    g_byte_array_append(out, value, (guint)len);
}

/* Returns TRUE if the encoded list is within the size limits. */
static gboolean fits(const GByteArray *list) {
  gsize names = 0;
  Entry entry;
  for (Reader in = {list->data, list->data + list->len};
       list->len > QFS_XATTR_NAMES_MAX && next(&in, &entry);)
    names += entry.name_len + 1;
  return list->len <= QFS_XATTRS_MAX && names <= QFS_XATTR_NAMES_MAX;
}

int qfs_xattrs_change(GBytes *list, const char *name, const void *value, gsize len, QfsXattrHow how,
                      GBytes **out) {
  g_assert(strlen(name) >= 1 && strlen(name) <= G_MAXUINT8 && len <= QFS_XATTR_VALUE_MAX);
  Reader in = reader_of(list);
  Entry entry;
  const guint8 *first = in.at;
  const gboolean exists = seek(&in, name, &entry);
  if (exists && how == QFS_XATTR_CREATE)
    return EEXIST;
  if (!exists && (how == QFS_XATTR_REPLACE || value == NULL))
    return ENODATA;
  const guint8 *place = exists ? entry.start : in.at, *rest = in.at;
  while (next(&in, &entry)) /* Leave out the invalid end of a malformed list. */
    continue;
  GByteArray *bytes = g_byte_array_new();
  if (place != first)
    g_byte_array_append(bytes, first, (guint)(place - first));
  if (value != NULL)
    append(bytes, name, value, len);
  if (in.at != rest)
    g_byte_array_append(bytes, rest, (guint)(in.at - rest));
  if (value != NULL && !fits(bytes)) {
    g_byte_array_unref(bytes);
    return ENOSPC;
  }
  *out = g_byte_array_free_to_bytes(bytes);
  return 0;
}

GByteArray *qfs_xattrs_names(GBytes *list, gboolean trusted) {
  static const char prefix[] = "trusted.";
  GByteArray *names = g_byte_array_new();
  Entry entry;
  for (Reader in = reader_of(list); next(&in, &entry);) {
    gboolean hidden =
        entry.name_len >= strlen(prefix) && memcmp(entry.name, prefix, strlen(prefix)) == 0;
    if ((hidden && !trusted) || (entry.name_len > 0 && entry.name[0] == '!'))
      continue;
    g_byte_array_append(names, entry.name, (guint)entry.name_len);
    g_byte_array_append(names, (const guint8 *)"", 1);
  }
  return names;
}
