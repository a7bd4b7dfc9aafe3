/* request.h - what an engine is asked to do, and the answer, in one object.
 *
 * Life: qfs_request_new, fill the inputs of the type, qfs_engine_submit; `done` is called exactly
 * once, by any thread, perhaps before submit returns, with no lock held; then the requester reads
 * the outputs and calls qfs_request_free. Between submit and done the request belongs to the
 * engine. Every request ends by its deadline (the store's `timeout`), whatever the nodes do. That
 * of one that takes many steps begins again at each.
 */
#pragma once

#include "cluster/multihost.h"
#include "cluster/retention.h"
#include "cluster/status.h"
#include "storage/replica.h"

G_BEGIN_DECLS

typedef enum {
  /* Current record of `key`, or, where that is NULL, of the file of this `number`: QFS_OK and
   * `record`, or QFS_NOT_FOUND. Tombstones are not returned, but `record` is set to the tombstone
   * beside QFS_NOT_FOUND when there is one. */
  QFS_REQUEST_GET,
  /* Bytes [offset, offset + length) of the version `record` (input, not NULL), cut at its size:
   * `data`. QFS_STALE when an in-place write has replaced parts of that version meanwhile: GET
   * again. */
  QFS_REQUEST_READ,
  /* The first byte at or after `offset` of the version `record` (input) that may be other than
   * zero, or, with QFS_SEEK_HOLE, that certainly belongs to a hole: `offset`; its size if there is
   * none. QFS_STALE as READ. */
  QFS_REQUEST_SEEK,
  /* Children of directory `key` (qfs_dir_text) after name `after` (NULL: from the first), in memcmp
   * order, at most `limit`: `entries` (QfsRecord, tails empty but for symlinks), `more`. Complete
   * or failed, never cut. */
  QFS_REQUEST_LIST,
  /* Makes a new version of the value `key` from `data`; see QFS_WRITE_* flags. Outputs: `record`
   * (the version now current), `replaced` (the one before, if this took its place), `superseded`,
   * `superseded_by`, `offset` (where an append went). */
  QFS_REQUEST_WRITE,
  /* Creates `key` of `kind` with `attr`, `number` and, for a symlink, `data` as its target;
   * QFS_EXISTS when there is one already. The parent must be a directory. Output: `record`. */
  QFS_REQUEST_CREATE,
  /* Changes attributes named in `mask` to those in `attr` (SIZE truncates or extends; XATTRS
   * replaces the whole list by `data`). Output: `record`. ATIME alone notes that the value was
   * read: nothing happens unless it is later than the stored one, ctime stays, and so does the
   * timestamp (of equal ones the later atime wins), so that reading a key supersedes nothing. */
  QFS_REQUEST_SETATTR,
  /* Tombstone over `key`, checked as QFS_REMOVE_* flags say. Outputs: `record`, the tombstone; or
   * the file, if it has other names or was kept (see `keep`); `replaced`, what was there. */
  QFS_REQUEST_REMOVE,
  /* Moves `key` to `key2` in one step: all or nothing, also across a crash. A directory's number
   * stays, and so all that is in it; QFS_INVALID: it would be below itself. Replaces an existing
   * target as rename(2) does (QFS_RENAME_NOREPLACE: QFS_EXISTS). QFS_RENAME_EXCHANGE: each takes
   * the other's name. QFS_RENAME_WHITEOUT: `key` does not become free: a special file with `attr`
   * and `xattrs` is made there in the same step. Output: `record` under its new key, `replaced`
   * (the target's former record, or as it is kept; exchanged: under its new key; or NULL). Of a
   * link they are the file. */
  QFS_REQUEST_RENAME,
  /* Makes `key2` another name of the file `key` (anything but a directory), which may also be given
   * as the key that answers name for a file with several names. QFS_EXISTS, QFS_IS_DIRECTORY,
   * QFS_TOO_MANY_LINKS. Output: `record`, the file; its key stays while it has names. From then on
   * a GET of any of its names answers with it, WRITE and SETATTR change it, REMOVE and a RENAME
   * over a name take one name away, and the file goes with the last one. */
  QFS_REQUEST_LINK,
  /* Everything acknowledged so far for `key` (NULL: for all keys) is on stable storage on a write
   * quorum. */
  QFS_REQUEST_SYNC,
  /* Applies `action` to node `node`. QFS_NODE_DOWN settles first. Where writes would be refused
   * without the node it waits for those that are catching up; QFS_BUSY when there are none, or that
   * takes long. Ends when done (UP: when opened; it then catches up in the background).
   * QFS_NODE_EVICT: see evict.c; QFS_BUSY: the node is in use, QFS_INVALID: no other node that has
   * data is up. */
  QFS_REQUEST_NODE,
  /* Asks for a collection of tombstones of any age, as soon as it is possible; ends at once. The
   * status of the engine tells how it goes. */
  QFS_REQUEST_GC,
  /* Asks for a comparison of all holders of all keys, whose differences are repaired; with
   * QFS_SCRUB_VERIFY all data is read and verified, too. Ends at once, like GC. */
  QFS_REQUEST_SCRUB,
  /* Lists, makes or ends moments; `flags` is a QfsMomentAction. QFS_UNSUPPORTED: the engine has no
   * past (kv.h). */
  QFS_REQUEST_MOMENTS,

  /* Only the engine of a shared store serves these (multihost.h). */

  /* This host has a file open whose last name another host removed. `record` is its last version,
   * whole, and `key` is "/orphan/NUMBER". The file goes on there, for all hosts that keep it, until
   * each has sent a REMOVE of that key. Output: `record`. QFS_STALE: its bytes are gone. */
  QFS_REQUEST_KEEP,
  /* Sets `lock` on the file of this `number`, in place of what its owner has in that range; with
   * QFS_LOCK_NONE releases the range. QFS_BUSY: `lock` is now one that is in the way. A release
   * takes effect in the end even if it fails, and costs no request if the owner has nothing.
   * A lock is lost when this host's session ended and another host took it. From then until its
   * release new locks on that file, and all changes by this host, end with QFS_IO. */
  QFS_REQUEST_LOCK,
} QfsRequestType;

