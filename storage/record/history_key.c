/* history_key.c - builds and parses the internal keys under which old versions are kept for
 * snapshots. */
#include "storage/record/history_key.h"

#include "storage/record/record.h"

#include <string.h>

#define ESCAPE '\001'
#define END_OF_NAME "\001\001"
#define UNTIL_DIGITS 16

char *qfs_history_key(const char *key, guint64 until) {
  gsize dir_len;
  const char *name;
  qfs_key_split(key, &dir_len, &name);
  GString *history = g_string_new(QFS_HISTORY_PREFIX);
  g_string_append_c(g_string_append_len(history, key, (gssize)dir_len), '/');
  for (; *name != '\0'; name++) {
    g_string_append_c(history, *name);
    if (*name == ESCAPE)
      g_string_append_c(history, '\002');
  }
  g_string_append_printf(history, END_OF_NAME "%016" G_GINT64_MODIFIER "x", until);
  return g_string_free(history, FALSE);
}

char *qfs_history_key_original(const char *history_key, guint64 *out_until) {
  if (!qfs_key_is_history(history_key))
    return NULL;
  const char *dir = history_key + strlen(QFS_HISTORY_PREFIX), *slash = strrchr(dir, '/');
  const char *end = slash != NULL ? strstr(slash, END_OF_NAME) : NULL;
  if (end == NULL || strlen(end) != strlen(END_OF_NAME) + UNTIL_DIGITS)
    return NULL;
  GString *key = g_string_new_len(dir, slash == dir ? 0 : slash + 1 - dir);
  for (const char *at = slash + 1; at < end; at += 1 + (*at == ESCAPE))
    g_string_append_c(key, *at);
  if (out_until != NULL)
    *out_until = g_ascii_strtoull(end + strlen(END_OF_NAME), NULL, 16);
  return g_string_free(key, FALSE);
}

guint64 qfs_snapshot_key_position(const char *key) {
  guint64 position = 0;
  if (g_str_has_prefix(key, QFS_SNAPSHOTS_DIR "/"))
    g_ascii_string_to_unsigned(key + strlen(QFS_SNAPSHOTS_DIR "/"), 16, 1, G_MAXINT64, &position,
                               NULL);
  return position;
}
