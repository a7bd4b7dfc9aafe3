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

/* Appends the text from `at` to `end` as a format for printf(1) that can stand in single quotes. */
static void append_format(GString *out, const char *at, const char *end) {
  for (const char *start = at; at < end;) {
    gboolean control;
    g_autofree char *character = g_strndup(at, qfs_printable_next(at, &control));
    /* An interactive bash may expand !, and printf takes a leading - for an option. */
    const gboolean is_special = strchr("\\'\"%!", *at) != NULL || (at == start && *at == '-');
    if (*at == '\n' || *at == '\t')
      g_string_append(out, *at == '\n' ? "\\n" : "\\t");
    else if (!is_special && is_showable(character))
      g_string_append(out, character);
    else
      for (const char *byte = character; *byte != '\0'; byte++)
        g_string_append_printf(out, "\\%03o", (guchar)*byte);
    at += strlen(character);
  }
}

char *qfs_shell_word(const char *text) {
  if (is_plain(text))
    return g_strdup(text);
  if (is_showable(text))
    return g_shell_quote(text);
  /* The shorter $'...' is unknown to dash, which is /bin/sh on Debian. */
  const char *end = text + strlen(text);
  while (end > text && end[-1] == '\n')
    end--;
  GString *word = g_string_new("\"$(printf '");
  append_format(word, text, end);
  g_string_append(word, "')");
  /* $(...) drops final newlines. A shell starts with a space, a tab and a newline in IFS. */
  for (; *end != '\0'; end++)
    g_string_append(word, "${IFS#??}");
  return g_string_free(g_string_append_c(word, '"'), FALSE);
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
