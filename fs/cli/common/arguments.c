/* arguments.c - parses the arguments of a command. See arguments.h. */
#include "fs/cli/common/arguments.h"

#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "fs/daemon/options.h"
#include "fs/version.h"
#include "storage/replica.h"

#include <fnmatch.h>
#include <string.h>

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

/* Returns a new array of the GOptionEntries in `own`, which may be NULL, followed by the common
 * options of the running command. *out_json receives the value of --json when they are parsed. */
static GArray *with_common_options(const GOptionEntry *own, gboolean *out_json) {
  const struct {
    CliTraits trait;
    GOptionEntry entry;
  } common[] = {
      {CLI_DISCARDS,
       {"dry-run", 0, 0, G_OPTION_ARG_NONE, &cli_run.dry_run, "only show what would be done",
        NULL}},
      {CLI_CHANGES,
       {"quiet", 'q', 0, G_OPTION_ARG_NONE, &cli_run.quiet, "print no confirmation or progress",
        NULL}},
      {CLI_HAS_RESULT,
       {"json", 'j', 0, G_OPTION_ARG_NONE, out_json, "print the result and errors as JSON", NULL}},
  };
  GArray *all = g_array_new(TRUE, TRUE, sizeof(GOptionEntry));
  for (; own != NULL && own->long_name != NULL; own++)
    g_array_append_vals(all, own, 1);
  for (gsize i = 0; i < G_N_ELEMENTS(common); i++)
    if ((cli_run.traits & common[i].trait) != 0)
      g_array_append_vals(all, &common[i].entry, 1);
  return all;
}

static const GOptionEntry *find_short(const GOptionEntry *entries, char name) {
  for (const GOptionEntry *entry = entries; entry != NULL && entry->long_name != NULL; entry++)
    if (entry->short_name == name && name != '\0')
      return entry;
  return NULL;
}

/* Returns TRUE for a word such as "-rj", whose letters are options without values, and include -j. */
static gboolean has_short_json(const GOptionEntry *entries, const char *word) {
  if (*word != '-' || strchr(word, 'j') == NULL)
    return FALSE;
  for (const char *at = word + 1; *at != '\0'; at++) {
    const GOptionEntry *entry = find_short(entries, *at);
    const gboolean is_flag = entry != NULL && entry->arg == G_OPTION_ARG_NONE;
    if (!is_flag && *at != 'j' && *at != 'q')
      return FALSE;
  }
  return TRUE;
}

gboolean cli_asks_for_json(char **argv, const GOptionEntry *entries) {
  for (char **word = argv + 1; *word != NULL && strcmp(*word, "--") != 0; word++)
    if (strcmp(*word, "--json") == 0 || has_short_json(entries, *word))
      return TRUE;
  return FALSE;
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
  g_autofree char *name = qfs_options_name_of(option + strspn(option, "-"));
  g_autofree char *mount_option =
      find_short(entries, 'o') != NULL ? qfs_options_syntax(name) : NULL;
  if (mount_option != NULL && usage->is_ephemeral && qfs_options_conflicts_with_ephemeral(name)) {
    cli_fail(CLI_CODE_USAGE,
             "%s: unknown option '%s'; this command's store is always temporary; for another "
             "store, use 'quorumfs mount -o %s'",
             command, option, mount_option);
    return;
  }
  if (mount_option != NULL) {
    cli_fail(CLI_CODE_USAGE, "%s: unknown option '%s'; did you mean '-o %s'?", command, option,
             mount_option);
    return;
  }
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
  gboolean help = FALSE, version = FALSE, json = FALSE;
  g_autoptr(GArray) options = with_common_options(entries, &json);
  entries = &g_array_index(options, GOptionEntry, 0);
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
  g_autofree char *description =
      g_strconcat(usage->description, "\nSee 'man quorumfs' for details and exit statuses.", NULL);
  g_option_context_set_description(context, description);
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
  cli_run.json = (cli_run.traits & CLI_HAS_RESULT) != 0 && cli_asks_for_json(argv, entries);
  if (!g_option_context_parse(context, &argc, &left_argv, &error)) {
    const char *unknown = find_unknown_option(error);
    if (unknown != NULL)
      report_unknown_option(command, usage, unknown, entries, own);
    else
      cli_fail(CLI_CODE_USAGE, "%s: %s; see '%s --help'", command, error->message, program);
    return NULL;
  }
  cli_run.json = json;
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
  /* An empty argument usually comes from an unset variable, and must select neither the working
   * directory nor the default store. */
  const int checked = usage->takes_value || usage->runs_command ? MIN(count, 1) : count;
  for (int i = 0; i < checked; i++)
    if (*arguments[i] == '\0') {
      cli_fail(CLI_CODE_USAGE, "%s: %s is empty; see '%s --help'", command,
               i == 0 ? "the path" : "an argument", program);
      return NULL;
    }
  cli_progress_run(TRUE);
  return arguments == NULL ? g_new0(char *, 1) : g_steal_pointer(&arguments);
}

gboolean cli_parse_range(const char *option, const QfsRange *range, const char *text,
                         guint64 *out) {
  if (text == NULL || qfs_range_parse(range, text, out))
    return TRUE;
  g_autofree char *expected = qfs_range_describe(range);
  cli_fail(CLI_CODE_USAGE, "%s: invalid --%s %s: expected %s", cli_run.command, option, text,
           expected);
  return FALSE;
}

gboolean cli_check_excluded(char **patterns) {
  for (char **pattern = patterns; pattern != NULL && *pattern != NULL; pattern++) {
    if (**pattern == '\0' || strchr(*pattern, '/') != NULL) {
      cli_fail(CLI_CODE_USAGE, "%s: --exclude '%s': expected a pattern for one name, without '/'",
               cli_run.command, *pattern);
      return FALSE;
    }
  }
  return TRUE;
}

gboolean cli_is_excluded(char **patterns, const char *name) {
  for (char **pattern = patterns; pattern != NULL && *pattern != NULL; pattern++)
    if (fnmatch(*pattern, name, 0) == 0)
      return TRUE;
  return FALSE;
}

int cli_print_version(void) {
  g_autofree char *text =
      g_strdup_printf("quorumfs " QFS_VERSION "\nstore schema %u\n", qfs_sqlite_replica_schema());
  return cli_print(text) ? CLI_OK : CLI_FAILED;
}

gboolean cli_is_evident_path(const char *word) {
  return word != NULL &&
         (strchr(word, '/') != NULL || g_str_equal(word, ".") || g_str_equal(word, ".."));
}

char *cli_take_last_path(char **arguments) {
  const guint count = g_strv_length(arguments);
  if (count < 2 || !cli_is_evident_path(arguments[count - 1]))
    return NULL;
  return g_steal_pointer(&arguments[count - 1]);
}

void cli_move_path_to_end(char **arguments) {
  char *path = arguments[0];
  if (!cli_is_evident_path(path))
    return;
  for (; arguments[1] != NULL; arguments++)
    arguments[0] = arguments[1];
  arguments[0] = path;
}
