/* format.c - builds and parses the value of the format key, and the list of legacy witnesses. */
#include "cluster/etcd/protocol/format.h"
#include "cluster/engine.h"
#include "cluster/etcd/protocol/codec.h"
#include "cluster/etcd/protocol/schema.h"

#include <string.h>

#define PROGRAM "quorumfs "
#define MOVED PROGRAM "moved "
#define TO " to "

char *etcd_format_text(const char *identity) {
  return g_strdup_printf(PROGRAM "%u %s", ETCD_FORMAT, identity);
}

guint etcd_format_parse(const char *text, const char **out_identity) {
  if (text == NULL || !g_str_has_prefix(text, PROGRAM))
    return 0;
  char *end;
  const guint64 format = g_ascii_strtoull(text + strlen(PROGRAM), &end, 10);
  if (format == 0 || format > G_MAXUINT || *end != ' ')
    return 0;
  g_autofree char *uuid = g_strndup(end + 1, strcspn(end + 1, " "));
  if (!g_uuid_string_is_valid(uuid))
    return 0;
  if (out_identity != NULL)
    *out_identity = end + 1;
  return (guint)format;
}

char *etcd_format_retired_text(const char *identity, const char *successor) {
  return g_strconcat(MOVED, identity, TO, successor, NULL);
}

gboolean etcd_format_is_retired(GBytes *value) {
  gsize size;
  const char *text = g_bytes_get_data(value, &size);
  return size > strlen(MOVED) && memcmp(text, MOVED, strlen(MOVED)) == 0;
}

char *etcd_format_revive(const char *text, const char **out_successor) {
  const char *to =
      text != NULL && g_str_has_prefix(text, MOVED) ? strstr(text + strlen(MOVED), TO) : NULL;
  if (to == NULL)
    return NULL;
  const char *start = text + strlen(MOVED);
  g_autofree char *identity = g_strndup(start, (gsize)(to - start));
  *out_successor = to + strlen(TO);
  return etcd_format_text(identity);
}

char *etcd_format_explain_conversion(const char *opened, GBytes *found) {
  if (found == NULL || g_bytes_get_size(found) == 0)
    return NULL;
  g_autofree char *text = g_strndup(g_bytes_get_data(found, NULL), g_bytes_get_size(found));
  const char *identity = NULL, *found_identity = NULL, *successor = NULL;
  g_autofree char *revived = etcd_format_revive(text, &successor);
  const guint format = etcd_format_parse(opened, &identity);
  const guint found_format = etcd_format_parse(revived != NULL ? revived : text, &found_identity);
  if (g_strcmp0(identity, found_identity) != 0)
    return NULL;
  if (revived != NULL)
    return g_strconcat(QFS_MOVED_TO, qfs_successor_name(successor), NULL);
  if (found_format <= format)
    return NULL;
  return g_strdup_printf("the store was converted from format %u to format %u while this host had "
                         "no session; unmount the store%s and mount it again",
                         format, found_format,
                         found_format > ETCD_FORMAT ? ", upgrade quorumfs" : "");
}

gboolean etcd_format_has_same_layout(const char *opened, GBytes *found) {
  g_autofree char *text = g_strndup(g_bytes_get_data(found, NULL), g_bytes_get_size(found));
  const char *identity = NULL, *found_identity = NULL;
  const guint format = etcd_format_parse(opened, &identity);
  const guint found_format = etcd_format_parse(text, &found_identity);
  return g_strcmp0(identity, found_identity) == 0 &&
         (format == found_format || MIN(format, found_format) > ETCD_LAST_LEGACY_FORMAT);
}

GBytes *etcd_legacy_witnesses_encode(const GArray *rows) {
  GByteArray *out = g_byte_array_new();
  for (guint i = 0; i < rows->len; i++) {
    const EtcdRow *row = &g_array_index(rows, EtcdRow, i);
    etcd_write_number(out, etcd_key_number(ETCD_WITNESSES, row->key, 0));
    etcd_write_number(out, (guint64)row->revision);
  }
  return etcd_seal(out);
}

guint64 etcd_legacy_witness_revision(GBytes *value, guint64 number) {
  EtcdReader in = etcd_reader(value);
  while (etcd_has_more(&in)) {
    const guint64 witness = etcd_read_number(&in);
    const guint64 revision = etcd_read_number(&in);
    if (witness == number)
      return revision;
  }
  return 0;
}
