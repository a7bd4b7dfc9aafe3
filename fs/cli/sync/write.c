/* write.c - writes the files of a state into a new copy.
 *
 * No file is shared with an earlier copy, because a check may change files in place.
 */
#include "fs/cli/sync/sync_private.h"

#include "fs/cli/common/error.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define PIECE_BYTES (1u << 20)
#define OPEN_MODE 0755

typedef struct {
  const SyncState *state;
  const char *local;
  int top;                 /* The directory that stands for DIR. */
  const CliListed *opened; /* The directory that `dir` refers to. */
  int dir;
  GByteArray *piece;
} Writer;

static gboolean fail(const char *local, const char *key) {
  const int error = errno;
  cli_fail(cli_code(error), "sync: nothing was published, because %s cannot be written to %s: %s",
           *key != '\0' ? key : "the copy", local, g_strerror(error));
  return FALSE;
}

static gboolean open_directory(Writer *writer, const CliListed *directory) {
  if (writer->opened != directory) {
    cli_fd_replace(&writer->dir,
                   cli_open_below(writer->top, directory->key, O_RDONLY | O_DIRECTORY));
    writer->opened = directory;
  }
  return writer->dir >= 0;
}

static gboolean give_rights(const Writer *writer, const CliListed *file, int fd) {
  const SyncRights rights = {file->access, g_hash_table_lookup(writer->state->acls, file)};
  return sync_rights_give(fd, &rights);
}

static gboolean write_value(const Writer *writer, const CliListed *file, int fd) {
  for (guint64 at = 0; at < file->size; at += writer->piece->len) {
    g_autoptr(GError) error = NULL;
    g_byte_array_set_size(writer->piece, 0);
    if (!cli_value_read(&file->value, at, PIECE_BYTES, writer->piece, &error)) {
      cli_report(error);
      return FALSE;
    }
    if (!qfs_write_all(fd, writer->piece->data, writer->piece->len))
      return fail(writer->local, file->key);
  }
  return TRUE;
}

static gboolean create(Writer *writer, const CliListed *file) {
  const char *name = qfs_key_name(file->key);
  if (!open_directory(writer, file->parent))
    return fail(writer->local, file->key);
  if (S_ISDIR(file->access.mode))
    return mkdirat(writer->dir, name, S_IRWXU) == 0 || fail(writer->local, file->key);
  if (S_ISLNK(file->access.mode)) {
    g_autofree char *target = g_strndup(g_bytes_get_data(file->value.bytes, NULL), file->size);
    return symlinkat(target, writer->dir, name) == 0 || fail(writer->local, file->key);
  }
  g_auto(CliFd) fd =
      openat(writer->dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd < 0)
    return fail(writer->local, file->key);
  return write_value(writer, file, fd) &&
         (give_rights(writer, file, fd) || fail(writer->local, file->key));
}

static gboolean write_files(Writer *writer) {
  const GPtrArray *files = writer->state->listing->files;
  for (guint i = 1; i < files->len; i++) {
    const CliListed *file = files->pdata[i];
    if (!file->is_excluded && !create(writer, file))
      return FALSE;
  }
  /* A directory is opened to others only when everything below it is complete. */
  for (guint i = files->len; i-- > 0;) {
    const CliListed *file = files->pdata[i];
    if (S_ISDIR(file->access.mode) &&
        !(open_directory(writer, file) && give_rights(writer, file, writer->dir)))
      return fail(writer->local, file->key);
  }
  return TRUE;
}

/* Creates the gates and the directory for DIR. Returns a descriptor of the latter, or -1 and sets errno. */
static int create_top(const GArray *gates, int copy) {
  g_auto(CliFd) dir = -1;
  for (guint i = 0; i <= gates->len; i++) {
    const int parent = i > 0 ? dir : copy;
    if (mkdirat(parent, SYNC_KEYS, S_IRWXU) != 0)
      return -1;
    g_auto(CliFd) inner = cli_open_below(parent, SYNC_KEYS, O_RDONLY | O_DIRECTORY);
    if (inner < 0 || (i > 0 && !sync_rights_give(parent, &g_array_index(gates, SyncRights, i - 1))))
      return -1;
    cli_fd_replace(&dir, g_steal_fd(&inner));
  }
  return g_steal_fd(&dir);
}

char *sync_files_path(const SyncState *state) {
  GString *path = g_string_new(SYNC_KEYS);
  for (guint i = 0; i < state->gates->len; i++)
    g_string_append(path, "/" SYNC_KEYS);
  return g_string_free(path, FALSE);
}

gboolean sync_write(const SyncState *state, int copy, const char *local) {
  g_auto(CliFd) top = create_top(state->gates, copy);
  if (top < 0)
    return fail(local, "");
  g_autoptr(GByteArray) piece = g_byte_array_new();
  Writer writer = {.state = state, .local = local, .top = top, .dir = -1, .piece = piece};
  const gboolean is_written = write_files(&writer);
  cli_fd_replace(&writer.dir, -1);
  if (!is_written || !state->admits_others)
    return is_written;
  return fchmod(copy, OPEN_MODE) == 0 || fail(local, "");
}
