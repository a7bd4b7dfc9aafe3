/* cli.c - helpers shared by the subcommands: argument parsing, finding mounts and accessing
 * control files. See cli.h. */
#include "fs/cli/cli.h"

#include "fs/control/control.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/remount.h"
#include "fs/util/failure.h"
#include "fs/util/printable.h"
#include "fs/util/shell.h"
#include "fs/version.h"
#include "storage/files/process.h"
#include "storage/replica.h"

#include <errno.h>
#include <fcntl.h>
#include <json-glib/json-glib.h>
#include <linux/magic.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#ifndef FUSE_SUPER_MAGIC
#define FUSE_SUPER_MAGIC 0x65735546
#endif

static guint count_arguments(char **arguments) {
  return arguments == NULL ? 0 : g_strv_length(arguments);
}

static int print_help(GOptionContext *context) {
  g_autofree char *help = g_option_context_get_help(context, TRUE, NULL);
  g_autoptr(GString) text = g_string_new(help);
  /* Replace GLib's Unicode ellipsis so that the help is the same in every locale. */
  g_string_replace(text, "\xe2\x80\xa6", "...", 0);
  return cli_print(text->str) ? CLI_OK : CLI_FAILED;
}

/* Returns TRUE if the command supports --json and argv contains that option. This scan is
 * separate from option parsing, so that errors in the arguments are printed as JSON too. */
static gboolean asks_for_json(const GOptionEntry *entries, char **argv) {
  gboolean takes_json = FALSE, asks = FALSE;
  for (const GOptionEntry *entry = entries; entry != NULL && entry->long_name != NULL; entry++)
    takes_json = takes_json || strcmp(entry->long_name, "json") == 0;
  for (char **word = argv + 1; *word != NULL && strcmp(*word, "--") != 0; word++)
    asks = asks || strcmp(*word, "--json") == 0 || strcmp(*word, "-j") == 0;
  return takes_json && asks;
}

static const GOptionEntry *find_short(const GOptionEntry *entries, char name) {
  for (const GOptionEntry *entry = entries; entry != NULL && entry->long_name != NULL; entry++)
    if (entry->short_name == name && name != '\0')
      return entry;
  return NULL;
}

/* Returns a pointer to the first short option letter in `word` that takes a value, or NULL if
 * there is none. */
static const char *find_short_with_value(const GOptionEntry *entries, const char *word) {
  const GOptionEntry *entry = NULL;
  for (const char *at = word[0] == '-' ? word + 1 : ""; (entry = find_short(entries, *at)) != NULL;
       at++)
    if (entry->arg != G_OPTION_ARG_NONE)
      return at;
  return NULL;
}

static gboolean is_long_with_value(const GOptionEntry *entries, const char *word) {
  for (const GOptionEntry *entry = entries; entry != NULL && entry->long_name != NULL; entry++)
    if (strncmp(word, "--", 2) == 0 && strcmp(word + 2, entry->long_name) == 0)
      return entry->arg != G_OPTION_ARG_NONE;
  return FALSE;
}

/* Splits attached option values, so that "-n1" becomes "-n" "1", because GLib accepts only the
 * second form. If `is_posix` is set, options end at the first non-option argument. */
static GPtrArray *split_values(char **argv, const GOptionEntry *entries, gboolean is_posix) {
  GPtrArray *words = g_ptr_array_new_with_free_func(g_free);
  /* `is_value` starts as TRUE so that argv[0], the command's name, is skipped like the value of
   * an option. */
  gboolean is_value = TRUE, is_over = FALSE;
  for (char **word = argv; *word != NULL; word++) {
    const char *value_option = is_value || is_over ? NULL : find_short_with_value(entries, *word);
    const gboolean is_split = value_option != NULL && value_option[1] != '\0';
    is_over = is_over || (!is_value && (strcmp(*word, "--") == 0 || (is_posix && **word != '-')));
    g_ptr_array_add(words, is_split ? g_strndup(*word, (gsize)(value_option + 1 - *word))
                                    : g_strdup(*word));
    if (is_split)
      g_ptr_array_add(words, g_strdup(value_option + 1));
    is_value = !is_over && !is_split && !is_value &&
               (value_option != NULL || is_long_with_value(entries, *word));
  }
  g_ptr_array_add(words, NULL);
  return words;
}

/* Returns the argument that GLib has rejected as an unknown option, or NULL if `error` has
 * another cause. GLib provides the rejected argument only as the last part of its error message. */
