/* channel.h - the client's end of .quorumfs/copy (fs/util/copy_message.h).
 *
 * Errors are in QFS_COPY_ERROR. Their code is an errno, and their message names the side.
 * Threading: one thread at a time per channel. Calls block.
 */
#pragma once

#include "fs/util/copy_message.h"

G_BEGIN_DECLS

#define QFS_COPY_ERROR (qfs_copy_error_quark())
GQuark qfs_copy_error_quark(void);

typedef struct CopyChannel CopyChannel;

CopyChannel *copy_channel_open(const char *mountpoint, gboolean is_target, GError **error);
void copy_channel_close(CopyChannel *channel); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CopyChannel, copy_channel_close)

/* The answer, which has the shape that the verb promises. */
QfsCopyMessage *copy_channel_call(CopyChannel *channel, QfsCopyMessage request, GError **error);
/* QFS_COPY_GET or QFS_COPY_LOOK. *out is NULL if there is no such file. */
gboolean copy_channel_get(CopyChannel *channel, QfsCopyVerb verb, const char *key, QfsRecord **out,
                          GError **error);

G_END_DECLS
