/* read.h - the parts of a READ that copy_range.c also uses. Call them without fs->lock. */
#pragma once

#include "fs/open_files/io_call.h"

typedef struct {
  QfsIoCall io;
  /* Continues the call once the version to read is known. NULL stands for a file that is not stored
   * yet. The version is borrowed. */
  void (*serve)(QfsCall *call, QfsRecord *version);
  gboolean is_deleted;      /* The engine has not found the file, so the cached record is used. */
  gboolean is_written_back; /* The call has asked the kernel to store the changes of mappings. */
} QfsReadCall;

/* The `run` function of a QfsReadCall. Selects a version for `serve`, or replies with an error. */
void qfs_read_call_run(QfsCall *call);

/* Returns TRUE if `record`, which may be NULL, has only the attributes of a file whose last bytes
 * are stored inline (QFS_KNOWN_ATTRS). Those bytes would read as zeros. */
gboolean qfs_read_lacks_inline_data(const QfsRecord *record);
/* Serves a read from the record alone. This works if the range lies in the file's tail (the last
 * part, which is stored in the record), in the zeros after the tail, or beyond the end of the
 * file. Returns FALSE if part of the range is stored in chunks. *out_data is shorter than `size`
 * only at the end of the file, and is NULL if it would be empty. */
gboolean qfs_read_inline(const QfsRecord *record, guint64 offset, gsize size, GBytes **out_data);
