/* closing_length.c - extends the files of a closed replica; see closing_length.h. */
#include "storage/os/closing_length.h"

#include "storage/os/plain_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define PERIOD_BYTES 4096

static const char *const names[QFS_CLOSING_FILES] = {
    "replica.db", "replica.db-data", "replica.db-pages", "replica.db-meta", "replica.db-synced"};

void qfs_closing_length_prepare(const char *dir, QfsOpeningLengths *out) {
  for (guint i = 0; i < QFS_CLOSING_FILES; i++) {
    g_autofree char *path = g_build_filename(dir, names[i], NULL);
    struct stat st;
    out->of_file[i] = qfs_presence(path, &st) == QFS_PRESENT ? st.st_size : 0;
  }
}

/* The remainder is never 0, which is that of an open database, nor the one of `before`. */
static off_t next_length(off_t before, off_t now) {
  const off_t step = g_random_int_range(0, PERIOD_BYTES - 2);
  const off_t remainder = (before % PERIOD_BYTES + step) % (PERIOD_BYTES - 1) + 1;
  const off_t length = now - now % PERIOD_BYTES + remainder;
  return length > now ? length : length + PERIOD_BYTES;
}

void qfs_closing_length_set(const char *dir, const QfsOpeningLengths *opening) {
  for (guint i = 0; i < QFS_CLOSING_FILES; i++) {
    g_autofree char *path = g_build_filename(dir, names[i], NULL);
    const int fd = qfs_plain_file_open(path, O_WRONLY);
    if (fd < 0)
      continue;
    struct stat st;
    /* An empty file counts as missing, and must stay so. */
    if (fstat(fd, &st) == 0 && st.st_size > 0)
      (void)!ftruncate(fd, next_length(opening->of_file[i], st.st_size));
    close(fd);
  }
}
