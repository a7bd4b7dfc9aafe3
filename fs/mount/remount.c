/* remount.c - see remount.h. */
#include "fs/mount/remount.h"

#include "fs/util/shell.h"
#include "storage/files/plain_file.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define OPTIONS_BYTES_MAX (64 << 10)

static char *file_in(const char *store) {
  return g_build_filename(store, "options", NULL);
}

char *qfs_remount_dropped(const QfsOptions *options) {
  g_autofree char *path = file_in(options->engine.store), *now = qfs_options_others(options);
  g_autofree char *former = qfs_plain_read(path, OPTIONS_BYTES_MAX);
  if (former == NULL)
    return NULL;
  g_auto(GStrv) items = g_regex_split_simple("(?<!\\\\),", former, G_REGEX_RAW, 0);
  g_autoptr(GString) dropped = g_string_new(NULL);
  for (char **item = items; *item != NULL; item++) {
    g_autofree char *name = g_strndup(*item, strspn(*item, G_CSET_a_2_z "_"));
    g_autofree char *given = g_strdup_printf("(^|,)%s($|[,=])", name);
    if (*name != '\0' && strcmp(name, "existing") != 0 &&
        !g_regex_match_simple(given, now, G_REGEX_RAW, 0))
      g_string_append_printf(dropped, ",%s", *item);
  }
  return dropped->len > 0 ? g_strdup(dropped->str + 1) : NULL;
}

void qfs_remount_remember(const QfsOptions *options) {
  g_autofree char *path = file_in(options->engine.store), *text = qfs_options_others(options);
  g_autoptr(GError) error = NULL;
  if (!g_file_set_contents_full(path, text, -1, G_FILE_SET_CONTENTS_CONSISTENT, 0600, &error))
    g_info("the options of this mount are not remembered: %s", error->message);
}

char *qfs_remount_options(const QfsMount *mount) {
  if (!g_path_is_absolute(mount->source))
    return NULL;
  g_autofree char *path = file_in(mount->source),
                  *store = qfs_options_escape("store=", mount->source);
  /* Anybody can mount with any source: what another user has written there is not recommended. */
  g_autofree char *others =
      mount->uid == geteuid() ? qfs_plain_read(path, OPTIONS_BYTES_MAX) : NULL;
  return g_strconcat(store, others != NULL && *others != '\0' ? "," : "", others, NULL);
}

char *qfs_remount_command(const QfsMount *mount) {
  g_autofree char *options = qfs_remount_options(mount);
  g_autofree char *word = qfs_shell_word(options != NULL ? options : "store=DIR"),
                  *path = qfs_shell_word(mount->path);
  g_autofree char *program = qfs_shell_program();
  /* it went with the mount */
  const gboolean is_missing = access(mount->path, F_OK) != 0 && errno == ENOENT;
  return g_strdup_printf("%s mount %s-o %s %s", program, is_missing ? "-c --remove " : "", word,
                         path);
}
