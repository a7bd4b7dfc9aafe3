/* upload.h - stores the chunks of one write as pieces, and tells its commit what to put.
 *
 * Invariants
 *  U1. All pieces are stored before the commit is sent.
 *  U2. A piece has the session in its name, and only a commit of that session names it. So after
 *      the end of a session its other pieces are garbage.
 *  U3. The commit lists the pieces that it replaces as garbage.
 *  U4. A piece is sent only while the lease certainly lasts. A host that wakes after its session
 *      was swept would leave pieces that nobody looks for.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/log/session.h"
#include "cluster/etcd/values/download.h"
#include "cluster/value_layout.h"

G_BEGIN_DECLS

typedef struct EtcdUpload EtcdUpload;

/* Gives `record` the name of a new write, and an object if it has none. */
void etcd_name_write(EtcdSession *session, QfsRecord *record);

/* `record` has got that name, and is to have the chunks of `plan` over those of `base` (may be
 * NULL). `record` and `plan` are borrowed; the upload counts the plan's stored bytes. */
EtcdUpload *etcd_upload_new(EtcdSession *session, EtcdCache *cache, const QfsRecord *base,
                            const QfsRecord *record, QfsPlan *plan);
/* FALSE: call it again. *out: QFS_OK, QFS_TOO_BIG, QFS_NO_SPACE, or as download.h says of `base`.
 * The session has to be that of etcd_name_write. */
gboolean etcd_upload_step(EtcdUpload *upload, QfsStatus *out);
/* Was it for the object store that the last step returned FALSE? */
gboolean etcd_upload_awaits_bucket(const EtcdUpload *upload);
void etcd_upload_add_to(const EtcdUpload *upload, EtcdTxn *txn);
/* `is_unused`: it is certain that no commit names the pieces, and they are deleted. */
void etcd_upload_free(EtcdUpload *upload, gboolean is_unused);

G_END_DECLS
