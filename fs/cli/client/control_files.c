/* control_files.c - opens and reads the files in .quorumfs. See control_files.h. */
#include "fs/cli/client/control_files.h"

#include "fs/control/control.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

int cli_open_control(const CliStore *store, const char *name, int flags) {
  if (store == NULL) {
    errno = ENOTCONN;
    return -1;
  }
  g_autofree char *path = g_strconcat(".quorumfs/", name, NULL);
  int fd = cli_open_below(store->root, path, flags);
  if (fd >= 0 || errno != EACCES)
    return fd;
  /* Only the daemon knows which file applies, because a user namespace changes the user IDs. */
  g_autofree char *counterpart = g_strconcat(".quorumfs/" QFS_PUBLIC_PREFIX, name, NULL);
  fd = cli_open_below(store->root, counterpart, flags);
  if (fd < 0 && errno == ENOENT)
    errno = EACCES;
  return fd;
}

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
