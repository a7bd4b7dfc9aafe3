/* options_etcd.c - the table and the validation of the etcd engine's mount options. See
 * options_etcd.h. */
#include "fs/daemon/options_etcd.h"

#include "fs/daemon/option_values.h"

#include <string.h>

#define NO_SECRET "every user can read options in the process list; "
#define NO_PASSWORD NO_SECRET "give the password by password_file=FILE or $QUORUMFS_ETCD_PASSWORD"
#define NO_KEYS                                                                                    \
  NO_SECRET                                                                                        \
  "give the keys by chunks_key_file=FILE, or by $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY"
#define SERVER "https?://([\\w.-]+|\\[[[:xdigit:]:.]+\\])(:[0-9]{1,5})?"
#define DAY_S 86400

typedef enum { FLAG, NUMBER, FILE_NAME, TEXT, LIST } Kind;

typedef struct {
  const char *name;
  Kind kind;
  gsize offset;
  guint min, max; /* Valid range of a NUMBER option. */
  /* For a TEXT or LIST option, the regular expression that a valid value matches and its
   * description for error messages. */
  const char *form, *expected;
  /* A value that matches the regular expression `secret` contains a credential and is rejected
   * with the message `advice`. */
  const char *secret, *advice;
} Option;

#define AT(member) offsetof(QfsEtcdConfig, member)
static const Option table[] = {
    {"endpoints", LIST, AT(endpoints), .form = "^" SERVER "/?(\\+" SERVER "/?)*$",
     .expected = "URLs joined by '+', such as https://a:2379+https://b:2379", .secret = "@",
     .advice = NO_PASSWORD},
    {"prefix", TEXT, AT(prefix), .form = "^(/[^/[:cntrl:]]+)+/?$",
     .expected = "a path, such as /quorumfs"},
    {"cacert", FILE_NAME, .offset = AT(cacert)},
    {"cert", FILE_NAME, .offset = AT(cert)},
    {"key", FILE_NAME, AT(key), .secret = "-----BEGIN", .advice = NO_SECRET "name the key's file"},
    {"user", TEXT, AT(user), .form = "^[^[:cntrl:]]+$", .expected = "a name", .secret = ":",
     .advice = NO_PASSWORD},
    {"password_file", FILE_NAME, .offset = AT(password_file)},
    {"chunks", TEXT, AT(chunks), .form = "^s3\\+" SERVER "(/[\\w-][\\w.-]*)+/?$",
     .expected = "s3+https://HOST/BUCKET[/FOLDER], with letters, digits, '-', '_' and '.' in names",
     .secret = "[@?]", .advice = NO_KEYS},
    {"chunks_region", TEXT, AT(chunks_region), .form = "^[\\w.-]+$",
     .expected = "a region, such as us-east-1"},
    {"chunks_cacert", FILE_NAME, .offset = AT(chunks_cacert)},
    {"chunks_key_file", FILE_NAME, AT(chunks_key_file), .secret = "^[\\w-]+:", .advice = NO_KEYS},
    {"read_leases", FLAG, .offset = AT(read_leases)},
    {"stale_reads", NUMBER, AT(stale_reads_ms), .min = 0, .max = 3600 * 1000},
    {"lease", NUMBER, AT(lease_s), .min = 2, .max = 3600},
    {"garbage_delay", NUMBER, AT(garbage_delay_s), .min = 3, .max = 30 * DAY_S},
    {"compact", NUMBER, AT(compact_s), .min = 0, .max = 30 * DAY_S},
};

void qfs_etcd_options_init(QfsEtcdConfig *config) {
  *config = (QfsEtcdConfig){
      .prefix = g_strdup("/quorumfs"), .lease_s = 10, .garbage_delay_s = 60, .compact_s = 300};
}

void qfs_etcd_options_clear(QfsEtcdConfig *config) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    if (table[i].kind == FILE_NAME || table[i].kind == TEXT)
      g_free(G_STRUCT_MEMBER(char *, config, table[i].offset));
  g_strfreev(config->endpoints);
  g_free(config->host_name);
}

