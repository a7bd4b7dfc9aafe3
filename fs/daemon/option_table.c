/* option_table.c - the names, types, ranges, defaults and help texts of the mount options. See
 * option_table.h. */
#include "fs/daemon/option_table.h"

#include <netdb.h>
#include <string.h>
#include <sys/stat.h>

#define NO_SECRET "other users can read options in the process list; "
#define NO_PASSWORD NO_SECRET "use password_file=FILE or $QUORUMFS_ETCD_PASSWORD"
#define NO_KEYS NO_SECRET "use s3_key_file=FILE, or $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY"
#define SERVER "https?://([\\w.-]+|\\[[[:xdigit:]:.]+\\])(:[0-9]{1,5})?"

#define HELP_WIDTH 80 /* In columns. */

/* The kinds of options. The comment on each kind describes the member of QfsOptions in which
 * such an option is stored. */
typedef enum {
  FLAG,           /* An option without a value that sets a gboolean to TRUE. */
  NUMBER,         /* A number, stored as a guint in the unit of the option's range. */
  PATH,           /* A path, made absolute and stored as a char *. */
  NODE_DIRECTORY, /* The path in an option nodeI=, stored in an array of char * at index I - 1. */
  TEXT,           /* A string, stored as a char * without a trailing slash. */
  LIST,           /* A list of strings separated by '+', stored as a char **. */
  ENGINE,         /* The name of an engine, stored as a gboolean that is TRUE for etcd. */
  ADDRESS,        /* A socket address, stored in the members `metrics` and `metrics_len`. */
} Kind;

struct QfsOption {
  const char *name;
  const char *argument; /* Placeholder for the value in the help text, or NULL for a flag. */
  Kind kind;
  gsize offset;
  QfsOptionScope scope;
  /* TRUE if the option selects the store or its layout. Such an option is not added to
   * options->others, the list that is saved for remounting. */
  gboolean describes_store;
  QfsRange range; /* Valid values of a NUMBER. */
  /* The option's default in the syntax of -o, or NULL if the default is zero. */
  const char *default_value;
  /* A regular expression that valid values match, and its description for error messages. */
  const char *form, *expected;
  /* A value that matches the regular expression `secret` contains a credential and is rejected
   * with the message `advice`. */
  const char *secret, *advice;
  const char *help; /* A description of one line, or NULL if the help text only names the option. */
  gboolean is_hidden; /* TRUE if the help text omits the option. */
};

/* The type of the member that set_member writes for each kind. */
#define FLAG_TYPE gboolean
#define NUMBER_TYPE guint
#define PATH_TYPE char *
#define NODE_DIRECTORY_TYPE char **
#define TEXT_TYPE char *
#define LIST_TYPE char **
#define ENGINE_TYPE gboolean
#define ADDRESS_TYPE struct sockaddr_storage

