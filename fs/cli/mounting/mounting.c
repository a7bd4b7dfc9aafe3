/* mounting.c - performs every possible check of a mount before it starts the daemon. See mounting.h.
 *
 * On SIGTERM, SIGINT or SIGHUP, the daemon stores the changes in shared mappings, unmounts the store and
 * exits, even if files are open. It exits with 1 if it could not store them. Further signals do not cut
 * the shutdown short.
 *
 * While the nodes that the store needs open, convert or repair their databases, the command waits
 * and prints their progress. It abandons a node that a majority needs only when that node's disk
 * has stalled for ten minutes.
 */
#include "fs/cli/mounting/mounting.h"

#include "fs/cli/client/daemon.h"
#include "fs/cli/client/key.h"
#include "fs/cli/client/probe.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/find.h"
#include "fs/cli/common/outdated_daemon.h"
#include "fs/cli/common/output.h"
#include "fs/daemon/daemon.h"
#include "fs/daemon/ephemeral.h"
#include "fs/daemon/known_disks.h"
#include "fs/daemon/mountpoint.h"
#include "fs/daemon/options.h"
#include "fs/daemon/remount.h"
#include "fs/daemon/watchdog.h"
#include "fs/serve.h"
#include "fs/util/log.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int usage_error(GError *error) {
  cli_fail(CLI_CODE_USAGE, "%s", error->message);
  g_error_free(error);
  return CLI_USAGE;
}

/* Checks that the existing components of the path `dir` are directories. *out_nearest receives
 * the deepest one that exists. */
static gboolean check_path(const char *what, const char *dir, char **out_nearest) {
  g_autofree char *nearest = g_strdup(dir);
  struct stat st;
  while (stat(nearest, &st) != 0) {
    if ((errno != ENOENT && errno != ENOTDIR) || strcmp(nearest, "/") == 0) {
      cli_error("%s %s: %s", what, dir, g_strerror(errno));
      return FALSE;
    }
    char *above = g_path_get_dirname(nearest);
    g_free(nearest);
    nearest = above;
  }
  if (!S_ISDIR(st.st_mode)) {
    if (strcmp(nearest, dir) == 0)
      cli_error("%s %s: not a directory", what, dir);
    else
      cli_error("%s %s: %s is not a directory", what, dir, nearest);
    return FALSE;
  }
  *out_nearest = g_steal_pointer(&nearest);
  return TRUE;
}

/* Checks that the store's directory is usable or can be created. Creation is tested with a real
 * mkdir, because file systems such as /proc refuse it even to root. */
static gboolean check_store(const char *store) {
  g_autofree char *nearest = NULL;
  if (!check_path("store", store, &nearest))
    return FALSE;
  if (strcmp(nearest, store) == 0) {
    g_autofree char *lock = g_build_filename(store, "lock", NULL);
    if (access(store, R_OK | X_OK) == 0 &&
        (access(lock, F_OK) == 0 || access(store, W_OK | X_OK) == 0))
      return TRUE;
    cli_error("store %s: %s", store, g_strerror(errno));
    return FALSE;
  }
  g_autofree char *trial = g_build_filename(nearest, ".quorumfs-XXXXXX", NULL);
  if (g_mkdtemp(trial) != NULL && rmdir(trial) == 0)
    return TRUE;
  cli_error("store %s: cannot create a directory in %s: %s", store, nearest, g_strerror(errno));
  return FALSE;
}

static gboolean has_replica(const char *node_dir) {
  g_autofree char *path = node_dir != NULL ? g_build_filename(node_dir, "replica.db", NULL) : NULL;
  return path != NULL && access(path, F_OK) == 0;
}

/* Returns TRUE if the entry `name` is acceptable in the directory of a store that has not been
 * created yet. This includes temporary files left by a creation that a power failure
 * interrupted. */
