/* record.h - the unit that is stored, replicated and compared: one version of one key.
 *
 * Owns: the in-memory form of a record, its canonical encoding, the total order of versions, its
 * checksum, and how a key splits into directory and name. Leaves to others: where records live
 * (replica.h), which nodes hold them (cluster/replicas/protocol/placement.h), what a file operation
 * means (cluster/files/).
 *
 * Invariants
 *  R1. A QfsRecord never changes once it was published (qfs_record_ref'd by anyone else): every
 *      change is a new record. So it may be shared between threads without a lock.
 *  R2. Versions of one key are totally ordered (qfs_record_compare): by timestamp as unsigned; at
 *      equal timestamps a tombstone beats anything, then the kind decides, then the content
 *      (`digest`), then memcmp of the canonical encoding. So the same values put at one timestamp
 *      end in the same value in any order, whatever times and modes they got.
 *  R3. A record holds whole state, never a difference: applying it needs no earlier version.
 *  R4. Bytes [0, tail_offset) of a value live in chunk rows of `object`; bytes
 *      [tail_offset, attr.size) are `tail` (shorter tail: the rest reads as zeros). A value without
 *      chunks has tail_offset 0 and a zero object id.
 *  R5. Of the object's rows those belong to a version that its spans name; per index the newest whole
 *      one counts, with the patches that came after it. Every version that has chunks of the one
 *      before has its spans, too.
 *
 * Threading: the functions are pure; reference counts are atomic.
 */
#pragma once

#include "storage/record/history_key.h"
#include "storage/record/spans.h"

G_BEGIN_DECLS

#define QFS_ROOT_NUMBER 1

/* Limits in bytes. */
#define QFS_NAME_MAX 255
#define QFS_PATH_MAX 4095 /* of what a command names: the kernel's, without a NUL */
/* A value written in one go stays inline up to this; beyond it goes to chunks. */
#define QFS_INLINE_MAX 65536
/* A tail that grew by appends or patches is moved into chunks beyond this. */
#define QFS_TAIL_MAX 16384
/* Bytes that one chunk row covers; 64 to 128 KiB is where SQLite blobs stop paying. */
#define QFS_CHUNK_SIZE 65536
/* Largest file: 2^62 bytes (so that offsets never overflow a signed 64-bit sum). */
#define QFS_VALUE_MAX (G_GUINT64_CONSTANT(1) << 62)
/* A bit of QfsAttr.holes: a chunk of unknown length was replaced. It stays while the object does. */
#define QFS_HOLES_UNCOUNTED (G_GUINT64_CONSTANT(1) << 63)

/* Operation sequence number: which operation of which coordinator epoch wrote a version. Catch-up
 * follows it because explicit timestamps give no usable order. epoch: 28 bits, counter: 35 bits;
 * the result fits a signed 64-bit SQLite integer. 0 means "none". */
#define QFS_SEQ_COUNTER_BITS 35
#define QFS_SEQ(epoch, counter) (((guint64)(epoch) << QFS_SEQ_COUNTER_BITS) | (guint64)(counter))
#define QFS_SEQ_EPOCH(seq) ((guint64)(seq) >> QFS_SEQ_COUNTER_BITS)
#define QFS_SEQ_COUNTER(seq)                                                                       \
  ((guint64)(seq) & ((G_GUINT64_CONSTANT(1) << QFS_SEQ_COUNTER_BITS) - 1))

/* Stored numbers: never renumber. */
typedef enum {
  QFS_KIND_TOMBSTONE = 0,
  QFS_KIND_VALUE = 1, /* a regular file */
  QFS_KIND_DIRECTORY = 2,
  QFS_KIND_SYMLINK = 3, /* the target is the tail */
  QFS_KIND_SPECIAL = 4, /* fifo, socket, device: type in mode, device number in rdev */
  /* one of the names of a file: the tail is the key (below QFS_LINK_DIR) that the file has; its own
   * mode and birth time are the file's, for listings */
  QFS_KIND_LINK = 5,
} QfsKind;

