/* killed_writer.c - drops the cached pages of a writer that was killed, on a store of one host.
 *
 * write(2) on a read-write descriptor changes the cached pages before it sends its WRITE, and a fatal
 * signal can withdraw that request before the daemon has read it. Since Linux 7.3, the kernel then keeps
 * the pages, so readers see bytes that are never stored. The only traces are a gap in the request
 * IDs, and the FLUSH that the dying process sends for the descriptor.
 *
 * This file works around the kernel, and nothing else depends on it. Without it, libfuse answers the
 * first FLUSH with ENOSYS, and the kernel sends no further one.
 */
#include "fs/inode/page_cache.h"
#include "fs/open_files/call.h"
#include "fs/open_files/handle.h"
#include "fs/ops/ops.h"
#include "fs/ops/ops_private.h"
#include "storage/os/process.h"

#include <linux/fuse.h>
#include <stdio.h>
#include <string.h>

#define PROTOCOL_OF_LINUX_7_3 46
#define PF_SIGNALED 0x400 /* The kernel's flag for a thread that a signal has killed. */

/* The kernel numbers its requests in steps of two as it queues them, except that a FORGET gets its ID
 * when it is read, and neither an INTERRUPT nor the answer to a notification gets one of its own. */
void qfs_killed_writer_note_arrival(QfsFs *fs, const struct fuse_in_header *header) {
  struct QfsOpsState *state = fs->ops;
  if (header->opcode == FUSE_INTERRUPT || header->opcode == FUSE_NOTIFY_REPLY)
    return;
  state->n_requests++;
  if (header->opcode == FUSE_FORGET || header->opcode == FUSE_BATCH_FORGET) {
    state->last_forget_id = header->unique;
  } else if (header->unique < state->last_forget_id) {
    if (header->opcode == FUSE_FLUSH) /* It cannot wait until the count is exact again. */
      state->withdrawal_us = g_get_monotonic_time();
  } else if (header->unique / 2 > state->n_requests + state->n_withdrawn) {
    state->n_withdrawn = header->unique / 2 - state->n_requests;
    state->withdrawal_us = g_get_monotonic_time();
  }
}

/* Reads the kernel's flags and the number of minor page faults from a `stat` file in /proc. */
static gboolean read_stat(pid_t thread, const char *name, guint *out_flags, gulong *out_faults) {
  g_autofree char *stat = qfs_thread_read(thread, name);
  const char *name_end = stat != NULL ? strrchr(stat, ')') : NULL;
  return name_end != NULL &&
         sscanf(name_end, ") %*c %*d %*d %*d %*d %*d %u %lu", out_flags, out_faults) == 2;
}

/* Returns TRUE if `thread` is known to be exiting, and a call of its process may have been cut short:
 * either a signal has killed it, or it has had other threads, which exit(2) kills. */
static gboolean exits_abruptly(pid_t thread) {
  /* An exiting thread gives up its memory before its descriptors. */
  g_autofree char *memory = qfs_thread_read(thread, "statm");
  if (memory == NULL || memory[0] != '0')
    return FALSE;
  /* Threads that have ended remain visible only in the process's totals, such as its page faults. */
  g_autofree char *own = g_strdup_printf("task/%d/stat", (int)thread);
  guint flags;
  gulong faults, all_faults;
  return read_stat(thread, "stat", &flags, &all_faults) &&
         read_stat(thread, own, &flags, &faults) &&
         ((flags & PF_SIGNALED) != 0 || faults != all_faults);
}

static void reply_flushed(gpointer call) {
  qfs_call_reply_errno(call, 0);
}

/* A mere doubt must not cause a drop. If another process's write has changed a page and its WRITE has
 * not arrived yet, a reader would fetch the old bytes again, and they would stay cached. */
static void op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi) {
  QfsFs *fs = fuse_req_userdata(req);
  if (fs->protocol_minor < PROTOCOL_OF_LINUX_7_3) {
    fuse_reply_err(req, ENOSYS);
  } else if (qfs_is_history_ino(ino) || qfs_handle_of(fi)->kind != QFS_HANDLE_BOTH ||
             !qfs_handle_of(fi)->cached || fs->ops->withdrawal_us < qfs_handle_of(fi)->opened_us ||
             !exits_abruptly(fuse_req_ctx(req)->pid)) {
    fuse_reply_err(req, 0);
  } else {
    QfsCall *call = qfs_call_new_on_handle(req, NULL, fi, sizeof *call);
    QFS_LOCK_SCOPE(fs);
    qfs_page_cache_drop_locked(fs, call->inode, reply_flushed, call);
  }
}

void qfs_ops_killed_writer_init(struct fuse_lowlevel_ops *ops) {
  ops->flush = op_flush;
}