static gboolean may_be_there(const QfsOptions *options, const char *name) {
  static const char *const known[] = {"lost+found", "lock", "options", NULL};
  g_autofree char *path = g_build_filename(options->engine.store, name, NULL);
  gboolean may =
      g_strv_contains(known, name) ||
      g_regex_match_simple("^(node-[0-9]+|(store\\.conf|options)\\.\\w{6})$", name, 0, 0) ||
      (options->log != NULL && cli_is_within(options->log, path));
  for (guint i = 0; i < options->engine.nodes; i++)
    may = may || (options->engine.node_dirs[i] != NULL &&
                  cli_is_within(options->engine.node_dirs[i], path));
  return may;
}

/* Determines whether the store must be created and sets options->is_new. The directory of a new
 * store must not contain unrelated files. A store that has lost its store.conf is recognized by
 * its replicas. */
static gboolean check_new(QfsOptions *options) {
  const char *store = options->engine.store;
  g_autoptr(GError) error = NULL;
  /* A retired store may have lost its nodes, and must not be taken for a place to create one. */
  if (!qfs_store_check_not_moved(store, NULL, &error)) {
    cli_error("%s", error->message);
    return FALSE;
  }
  g_autofree char *conf = g_build_filename(store, "store.conf", NULL);
  struct stat st;
  gboolean is_there = lstat(conf, &st) == 0;
  for (guint i = 0; i < QFS_NODES_MAX; i++) {
    g_autofree char *name = g_strdup_printf("node-%u", i + 1),
                    *dir = g_build_filename(store, name, NULL);
    is_there = is_there || has_replica(dir) || has_replica(options->engine.node_dirs[i]);
  }
  options->is_new = !is_there;
  if (options->is_new && options->is_for_one_command && options->engine.existing) {
    cli_error("store %s does not exist", store);
    return FALSE;
  }
  if (options->is_new && options->engine.existing && options->creation_advice == NULL) {
    cli_error(
        "store %s %s, and the option 'existing' forbids creating a store; check that its disk "
        "is mounted, or, if the nodes are in other directories, give one of them with "
        "-o node1=DIR",
        store, g_file_test(store, G_FILE_TEST_IS_DIR) ? "has no store.conf" : "does not exist");
    return FALSE;
  }
  g_autoptr(GDir) dir = is_there ? NULL : g_dir_open(store, 0, NULL);
  for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
    if (may_be_there(options, name))
      continue;
    cli_error("store %s: the directory contains other files, such as '%s', but no store; choose an "
              "existing store or an empty directory",
              store, name);
    return FALSE;
  }
  return TRUE;
}

/* Checks that the store does not take the place of the one that the user means. An existing one can lie
 * beneath the mount point of an absent disk. */
static gboolean check_replaces_none(const QfsOptions *options) {
  const char *store = options->engine.store;
  g_autofree char *disk = NULL, *note = NULL;
  const QfsDiskState state = qfs_known_disks_check(store, &disk, &note);
  if (state == QFS_DISK_ABSENT) {
    cli_error("store %s was on the disk at %s, which is not mounted; mount that disk, or, if it is "
              "gone for good, delete %s to allow %s",
              store, disk, note, options->is_new ? "a new store" : "the store beneath it");
    return FALSE;
  }
  if (!options->is_new)
    return TRUE;
  if (g_ascii_isspace(store[strlen(store) - 1]) && access(store, F_OK) != 0) {
    cli_error("store '%s' does not exist, and its path ends in white space; remove that, or create "
              "the directory first",
              store);
    return FALSE;
  }
  /* This is no error, because a new disk after a failure and a tmpfs after a reboot look the same. */
  if (state == QFS_DISK_REPLACED && !options->engine.existing)
    cli_fail(CLI_CODE_WARNING,
             "store %s was on another filesystem than the one that is now mounted at %s; "
             "creating a new, empty store",
             store, disk);
  return TRUE;
}

/* Returns TRUE if `dir` or one of its ancestors exists but is not a directory. */
static gboolean is_blocked(const char *dir) {
  struct stat st;
  return stat(dir, &st) == 0 ? !S_ISDIR(st.st_mode) : errno == ENOTDIR;
}