typedef struct {
  guint32 mode; /* st_mode: file type and permissions */
  guint32 uid;
  guint32 gid;
  guint32 nlink;  /* LINKs that name it; 0: it is no such file */
  union {         /* one column: a value is no device */
    guint64 rdev; /* of special files */
    /* of values: so many of its bytes are zeros that are not stored; 0: it has no hole. With
     * QFS_HOLES_UNCOUNTED there may be more. */
    guint64 holes;
  };
  guint64 size;                                  /* bytes; 0 for directories and tombstones */
  gint64 atime_ns, mtime_ns, ctime_ns, btime_ns; /* nanoseconds since 1970, may be negative */
} QfsAttr;

/* Files that have, or had, several names are at keys of their own below this. */
#define QFS_LINK_DIR "/link"
/* As many names as ext4 gives a file. */
#define QFS_LINKS_MAX 65000

/* Names a value's chunk rows. `placement` decides the nodes (it is the hash of the key for which
 * the object was made, so at first chunks lie beside their record, and a rename leaves them alone);
 * `unique` is unique in the store. Both zero: no object. */
typedef struct {
  guint64 placement;
  guint64 unique;
} QfsObjectId;

typedef struct {
  gatomicrefcount refs;
  /* "NAME" in the root, "NUMBER/NAME" in the directory of that number; "" is the root; keys that
   * begin with '/' are the store's own and never visible */
  char *key;
  /* of the file, given once in the life of a store and kept until it is gone; a LINK has that of
   * its file, a tombstone that of the directory whose name it was last; else 0 */
  guint64 number;
  guint64 timestamp;
  guint64 seq; /* operation that wrote this version; not part of the version's identity */
  /* operation that first wrote it: a copy gets a new `seq`, but keeps this. No part of the identity
   * either */
  guint64 birth;
  QfsKind kind;
  QfsAttr attr;
  QfsObjectId object;
  guint64 tail_offset;
  GBytes *tail;   /* never NULL; may be empty */
  GBytes *xattrs; /* never NULL; canonical list: see qfs_xattrs in fs/; opaque here */
  GBytes *spans;  /* never NULL; see spans.h; empty without an object */
  /* digest of the data: XXH3 of the bytes if one write brought them all, else chained; of a
   * directory, and of the tombstone of one: timestamp up to which everything below it counts as
   * deleted; 0: nothing does */
  guint64 digest;
} QfsRecord;

/* No bytes, always the same ones: a new reference. */
GBytes *qfs_bytes_none(void);
/* Replaces a field of a record; takes `bytes` over. */
static inline void qfs_set_bytes(GBytes **field, GBytes *bytes) {
  g_bytes_unref(*field);
  *field = bytes;
}

/* zeroed, empty tail, xattrs and spans, kind TOMBSTONE */
QfsRecord *qfs_record_new(const char *key);
/* The same of the key of `name` in `dir` (qfs_key_join). Key and record are one allocation: the key
 * stays as it is. */
QfsRecord *qfs_record_new_in(const char *dir, const char *name);
/* a private, changeable copy (bytes are shared) */
QfsRecord *qfs_record_copy(const QfsRecord *record);
QfsRecord *qfs_record_ref(const QfsRecord *record);
void qfs_record_unref(QfsRecord *record); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRecord, qfs_record_unref)

/* May a record that was read from a file be what it says? Whoever can write there can make sums
 * that are right. */
gboolean qfs_record_is_sound(const QfsRecord *record);

/* A tombstone of `key` at `timestamp` (seq 0, all else zero or empty). */
QfsRecord *qfs_record_new_tombstone(const char *key, guint64 timestamp);

static inline gboolean qfs_object_is_none(QfsObjectId id) {
  return id.placement == 0 && id.unique == 0;
}
static inline gboolean qfs_object_equal(QfsObjectId a, QfsObjectId b) {
  return a.placement == b.placement && a.unique == b.unique;
}
static inline gboolean qfs_record_exists(const QfsRecord *record) {
  return record != NULL && record->kind != QFS_KIND_TOMBSTONE;
}

/* Bytes of a value that are stored: in chunks, and as its tail. Never fewer than there are. */
static inline guint64 qfs_attr_stored(const QfsAttr *attr) {
  return attr->size - MIN(attr->size, attr->holes & ~QFS_HOLES_UNCOUNTED);
}