/* A row whose member has another type than its kind requires does not compile. */
#define AT(kind, member)                                                                           \
  kind, .offset = _Generic(((QfsOptions *)NULL)->member, kind##_TYPE: offsetof(QfsOptions, member))
#define EMBEDDED(kind, member) AT(kind, member), .scope = QFS_FOR_EMBEDDED
#define LAYOUT(kind, member) EMBEDDED(kind, member), .describes_store = TRUE
#define ETCD(kind, member) AT(kind, engine.etcd.member), .scope = QFS_FOR_ETCD

static const QfsOption table[] = {
    {"store", "DIR", LAYOUT(PATH, engine.store),
     .help = "data directory (default: ~/.local/share/quorumfs/default)"},
    {"nodes", "N", LAYOUT(NUMBER, engine.nodes), .range = {QFS_UNIT_COUNT, 1, QFS_NODES_MAX},
     .help = "number of nodes (default: 5)"},
    {"replicas", "K", LAYOUT(NUMBER, engine.replicas), .range = {QFS_UNIT_COUNT, 1, QFS_NODES_MAX},
     .help = "number of copies of each file (default: 3 of 5 nodes)"},
    {"node1", "DIR", LAYOUT(NODE_DIRECTORY, engine.node_dirs),
     .help = "directory of node 1, and likewise node2= and so on"},
    {"ephemeral", NULL, LAYOUT(FLAG, ephemeral),
     .help = "use a temporary store that is deleted at unmount"},

    {"existing", NULL, AT(FLAG, engine.existing)},
    {"timeout", "DURATION", AT(NUMBER, engine.timeout_ms),
     .range = {QFS_UNIT_MILLISECONDS, 100, 600000}},
    {"overwrite_wait", "DURATION", AT(NUMBER, overwrite_wait_ms),
     .range = {QFS_UNIT_MILLISECONDS, 0, 600000}, .default_value = "200ms"},
    {"direct_reads", NULL, AT(FLAG, direct_reads)},
    {"log", "FILE", AT(PATH, log)},
    {"metrics", "PORT", AT(ADDRESS, metrics)},
    {"inode_cache", "N", AT(NUMBER, cached_names), .range = {QFS_UNIT_COUNT, 1, G_MAXINT32}},
    {"nodiratime", NULL, AT(FLAG, nodiratime), .is_hidden = TRUE},
    {"faults", NULL, EMBEDDED(FLAG, engine.faults)},
    {"engine", "NAME", AT(ENGINE, is_etcd),
     .help = "'embedded' (default), or 'etcd' to share a store between hosts"},

    {"endpoints", "URL+URL", ETCD(LIST, endpoints), .form = "^" SERVER "/?(\\+" SERVER "/?)*$",
     .expected = "URLs joined by '+', such as https://a:2379+https://b:2379", .secret = "@",
     .advice = NO_PASSWORD},
    {"prefix", "PATH", ETCD(TEXT, prefix), .default_value = "/quorumfs",
     .form = "^(/[^/[:cntrl:]]+)+/?$", .expected = "a path, such as /quorumfs"},
    {"cacert", "FILE", ETCD(PATH, cacert)},
    {"cert", "FILE", ETCD(PATH, cert)},
    {"key", "FILE", ETCD(PATH, key), .secret = "-----BEGIN",
     .advice = NO_SECRET "give the path of the key file instead"},
    {"login", "NAME", ETCD(TEXT, user), .form = "^[^[:cntrl:]]+$", .expected = "a user name",
     .secret = ":", .advice = NO_PASSWORD},
    {"password_file", "FILE", ETCD(PATH, password_file)},
    {"s3", "URL", ETCD(TEXT, s3_url), .form = "^s3\\+" SERVER "(/[\\w-][\\w.-]*)+/?$",
     .expected = "s3+https://HOST/BUCKET[/FOLDER], with letters, digits, '-', '_' and '.' in names",
     .secret = "[@?]", .advice = NO_KEYS},
    {"s3_region", "NAME", ETCD(TEXT, s3_region), .form = "^[\\w.-]+$",
     .expected = "a region, such as us-east-1"},
    {"s3_cacert", "FILE", ETCD(PATH, s3_cacert)},
    {"s3_key_file", "FILE", ETCD(PATH, s3_key_file), .secret = "^[\\w-]+:", .advice = NO_KEYS},
    {"encryption_key_file", "FILE", ETCD(PATH, encryption_key_file),
     .secret = "^[A-Za-z0-9+/]{43}=", .advice = NO_SECRET "give the path of the key file instead"},
    {"read_leases", NULL, ETCD(FLAG, read_leases)},
    {"stale_reads", "DURATION", ETCD(NUMBER, stale_reads_ms),
     .range = {QFS_UNIT_MILLISECONDS, 0, 3600000}, .default_value = "0"},
    {"lease", "DURATION", ETCD(NUMBER, lease_s), .range = {QFS_UNIT_SECONDS, 2, 3600},
     .default_value = "10s"},
};

GQuark qfs_options_error_quark(void) {
  return g_quark_from_static_string("qfs-options-error");
}

gboolean qfs_option_fail(GError **error, const char *format, ...) {
  va_list args;
  va_start(args, format);
  if (error != NULL)
    *error = g_error_new_valist(QFS_OPTIONS_ERROR, 0, format, args);
  va_end(args);
  return FALSE;
}

/* ---- Looking up options ---- */

/* Returns the node number in an option name, such as 7 for "node7", or 0 for any other name. */
static guint node_of_name(const char *name) {
  guint64 node;
  if (!g_str_has_prefix(name, "node") || name[4] == '0' ||
      !g_ascii_string_to_unsigned(name + 4, 10, 1, QFS_NODES_MAX, &node, NULL))
    return 0;
  return (guint)node;
}

const QfsOption *qfs_option_find(const char *name) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    if (table[i].kind == NODE_DIRECTORY ? node_of_name(name) != 0
                                        : strcmp(table[i].name, name) == 0)
      return &table[i];
  return NULL;
}

