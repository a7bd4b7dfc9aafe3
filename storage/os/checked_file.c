/* checked_file.c - reads and writes small text files that begin with their checksum. */
#include "storage/os/checked_file.h"

#include "storage/os/owner.h"
#include "storage/os/plain_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

/* This limit is large enough for a store.conf with one path per node. */
#define BYTES_MAX (1 << 20)
#define LABEL "# checksum "
#define HINT " (delete this line if you edit the file)"

static char *with_checksum(const char *owner, const char *text) {
  const guint64 sum = XXH3_64bits_withSeed(text, strlen(text), XXH3_64bits(owner, strlen(owner)));
  return g_strdup_printf(LABEL "%016" G_GINT64_MODIFIER "x" HINT "\n%s", sum, text);
}

/* Returns the whole file as a newly allocated string. On failure returns NULL and sets errno. */
static char *read_from_disk(const char *path) {
  const int fd = qfs_plain_file_open(path, O_RDONLY);
  if (fd < 0)
    return NULL;
  posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  g_autofree char *bytes = g_malloc(BYTES_MAX + 1);
  const gssize len = pread(fd, bytes, BYTES_MAX + 1, 0);
  const int code = len < 0 ? errno : EBADMSG;
  close(fd);
  if (len >= 0 && len <= BYTES_MAX && memchr(bytes, '\0', (gsize)len) == NULL)
    return g_strndup(bytes, (gsize)len);
  errno = code;
  return NULL;
}

char *qfs_checked_file_read_full(const char *path, const char *owner, gboolean *out_is_edited) {
  g_autofree char *stored = read_from_disk(path);
  if (stored == NULL)
    return NULL;
  const gsize first_len = strcspn(stored, "\n");
  /* Either end of the checksum line identifies it, in case the other is damaged or cut off. */
  const gboolean has_label =
      first_len > 0 && strncmp(stored, LABEL, MIN(strlen(stored), strlen(LABEL))) == 0;
  *out_is_edited = !has_label && g_strstr_len(stored, (gssize)first_len, HINT) == NULL;
  if (*out_is_edited)
    return g_steal_pointer(&stored);
  const char *text = stored + first_len + (stored[first_len] != '\0');
  g_autofree char *expected = with_checksum(owner, text);
  if (strcmp(stored, expected) == 0)
    return g_strdup(text);
  errno = EBADMSG;
  return NULL;
}

char *qfs_checked_file_read(const char *path, const char *owner) {
  gboolean is_edited;
  return qfs_checked_file_read_full(path, owner, &is_edited);
}

gboolean qfs_checked_file_write(const char *path, const char *owner, const char *text,
                                GFileSetContentsFlags flags, GError **error) {
  g_autofree char *stored = read_from_disk(path), *wanted = with_checksum(owner, text);
  if (g_strcmp0(stored, wanted) == 0)
    return TRUE;
  /* GLib 2.74 overwrites a file in place without truncating it. */
  if (flags == G_FILE_SET_CONTENTS_NONE)
    unlink(path);
  if (!g_file_set_contents_full(path, wanted, -1, flags, 0600, error))
    return FALSE;
  qfs_owner_keep(path);
  return TRUE;
}