enum {
  /* build on an empty value (attributes stay); else on the current value */
  QFS_WRITE_REPLACE = 1 << 0,
  QFS_WRITE_APPEND = 1 << 1, /* at the current end; `offset` is ignored and set */
  QFS_WRITE_CREATE = 1 << 2, /* an absent key is created with `attr`; without it: QFS_NOT_FOUND */
  QFS_WRITE_EXCLUSIVE = 1 << 3, /* an existing key: QFS_EXISTS */
  /* of a whole value: use `timestamp`; an older one ends QFS_OK with `superseded` */
  QFS_WRITE_TIMESTAMP = 1 << 4,
  /* only if the stored timestamp equals `if_timestamp` (0: absent): QFS_STALE, `record` */
  QFS_WRITE_IF_TIMESTAMP = 1 << 5,
  QFS_WRITE_DURABLE = 1 << 6,    /* acknowledged from stable storage */
  QFS_WRITE_KEEP_SETID = 1 << 7, /* keep set-id bits and capabilities */
  /* the value is the staged object `object`, `staged_size` bytes (see STAGE) */
  QFS_WRITE_STAGED = 1 << 8,
  /* `data` goes into the not yet published object `object` at `offset`; no record changes. With a
   * zero `object` a new one is made and returned. The object is dropped by an unfinished stage's
   * qfs_engine_discard, or becomes the value by a WRITE with REPLACE|STAGED. Offsets must be
   * ascending multiples of QFS_CHUNK_SIZE. Gaps between pieces are holes, for IMPORT only. */
  QFS_WRITE_STAGE = 1 << 9,
  QFS_WRITE_OWN = 1 << 10, /* a file that exists, and is not of `attr.uid`: QFS_DENIED */
  /* Of a value that exists, without `data`: the `length` bytes at `offset` become zeros, and
   * whatever chunk holds no others takes no space any more. */
  QFS_WRITE_ZERO = 1 << 11,
  /* ZERO, or `data` in place: only as far as the value goes. If that leaves no byte of `data`,
   * nothing changes. */
  QFS_WRITE_KEEP_SIZE = 1 << 12,
  /* Of a value that exists, without `data`: it becomes `offset` + `length` bytes long at least, and
   * no byte changes */
  QFS_WRITE_GROW = 1 << 13,
  /* the user was told that it is done: it takes space that is kept for such on full disks */
  QFS_WRITE_PROMISED = 1 << 15,
  QFS_WRITE_ASK = 1 << 14, /* nothing is written: QFS_OK if `may` says so */
  /* With REPLACE or IMPORT, for other hosts: who has the file open keeps the old value. */
  QFS_WRITE_PUT = 1 << 16,
  /* Alone, or with STAGED or PUT: `key` gets `version`, a record of another store, if that is newer
   * (qfs_import_order); else `superseded`. It may be of any kind but LINK. Its bytes are its tail,
   * or the staged ones; the rest of its size is a hole. The requester minds floors. A hard link to
   * the same file (qfs_is_same_file) stays one. QFS_EXISTS: a value would replace a hard link to
   * another file; import a tombstone first. QFS_NOT_EMPTY: it would replace such a directory. */
  QFS_WRITE_IMPORT = 1 << 20,
  /* Bytes within a chunk may be stored as a patch, without the rest of the chunk. `is_patched` tells
   * whether some were. Each patch slows reads until the chunk is written without this flag, or
   * joined (QFS_SETATTR_JOIN). For the embedded engine only. */
  QFS_WRITE_PATCH = 1 << 21,
};
/* The file keeps its timestamp and times, and has to have the number of `version`: QFS_STALE. The
 * new name replaces a file or tombstone that is older than `version`; else `superseded`. */