QfsOptionScope qfs_option_scope(const QfsOption *option) {
  return option->scope;
}

void qfs_option_list_names(GPtrArray *names) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    g_ptr_array_add(names, (gpointer)table[i].name);
}

static gboolean matches(const char *pattern, const char *text) {
  return g_regex_match_simple(pattern, text, G_REGEX_RAW | G_REGEX_DOLLAR_ENDONLY, 0);
}

const char *qfs_option_hint(const char *name) {
  if (matches("://|@", name))
    return "found a URL where an option was expected: endpoints are joined by '+', not by commas";
  if (matches("(?i)secret|access_?key|^s3_key$", name))
    return "credentials cannot be given as options: " NO_KEYS;
  if (matches("(?i)^pass(word|wd)?$", name))
    return "a password cannot be given as an option: " NO_PASSWORD;
  if (matches("^(uid|gid|[udf]mask)$", name))
    return "options such as uid= do not apply, because files have their own owners and modes; use "
           "chown and chmod";
  return NULL;
}

/* ---- Parsing values ---- */

/* Returns TRUE if the directory of the store or of a node is written as HOST:/PATH or as a URL, or
 * that of a node as HOST:PORT. It would otherwise silently become a relative path. */
static gboolean names_host(const QfsOption *option, const char *value) {
  return option->kind == NODE_DIRECTORY
             ? matches("^[^/]+:", value)
             : option->kind == PATH && option->describes_store && matches("^[^/]+:/", value);
}

/* Returns TRUE if the directory of the store or of a node begins with something that only a shell or
 * an editor would have removed: a straight or curly quote, a byte-order mark, a space, a variable or
 * ~USER. It would otherwise silently become a relative path. */
static gboolean has_stray_start(const QfsOption *option, const char *value) {
  return (option->kind == NODE_DIRECTORY || (option->kind == PATH && option->describes_store)) &&
         g_regex_match_simple("^([\"'`$\\s]|~[^/]|\\xe2\\x80[\\x98-\\x9f]|\\xef\\xbb\\xbf)", value,
                              G_REGEX_RAW, 0);
}

static gboolean check_value(const QfsOption *option, const char *name, const char *value,
                            GError **error) {
  if (option->argument == NULL)
    return value == NULL || qfs_option_fail(error, "option %s takes no value", name);
  if (value == NULL || *value == '\0')
    return qfs_option_fail(error, "option %s needs a value: %s=%s", name, name, option->argument);
  if (option->secret != NULL && matches(option->secret, value))
    return qfs_option_fail(error, "option %s= must not contain a secret: %s", name, option->advice);
  if (option->form != NULL && !matches(option->form, value))
    return qfs_option_fail(error, "invalid option %s=: expected %s", name, option->expected);
  if (has_stray_start(option, value))
    return qfs_option_fail(
        error,
        "invalid option %s=%s: quotes, a byte-order mark, spaces, $VARIABLE and ~USER are "
        "not interpreted at the start of a path; give the plain path (in fstab, a space is "
        "\\040), or put './' before a local name",
        name, value);
  if (names_host(option, value))
    return qfs_option_fail(error,
                           "invalid option %s=%s: nodes are local directories; to use several "
                           "machines, see the guide etcd.md, or put './' before a local name",
                           name, value);
  return TRUE;
}

