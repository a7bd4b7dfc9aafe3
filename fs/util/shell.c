/* shell.c - quotes shell words and finds the command name of the running program. */
#include "fs/util/shell.h"

#include "fs/util/printable.h"

#include <string.h>
#include <sys/stat.h>

static gboolean is_plain(const char *text) {
  const char *at = text;
  while (g_ascii_isalnum(*at) || (*at != '\0' && strchr("_./+@%:,=-", *at) != NULL))
    at++;
  return at > text && *at == '\0';
}

/* Returns TRUE if `text` can be shown as it is, on a terminal and in JSON. */
static gboolean is_showable(const char *text) {
  g_autoptr(GString) escaped = g_string_new(NULL);
  return g_utf8_validate(text, -1, NULL) && !qfs_printable_escape(escaped, text, "");
}

char *qfs_shell_word(const char *text) {
  if (is_plain(text))
    return g_strdup(text);
  if (is_showable(text))
    return g_shell_quote(text);
  GString *word = g_string_new("$'");
  while (*text != '\0') {
    gboolean control;
    g_autofree char *character = g_strndup(text, qfs_printable_next(text, &control));
    /* A shell without $'...', such as dash, would end the word at \' and run the rest. */
    if (*text == '\'')
      g_string_append(word, "\\047");
    else if (g_utf8_validate(character, -1, NULL))
      qfs_printable_escape(word, character, "\\");
    else
      g_string_append_printf(word, "\\x%02x", (guchar)*text);
    text += strlen(character);
  }
  return g_string_free(g_string_append_c(word, '\''), FALSE);
}

char *qfs_shell_portable_word(const char *text) {
  if (is_showable(text) || g_str_has_suffix(text, "\n"))
    return qfs_shell_word(text);
  GString *word = g_string_new("\"$(printf '");
  for (const char *at = text; *at != '\0'; at++) {
    const gboolean begins_option = at == text && *at == '-';
    if (g_ascii_isprint(*at) && strchr("'%\\", *at) == NULL && !begins_option)
      g_string_append_c(word, *at);
    else
      g_string_append_printf(word, "\\%03o", (guchar)*at);
  }
  return g_string_free(g_string_append(word, "')\""), FALSE);
}

char *qfs_shell_path(const char *path) {
  g_autofree char *operand = g_strconcat(*path == '-' ? "./" : "", path, NULL);
  return qfs_shell_word(operand);
}

static gpointer find_own_name(gpointer unused) {
  g_autofree char *installed = g_find_program_in_path("quorumfs");
  struct stat by_name, own;
  const gboolean is_own = installed != NULL && stat(installed, &by_name) == 0 &&
                          stat("/proc/self/exe", &own) == 0 && by_name.st_ino == own.st_ino &&
                          by_name.st_dev == own.st_dev;
  g_autofree char *path = is_own ? NULL : g_file_read_link("/proc/self/exe", NULL);
  return path != NULL ? qfs_shell_word(path) : g_strdup("quorumfs");
}

char *qfs_shell_program(void) {
  static GOnce once = G_ONCE_INIT;
  return g_strdup(g_once(&once, find_own_name, NULL));
}

char *qfs_shell_system_program(const char *name) {
  static const char *const dirs[] = {"/usr/bin", "/bin", "/usr/local/bin"};
  for (gsize i = 0; i < G_N_ELEMENTS(dirs); i++) {
    g_autofree char *path = g_build_filename(dirs[i], name, NULL);
    if (g_file_test(path, G_FILE_TEST_IS_EXECUTABLE))
      return g_steal_pointer(&path);
  }
  return NULL;
}