/* Checks the store's directory and the node directories. None of them may contain the mount
 * point or lie inside it. */
static gboolean check_directories(const char *mountpoint, const QfsEngineConfig *engine) {
  for (guint i = 0; i <= engine->nodes; i++) {
    const char *dir = i == 0 ? engine->store : engine->node_dirs[i - 1];
    if (dir == NULL)
      continue;
    if (!cli_check_links(dir))
      return FALSE;
    g_autofree char *what = g_strdup_printf("node %u:", i), *nearest = NULL;
    /* A node's disk may be broken, so reject only obvious user mistakes and leave other errors
     * to the engine. */
    if (i > 0 && is_blocked(dir) && !check_path(what, dir, &nearest))
      return FALSE;
    g_autofree char *real = qfs_mountpoint_resolve(dir);
    if (cli_is_within(real, mountpoint) || cli_is_within(mountpoint, real)) {
      cli_error("mount point %s and the %s directory %s overlap; neither may be inside the other",
                mountpoint, i > 0 ? "node's" : "store's", dir);
      return FALSE;
    }
  }
  return TRUE;
}

/* Opens the log file. The file must be outside the mount, because a daemon that logged to its
 * own mount would wait for itself. */
static gboolean open_log(const char *path, const char *mountpoint) {
  if (path != NULL && !cli_check_links(path))
    return FALSE;
  g_autofree char *real = path != NULL ? qfs_mountpoint_resolve(path) : NULL;
  if (real != NULL && cli_is_within(real, mountpoint)) {
    cli_error("log file %s must not be inside the mount point %s", path, mountpoint);
    return FALSE;
  }
  g_autoptr(GError) error = NULL;
  if (qfs_log_open(real, &error))
    return TRUE;
  cli_error("%s", error->message);
  return FALSE;
}

gboolean cli_check_fuse(const QfsOptions *options, const char *mountpoint) {
  if (access("/dev/fuse", F_OK) != 0) {
    cli_error("/dev/fuse is missing; load the kernel module with 'modprobe fuse', or, in a "
              "container, pass the device through");
    return FALSE;
  }
  /* A container may have the file without the right to open it. */
  const int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (device < 0) {
    cli_error("cannot use /dev/fuse: %s; root can grant access with 'chmod 666 /dev/fuse'",
              g_strerror(errno));
    return FALSE;
  }
  close(device);
  for (guint i = 0; i < options->fuse->len; i++) {
    const char *option = g_ptr_array_index(options->fuse, i);
    if (g_regex_match_simple("^(fs|def|root)?context=", option, 0, 0) &&
        access("/sys/fs/selinux/enforce", F_OK) != 0) {
      cli_error("option %s requires SELinux, which is not enabled on this system", option);
      return FALSE;
    }
    if (geteuid() != 0 && (strcmp(option, "suid") == 0 || strcmp(option, "dev") == 0)) {
      cli_error("only root may mount with %s or allow_%s; omit the option", option, option);
      return FALSE;
    }
  }
  if (geteuid() == 0)
    return TRUE;
  g_autofree char *fusermount = qfs_mountpoint_find_fusermount();
  if (fusermount == NULL) {
    cli_error("fusermount3 is missing, so only root can mount; install the package fuse3");
    return FALSE;
  }
  if (access(mountpoint, F_OK) == 0 && access(mountpoint, W_OK) != 0) {
    cli_error("mount point %s: %s; you need write permission on the directory to mount on it",
              mountpoint, g_strerror(errno));
    return FALSE;
  }
  g_autofree char *conf = NULL;
  if (options->allow_other && g_file_get_contents("/etc/fuse.conf", &conf, NULL, NULL) &&
      !g_regex_match_simple("^\\s*user_allow_other\\s*$", conf, G_REGEX_MULTILINE, 0)) {
    cli_error("allow_other and allow_root are restricted to root; to permit them, add the line "
              "'user_allow_other' to /etc/fuse.conf");
    return FALSE;
  }
  return TRUE;
}