static gboolean set_number(gpointer member, const QfsOption *option, const char *value,
                           GError **error) {
  guint64 parsed;
  g_assert(option->range.max <= G_MAXUINT); /* A larger value would be truncated. */
  if (!qfs_range_parse(&option->range, value, &parsed)) {
    g_autofree char *expected = qfs_range_describe(&option->range);
    return qfs_option_fail(error, "invalid option %s=%s: expected %s", option->name, value,
                           expected);
  }
  *(guint *)member = (guint)parsed;
  return TRUE;
}

/* Returns `path` up to the last ".." that the kernel can resolve, or NULL if there is none. A missing
 * name and the ".." after it are left out, because they would hide a later "..". */
static char *up_to_last_parent(const char *path) {
  g_auto(GStrv) names = g_strsplit(path, "/", -1);
  g_autoptr(GString) walked = g_string_new(g_path_is_absolute(path) ? "/." : ".");
  char *leading = NULL;
  for (char **name = names; *name != NULL; name++) {
    if (**name == '\0' || strcmp(*name, ".") == 0)
      continue;
    const gboolean is_parent = strcmp(*name, "..") == 0;
    const char *slash = strrchr(walked->str, '/');
    if (is_parent && slash != NULL && !g_file_test(walked->str, G_FILE_TEST_IS_DIR)) {
      g_string_truncate(walked, (gsize)(slash - walked->str));
      continue;
    }
    g_string_append_printf(walked, "/%s", *name);
    if (is_parent) {
      g_free(leading);
      leading = g_strdup(walked->str);
    }
  }
  return leading;
}

/* Returns TRUE if the kernel and g_canonicalize_filename disagree about a ".." in `path`. GLib
 * removes the preceding name even if it is a symbolic link, which may also be part of $PWD. */
static gboolean is_ambiguous(const char *path) {
  g_autofree char *leading = up_to_last_parent(path);
  if (leading == NULL)
    return FALSE;
  g_autofree char *as_text = g_canonicalize_filename(leading, NULL);
  struct stat real, other;
  return stat(leading, &real) == 0 &&
         (stat(as_text, &other) != 0 || real.st_dev != other.st_dev || real.st_ino != other.st_ino);
}

/* Stores `value` in *path as an absolute path. A leading "~" is expanded here, because the shell
 * expands it only at the start of a word and not inside an option. */
static gboolean set_path(char **path, const char *name, const char *value, GError **error) {
  const gboolean is_in_home = strcmp(value, "~") == 0 || g_str_has_prefix(value, "~/");
  g_autofree char *expanded =
      is_in_home ? g_build_filename(g_get_home_dir(), value + 1, NULL) : g_strdup(value);
  if (is_ambiguous(expanded))
    return qfs_option_fail(error,
                           "invalid option %s=%s: '..' is ambiguous after a symbolic link; give an "
                           "absolute path without '..'",
                           name, value);
  g_free(*path);
  *path = g_canonicalize_filename(expanded, NULL);
  return TRUE;
}

/* Removes a trailing slash in place, so that "/kv/" and "/kv" name the same store. */
static char *drop_last_slash(char *text) {
  if (g_str_has_suffix(text, "/"))
    text[strlen(text) - 1] = '\0';
  return text;
}

static void set_text(char **text, const char *value) {
  g_free(*text);
  *text = drop_last_slash(g_strdup(value));
}

static void set_list(char ***list, const char *value) {
  g_strfreev(*list);
  *list = g_strsplit(value, "+", -1);
  for (char **item = *list; *item != NULL; item++)
    drop_last_slash(*item);
}

