/* getattr.h - the reply that GETATTR and SETATTR share. */
#pragma once

#include "fs/open_files/call.h"

/* Replies with the cached attributes of call->inode, or with `error_if_unknown` if there are none.
 * The caller holds fs->lock. */
void qfs_reply_cached_attr_locked(QfsCall *call, int error_if_unknown);
