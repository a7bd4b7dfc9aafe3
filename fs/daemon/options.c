/* options.c - parses, validates and formats the mount options. See options.h. */
#include "fs/daemon/options.h"

#include "fs/daemon/options_etcd.h"

#include <netdb.h>
#include <string.h>

/* Options that are passed to libfuse unchanged. A name that ends in '=' accepts any value.
 *
 * Some FUSE options are deliberately missing. quorumfs implements `sync` itself,
 * default_permissions is always on, and `subtype` is always "quorumfs" because mounts are
 * recognized by it. max_read and similar options are not offered, because a write(2) of the
 * guaranteed size must arrive in a single request.
 */
static const char *const fuse_names[] = {
    "allow_other", "allow_root", "auto_unmount", "debug",        "ro",
    "rw",          "suid",       "nosuid",       "dev",          "nodev",
    "exec",        "noexec",     "noatime",      "dirsync",      "fsname=",
    "context=",    "fscontext=", "defcontext=",  "rootcontext=",
};

/* Options that are accepted for compatibility with mount(8) and fstab, but are not passed on. */
static const char *const ignored_names[] = {
    "defaults",   "nostrictatime", "default_permissions",
    "auto",       "noauto",        "_netdev",
    "nofail",     "user",          "nouser",
    "users",      "owner",         "group",
    "atime",      "diratime",      "relatime",
    "norelatime", "strictatime",   "lazytime",
    "nolazytime", "iversion",      "noiversion",
    "silent",     "loud",          "subtype=",
    "comment=",
};

static gboolean in_table(const char *item, const char *const *names, gsize n_names) {
  for (gsize i = 0; i < n_names; i++) {
    gsize len = strlen(names[i]);
    if (names[i][len - 1] == '=' ? strncmp(item, names[i], len) == 0 : strcmp(item, names[i]) == 0)
      return TRUE;
  }
  return FALSE;
}

QfsOptions *qfs_options_new(void) {
  QfsOptions *options = g_new0(QfsOptions, 1);
  qfs_etcd_options_init(&options->engine.etcd);
  options->engine.tombstone_grace_s = QFS_OPTIONS_GRACE_S_DEFAULT;
  options->engine.history_s = QFS_HISTORY_S_DEFAULT;
  options->engine.snapshot_interval_ms = QFS_SNAPSHOT_INTERVAL_S * 1000;
  options->engine.scrub_period_s = QFS_OPTIONS_SCRUB_S_DEFAULT;
  options->uring = TRUE;
  options->fuse = g_ptr_array_new_with_free_func(g_free);
  options->others = g_ptr_array_new_with_free_func(g_free);
  return options;
}

void qfs_options_free(QfsOptions *options) {
  if (options == NULL)
    return;
  g_free(options->engine.store);
  qfs_etcd_options_clear(&options->engine.etcd);
  g_free(options->embedded_option);
  g_free(options->etcd_option);
  g_free(options->temporary);
  g_free(options->log);
  g_free(options->note);
  for (guint i = 0; i < QFS_NODES_MAX; i++)
    g_free(options->engine.node_dirs[i]);
  g_ptr_array_unref(options->fuse);
  g_ptr_array_unref(options->others);
  g_free(options);
}

/* Parses the metrics address, such as "9400", "127.0.0.1:9400" or "[::1]:9400". Host names are
 * not accepted, because resolving them can be slow. */
static gboolean parse_address(const char *name, const char *value, QfsOptions *options,
                              GError **error) {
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
    return qfs_option_fail(
        error, "option %s=%s: neither a port (0 to 65535) nor ADDRESS:PORT, such as 127.0.0.1:9400",
        name, value);
  memcpy(&options->metrics, found->ai_addr, found->ai_addrlen);
  options->metrics_len = found->ai_addrlen;
  freeaddrinfo(found);
  return TRUE;
}

/* Returns the node number in an option name, such as 7 for "node7", or 0 for any other name. */
static guint node_of_name(const char *name) {
  guint64 node;
  if (!g_str_has_prefix(name, "node") || name[4] == '0' ||
      !g_ascii_string_to_unsigned(name + 4, 10, 1, QFS_NODES_MAX, &node, NULL))
    return 0;
  return (guint)node;
}

static gboolean is_flag(const char *name) {
  static const char *const flags[] = {"sync",   "async", "ephemeral", "existing",
                                      "faults", "uring", "nouring",   "nodiratime"};
  return in_table(name, flags, G_N_ELEMENTS(flags)) ||
         in_table(name, fuse_names, G_N_ELEMENTS(fuse_names)) ||
         in_table(name, ignored_names, G_N_ELEMENTS(ignored_names));
}

