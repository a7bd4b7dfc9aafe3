/* upload.h - stores the chunks of one write as blobs, and adds the new chunk map to the write's
 * commit.
 *
 * Invariants:
 * - All blobs are stored before the commit is sent.
 * - The name of a blob contains the session that wrote it, and only a commit of that session
 *   can first refer to it. After a session has ended, its unreferenced blobs are therefore
 *   garbage.
 * - The commit lists the blobs that it replaces as garbage.
 * - A blob is sent only while the session's lease is certainly valid. Otherwise a host that
 *   resumes after its session was cleaned up would leave blobs that are never collected.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/session/session.h"
#include "cluster/etcd/values/download.h"
#include "cluster/layout.h"

typedef struct EtcdUpload EtcdUpload;

/* Assigns a new unique ID to a write, and stores that ID in the `spans` field of `record`. If
 * the record has no object (set of chunks) yet, the same ID becomes its object ID. */
void etcd_name_write(EtcdSession *session, QfsRecord *record);

/* Creates an upload that applies the chunks of `plan` on top of those of `base` (may be NULL).
 * `record` is the new version, which etcd_name_write must have prepared. `record` and `plan` are
 * borrowed, and the upload updates plan->stored. */
EtcdUpload *etcd_upload_new(EtcdSession *session, EtcdCache *cache, const QfsRecord *base,
                            const QfsRecord *record, QfsLayout *plan);
/* Advances the upload, and returns FALSE until it is finished. *out is then QFS_OK, QFS_TOO_BIG,
 * QFS_NO_SPACE, QFS_IO, or QFS_STALE if the data of the previous version is gone. The session
 * must not have changed since etcd_name_write. */
gboolean etcd_upload_step(EtcdUpload *upload, QfsStatus *out);
/* Returns TRUE if the upload is waiting for the object store. */
gboolean etcd_upload_awaits_bucket(const EtcdUpload *upload);
/* Extends the etcd transaction `txn` so that it writes the changed regions of the chunk map and
 * lists the replaced blobs as garbage. The upload must have finished successfully. */
void etcd_upload_add_to(const EtcdUpload *upload, EtcdTxn *txn);
/* Frees an upload. If `is_unused` is set, the caller is certain that no commit refers to the
 * uploaded blobs, and they are deleted. */
void etcd_upload_free(EtcdUpload *upload, gboolean is_unused);
