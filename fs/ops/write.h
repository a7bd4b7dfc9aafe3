/* write.h - the parts of a WRITE that copy_range.c also uses. */
#pragma once

#include "fs/open_files/io_call.h"

typedef struct {
  QfsIoCall io; /* io.data is NULL to write a hole. */
  /* Continues the call with the engine's result. It does not run if the call fails earlier. */
  void (*written)(QfsCall *call, QfsStatus status);
  gboolean appends;
  gboolean is_writeback; /* The kernel is writing back the pages of a mapping. */
  gboolean replaces;     /* This is the handle's first write, which replaces the whole value. */
} QfsWriteCall;

/* Starts a write whose arguments are set. The caller must not hold fs->lock. */
void qfs_write_call_start(QfsWriteCall *op);
