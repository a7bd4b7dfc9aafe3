/* reseal.c - gives every page of a replica's database a valid checksum.
 *
 *   reseal replica.db
 *
 * A test runs this after it has edited a database, so that the edit looks like data that quorumfs
 * wrote and not like a corrupt page. No process may have the database open.
 */
#include "storage/sqlite/page_checksum.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

static gboolean reseal(int fd) {
  guint8 page[QFS_PAGE_BYTES];
  guint32 file_id = 0;
  for (guint32 number = 1;; number++) {
    const off_t offset = (off_t)(number - 1) * QFS_PAGE_BYTES;
    const ssize_t len = pread(fd, page, sizeof page, offset);
    if (len != sizeof page)
      return len == 0;
    if (number == 1) /* SQLite preserves the trailer of a page that it changes. */
      file_id = qfs_page_file_id(page);
    qfs_page_seal(page, file_id, number);
    if (pwrite(fd, page, sizeof page, offset) != sizeof page)
      return FALSE;
  }
}

int main(int argc, char **argv) {
  if (argc != 2) {
    fputs("usage: reseal replica.db\n", stderr);
    return 2;
  }
  const int fd = open(argv[1], O_RDWR);
  if (fd >= 0 && reseal(fd))
    return 0;
  perror(argv[1]);
  return 1;
}