enum { QFS_LINK_IMPORT = 1 << 0 };

enum {
  /* It follows from a change of another key (a directory's times): watchers are not told, and a
   * later ctime that is there already stays. */
  QFS_SETATTR_IMPLIED = 1 << 0,
  QFS_SETATTR_LATER_WINS = 1 << 1, /* nothing changes if both mtime and ctime are later already */
  /* only if the extended attributes are `xattrs`: QFS_STALE, `record` */
  QFS_SETATTR_IF_XATTRS = 1 << 2,
  /* Without a `mask`: the chunks of the `length` bytes at `offset`, 1 MiB at most, are stored anew
   * with their patches in them. No byte, time or timestamp changes, and nobody is told. */
  QFS_SETATTR_JOIN = 1 << 3,
  QFS_SETATTR_DROP_SETID = 1 << 4, /* set-id bits and capabilities go, as by a WRITE */
};

enum {
  QFS_REMOVE_ANY = 0,                /* API delete: an absent key gets a tombstone and succeeds */
  QFS_REMOVE_NON_DIRECTORY = 1 << 0, /* unlink(2): QFS_IS_DIRECTORY */
  QFS_REMOVE_DIRECTORY = 1 << 1,     /* rmdir(2): QFS_NOT_DIRECTORY, QFS_NOT_EMPTY */
  QFS_REMOVE_MUST_EXIST = 1 << 2,    /* QFS_NOT_FOUND */
  QFS_REMOVE_TIMESTAMP = 1 << 3,     /* use `timestamp` */
  QFS_REMOVE_DURABLE = 1 << 4,
  QFS_REMOVE_IF_TIMESTAMP = 1 << 5, /* as QFS_WRITE_IF_TIMESTAMP */
  /* Nothing is removed: `record` is what is there, or a tombstone with the number that the next
   * directory of this name gets. So something can be deleted in a directory that is not there, and
   * stays so for who comes with an older timestamp. */
  QFS_REMOVE_PLACE = 1 << 6,
  /* The requester has reserved the key's directory with QFS_REMOVE_PLACE, which checked that it may
   * create that directory. As long as the directory does not exist, `may` is not asked again. */
  QFS_REMOVE_IN_RESERVED = 1 << 7,
};
enum {
  QFS_LOCK_TEST = 1 << 0, /* nothing is set */
  QFS_LOCK_WAIT = 1 << 1, /* QFS_BUSY only after 200 ms: the requester may then ask again */
};
/* The engine may leave the tail of a value out, and then sets `more`. */
enum { QFS_GET_ATTRS = 1 << 0 };
enum { QFS_SEEK_HOLE = 1 << 0 };
/* Tombstones are among the entries, in the order of names, and count towards `limit`. The directory
 * need not exist: `key` may be the number that a tombstone keeps. */
