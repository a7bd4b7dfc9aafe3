/* flock_query.h - an ioctl that succeeds if an exclusive flock(2) is held through the descriptor.
 *
 * Only a multi-host store has it, because /proc does not list the locks that the kernel has forwarded. It
 * fails with ENOLCK if there is no such lock, and with ENOTTY on other stores.
 */
#pragma once

#include <sys/ioctl.h>

#define QFS_IOCTL_HAS_FLOCK _IO('q', 16)