static gboolean add_named(QfsOptions *options, const char *name, const char *value,
                          GError **error) {
  QfsEngineConfig *engine = &options->engine;
  guint node = node_of_name(name);
  if (node != 0)
    return qfs_option_path(name, value, "directory", &engine->node_dirs[node - 1], error);
  if (strcmp(name, "store") == 0)
    return qfs_option_path(name, value, "directory", &engine->store, error);
  if (strcmp(name, "log") == 0)
    return qfs_option_path(name, value, "file", &options->log, error);
  if (strcmp(name, "metrics") == 0)
    return parse_address(name, value, options, error);
  if (strcmp(name, "nodes") == 0)
    return qfs_option_number(name, value, 1, QFS_NODES_MAX, &engine->nodes, error);
  if (strcmp(name, "replicas") == 0)
    return qfs_option_number(name, value, 1, QFS_NODES_MAX, &engine->replicas, error);
  if (strcmp(name, "timeout") == 0)
    return qfs_option_number(name, value, QFS_OPTIONS_TIMEOUT_MS_MIN, QFS_OPTIONS_TIMEOUT_MS_MAX,
                             &engine->timeout_ms, error);
  if (strcmp(name, "tombstone_grace") == 0)
    return qfs_option_number(name, value, 0, G_MAXINT32, &engine->tombstone_grace_s, error);
  if (strcmp(name, "scrub_period") == 0)
    return qfs_option_number(name, value, 0, G_MAXINT32, &engine->scrub_period_s, error);
  if (strcmp(name, "history") == 0)
    return qfs_option_number(name, value, 0, G_MAXINT32, &engine->history_s, error);
  if (strcmp(name, "history_step") == 0)
    return qfs_option_number(name, value, 100, 3600 * 1000, &engine->snapshot_interval_ms, error);
  if (strcmp(name, "size") == 0)
    return qfs_option_size(name, value, &engine->size_max, error);
  if (strcmp(name, "cached_names") == 0)
    return qfs_option_number(name, value, 1, G_MAXINT32, &options->cached_names, error);
  if (strcmp(name, "engine") == 0) {
    options->is_etcd = strcmp(value, "etcd") == 0;
    return options->is_etcd || strcmp(value, "embedded") == 0 ||
           qfs_option_fail(error, "option engine=%s: not an engine (there are: embedded, etcd)",
                           value);
  }
  if (is_flag(name))
    return qfs_option_fail(error, "option '%s' takes no value: %s=%s", name, name, value);
  return qfs_option_fail(error, "unknown option '%s='", name);
}

static gboolean add_flag(QfsOptions *options, const char *name, GError **error) {
  static const char *const need_value[] = {
      "store",        "nodes",        "replicas", "timeout",     "tombstone_grace",
      "scrub_period", "cached_names", "engine",   "fsname",      "log",
      "metrics",      "size",         "history",  "history_step"};
  if (strcmp(name, "sync") == 0)
    options->engine.sync = TRUE;
  else if (strcmp(name, "async") == 0)
    options->engine.sync = FALSE;
  else if (strcmp(name, "ephemeral") == 0)
    options->ephemeral = TRUE;
  else if (strcmp(name, "existing") == 0)
    options->engine.existing = TRUE;
  else if (strcmp(name, "uring") == 0)
    options->uring = TRUE;
  else if (strcmp(name, "nouring") == 0)
    options->uring = FALSE;
  else if (strcmp(name, "nodiratime") == 0)
    options->nodiratime = TRUE;
  else if (strcmp(name, "faults") == 0)
    options->engine.faults = TRUE;
  else if (in_table(name, need_value, G_N_ELEMENTS(need_value)) || node_of_name(name) != 0)
    return qfs_option_fail(error, "option %s needs a value: %s=VALUE", name, name);
  else if (strcmp(name, "remount") == 0)
    return qfs_option_fail(
        error,
        "option remount: a mounted store keeps its options; unmount it, and mount it with others");
  else
    return qfs_option_fail(error, "unknown option '%s'", name);
  return TRUE;
}

/* Returns TRUE for an option that is not saved in options->others. These options describe the
 * store itself, except `log`, which is saved separately with its absolute path. */
static gboolean is_saved_elsewhere(const char *item) {
  static const char *const names[] = {"store=", "nodes=", "replicas=", "log=", "ephemeral"};
  return in_table(item, names, G_N_ELEMENTS(names)) ||
         g_regex_match_simple("^node[0-9]+=", item, 0, 0);
}