static gboolean same_file(const char *a, const char *b) {
  struct stat first, second;
  return stat(a, &first) == 0 && stat(b, &second) == 0 && first.st_dev == second.st_dev &&
         first.st_ino == second.st_ino;
}

/* Returns TRUE if the arguments of -o contain any mount option other than store=, nodes=,
 * replicas= and `existing`. */
static gboolean has_other_options(char **lists) {
  for (char **list = lists; list != NULL && *list != NULL; list++) {
    g_auto(GStrv) pieces = qfs_options_split(*list);
    for (guint i = 0; pieces[i] != NULL; i++)
      if (*pieces[i] != '\0' && strcmp(pieces[i], "existing") != 0 &&
          !g_str_has_prefix(pieces[i], "store=") && !g_str_has_prefix(pieces[i], "nodes=") &&
          !g_str_has_prefix(pieces[i], "replicas="))
        return TRUE;
  }
  return FALSE;
}

static gboolean wants_other_size(const QfsEngineConfig *engine) {
  guint nodes, replicas;
  return qfs_store_probe(engine->store, engine->node_dirs, &nodes, &replicas) &&
         (nodes != engine->nodes || replicas != engine->replicas);
}

/* Prepares a notice for the user if the mount options change the number of nodes or replicas.
 * Without the notice, an option that was meant for another store would silently rebalance all
 * data of this store. */
static void note_other_size(QfsOptions *options) {
  const QfsEngineConfig *engine = &options->engine;
  guint nodes, replicas;
  if (!options->is_new && wants_other_size(engine) &&
      qfs_store_probe(engine->store, engine->node_dirs, &nodes, &replicas))
    options->note = g_strdup_printf("resizing the store from %u nodes, %u replicas to %u nodes, %u "
                                    "replicas in the background\n",
                                    nodes, replicas, engine->nodes, engine->replicas);
}

/* Returns TRUE if the options refer to `store`, which is a store name as status.json reports it. */
static gboolean is_same_store(const QfsOptions *options, const char *store) {
  g_autofree char *name = qfs_options_store_name(&options->engine);
  return options->is_etcd ? strcmp(store, name) == 0
                          : !options->ephemeral && same_file(store, name);
}

/* Returns TRUE if the options request settings that the existing mount at `path` may not have. */
static gboolean wants_change(const CliMountRequest *flags, const QfsOptions *options,
                             const char *path) {
  if (!options->is_etcd)
    return has_other_options(flags->lists) || wants_other_size(&options->engine);
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  g_autofree char *present = mount != NULL ? qfs_remount_options(mount) : NULL;
  g_autofree char *wanted = qfs_options_others(options);
  return g_strcmp0(present, wanted) != 0;
}

/* Returns the key file of the etcd mount at `path`, or NULL if it has none or its options are unknown. */
static char *find_key_file(const char *path) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  g_autofree char *list = mount != NULL ? qfs_remount_options(mount) : NULL;
  g_autoptr(QfsOptions) present = qfs_options_new();
  if (list == NULL || !qfs_options_add(present, list, NULL))
    return NULL;
  return g_strdup(present->engine.etcd.encryption_key_file);
}

/* Returns how the existing mount at `path` differs from encryption_key_file= in the options, or NULL if
 * no difference is known. Ignoring that option could leave secrets in plain text or under an old key. */
static const char *find_key_difference(const QfsOptions *options, const char *path) {
  if (!options->is_etcd)
    return NULL;
  const char *wanted = options->engine.etcd.encryption_key_file;
  g_autoptr(CliDaemon) daemon = cli_daemon_at(path, NULL);
  g_autofree char *present = find_key_file(path);
  const gboolean has_key = present != NULL || (daemon != NULL && daemon->is_encrypted);
  if (!has_key)
    return wanted != NULL ? "without encryption_key_file=" : NULL;
  if (wanted == NULL)
    return "with encryption_key_file=";
  if (present != NULL && strcmp(present, wanted) != 0 && !same_file(present, wanted))
    return "with another encryption_key_file=";
  return NULL;
}