enum { QFS_LIST_TOMBSTONES = 1 << 0 };
enum {
  /* of a directory that was lost: QFS_NOT_FOUND if nothing is in it */
  QFS_CREATE_NOT_EMPTY = 1 << 0,
};
enum { QFS_RENAME_NOREPLACE = 1 << 0, QFS_RENAME_EXCHANGE = 1 << 1, QFS_RENAME_WHITEOUT = 1 << 2 };
enum { QFS_SCRUB_VERIFY = 1 << 0 };

typedef enum {
  QFS_MOMENTS_LIST, /* output: `moments`, those that can be read */
  /* Makes the snapshot of the name `key`, and ends when that is on stable storage. QFS_EXISTS.
   * Output: `moment`. */
  QFS_MOMENTS_SNAPSHOT,
  QFS_MOMENTS_END_SNAPSHOT, /* of the name `key`: QFS_NOT_FOUND. Its room is freed afterwards */
  QFS_MOMENTS_END_HISTORY,  /* all automatic moments; ends at once, like GC */
  /* From HOLD until its RELEASE, `moment` ends neither by age nor for room. QFS_STALE. */
  QFS_MOMENTS_HOLD,
  QFS_MOMENTS_RELEASE,
} QfsMomentAction;

enum {
  QFS_ATTR_MODE = 1 << 0, /* permission bits only; the file type never changes */
  QFS_ATTR_UID = 1 << 1,
  QFS_ATTR_GID = 1 << 2,
  QFS_ATTR_SIZE = 1 << 3,
  QFS_ATTR_ATIME = 1 << 4,
  QFS_ATTR_MTIME = 1 << 5,
  QFS_ATTR_CTIME = 1 << 6,
  QFS_ATTR_XATTRS = 1 << 7,
};

/* Takes over what `mask` names from `wish`; not the size, and not the extended attributes, which
 * QfsAttr has not. */
void qfs_attr_change(QfsAttr *attr, guint mask, const QfsAttr *wish);

typedef enum { QFS_NODE_UP, QFS_NODE_DOWN, QFS_NODE_CRASH, QFS_NODE_EVICT } QfsNodeAction;

/* May submit carry out the short work of nodes in the calling thread before it returns? Handing it
 * over costs more than the work. */
typedef enum {
  QFS_INLINE_NOTHING,
  /* of as many as the answer needs: for a caller that waits for submit's return */
  QFS_INLINE_FOR_ANSWER,
  /* the others' too, once the request was answered: for a thread that has nothing better to do
   * then */
  QFS_INLINE_ALL,
  /* of all, but not before the thread calls qfs_engine_release, which it does soon; until then
   * nodes that sleep are left asleep: for one that has more to submit at once. Set it in the thread
   * that submits */
  QFS_INLINE_BATCH,
} QfsInline;

typedef struct QfsRequest QfsRequest;
/* May the requester do this? `above`: the records of the directories from that of the key to the
 * root; `file`: what is there now, NULL: nothing; all borrowed. QFS_OK, or how the request ends.
 * Called by any thread, with locks held: it only looks at these, and at what is the requester's
 * own. */
typedef QfsStatus (*QfsRequestMay)(const GPtrArray *above, const QfsRecord *file,
                                   const QfsRequest *request);
typedef void (*QfsRequestDone)(QfsRequest *request, gpointer user_data);