static const char *find_unknown_option(const GError *error) {
  return g_error_matches(error, G_OPTION_ERROR, G_OPTION_ERROR_UNKNOWN_OPTION)
             ? strchr(error->message, '-')
             : NULL;
}

/* Appends to `names` the long name of each option in `entries` that is not hidden from the help. */
static void add_option_names(GPtrArray *names, const GOptionEntry *entries) {
  for (const GOptionEntry *entry = entries; entry != NULL && entry->long_name != NULL; entry++)
    if (*entry->long_name != '\0')
      g_ptr_array_add(names, (gpointer)entry->long_name);
}

/* Prints the usage error for the unknown `option`. `entries` and `common` are the valid options. */
static void report_unknown_option(const char *command, const CliUsage *usage, const char *option,
                                  const GOptionEntry *entries, const GOptionEntry *common) {
  g_autoptr(GPtrArray) names = g_ptr_array_new();
  add_option_names(names, entries);
  add_option_names(names, common);
  g_ptr_array_add(names, NULL);
  cli_fail_unknown(command, "option", option, (const char *const *)names->pdata,
                   usage->takes_value ? "put '--' before a value that starts with '-'" : NULL);
}

char **cli_parse(int argc, char **argv, const CliUsage *usage, const GOptionEntry *entries,
                 int *out_status) {
  g_auto(GStrv) arguments = NULL;
  gboolean help = FALSE, version = FALSE;
  const GOptionEntry own[] = {
      {"help", 'h', 0, G_OPTION_ARG_NONE, &help, "show this help", NULL},
      {"version", 'V', 0, G_OPTION_ARG_NONE, &version, "show the version", NULL},
      {G_OPTION_REMAINING, 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &arguments, NULL, NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  const char *command = argv[0];
  g_autofree char *program = g_strdup_printf("quorumfs %s", command);
  g_set_prgname(program);
  g_autoptr(GOptionContext) context = g_option_context_new(usage->arguments);
  g_option_context_set_help_enabled(context, FALSE);
  g_option_context_set_strict_posix(context, usage->runs_command);
  g_option_context_set_summary(context, usage->summary);
  g_option_context_set_description(context, usage->description);
  if (entries != NULL)
    g_option_context_add_main_entries(context, entries, NULL);
  g_option_context_add_main_entries(context, own, NULL);
  /* GLib's parser removes elements from the array without freeing them, so give it a shallow
   * copy. */
  g_autoptr(GPtrArray) words = split_values(argv, entries, usage->runs_command);
  g_autofree char **left = g_memdup2(words->pdata, sizeof(char *) * words->len);
  char **left_argv = left;
  argc = (int)words->len - 1;
  g_autoptr(GError) error = NULL;
  *out_status = CLI_USAGE;
  cli_errors_as_json(asks_for_json(entries, argv));
  if (!g_option_context_parse(context, &argc, &left_argv, &error)) {
    const char *unknown = find_unknown_option(error);
    if (unknown != NULL)
      report_unknown_option(command, usage, unknown, entries, own);
    else
      cli_fail(CLI_CODE_USAGE, "%s: %s; see '%s --help'", command, error->message, program);
    return NULL;
  }
  if (help) {
    *out_status = print_help(context);
    return NULL;
  }
  if (version) {
    *out_status = cli_print_version();
    return NULL;
  }
  int count = (int)count_arguments(arguments);
  if (count < usage->min) {
    g_auto(GStrv) names = g_strsplit(usage->arguments, " ", -1);
    cli_fail(CLI_CODE_USAGE, "%s: missing argument %s; see '%s --help'", command, names[count],
             program);
    return NULL;
  }
  if (count > usage->max) {
    cli_fail(CLI_CODE_USAGE, "%s: too many arguments%s; see '%s --help'", command,
             usage->too_many != NULL ? usage->too_many : "", program);
    return NULL;
  }
  /* The first argument is usually a path. Reject an empty one, which would mean the working
   * directory. */
  if (count > 0 && *arguments[0] == '\0') {
    cli_fail(CLI_CODE_USAGE, "%s: the path is empty; see '%s --help'", command, program);
    return NULL;
  }
  return arguments == NULL ? g_new0(char *, 1) : g_steal_pointer(&arguments);
}

gboolean cli_print(const char *text) {
  g_autofree char *printable = qfs_printable(g_strdup(text));
  if (fputs(printable, stdout) == EOF || fflush(stdout) == EOF) {
    cli_error("cannot write to standard output: %s", g_strerror(errno));
    return FALSE;
  }
  return TRUE;
}

int cli_print_version(void) {
  g_autofree char *text =
      g_strdup_printf("quorumfs " QFS_VERSION "\nstore schema %u\n", qfs_sqlite_replica_schema());
  return cli_print(text) ? CLI_OK : CLI_FAILED;
}

/* Returns TRUE if `dir` is the root of a FUSE file system that has a .quorumfs control
 * directory. An ordinary directory named .quorumfs does not qualify. */
static gboolean is_mount_root(const char *dir) {
  g_autofree char *control = g_build_filename(dir, ".quorumfs", "rpc", NULL);
  struct stat st;
  struct statfs fs;
  return stat(control, &st) == 0 && S_ISREG(st.st_mode) && statfs(control, &fs) == 0 &&
         fs.f_type == FUSE_SUPER_MAGIC;
}

/* Returns the mount that contains the path `absolute` if the daemon of that mount has crashed,
 * and otherwise NULL. */
static QfsMount *find_dead_mount(const char *absolute) {
  g_autofree char *real = qfs_mountpoint_resolve(absolute);
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  for (guint i = mounts->len; i-- > 0;) {
    const QfsMount *mount = g_ptr_array_index(mounts, i);
    gsize len = strlen(mount->path);
    if (strncmp(real, mount->path, len) == 0 && (real[len] == '/' || real[len] == '\0') &&
        qfs_mountpoint_is_dead(mount->path))
      return qfs_mounts_find(mount->path);
  }
  return NULL;
}

/* Prints a "permission denied" error. If another user mounted the store without allow_other, the
 * message names that cause, because the kernel then denies access to everyone else, including
 * root. */
static void report_access_denied(const char *path, const char *absolute) {
  g_autoptr(QfsMount) mount = cli_mount_of(absolute);
  const struct passwd *user =
      mount != NULL && mount->uid != geteuid() ? getpwuid(mount->uid) : NULL;
  if (user == NULL || access(mount->path, F_OK) == 0) {
    cli_fail(CLI_CODE_DENIED, "%s: %s", path, g_strerror(EACCES));
    return;
  }
  g_autofree char *word = qfs_shell_word(absolute);
  g_autofree char *command =
      g_str_has_suffix(g_get_prgname(), " copy")
          ? g_strdup("; unmount it and specify the store's directory instead")
          : g_strdup_printf("; run the command as that user: sudo -u %s %s %s", user->pw_name,
                            g_get_prgname(), word);
  cli_fail(CLI_CODE_DENIED, "%s: %s (user %s mounted it without allow_other)%s", path,
           g_strerror(EACCES), user->pw_name, geteuid() == 0 ? command : "");
}

static void report_not_mounted(const char *path, const char *absolute) {
  g_autofree char *conf = g_build_filename(absolute, "store.conf", NULL);
  cli_fail(CLI_CODE_NOT_MOUNTED, "%s: not in a mounted quorumfs store; %s", path,
           access(conf, F_OK) == 0
               ? "this is a store's directory, so specify its mount point instead"
               : "to mount one, run 'quorumfs mount MOUNTPOINT'");
}

/* Prints an error and returns TRUE if `absolute` lies in a bind mount of part of a store. The command
 * does not continue through another mount, because that would evade the bind mount's options. */
static gboolean report_partial_mount(const char *path, const char *absolute) {
  g_autoptr(QfsMount) part = cli_mount_of(absolute);
  if (!qfs_mount_is_ours(part) || !qfs_mount_is_partial(part))
    return FALSE;
  g_autoptr(GPtrArray) mounts = qfs_mounts_list();
  g_autofree char *other = NULL;
  for (guint i = 0; i < mounts->len && other == NULL; i++) {
    const QfsMount *whole = g_ptr_array_index(mounts, i);
    if (whole->minor == part->minor && !qfs_mount_is_partial(whole))
      other = g_build_filename(whole->path, part->root, absolute + strlen(part->path), NULL);
  }
  cli_fail(CLI_CODE_NOT_MOUNTED,
           "%s: %s is a bind mount of part of a store and lacks the .quorumfs directory that this "
           "command needs; bind the store's whole mount point instead%s%s",
           path, part->path, other != NULL ? ", or use the path " : "", other != NULL ? other : "");
  return TRUE;
}

static void report_not_found(const char *path, const char *absolute) {
  g_autofree char *real = qfs_mountpoint_resolve(absolute);
  if (report_partial_mount(path, real))
    return;
  g_autoptr(QfsMount) dead = find_dead_mount(absolute);
  /* Without allow_other, even root is denied access to another user's mount. */
  if (dead == NULL && access(absolute, F_OK) != 0 && errno == EACCES) {
    report_access_denied(path, absolute);
    return;
  }
  if (dead == NULL) {
    report_not_mounted(path, absolute);
    return;
  }
  g_autofree char *command = qfs_remount_command(dead);
  cli_fail(
      CLI_CODE_NOT_MOUNTED,
      "%s: the daemon that served %s is no longer running; run 'quorumfs umount' on that mount "
      "point, or mount again with: %s",
      path, dead->path, command);
}

static gboolean is_hidden(const char *root, const char *key) {
  const int fd = open(root, O_PATH | O_CLOEXEC);
  const gboolean hidden = fd >= 0 && qfs_mounts_hide(fd, key);
  if (fd >= 0)
    close(fd);
  return hidden;
}

#define LINKS_MAX 40 /* Maximum number of symbolic links to follow, as in the kernel. */

/* Resolves the symbolic links in the directories of `given`, and in its last component if
 * `follow_last` is set. Returns a newly allocated absolute path. */
static char *follow_links(const char *given, gboolean follow_last) {
  char *path = g_canonicalize_filename(given, NULL);
  for (int i = 0; i < LINKS_MAX; i++) {
    g_autofree char *name = g_path_get_basename(path), *above = g_path_get_dirname(path);
    g_autofree char *dir = qfs_mountpoint_resolve(above);
    g_free(path);
    path = g_build_filename(dir, name, NULL);
    g_autofree char *target = follow_last ? g_file_read_link(path, NULL) : NULL;
    if (target == NULL)
      break;
    g_free(path);
    path = g_canonicalize_filename(target, dir);
  }
  return path;
}

/* Returns the nearest ancestor of `absolute` that is a quorumfs mount point, newly allocated, or
 * NULL if there is none. With `include_self`, the path itself is a candidate too. */
static char *root_of(const char *absolute, gboolean include_self) {
  g_autofree char *root = include_self ? g_strdup(absolute) : g_path_get_dirname(absolute);
  while (!is_mount_root(root)) {
    if (strcmp(root, "/") == 0)
      return NULL;
    char *parent = g_path_get_dirname(root);
    g_free(root);
    root = parent;
  }
  return g_steal_pointer(&root);
}

gboolean cli_find_mount(const char *path, gboolean include_self, char **out_root, char **out_key) {
  if (*path == '\0') {
    cli_fail(CLI_CODE_USAGE, "the path is empty");
    return FALSE;
  }
  if (cli_is_stopped(path))
    return FALSE;
  g_autofree char *absolute = g_canonicalize_filename(path, NULL);
  if (include_self && report_partial_mount(path, absolute))
    return FALSE;
  g_autofree char *root = root_of(absolute, include_self);
  if (root == NULL) { /* A symbolic link may point into the store without naming its mount point. */
    g_autofree char *real = follow_links(path, include_self);
    root = root_of(real, include_self);
    if (root != NULL) {
      g_free(absolute);
      absolute = g_steal_pointer(&real);
    }
  }
  if (root == NULL) {
    if (!include_self && is_mount_root(absolute))
      cli_fail(CLI_CODE_NOT_A_KEY, "%s: this is the mount point, not a key", path);
    else
      report_not_found(path, absolute);
    return FALSE;
  }
  if (!include_self && is_hidden(root, absolute + strlen(root))) {
    cli_fail(CLI_CODE_NOT_MOUNTED,
             "%s: this path is on another filesystem that is mounted inside the store at %s", path,
             root);
    return FALSE;
  }
  if (out_key != NULL) {
    const char *key = absolute + strlen(root);
    while (*key == '/')
      key++;
    *out_key = g_strdup(key);
  }
  *out_root = g_steal_pointer(&root);
  return TRUE;
}

gboolean cli_find_target(const char *path, gboolean include_self, gboolean follow_last,
                         char **out_root, char **out_key) {
  if (!cli_find_mount(path, include_self, out_root, out_key))
    return FALSE;
  g_autofree char *target = follow_links(path, follow_last),
                  *named = g_build_filename(*out_root, *out_key, NULL);
  if (strcmp(target, named) == 0)
    return TRUE;
  g_clear_pointer(out_root, g_free);
  g_clear_pointer(out_key, g_free);
  return cli_find_mount(target, include_self, out_root, out_key);
}

gboolean cli_is_reserved(const char *path, const char *key) {
  if (strcmp(key, ".quorumfs") != 0 && !g_str_has_prefix(key, ".quorumfs/"))
    return FALSE;
  cli_fail(CLI_CODE_NOT_A_KEY, "%s: the name .quorumfs is reserved", path);
  return TRUE;
}

char *cli_read_control(const char *root, const char *name, GError **error) {
  g_autofree char *path = g_build_filename(root, ".quorumfs", name, NULL);
  char *text = NULL;
  return g_file_get_contents(path, &text, NULL, error) ? text : NULL;
}

int cli_write_control(const char *root, const char *name, const char *text) {
  g_autofree char *path = g_build_filename(root, ".quorumfs", name, NULL);
  g_autofree char *line = g_strconcat(text, "\n", NULL);
  int fd = open(path, O_WRONLY | O_CLOEXEC);
  if (fd < 0)
    return errno;
  ssize_t put = write(fd, line, strlen(line));
  int error = put < 0 ? errno : 0;
  close(fd);
  return error;
}

const char *cli_control_strerror(int error) {
  switch (error) {
  case EACCES:
    return "Permission denied; only root and the user who mounted the store may do that";
  case EROFS:
    return "the store is mounted read-only; unmount it and mount it again without '-o ro'";
  default:
    return g_strerror(error);
  }
}

JsonObject *cli_read_status(const char *root, JsonParser *parser, GError **error) {
  g_autofree char *text = cli_read_control(root, "status.json", error);
  return text != NULL ? cli_parse_status(text, parser, error) : NULL;
}

JsonObject *cli_parse_status(const char *text, JsonParser *parser, GError **error) {
  if (!json_parser_load_from_data(parser, text, -1, error))
    return NULL;
  JsonNode *node = json_parser_get_root(parser);
  if (node != NULL && JSON_NODE_HOLDS_OBJECT(node))
    return json_node_get_object(node);
  g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
              "status.json does not contain a JSON object");
  return NULL;
}

/* Returns the status of the store that contains `path` if it is a multi-host store, and otherwise
 * NULL. The result belongs to `parser`. */
static JsonObject *read_multihost_status(const char *path, JsonParser *parser) {
  g_autoptr(QfsMount) mount = cli_mount_of(path);
  /* Resolve symbolic links only as a fallback, because doing so can block on an unresponsive
   * store. */
  if (mount == NULL) {
    g_autofree char *real = qfs_mountpoint_resolve(path);
    mount = cli_mount_of(real);
  }
  JsonObject *status = mount != NULL ? cli_read_status(mount->path, parser, NULL) : NULL;
  return status != NULL && json_object_has_member(status, "members") ? status : NULL;
}

gboolean cli_is_multihost(const char *path) {
  g_autoptr(JsonParser) parser = json_parser_new();
  return read_multihost_status(path, parser) != NULL;
}

gboolean cli_lacks_replicas(const char *command, const char *root) {
  if (!cli_is_multihost(root))
    return FALSE;
  cli_fail(CLI_CODE_UNSUPPORTED,
           "%s: " QFS_NO_REPLICAS "; run 'quorumfs status' to see the etcd members", command);
  return TRUE;
}

const char *cli_explain(const char *path, int error) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = qfs_failure_explain_multihost(error, FALSE) != NULL
                           ? read_multihost_status(path, parser)
                           : NULL;
  if (status == NULL)
    return qfs_control_explain(error);
  return qfs_failure_explain_multihost(
      error, json_object_get_string_member_with_default(status, "bucket_error", NULL) != NULL);
}