/* Returns TRUE if the mount of `store` at `path` is what an fstab entry with these options asks for. A
 * writable mount must not pass for a read-only one. */
static gboolean satisfies_entry(const QfsOptions *options, const char *store, const char *path) {
  g_autoptr(QfsMount) mount = qfs_mounts_find(path);
  if (mount == NULL || (options->engine.is_read_only && !g_str_has_prefix(mount->options, "ro")))
    return FALSE;
  const char *name = store != NULL ? store : mount->source;
  return options->ephemeral ? qfs_ephemeral_has(name) : is_same_store(options, name);
}

/* The mount point that confirm reports. The daemon's callback has no argument for it. */
static const char *reported_mountpoint;

static gboolean confirm(const char *text) {
  g_autofree char *message = g_strchomp(g_strdup(text)),
                  *local = cli_local_times(text, STDOUT_FILENO);
  g_autoptr(json_t) result = cli_json_result();
  qfs_json_set_text(result, "mountpoint", reported_mountpoint);
  qfs_json_set_text(result, "message", message);
  return cli_confirm(result, "%s", local) == CLI_OK;
}

static void print_log_line(const char *text) {
  cli_fail(CLI_CODE_WARNING, "%s", text);
}

static int already_mounted(const CliMountRequest *flags, const QfsOptions *options,
                           const QfsMountpoint *point) {
  g_autoptr(CliDaemon) daemon = cli_daemon_at(point->path, NULL);
  const gboolean known = daemon != NULL;
  const char *store = known ? daemon->store : NULL;
  const gboolean is_entry = flags->is_for_mount8 && satisfies_entry(options, store, point->path);
  const gboolean is_reused =
      known && flags->reuse && !flags->create && is_same_store(options, store);
  const char *difference = is_entry || is_reused ? find_key_difference(options, point->path) : NULL;
  if (difference != NULL) {
    cli_fail(CLI_CODE_BUSY,
             "mount point %s: the store is already mounted %s; give the same key option, or "
             "unmount it first",
             point->path, difference);
    return CLI_USAGE;
  }
  if (is_entry)
    return CLI_OK;
  if (is_reused) {
    g_autofree char *line = qfs_serve_describe("already mounted", point->path, store, FALSE);
    if (!confirm(line))
      return CLI_FAILED;
    if (wants_change(flags, options, point->path))
      cli_note("the store is already mounted, so the new options were ignored; unmount it first "
               "to apply them");
    g_autoptr(CliStore) mounted = cli_store_at(point->path);
    cli_warn_outdated_daemon(mounted);
    return CLI_OK;
  }
  cli_fail(CLI_CODE_BUSY, "mount point %s: already mounted (store %s)", point->path,
           known ? store : "unknown");
  return CLI_USAGE;
}

/* Selects the store to mount if the options name none and `path` holds a dead mount (one whose
 * daemon was killed). The dead mount's store is selected, because mounting the default store
 * there would look like data loss. If no other options were given, the dead mount's options are
 * reused too. Fails if the dead mount's store is unknown, is missing, or was mounted by another
 * user. */
