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
 * OVER_IO_URING is refused, because libfuse would then serve requests in threads of its own, which
 * bypass the ordering that session.c provides.
 *
 * libfuse 3.17 has names for the first two flags. With an older version, this module intercepts
 * everything that libfuse writes and adds them to the reply. That is not possible with every
 * version, because libfuse 3.18.3 disables custom I/O by default.
 */
#pragma once

#include "fs/fuse/fs_private.h"

/* Starts intercepting the output of libfuse, if it is too old to know the flags. Call this after
 * fuse_session_mount and before the first request is read. If libfuse refuses, this function logs
 * a warning and the mount works without the flags. */
void qfs_init_flags_install(QfsFs *fs);

/* Sets the flags in `conn`, if libfuse knows them. Call this from the handler of INIT. */
void qfs_init_flags_request(const QfsFs *fs, struct fuse_conn_info *conn);