static gboolean set_engine(gboolean *is_etcd, const char *value, GError **error) {
  *is_etcd = strcmp(value, "etcd") == 0;
  return *is_etcd || strcmp(value, "embedded") == 0 ||
         qfs_option_fail(error, "invalid option engine=%s: expected 'embedded' or 'etcd'", value);
}

/* Parses the metrics address, such as "9400", "127.0.0.1:9400" or "[::1]:9400". Host names are
 * not accepted, because resolving them can be slow. */
static gboolean set_address(QfsOptions *options, const char *value, GError **error) {
  const char *colon = strrchr(value, ':'), *port = colon != NULL ? colon + 1 : value;
  g_autofree char *host =
      colon != NULL ? g_strndup(value, (gsize)(colon - value)) : g_strdup("127.0.0.1");
  const gsize len = strlen(host);
  const gboolean in_brackets = len > 2 && host[0] == '[' && host[len - 1] == ']';
  if (in_brackets) {
    host[len - 1] = '\0';
    memmove(host, host + 1, len - 1);
  }
  const struct addrinfo hints = {.ai_family = in_brackets ? AF_INET6 : AF_INET,
                                 .ai_socktype = SOCK_STREAM,
                                 .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
  struct addrinfo *found = NULL;
  if (!g_ascii_string_to_unsigned(port, 10, 0, G_MAXUINT16, NULL, NULL) || *host == '\0' ||
      getaddrinfo(host, port, &hints, &found) != 0)
    return qfs_option_fail(error,
                           "invalid option metrics=%s: expected a port from 0 to 65535, or an IP "
                           "address and a port such as 127.0.0.1:9400",
                           value);
  memcpy(&options->metrics, found->ai_addr, found->ai_addrlen);
  options->metrics_len = found->ai_addrlen;
  freeaddrinfo(found);
  return TRUE;
}

static gboolean set_member(QfsOptions *options, const QfsOption *option, const char *name,
                           const char *value, GError **error) {
  gpointer member = G_STRUCT_MEMBER_P(options, option->offset);
  switch (option->kind) {
  case FLAG:
    *(gboolean *)member = TRUE;
    break;
  case NUMBER:
    return set_number(member, option, value, error);
  case PATH:
    return set_path(member, name, value, error);
  case NODE_DIRECTORY:
    return set_path((char **)member + node_of_name(name) - 1, name, value, error);
  case TEXT:
    set_text(member, value);
    break;
  case LIST:
    set_list(member, value);
    break;
  case ENGINE:
    return set_engine(member, value, error);
  case ADDRESS:
    return set_address(options, value, error);
  }
  return TRUE;
}

gboolean qfs_option_set(QfsOptions *options, const QfsOption *option, const char *name,
                        const char *value, GError **error) {
  if (!check_value(option, name, value, error) || !set_member(options, option, name, value, error))
    return FALSE;
  if (option->kind == PATH)
    value = G_STRUCT_MEMBER(char *, options, option->offset);
  if (!option->describes_store)
    g_ptr_array_add(options->others, g_strjoin("=", name, value, NULL));
  return TRUE;
}

void qfs_option_set_defaults(QfsOptions *options) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    if (table[i].default_value != NULL &&
        !set_member(options, &table[i], table[i].name, table[i].default_value, NULL))
      g_assert_not_reached();
}

void qfs_option_clear_all(QfsOptions *options) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++) {
    gpointer member = G_STRUCT_MEMBER_P(options, table[i].offset);
    if (table[i].kind == PATH || table[i].kind == TEXT)
      g_free(*(char **)member);
    else if (table[i].kind == LIST)
      g_strfreev(*(char ***)member);
    for (guint node = 0; table[i].kind == NODE_DIRECTORY && node < QFS_NODES_MAX; node++)
      g_free(((char **)member)[node]);
  }
}

/* ---- The help text, which the shell completions parse ---- */