static gboolean adopt_dead_mount(QfsOptions *options, const char *path, gboolean has_options,
                                 GError **error) {
  guint nodes, replicas;
  g_autofree char *real = qfs_mountpoint_resolve(path);
  g_autoptr(QfsMount) mount = qfs_mounts_find(real);
  if (options->ephemeral || options->is_etcd || options->engine.store != NULL ||
      !qfs_mount_is_ours(mount) || !qfs_mountpoint_is_dead(real))
    return TRUE;
  g_autofree char *etcd_option = qfs_mount_is_etcd(mount) ? qfs_remount_options(mount) : NULL;
  if (etcd_option != NULL && !has_options)
    return qfs_options_add(options, etcd_option, error);
  if (g_path_is_absolute(mount->source) && mount->uid == geteuid() &&
      qfs_store_probe(mount->source, NULL, &nodes, &replicas)) {
    g_autofree char *as_before =
        has_options ? qfs_options_escape("store=", mount->source) : qfs_remount_options(mount);
    return qfs_options_add(options, as_before, error);
  }
  g_autofree char *command = qfs_remount_command(mount);
  g_set_error(error, QFS_MOUNTPOINT_ERROR, QFS_MOUNTPOINT_ERROR_UNUSABLE,
              "mount point %s has a dead mount whose store cannot be selected automatically; "
              "specify the store, as in: %s",
              real, command);
  return FALSE;
}

static gboolean parse_options(const CliMountRequest *flags, QfsOptions *options, const char *path,
                              GError **error) {
  guint nodes, replicas;
  for (char **list = flags->lists; list != NULL && *list != NULL; list++)
    if (!qfs_options_add(options, *list, error))
      return FALSE;
  if (!adopt_dead_mount(options, path, has_other_options(flags->lists), error))
    return FALSE;
  if (!qfs_options_finish(options, error))
    return FALSE;
  /* The engine saves these with a new store, whereas an existing one is offered only the options. */
  if (options->is_etcd) {
    options->engine.settings = flags->initial;
    options->engine.etcd.inherits_compact = !options->settings.is_set[QFS_SETTING_COMPACT];
    qfs_settings_merge(&options->engine.settings, &options->settings);
  }
  if (options->engine.store != NULL &&
      qfs_store_probe(options->engine.store, options->engine.node_dirs, &nodes, &replicas))
    qfs_options_adopt_store(options, nodes, replicas);
  return qfs_options_resolve_counts(options, error);
}

/* Returns the allocated path of the mount point `given`, or NULL after printing an error. A dangling
 * link is left for qfs_mountpoint_examine to refuse. */
static char *resolve_mountpoint(const char *given) {
  g_autoptr(CliPath) resolved = cli_resolve(given, CLI_PATH_FOLLOW | CLI_PATH_CHANGES);
  if (resolved == NULL)
    return NULL;
  return g_strdup(resolved->dangles ? given : resolved->absolute);
}

void cli_warn_unsupported(const QfsOptions *options) {
  for (guint i = 0; i < options->warnings->len; i++)
    cli_fail(CLI_CODE_WARNING, "%s", (const char *)options->warnings->pdata[i]);
}

/* Returns the advice for a store that this mount does not find and may not create. Its command has the
 * same options, because some of them take effect only on a new store. */
static char *advise_creation(const CliMountRequest *flags, const QfsOptions *options,
                             const char *path) {
  static const char *const omitted[] = {"store", "existing", "ro", "rw", "stale_reads", NULL};
  g_autoptr(GPtrArray) kept = g_ptr_array_new_with_free_func(g_free);
  if (!options->is_etcd)
    g_ptr_array_add(kept, qfs_options_escape("store=", options->engine.store));
  /* Those of a store in etcd may come from a dead mount. */
  g_autofree char *in_effect = qfs_options_others(options);
  char *etcd_lists[] = {in_effect, NULL};
  for (char **list = options->is_etcd ? etcd_lists : flags->lists; list != NULL && *list != NULL;
       list++) {
    g_auto(GStrv) items = qfs_options_split(*list);
    for (char **item = items; *item != NULL; item++) {
      g_autofree char *name = qfs_options_name_of(*item);
      if (!g_strv_contains(omitted, name) &&
          (!qfs_options_is_ignored(*item) || strcmp(name, "relatime") == 0))
        g_ptr_array_add(kept, g_strdup(*item));
    }
  }
  g_ptr_array_add(kept, NULL);
  g_autofree char *list = g_strjoinv(",", (char **)kept->pdata), *word = qfs_shell_word(list),
                  *program = qfs_shell_program(), *point = qfs_shell_word(path);
  return g_strdup_printf(
      "%s, or create a new, empty store with: %s mount --create -o %s %s",
      options->is_etcd ? "check the prefix, the endpoints and that etcd has its data"
                       : "mount(8) creates none, so check the path and that its disk is mounted",
      program, word, point);
}

