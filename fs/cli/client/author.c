/* author.c - names the authors of changes. See author.h. */
#include "fs/cli/client/author.h"

#include <pwd.h>

/* Returns the borrowed name of a user, or NULL. A lookup may ask a directory service, so it is cached. */
static const char *name_of(guint32 uid) {
  static GHashTable *names;
  gpointer name;
  if (names == NULL)
    names = g_hash_table_new(NULL, NULL);
  if (!g_hash_table_lookup_extended(names, GUINT_TO_POINTER(uid), NULL, &name)) {
    const struct passwd *user = getpwuid(uid);
    name = user != NULL ? g_strdup(user->pw_name) : NULL;
    g_hash_table_insert(names, GUINT_TO_POINTER(uid), name);
  }
  return name;
}

json_t *cli_author_json(const char *author) {
  if (!g_ascii_isdigit(*author))
    return json_null();
  char *end;
  const guint32 uid = (guint32)g_ascii_strtoull(author, &end, 10);
  json_t *object = json_object();
  qfs_json_set_number(object, "uid", uid);
  qfs_json_set_text(object, "user", name_of(uid));
  qfs_json_set_text(object, "host", *end == '@' ? end + 1 : NULL);
  return object;
}

static gboolean is_word(const char *text) {
  while (g_ascii_isgraph(*text))
    text++;
  return *text == '\0';
}

char *cli_author_word_of_json(const json_t *author) {
  if (!json_is_object(author))
    return g_strdup("unknown");
  const char *user = qfs_json_get_text(author, "user", NULL),
             *host = qfs_json_get_text(author, "host", NULL);
  g_autofree char *uid =
      g_strdup_printf("%" G_GINT64_FORMAT, qfs_json_get_number(author, "uid", 0));
  return g_strconcat(user != NULL && is_word(user) ? user : uid, host != NULL ? "@" : NULL, host,
                     NULL);
}

char *cli_author_word(const char *author) {
  g_autoptr(json_t) json = cli_author_json(author);
  return g_str_equal(author, QFS_AUTHOR_EXPIRY_TEXT) ? g_strdup(author)
                                                     : cli_author_word_of_json(json);
}
