/* copy_message.h - what `quorumfs copy` and a daemon say to each other through .quorumfs/copy.
 *
 * One open handle carries one request at a time. The client writes a request, and reads the answer
 * from offset 0; the first read carries the request out. A handle that is open for reading only, as
 * on a read-only mount, sends by QFS_IOCTL_COPY_ASK, and can change nothing.
 *
 * Both directions have one form, a serialised GVariant. Pure functions, any thread.
 */
#pragma once

#include "storage/record/record.h"

#include <sys/ioctl.h>

G_BEGIN_DECLS

#define QFS_COPY_PIECE (16 * QFS_CHUNK_SIZE) /* bytes of one READ or STAGE at most */
#define QFS_COPY_PAGE 256                    /* records of one LIST at most */
#define QFS_COPY_REQUEST_MAX (2 * QFS_COPY_PIECE)

typedef struct {
  guint32 len;
  guint8 bytes[1020];
} QfsCopyAsk;
#define QFS_IOCTL_COPY_ASK _IOW('q', 2, QfsCopyAsk)

/* The fields of the request -> those of the answer. */
typedef enum {
  QFS_COPY_BEGIN, /* the mount stores the times of its directories -> records: the root */
  /* key: qfs_dir_text; key2: after this name, or ""
   * -> records, with tombstones; flag: more follow */
  QFS_COPY_LIST,
  QFS_COPY_GET,  /* key -> records: the file. READ and SEEK mean this version from now on */
  QFS_COPY_LOOK, /* as GET, but READ and SEEK keep their version */
  QFS_COPY_READ, /* offset, length -> data */
  QFS_COPY_SEEK, /* offset; flag: for a hole -> offset */
  /* The following ones need a handle that is open for writing. */
  QFS_COPY_STAGE, /* key, offset, data; flag: it is the first piece of a value */
  /* QFS_WRITE_IMPORT. key, path, records: the version; flag: its bytes were staged
   * -> records: what is there now; flag: it was there before */
  QFS_COPY_IMPORT,
  /* QFS_LINK_IMPORT. key, path: the new name; key2: a present one; records: the file, with the
   * timestamp of the new name -> as IMPORT */
  QFS_COPY_LINK,
  QFS_COPY_SYNC,
} QfsCopyVerb;

/* Any pointer may be NULL for encoding; none is after decoding. */
typedef struct {
  guint32 verb;  /* QfsCopyVerb */
  guint32 error; /* of an answer: 0 or an errno */
  char *key, *key2;
  char *path; /* what watchers are told for `key`; "": not known */
  guint64 offset, length;
  gboolean flag;
  GPtrArray *records; /* QfsRecord, without object, spans, seq and nlink */
  GBytes *data;
} QfsCopyMessage;

GBytes *qfs_copy_message_encode(const QfsCopyMessage *message);
/* NULL: the bytes are no message of this version of the protocol, or a record is not sound. */
QfsCopyMessage *qfs_copy_message_decode(GBytes *bytes);
void qfs_copy_message_free(QfsCopyMessage *message); /* a decoded one; accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsCopyMessage, qfs_copy_message_free)

G_END_DECLS