/* Appends `term` to a list that is separated by commas. The list starts after a newline, and its
 * last line is left open. No line ends with a comma, which a completion would take for a part of the
 * term. */
static void append_term(GString *out, const char *term) {
  const gsize column = strlen(strrchr(out->str, '\n') + 1);
  if (column == 0)
    g_string_append(out, "  ");
  else
    g_string_append(out, column + 2 + strlen(term) > HELP_WIDTH ? "\n  " : ", ");
  g_string_append(out, term);
}

static void append_described_options(GString *out) {
  for (const QfsOption *option = table; option < table + G_N_ELEMENTS(table); option++)
    if (option->help != NULL) {
      g_autofree char *term = g_strjoin("=", option->name, option->argument, NULL);
      g_string_append_printf(out, "  %-11s  %s\n", term, option->help);
    }
}

static void append_other_options(GString *out, gboolean is_for_etcd) {
  for (const QfsOption *option = table; option < table + G_N_ELEMENTS(table); option++)
    if (option->help == NULL && !option->is_hidden &&
        (option->scope == QFS_FOR_ETCD) == is_for_etcd) {
      g_autofree char *term = g_strjoin("=", option->name, option->argument, NULL);
      append_term(out, term);
    }
}

/* Returns the newly allocated syntax of a setting for the help text, such as "size=SIZE". The
 * syntax is that of a mount option if `as_mount_option` is set, and that of `quorumfs config`
 * otherwise. */
static char *setting_term(const QfsSettingInfo *info, gboolean as_mount_option) {
  if (info->range.unit == QFS_UNIT_COMPRESSION)
    return g_strconcat(info->name, "=zstd|none", NULL);
  if (info->range.unit != QFS_UNIT_SWITCH)
    return g_strconcat(info->name, info->range.unit == QFS_UNIT_BYTES ? "=SIZE" : "=DURATION",
                       NULL);
  return as_mount_option ? g_strdup_printf("%s, no%s", info->name, info->name)
                         : g_strconcat(info->name, "=on|off", NULL);
}

char *qfs_options_syntax(const char *name) {
  const QfsOption *option = qfs_option_find(name);
  QfsSetting setting;
  if (option != NULL)
    return g_strjoin("=", name, option->argument, NULL);
  return qfs_setting_find(name, &setting) ? setting_term(&qfs_setting_table[setting], FALSE) : NULL;
}

char *qfs_options_settings_help(void) {
  GString *out = g_string_new(NULL);
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    const QfsSettingInfo *info = &qfs_setting_table[i];
    g_autofree char *term = setting_term(info, FALSE);
    g_string_append_printf(out, "  %-26s  %s%s\n", term,
                           info->scope == QFS_SETTING_OF_ETCD ? "etcd: " : "", info->help);
  }
  return g_string_free(out, FALSE);
}

char *qfs_options_help(void) {
  /* Options that options.c handles or passes on to FUSE. */
  static const char *const general[] = {"allow_other", "allow_root", "allow_suid",  "allow_dev",
                                        "ro",          "noexec",     "nosuid",      "nodev",
                                        "noatime",     "relatime",   "fsname=NAME", "debug"};
  GString *out = g_string_new("Mount options, separated by commas:\n");
  append_described_options(out);
  g_string_append(out, "Settings, which the store saves (see 'quorumfs config --help'):\n");
  for (QfsSetting i = 0; i < QFS_N_SETTINGS; i++) {
    g_autofree char *term = setting_term(&qfs_setting_table[i], TRUE);
    append_term(out, term);
  }
  g_string_append(out, "\nFor this mount only:\n");
  append_other_options(out, FALSE);
  for (gsize i = 0; i < G_N_ELEMENTS(general); i++)
    append_term(out, general[i]);
  g_string_append(out, "\nFor engine=etcd:\n");
  append_other_options(out, TRUE);
  return g_string_free(g_string_append_c(out, '\n'), FALSE);
}
