/* init_flags.h - adds the flags that libfuse does not know to the reply to INIT.
 *
 * libfuse 3.14 does not support the flag that allows MAP_SHARED mappings of files opened for
 * direct I/O (Linux 6.6). This module therefore intercepts everything that libfuse writes, and
 * adds that flag to the reply to INIT.
 *
 * It also adds HANDLE_KILLPRIV_V2 (Linux 5.11), which makes the daemon responsible for clearing
 * set-id bits. In return, the kernel remembers that a file has no privileges and stops asking
 * before each write. A multi-host store does not use this flag, because another host may add
 * privileges to a file.
 */
#pragma once

#include "fs/fuse/fs_private.h"

/* Starts intercepting the output of libfuse. Call this after fuse_session_mount and before the
 * first request is read. If libfuse refuses, this function logs a warning and the mount works
 * without the flags. */
void qfs_init_flags_install(QfsFs *fs);
