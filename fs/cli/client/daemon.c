/* daemon.c - decodes what status.json says about the daemon. See daemon.h. */
#include "fs/cli/client/daemon.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/client/failure.h"
#include "storage/os/process.h"

CliDaemon *cli_daemon_of(const CliStore *store, GError **error) {
  g_autoptr(json_t) status = cli_read_status(store, error);
  if (status == NULL)
    return NULL;
  const char *version, *build, *name, *engine;
  json_int_t schema = -1, pid, pid_namespace;
  int started_ro, encrypted = FALSE; /* Only a store in etcd has the member "encrypted". */
  json_error_t failure;
  if (json_unpack_ex(status, &failure, 0, "{s:s, s:s, s:s, s:s, s?I, s:I, s:I, s:b, s?b}",
                     "version", &version, "build", &build, "store", &name, "engine", &engine,
                     "schema", &schema, "pid", &pid, "pid_namespace", &pid_namespace, "started_ro",
                     &started_ro, "encrypted", &encrypted) != 0) {
    cli_set_failure(error, CLI_CODE_FAILED, CLI_REASON_NONE, "status.json: %s", failure.text);
    return NULL;
  }
  CliDaemon *daemon = g_new(CliDaemon, 1);
  *daemon = (CliDaemon){.version = g_strdup(version),
                        .build = g_strdup(build),
                        .schema = schema,
                        .pid = (guint64)pid_namespace == qfs_pid_namespace() ? (int)pid : 0,
                        .store = g_strdup(name),
                        .is_multihost = g_str_equal(engine, "etcd"),
                        .is_encrypted = encrypted,
                        .was_started_read_only = started_ro};
  return daemon;
}

CliDaemon *cli_daemon_at(const char *mountpoint, GError **error) {
  g_autoptr(CliStore) store = cli_store_at(mountpoint);
  return cli_daemon_of(store, error);
}

void cli_daemon_free(CliDaemon *daemon) {
  if (daemon == NULL)
    return;
  g_free(daemon->version);
  g_free(daemon->build);
  g_free(daemon->store);
  g_free(daemon);
}
