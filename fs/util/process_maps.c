/* process_maps.c - searches /proc/PID/maps, since Linux 6.11 without reading it. */
#include "fs/util/process_maps.h"
#include "storage/os/process.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* The kernel's struct procmap_query, which older headers lack. */
typedef struct {
  guint64 size, flags, address, start, end, rights, page_size, offset, inode;
  guint32 major, minor, name_size, build_id_size;
  guint64 name_address, build_id_address;
} Query;
#define IOCTL_QUERY _IOWR('f', 17, Query)
enum { WRITABLE = 0x02, SHARED = 0x08, OR_NEXT = 0x10, OF_FILE = 0x20 };

static QfsMaps query_maps(pid_t thread, guint minor, guint64 ino) {
  g_autofree char *path = qfs_thread_path(thread, "maps");
  const int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  if (fd < 0)
    return QFS_MAPS_UNKNOWN;
  Query query = {.size = sizeof query, .flags = WRITABLE | SHARED | OR_NEXT | OF_FILE};
  QfsMaps found = QFS_MAPS_NONE;
  while (found == QFS_MAPS_NONE && ioctl(fd, IOCTL_QUERY, &query) == 0) {
    if (query.major == 0 && query.minor == minor && query.inode == ino)
      found = QFS_MAPS_WRITABLE;
    query.address = query.end;
  }
  if (found == QFS_MAPS_NONE && errno != ENOENT)
    found = QFS_MAPS_UNKNOWN;
  close(fd);
  return found;
}

static QfsMaps read_maps(pid_t thread, guint minor, guint64 ino) {
  g_autofree char *maps = qfs_thread_read(thread, "maps");
  g_autofree char *file = g_strdup_printf(" 00:%02x %" G_GUINT64_FORMAT " ", minor, ino);
  if (maps == NULL)
    return QFS_MAPS_UNKNOWN;
  for (char *line = maps, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
    *end = '\0';
    const char *rights = strchr(line, ' ');
    if (strstr(line, file) != NULL && rights[2] == 'w' && rights[4] == 's')
      return QFS_MAPS_WRITABLE;
  }
  return QFS_MAPS_NONE;
}

QfsMaps qfs_process_find_mapping(pid_t thread, guint minor, guint64 ino) {
  const QfsMaps found = query_maps(thread, minor, ino);
  return found != QFS_MAPS_UNKNOWN ? found : read_maps(thread, minor, ino);
}