struct QfsRequest {
  QfsRequestType type;
  QfsRequestDone done;
  gpointer user_data;
  /* WRITE (not STAGE), REMOVE: decided in one step with the change; NULL: it may */
  QfsRequestMay may;

  /* inputs; owned by the request */
  char *key;
  char *key2;
  char *after;
  /* REMOVE, RENAME: a key of the store's own, not used before: what loses its last name, and is no
   * directory, goes there, in the same step */
  char *keep;
  guint flags;
  QfsInline run_inline;
  guint mask;
  guint limit;
  /* GET; WRITE CREATE, CREATE: of the file that is made, by qfs_engine_number; 0: a new one.
   * SETATTR: of the file that is meant: QFS_STALE if another one has the key by now; 0: any */
  guint64 number;
  /* WRITE, LINK: QFS_STALE unless the file at `key` has this number. REMOVE, RENAME: `keep` is only
   * for the file of this number. 0: any file */
  guint64 only_number;
  guint64 offset; /* WRITE APPEND, SEEK: also an output */
  guint64 length;
  GBytes *data; /* READ: output */
  QfsKind kind;
  QfsAttr attr;   /* WRITE CREATE, CREATE, RENAME WHITEOUT, SETATTR */
  GBytes *xattrs; /* WRITE CREATE, CREATE, RENAME WHITEOUT: of what is created; may be NULL */
  guint64 timestamp;
  guint64 if_timestamp;
  QfsObjectId object; /* STAGE: also an output */
  QfsRecord *version; /* IMPORT */
  guint64 staged_size;
  guint64 staged_holes;  /* STAGE, IMPORT: bytes in the gaps so far */
  guint64 staged_digest; /* of its bytes: the same for the same value */
  gint64 now_ns;         /* wall time of the call: becomes mtime and ctime of what changes */
  /* GET by `key`, LIST, READ, SEEK: the position of the moment that is read; 0: the present.
   * QFS_STALE: that moment has ended. QFS_IO also where a name may have been lost. A GET is
   * quicker if `record` is what an earlier answer showed of that key at that moment */
  guint64 moment;
  guint node;
  QfsNodeAction action;
  QfsLock lock; /* LOCK: also an output */
  /* shared store: when the system call began, or later, by qfs_boottime_us; 0: now. The answer need
   * not show what other hosts did after that, which saves requests */
  gint64 since_us;

  /* outputs; owned by the request */
  QfsStatus status;
  QfsRecord *record; /* READ, SEEK: input */
  QfsRecord *replaced;
  gboolean superseded;
  gboolean is_patched; /* QFS_WRITE_PATCH */
  guint64 superseded_by;
  GPtrArray *entries;
  gboolean more;
  GArray *moments; /* QfsMoment */

  guint64 mark; /* the requester's own */
  gpointer op;  /* the engine's own */
  /* the engine's own: qfs_digest of `data`, if it has worked that out ahead; or 0 */
  guint64 data_digest;
};

/* Every pointer NULL, every number 0; key is copied (may be NULL). */
QfsRequest *qfs_request_new(QfsRequestType type, const char *key, QfsRequestDone done,
                            gpointer user_data);
void qfs_request_free(QfsRequest *request); /* accepts NULL */

/* Does it only note that a value was read? */
static inline gboolean qfs_is_note_of_reading(const QfsRequest *request) {
  return request->type == QFS_REQUEST_SETATTR && request->mask == QFS_ATTR_ATIME;
}

static inline gboolean qfs_is_join(const QfsRequest *request) {
  return request->type == QFS_REQUEST_SETATTR && (request->flags & QFS_SETATTR_JOIN) != 0;
}

/* Does it give a value all its bytes anew? */
static inline gboolean qfs_is_replacing_write(const QfsRequest *request) {
  return request->type == QFS_REQUEST_WRITE &&
         (request->flags & (QFS_WRITE_REPLACE | QFS_WRITE_IMPORT)) != 0;
}

G_END_DECLS
