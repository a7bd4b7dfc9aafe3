/* events.c - opens .quorumfs/events. See events.h. */
#include "fs/cli/client/events.h"

#include "fs/cli/client/control_files.h"
#include "fs/cli/client/explain.h"
#include "fs/cli/client/info.h"

#include <errno.h>
#include <fcntl.h>

int cli_events_open(const CliStore *store, GError **error) {
  const int fd = cli_open_control(store, "events", O_RDONLY);
  if (fd < 0) {
    const int number = errno;
    cli_set_errno(error, NULL, number, cli_explain(store, CLI_WHILE_OPENING, number));
    return -1;
  }
  g_autoptr(CliStoreInfo) info = cli_info_read(store, error);
  if (info != NULL)
    return fd;
  cli_fd_close(fd);
  return -1;
}

/* The users who get all events are those who may list the control directory. */
gboolean cli_events_are_unfiltered(const char *mountpoint) {
  g_autofree char *control = g_build_filename(mountpoint, ".quorumfs", NULL);
  g_auto(CliFd) fd = open(control, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  return fd >= 0;
}