static gboolean is_embedded_option(const char *name) {
  static const char *const names[] = {"store",     "nodes",  "replicas", "scrub_period", "size",
                                      "ephemeral", "faults", "history",  "history_step", "uring"};
  return in_table(name, names, G_N_ELEMENTS(names)) || node_of_name(name) != 0;
}

static gboolean add_etcd_option(QfsOptions *options, const char *name, const char *value,
                                GError **error) {
  g_autofree char *item = qfs_etcd_options_set(&options->engine.etcd, name, value, error);
  if (item == NULL)
    return FALSE;
  /* mount(8) adds user=NAME when an ordinary user mounts an fstab entry, so the embedded engine
   * must ignore this option instead of rejecting it. */
  if (strcmp(name, "user") == 0)
    return TRUE;
  if (options->etcd_option == NULL)
    options->etcd_option = g_strdup(name);
  g_ptr_array_add(options->others, g_steal_pointer(&item));
  return TRUE;
}

static gboolean add_item(QfsOptions *options, const char *item, GError **error) {
  static const char *const atimes[] = {"atime", "relatime", "strictatime"};
  options->wants_atime |= in_table(item, atimes, G_N_ELEMENTS(atimes));
  if (*item == '\0' || g_str_has_prefix(item, "x-") || g_str_has_prefix(item, "X-") ||
      in_table(item, ignored_names, G_N_ELEMENTS(ignored_names)))
    return TRUE;
  const char *equals = strchr(item, '='), *value = equals != NULL ? equals + 1 : NULL;
  g_autofree char *name = g_strndup(item, strcspn(item, "="));
  if (qfs_etcd_options_has(name))
    return add_etcd_option(options, name, value, error);
  const char *hint = qfs_etcd_options_hint(name);
  if (hint != NULL)
    return qfs_option_fail(error, "%s", hint);
  if (options->embedded_option == NULL && is_embedded_option(name))
    options->embedded_option = g_strdup(name);
  if (!is_saved_elsewhere(item))
    g_ptr_array_add(options->others, g_strdup(item));
  if (in_table(item, fuse_names, G_N_ELEMENTS(fuse_names))) {
    if (g_str_has_suffix(item, "=") && strchr(item, '=')[1] == '\0')
      return qfs_option_fail(error, "option %.*s needs a value: %sVALUE", (int)strlen(item) - 1,
                             item, item);
    if (strcmp(item, "allow_other") == 0 || strcmp(item, "allow_root") == 0)
      options->allow_other = TRUE;
    if (g_str_has_prefix(item, "fsname="))
      options->fsname_given = TRUE;
    g_ptr_array_add(options->fuse, g_strdup(item));
    return TRUE;
  }
  return value != NULL ? add_named(options, name, value, error) : add_flag(options, name, error);
}

gboolean qfs_options_add(QfsOptions *options, const char *list, GError **error) {
  g_autoptr(GString) item = g_string_new(NULL);
  for (const char *c = list;; c++) {
    if (*c == ',' || *c == '\0') {
      if (!add_item(options, item->str, error))
        return FALSE;
      g_string_truncate(item, 0);
      if (*c == '\0')
        return TRUE;
    } else {
      if (*c == '\\' && (c[1] == ',' || c[1] == '\\'))
        c++;
      g_string_append_c(item, *c);
    }
  }
}

char *qfs_options_default_store(void) {
  g_autofree char *path = g_build_filename(g_get_user_data_dir(), "quorumfs", "default", NULL);
  return g_canonicalize_filename(path, NULL);
}

char *qfs_options_store_name(const QfsEngineConfig *engine) {
  if (engine->etcd.endpoints == NULL)
    return g_strdup(engine->store);
  g_autofree char *endpoints = g_strjoinv("+", engine->etcd.endpoints);
  return g_strdup_printf("%s of etcd %s", engine->etcd.prefix, endpoints);
}

static gboolean finish_etcd(QfsOptions *options, GError **error) {
  if (options->embedded_option != NULL)
    return qfs_option_fail(error,
                           "option %s is for the embedded engine: it does not apply to engine=etcd",
                           options->embedded_option);
  /* Default to noatime, because updating atime is a write that evicts the file from every host's
   * cache. */
  if (!options->wants_atime)
    g_ptr_array_add(options->fuse, g_strdup("noatime"));
  return qfs_etcd_options_check(&options->engine.etcd, error);
}

