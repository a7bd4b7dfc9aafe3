/* link_condition.c - see link_condition.h. */
#include "fs/cli/common/link_condition.h"

#include "fs/cli/common/error.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <sys/xattr.h>

/* Returns the timestamp that `get` reports for `path`, or 0 if it would find no key. */
static guint64 timestamp_of_key(const char *path) {
  char text[32] = "";
  if (!g_file_test(path, G_FILE_TEST_IS_REGULAR) ||
      getxattr(path, "user.quorumfs.timestamp", text, sizeof text - 1) < 0)
    return 0;
  return strtoull(text, NULL, 10);
}

gboolean cli_refuse_link_condition(const char *path, const QfsKeyAction *action) {
  struct stat st;
  if (action->kind != QFS_KEY_DELETE || !action->has_condition || lstat(path, &st) != 0 ||
      S_ISREG(st.st_mode) || timestamp_of_key(path) != action->if_timestamp)
    return FALSE;
  if (S_ISLNK(st.st_mode) && action->if_timestamp == 0)
    cli_refuse(CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE,
               "%s: this symbolic link leads to no key, but the link itself exists; 'quorumfs get "
               "--json --recursive' of the directory shows its timestamp",
               path);
  else if (S_ISLNK(st.st_mode))
    cli_refuse(
        CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE,
        "%s: this is a symbolic link, but the given timestamp is its target's; 'quorumfs get "
        "--json --recursive' of the directory shows the link's own",
        path);
  else
    cli_refuse(CLI_CODE_NOT_A_KEY, CLI_REASON_WRONG_TYPE, "%s: this exists, but is not a key",
               path);
  return TRUE;
}