/* Decides whether this mount may or must create its store. Every host has the options of a store in
 * etcd, so such a store is created only on request, and by the commands that mount it for themselves. */
static gboolean decide_on_creation(const CliMountRequest *flags, QfsOptions *options,
                                   const char *path) {
  QfsEngineConfig *engine = &options->engine;
  if (flags->create) {
    engine->must_be_new = TRUE;
    if (!engine->existing && !engine->is_read_only)
      return TRUE;
    cli_fail(CLI_CODE_USAGE, "--create and the option %s cannot be used together",
             engine->existing ? "existing" : "ro");
    return FALSE;
  }
  const gboolean needs_flag = options->is_etcd && !options->is_for_one_command;
  if (needs_flag || (flags->is_for_mount8 && !options->ephemeral))
    options->creation_advice = advise_creation(flags, options, path);
  engine->existing |= flags->existing || options->creation_advice != NULL;
  return TRUE;
}

int cli_mount_at(const CliMountRequest *flags, const char *given) {
  g_autoptr(QfsOptions) options = qfs_options_new();
  GError *error = NULL;
  qfs_watchdog_abort_dead_mounts();
  g_autoptr(QfsMount) there = cli_mount_of(given);
  if (there != NULL && !cli_check_responsive("mount", given))
    return CLI_USAGE;
  g_autofree char *path = resolve_mountpoint(given);
  if (path == NULL)
    return CLI_USAGE;
  if (!parse_options(flags, options, path, &error))
    return usage_error(error);
  options->is_for_one_command = flags->out_child != NULL;
  if (!decide_on_creation(flags, options, path))
    return CLI_USAGE;
  g_autoptr(QfsMountpoint) point = qfs_mountpoint_examine(path, !flags->is_for_mount8, &error);
  if (point == NULL)
    return usage_error(error);
  if (options->engine.store != NULL && !check_directories(point->path, &options->engine))
    return CLI_USAGE;
  reported_mountpoint = g_intern_string(point->path);
  if (point->mounted)
    return already_mounted(flags, options, point);
  if (options->engine.store != NULL && (!check_store(options->engine.store) || !check_new(options)))
    return CLI_USAGE;
  if (options->engine.store != NULL && !check_replaces_none(options))
    return CLI_USAGE;
  if (options->engine.store != NULL)
    note_other_size(options);
  if (!cli_check_fuse(options, point->path) || !open_log(options->log, point->path))
    return CLI_USAGE;
  cli_warn_unsupported(options);
  if (cli_run.json)
    qfs_log_print_with(print_log_line);
  cli_progress_run(FALSE);
  QfsDaemon daemon = {.print = options->is_for_one_command ? cli_print : confirm,
                      .print_error = cli_error,
                      .print_warning = cli_warn,
                      .print_progress = cli_note,
                      .set_waiting = cli_progress_run};
  if (options->is_for_one_command)
    return qfs_serve_in_child(options, point, daemon, flags->out_child);
  int status;
  if (!qfs_daemon_start(&daemon, flags->foreground, &status))
    return status;
  return qfs_serve(options, point, &daemon, cli_run.quiet);
}

int cli_mount_for_command(const char *list, gboolean existing, const QfsSettings *initial,
                          const char *path, pid_t *out_daemon) {
  char *lists[] = {(char *)list, NULL};
  *out_daemon = 0;
  return cli_mount_at(
      &(CliMountRequest){
          .lists = lists, .existing = existing, .initial = *initial, .out_child = out_daemon},
      path);
}
