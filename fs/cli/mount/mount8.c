/* mount8.c - the helper that mount(8) and fstab invoke. */
#include "fs/cli/mount/mount8.h"

#include "fs/cli/common/commands.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/cli/mounting/mounting.h"
#include "fs/daemon/options.h"

#include <string.h>

static gboolean has_option(char **options, const char *item) {
  return g_strv_contains((const char *const *)options, item);
}

static void remove_option(char **options, const char *item) {
  char **kept = options;
  for (; *options != NULL; options++)
    if (strcmp(*options, item) == 0)
      g_free(*options);
    else
      *kept++ = *options;
  *kept = NULL;
}

/* Lets nosuid override allow_suid in `options`, or likewise for dev. mount(8) moves its own flags to
 * the front, so the order does not tell which of the two was given last.
 *
 * The exception is a remount without an fstab entry. mount(8) then repeats the options of the mount
 * table, which include user_id= and never allow_suid, so allow_suid is what the user has just asked for.
 * Another is a first mount with user or users, for which mount(8) adds the restriction itself. The
 * entry may also name it, which cannot be told apart, so that case gets a warning too. */
static void prefer_restriction(char **options, const char *flag) {
  g_autofree char *restriction = g_strconcat("no", flag, NULL);
  g_autofree char *permission = g_strconcat("allow_", flag, NULL);
  if (!has_option(options, restriction) || !has_option(options, permission) ||
      qfs_options_list_has(options, "user_id"))
    return;
  if ((has_option(options, "user") || has_option(options, "users")) &&
      !has_option(options, "remount")) {
    cli_warn("option %s overrides %s in an entry with user or users; if you mean that, add %s, and "
             "otherwise remove %s",
             permission, restriction, flag, permission);
    return;
  }
  remove_option(options, permission);
  cli_fail(CLI_CODE_WARNING, "option %s overrides %s; to lift it, add %s,%s", restriction,
           permission, flag, permission);
}

int cli_mount8(int argc, char **argv) {
  if (argc < 3) {
    cli_error("usage: mount.fuse.quorumfs SOURCE MOUNTPOINT [-o OPTIONS]");
    return CLI_USAGE;
  }
  g_autoptr(GPtrArray) arguments = g_ptr_array_new();
  g_autofree char *store = NULL;
  g_autoptr(GString) all_options = g_string_new(NULL);
  gboolean named = FALSE; /* Set if the -o options name the store. */
  gboolean is_remount = FALSE;
  cli_run = (CliRun){.command = "mount", .traits = CLI_HAS_RESULT | CLI_CHANGES};
  g_ptr_array_add(arguments, (gpointer) "mount");
  g_ptr_array_add(arguments, (gpointer) "--quiet");
  if (strchr(argv[1], '/') != NULL) {
    store = qfs_options_escape("store=", argv[1]);
    g_ptr_array_add(arguments, (gpointer) "-o");
    g_ptr_array_add(arguments, store);
  }
  for (int i = 3; i < argc; i++) {
    /* mount(8) expects its helper to enter the namespace, where the store's paths mean other files. */
    if (strcmp(argv[i], "-N") == 0) {
      cli_error("mount --namespace is not supported; run mount with 'nsenter -m -t PID' instead");
      return CLI_USAGE;
    }
    const gboolean takes_value = strcmp(argv[i], "-o") == 0 || strcmp(argv[i], "-t") == 0;
    if (takes_value && i + 1 < argc) {
      if (strcmp(argv[i], "-o") == 0) {
        g_auto(GStrv) items = qfs_options_split(argv[i + 1]);
        /* mount.fuse appends these two unless they are turned off, and so does mount(8) for an entry
         * with user=NAME, so they do not show what the user wants. */
        remove_option(items, "suid");
        remove_option(items, "dev");
        prefer_restriction(items, "suid");
        prefer_restriction(items, "dev");
        named = named || qfs_options_list_has(items, "store") ||
                qfs_options_list_has(items, "endpoints") || has_option(items, "ephemeral") ||
                has_option(items, "engine=etcd");
        is_remount = is_remount || has_option(items, "remount");
        g_autofree char *kept = g_strjoinv(",", items);
        g_strlcpy(argv[i + 1], kept, strlen(argv[i + 1]) + 1);
        g_string_append_printf(all_options, ",%s", argv[i + 1]);
        g_ptr_array_add(arguments, argv[i]);
        g_ptr_array_add(arguments, argv[i + 1]);
      }
      i++;
    } else if (argv[i][0] != '-' || strspn(argv[i] + 1, "sfnv") != strlen(argv[i] + 1)) {
      cli_error("mount.fuse.quorumfs: unknown argument '%s'", argv[i]);
      return CLI_USAGE;
    } else if (strchr(argv[i], 'f') != NULL) {
      return CLI_OK; /* The -f option of mount(8) requests a dry run. */
    }
  }
  if (is_remount)
    return cli_remount(argv[2], all_options->str);
  if (named == (store != NULL)) {
    cli_error(named ? "both the source '%s' and the -o options specify a store; remove one of them"
                    : "invalid source '%s': specify the path of the store's directory",
              argv[1]);
    return CLI_USAGE;
  }
  g_ptr_array_add(arguments, (gpointer) "--");
  g_ptr_array_add(arguments, argv[2]);
  int count = (int)arguments->len;
  g_ptr_array_add(arguments, NULL);
  return cli_mount_for_mount8(count, (char **)arguments->pdata);
}