gboolean cli_read_nodes(const char *root, guint *out_nodes) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *object = cli_read_status(root, parser, NULL);
  if (object == NULL)
    return FALSE;
  *out_nodes = (guint)json_object_get_int_member_with_default(object, "nodes", 0);
  return TRUE;
}

gboolean cli_read_daemon(const char *root, int *out_pid, char **out_store) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *object = cli_read_status(root, parser, NULL);
  if (object == NULL)
    return FALSE;
  const guint64 own = qfs_pid_namespace();
  const guint64 its =
      (guint64)json_object_get_int_member_with_default(object, "pid_namespace", (gint64)own);
  if (out_pid != NULL)
    *out_pid = its == own ? (int)json_object_get_int_member_with_default(object, "pid", 0) : 0;
  if (out_store != NULL)
    *out_store = g_strdup(json_object_get_string_member_with_default(object, "store", ""));
  return TRUE;
}

gboolean cli_parse_timestamp(const char *option, const char *text) {
  guint64 timestamp;
  if (g_ascii_string_to_unsigned(text, 10, 0, G_MAXUINT64, &timestamp, NULL))
    return TRUE;
  cli_fail(CLI_CODE_USAGE, "invalid --%s '%s': expected an integer from 0 to 18446744073709551615",
           option, text);
  return FALSE;
}
