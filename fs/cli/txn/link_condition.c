/* link_condition.c - see link_condition.h. */
#include "fs/cli/txn/link_condition.h"

#include "fs/cli/common/refusal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/xattr.h>

static gboolean is_timestamp_of_target(const char *link, guint64 timestamp) {
  char text[32] = "";
  if (getxattr(link, "user.quorumfs.timestamp", text, sizeof text - 1) >= 0)
    return strtoull(text, NULL, 10) == timestamp;
  return errno == ENOENT && timestamp == 0;
}

gboolean cli_refuse_link_condition(const char *path, const CliAction *action) {
  if (action->verb != CLI_VERB_DELETE || !action->has_condition ||
      !g_file_test(path, G_FILE_TEST_IS_SYMLINK) ||
      !is_timestamp_of_target(path, action->if_timestamp))
    return FALSE;
  cli_refuse(CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE,
             "%s: this is a symbolic link, but the given timestamp is its target's; 'quorumfs get "
             "--json --recursive' of the directory shows the link's own",
             path);
  return TRUE;
}
