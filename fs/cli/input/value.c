/* value.c - keeps values in memory or in a temporary file. See value.h. */
#include "fs/cli/input/value.h"

#include "fs/cli/client/descriptor.h"
#include "fs/cli/common/error.h"
#include "fs/cli/common/output.h"
#include "storage/os/plain_file.h"
#include "storage/record/record.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define MEMORY_BYTES_MAX (4u << 20)

static gsize memory_bytes;
static int spool = -1;
static guint64 spool_size;
static gboolean is_secret;

static gboolean spool_failed(GError **error) {
  const int number = errno;
  return cli_set_failure(error, cli_code(number), CLI_REASON_NONE,
                         "%s: cannot keep the values in %s: %s; set TMPDIR to another directory",
                         cli_run.command, g_get_tmp_dir(), g_strerror(number));
}

static gboolean open_spool(void) {
  if (spool < 0 && is_secret) {
    spool = memfd_create("quorumfs-values", MFD_CLOEXEC);
  } else if (spool < 0) {
    g_autofree char *path = g_build_filename(g_get_tmp_dir(), "quorumfs-XXXXXX", NULL);
    if ((spool = g_mkstemp_full(path, O_RDWR | O_CLOEXEC, 0600)) >= 0)
      g_unlink(path);
  }
  return spool >= 0;
}

static gboolean write_to_spool(gconstpointer data, gsize len) {
  spool_size += len;
  if (open_spool() && qfs_write_all(spool, data, len))
    return TRUE;
  g_autoptr(GError) error = NULL;
  spool_failed(&error);
  cli_report(error);
  return FALSE;
}

CliValue cli_value_of(GBytes *bytes) {
  return (CliValue){.bytes = bytes, .size = g_bytes_get_size(bytes)};
}

gboolean cli_value_grow(CliValue *value, gconstpointer data, gsize len) {
  if (value->size == 0 && len <= QFS_INLINE_MAX &&
      (memory_bytes + len <= MEMORY_BYTES_MAX || !open_spool())) {
    memory_bytes += len;
    *value = cli_value_of(g_bytes_new(data, len));
    return TRUE;
  }
  g_autoptr(GBytes) start = g_steal_pointer(&value->bytes);
  if (start != NULL || value->size == 0)
    value->offset = spool_size;
  value->size += len;
  return (start == NULL ||
          write_to_spool(g_bytes_get_data(start, NULL), g_bytes_get_size(start))) &&
         write_to_spool(data, len);
}

void cli_value_discard_last(CliValue *value) {
  if (value->bytes != NULL) {
    memory_bytes -= value->size;
    g_bytes_unref(value->bytes);
  } else if (value->size > 0) {
    g_assert(value->offset + value->size == spool_size);
    spool_size = value->offset;
    lseek(spool, (off_t)spool_size, SEEK_SET);
  }
  *value = (CliValue){0};
}

void cli_values_discard_all(void) {
  cli_fd_replace(&spool, -1);
  memory_bytes = spool_size = 0;
}

void cli_values_stay_in_memory(void) {
  is_secret = TRUE;
}

gboolean cli_value_read(gconstpointer source, guint64 offset, gsize max, GByteArray *out,
                        GError **error) {
  const CliValue *value = source;
  const guint at = out->len, len = (guint)MIN(max, value->size - MIN(offset, value->size));
  if (len == 0)
    return TRUE;
  if (value->bytes != NULL) {
    g_byte_array_append(out, (const guint8 *)g_bytes_get_data(value->bytes, NULL) + offset, len);
    return TRUE;
  }
  g_byte_array_set_size(out, at + len);
  errno = EIO;
  return pread(spool, out->data + at, len, (off_t)(value->offset + offset)) == (gssize)len ||
         spool_failed(error);
}
