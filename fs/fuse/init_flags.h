/* init_flags.h - the flags of the reply to INIT that depend on the version of libfuse.
 *
 * DIRECT_IO_ALLOW_MMAP (Linux 6.6) allows MAP_SHARED mappings of files opened for direct I/O. A
 * reader of a file that is being replaced bypasses the page cache, and must still be able to map
 * the file. Its read(2) calls see one fixed version, whereas its mapped pages get the newest one.
 *
 * HANDLE_KILLPRIV_V2 (Linux 5.11) makes the daemon responsible for clearing set-id bits. In
 * return, the kernel remembers that a file has no privileges and stops asking before each write. A
 * multi-host store does not use this flag, because another host may add privileges to a file.
 *
 * HAS_SYNCFS makes the kernel pass syncfs(2) and sync(2) on (syncfs.h), if root has mounted.
 *
 * OVER_IO_URING is refused, because libfuse would then serve requests in threads of its own, which
 * bypass the ordering that session.c provides.
 *
 * libfuse passes on only the flags that it knows, so this module intercepts its reply and adds them.
 * libfuse's custom I/O cannot serve for that, because version 3.18.3 disables it by default.
 */
#pragma once

#include "fs/fuse/fs_private.h"

/* Clears the flags in `conn` that libfuse must not request by itself. Call this from the handler of INIT. */
void qfs_init_flags_refuse(struct fuse_conn_info *conn);

/* Serves the INIT `request`. No other thread may read from the device meanwhile. Returns 0 or an errno
 * value. */
int qfs_init_flags_serve(QfsFs *fs, const struct fuse_buf *request);
