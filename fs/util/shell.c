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

char *qfs_shell_word(const char *text) {
  if (is_plain(text))
    return g_strdup(text);
  g_autoptr(GString) word = g_string_new("$'");
  if (!qfs_printable_escape(word, text, "\\'"))
    return g_shell_quote(text);
  return g_strconcat(word->str, "'", NULL);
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