static const Option *find(const char *name) {
  for (gsize i = 0; i < G_N_ELEMENTS(table); i++)
    if (strcmp(table[i].name, name) == 0)
      return &table[i];
  return NULL;
}

gboolean qfs_etcd_options_has(const char *name) {
  return find(name) != NULL;
}

static gboolean matches(const char *pattern, const char *text) {
  return g_regex_match_simple(pattern, text, G_REGEX_RAW | G_REGEX_DOLLAR_ENDONLY, 0);
}

static gboolean check_value(const Option *option, const char *value, GError **error) {
  const char *name = option->name;
  if (option->kind == FLAG)
    return value == NULL || qfs_option_fail(error, "option '%s' takes no value", name);
  if (value == NULL)
    return qfs_option_fail(error, "option %s needs a value: %s=VALUE", name, name);
  if (option->secret != NULL && matches(option->secret, value))
    return qfs_option_fail(error, "option %s= has a secret in it: %s", name, option->advice);
  if (option->form != NULL && !matches(option->form, value))
    return qfs_option_fail(error, "option %s=: expected %s", name, option->expected);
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

char *qfs_etcd_options_set(QfsEtcdConfig *config, const char *name, const char *value,
                           GError **error) {
  const Option *option = find(name);
  gpointer member = G_STRUCT_MEMBER_P(config, option->offset);
  if (!check_value(option, value, error))
    return NULL;
  switch (option->kind) {
  case FLAG:
    *(gboolean *)member = TRUE;
    return g_strdup(name);
  case NUMBER:
    if (!qfs_option_number(name, value, option->min, option->max, member, error))
      return NULL;
    break;
  case FILE_NAME:
    if (!qfs_option_path(name, value, "file", member, error))
      return NULL;
    value = *(char **)member;
    break;
  case TEXT:
    set_text(member, value);
    break;
  case LIST:
    set_list(member, value);
    break;
  }
  return g_strconcat(name, "=", value, NULL);
}

/* Checks the TLS options. Either all endpoints use TLS or none does, because one unencrypted
 * endpoint would defeat the protection of the others. */
static gboolean check_tls(const QfsEtcdConfig *config, GError **error) {
  const gboolean has_tls = g_str_has_prefix(config->endpoints[0], "https:");
  for (char **endpoint = config->endpoints; *endpoint != NULL; endpoint++)
    if (g_str_has_prefix(*endpoint, "https:") != has_tls)
      return qfs_option_fail(error, "option endpoints=: either all begin with https://, or none");
  if (!has_tls && (config->cacert != NULL || config->cert != NULL))
    return qfs_option_fail(error, "options cacert= and cert= need endpoints with https://");
  if ((config->cert == NULL) != (config->key == NULL))
    return qfs_option_fail(error, "options cert= and key= need each other");
  return TRUE;
}

gboolean qfs_etcd_options_check(const QfsEtcdConfig *config, GError **error) {
  if (config->endpoints == NULL)
    return qfs_option_fail(error, "option engine=etcd needs the members of the cluster, as in "
                                  "endpoints=https://a:2379+https://b:2379+https://c:2379");
  if (config->password_file != NULL && config->user == NULL)
    return qfs_option_fail(error, "option password_file= needs user=");
  if (config->chunks == NULL && (config->chunks_region != NULL || config->chunks_key_file != NULL))
    return qfs_option_fail(error, "options chunks_region= and chunks_key_file= need chunks=");
  if (config->chunks_cacert != NULL &&
      (config->chunks == NULL || !g_str_has_prefix(config->chunks, "s3+https:")))
    return qfs_option_fail(error, "option chunks_cacert= needs chunks=s3+https://...");
  return check_tls(config, error);
}

const char *qfs_etcd_options_hint(const char *name) {
  if (matches("://|@", name))
    return "a URL is no option: endpoints are joined by '+', not by commas";
  if (matches("(?i)secret|access_?key|^chunks_key$", name))
    return "a secret is no option: " NO_KEYS;
  if (matches("(?i)^pass(word|wd)?$", name))
    return "a password is no option: " NO_PASSWORD;
  return NULL;
}