gboolean qfs_options_finish(QfsOptions *options, GError **error) {
  QfsEngineConfig *engine = &options->engine;
  if (engine->timeout_ms == 0)
    engine->timeout_ms =
        options->is_etcd ? QFS_OPTIONS_TIMEOUT_MS_ETCD : QFS_OPTIONS_TIMEOUT_MS_DEFAULT;
  if (options->is_etcd)
    return finish_etcd(options, error);
  if (options->etcd_option != NULL)
    return qfs_option_fail(error, "option %s needs engine=etcd", options->etcd_option);
  if (engine->history_s == 0 && qfs_options_has_fuse(options, "ro"))
    /* A read-only mount creates no snapshots, and history=0 must not make it expire existing
     * ones. */
    engine->history_s = QFS_HISTORY_S_DEFAULT;
  if (options->ephemeral) {
    if (options->engine.existing)
      return qfs_option_fail(error, "options ephemeral and existing exclude each other");
    if (engine->store != NULL)
      return qfs_option_fail(error, "options ephemeral and store= exclude each other");
    for (guint i = 0; i < QFS_NODES_MAX; i++)
      if (engine->node_dirs[i] != NULL)
        return qfs_option_fail(error, "options ephemeral and node%u= exclude each other", i + 1);
  } else if (engine->store == NULL) {
    engine->store = qfs_options_default_store();
  }
  return TRUE;
}

void qfs_options_adopt_store(QfsOptions *options, guint nodes, guint replicas) {
  QfsEngineConfig *engine = &options->engine;
  if (engine->nodes == 0)
    engine->nodes = nodes;
  options->adopts_replicas = engine->replicas == 0;
  if (options->adopts_replicas)
    engine->replicas = replicas;
}

gboolean qfs_options_resolve_counts(QfsOptions *options, GError **error) {
  QfsEngineConfig *engine = &options->engine;
  if (options->is_etcd)
    return TRUE;
  if (engine->nodes == 0)
    engine->nodes = QFS_OPTIONS_NODES_DEFAULT;
  if (engine->replicas == 0)
    engine->replicas = (engine->nodes + 1) / 2;
  if (engine->replicas > engine->nodes && options->adopts_replicas)
    return qfs_option_fail(
        error,
        "option nodes=%u: the store has %u replicas of each key; give it fewer, too, as in "
        "nodes=%u,replicas=%u",
        engine->nodes, engine->replicas, engine->nodes, (engine->nodes + 1) / 2);
  if (engine->replicas > engine->nodes)
    return qfs_option_fail(error, "option replicas=%u: there are only %u nodes", engine->replicas,
                           engine->nodes);
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    if (engine->node_dirs[i] == NULL)
      continue;
    if (i >= engine->nodes)
      return qfs_option_fail(
          error, "option node%u=: there are only %u nodes; more are added by nodes=N,replicas=K",
          i + 1, engine->nodes);
    for (guint j = 0; j < i; j++)
      if (engine->node_dirs[j] != NULL && strcmp(engine->node_dirs[i], engine->node_dirs[j]) == 0)
        return qfs_option_fail(error, "options node%u= and node%u= name the same directory", j + 1,
                               i + 1);
  }
  return TRUE;
}

static void append_escaped(GString *string, const char *name, const char *text) {
  if (string->len > 0)
    g_string_append_c(string, ',');
  g_string_append(string, name);
  for (const char *c = text; *c != '\0'; c++) {
    if (*c == ',' || *c == '\\')
      g_string_append_c(string, '\\');
    g_string_append_c(string, *c);
  }
}

char *qfs_options_others(const QfsOptions *options) {
  GString *string = g_string_new(NULL);
  for (guint i = 0; i < options->others->len; i++)
    append_escaped(string, "", g_ptr_array_index(options->others, i));
  if (options->is_etcd && options->engine.etcd.user != NULL)
    append_escaped(string, "user=", options->engine.etcd.user);
  if (options->is_etcd && options->wants_atime)
    append_escaped(string, "", "relatime");
  if (options->log != NULL)
    append_escaped(string, "log=", options->log);
  return g_string_free(string, FALSE);
}

char *qfs_options_escape(const char *name, const char *value) {
  GString *string = g_string_new(NULL);
  append_escaped(string, name, value);
  return g_string_free(string, FALSE);
}

gboolean qfs_options_has_fuse(const QfsOptions *options, const char *name) {
  for (guint i = 0; i < options->fuse->len; i++)
    if (strcmp(options->fuse->pdata[i], name) == 0)
      return TRUE;
  return FALSE;
}

char *qfs_options_fuse_string(const QfsOptions *options) {
  GString *string = g_string_new(NULL);
  const char *source = options->is_etcd ? QFS_ETCD_SOURCE : options->engine.store;
  if (!options->fsname_given && source != NULL)
    append_escaped(string, "fsname=", source);
  for (guint i = 0; i < options->fuse->len; i++)
    append_escaped(string, "", options->fuse->pdata[i]);
  return g_string_free(string, FALSE);
}