static inline guint64 qfs_record_stored(const QfsRecord *record) {
  return qfs_attr_stored(&record->attr);
}

/* What it counts for in the size of a store (QfsReplicaStats): nothing, if it is no living value.
 * Accepts NULL. */
static inline guint64 qfs_record_value_bytes(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_VALUE && !qfs_key_is_past(record->key)
             ? qfs_record_stored(record)
             : 0;
}

static inline gboolean qfs_record_is_link(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_LINK;
}
/* A LINK at `key` that names `file`, which is at its key already. */
QfsRecord *qfs_record_new_link(const char *key, const QfsRecord *file, guint64 timestamp);
char *qfs_record_link_target(const QfsRecord *link); /* newly allocated */

/* The greatest number in its spans; 0: none. */
guint64 qfs_record_newest_write(const QfsRecord *record);
/* Does the row of this write number belong to the version? */
gboolean qfs_record_owns(const QfsRecord *record, guint64 number);

/* <0, 0, >0 as version a is older than, the same as, newer than b (R2). Either may be NULL: absent,
 * older than everything. `seq` does not take part. */
int qfs_record_compare(const QfsRecord *a, const QfsRecord *b);

/* Canonical encoding used by the tie rule and by checksums: fixed-width big-endian fields in the
 * order kind, number of names, the file's number, attributes, digest, xattrs, object, tail_offset,
 * spans, tail. Timestamp, seq, birth and key are not in it. */
GBytes *qfs_record_canonical(const QfsRecord *record);

/* XXH3 over key, timestamp, seq, birth and canonical encoding: what the replica stores and
 * verifies. */
guint64 qfs_record_checksum(const QfsRecord *record);

/* XXH3 over key, timestamp and all but the bytes of the tail, for which `digest` stands: which
 * version it is, wherever it came from. */
guint64 qfs_record_version_digest(const QfsRecord *record);

/* XXH3 of bytes; used for digests. */
guint64 qfs_digest(gconstpointer data, gsize len);

/* Splits `key` at its last '/': *out_dir_len bytes of directory, the name begins at *out_name.
 * "12/c" -> "12", "c"; "a" -> "", "a"; "" -> "", "". The store's own "/a" is "a" in "/", not in
 * "". */
void qfs_key_split(const char *key, gsize *out_dir_len, const char **out_name);
const char *qfs_key_name(const char *key); /* the name alone; it points into `key` */
/* By directory, then by name: <0, 0, >0. */
int qfs_key_order(const char *a, const char *b);
char *qfs_key_join(const char *dir, const char *name); /* newly allocated */
/* Is it one of the store's own keys in `dir`, such as QFS_LINK_DIR? */
gboolean qfs_key_is_in(const char *key, const char *dir);

/* Keys of users name directories by number. The key of `name` in that directory, newly
 * allocated. */
char *qfs_key_in(guint64 dir, const char *name);
/* The number of the directory that the key is in; 0: of none, as the root, and as the store's own
 * keys. */
guint64 qfs_key_dir(const char *key);
/* A walk towards the root ends after so many directories: what a host knows of a shared store may
 * be of different ages, and form a loop. */
#define QFS_DEPTH_MAX 4096
/* The key as a path, newly allocated. `directory` tells the key of a directory, borrowed; NULL: not
 * known, then the path begins with its number: "#12/c". */
char *qfs_key_spell(const char *key, const char *(*directory)(guint64 number, gconstpointer data),
                    gconstpointer data);
/* The directory's part of the keys in it, newly allocated: "" of the root, "12". */
char *qfs_dir_text(guint64 dir);

/* Can it be a file's name: 1..QFS_NAME_MAX bytes, no '/', neither "." nor ".."? *out_too_long (may
 * be NULL) tells a length error from others. */
gboolean qfs_name_is_valid(const char *name, gboolean *out_too_long);

/* Placement hash of a key: XXH3 of its bytes, never 0. A past key has that of its living key. */
guint64 qfs_key_hash(const char *key);

/* The set-id bits of `mode` that a write or a chown takes away. */
guint32 qfs_setid_bits(guint32 mode);

G_END_DECLS
