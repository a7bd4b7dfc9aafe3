/* control_files.c - reads and writes the files in .quorumfs. See control_files.h. */
#include "fs/cli/client/control_files.h"

#include "fs/control/control.h"
#include "fs/daemon/options.h"
#include "storage/os/process.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

char *cli_read_control(const CliStore *store, const char *name, GError **error) {
  g_auto(CliFd) fd = cli_open_control(store, name, O_RDONLY);
  g_autoptr(GString) text = g_string_new(NULL);
  char piece[16384];
  gssize got = -1;
  while (fd >= 0 && (got = TEMP_FAILURE_RETRY(read(fd, piece, sizeof piece))) > 0)
    g_string_append_len(text, piece, got);
  if (got == 0)
    return g_string_free(g_steal_pointer(&text), FALSE);
  const int code = errno;
  g_set_error(error, G_FILE_ERROR, g_file_error_from_errno(code), "cannot read .quorumfs/%s: %s",
              name, g_strerror(code));
  return NULL;
}

int cli_write_control(const CliStore *store, const char *name, const char *text) {
  g_autofree char *line = g_strconcat(text, "\n", NULL);
  int fd = cli_open_control(store, name, O_WRONLY);
  if (fd < 0)
    return errno;
  ssize_t put = write(fd, line, strlen(line));
  int error = put < 0 ? errno : 0;
  close(fd);
  return error;
}

json_t *cli_read_status(const CliStore *store, GError **error) {
  g_autofree char *text = cli_read_control(store, "status.json", error);
  return text != NULL ? cli_parse_status(text, error) : NULL;
}

json_t *cli_parse_status(const char *text, GError **error) {
  json_error_t failure;
  g_autoptr(json_t) status = json_loads(text, JSON_DECODE_ANY, &failure);
  if (json_is_object(status))
    return g_steal_pointer(&status);
  g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
              "status.json does not contain a JSON object%s%s", status == NULL ? ": " : "",
              status == NULL ? failure.text : "");
  return NULL;
}

gboolean cli_status_is_multihost(json_t *status) {
  return g_strcmp0(qfs_json_get_text(status, "engine", ""), "etcd") == 0;
}

gboolean cli_is_multihost(const CliStore *store) {
  g_autoptr(json_t) status = cli_read_status(store, NULL);
  return cli_status_is_multihost(status);
}

gboolean cli_read_nodes(const CliStore *store, guint *out_nodes) {
  g_autoptr(json_t) object = cli_read_status(store, NULL);
  if (object == NULL)
    return FALSE;
  *out_nodes = (guint)json_array_size(json_object_get(object, "node"));
  return TRUE;
}

gboolean cli_read_daemon(const char *mountpoint, int *out_pid, char **out_store) {
  g_autoptr(CliStore) store = cli_store_at(mountpoint);
  g_autoptr(json_t) object = cli_read_status(store, NULL);
  if (object == NULL)
    return FALSE;
  const guint64 own = qfs_pid_namespace();
  const guint64 its = (guint64)qfs_json_get_number(object, "pid_namespace", (gint64)own);
  if (out_pid != NULL)
    *out_pid = its == own ? (int)qfs_json_get_number(object, "pid", 0) : 0;
  if (out_store != NULL)
    *out_store = g_strdup(qfs_json_get_text(object, "store", ""));
  return TRUE;
}

gboolean cli_read_settings(const CliStore *store, QfsSettings *out, GError **error) {
  g_autofree char *text = cli_read_control(store, "config", error);
  return text != NULL && qfs_options_parse_settings(out, text, error);
}

gint64 cli_number(json_t *status, const char *name) {
  return qfs_json_get_number(status, name, 0);
}
