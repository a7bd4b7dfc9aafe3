/* record.h - one version of one key, which is the unit that is stored, replicated and compared.
 *
 * This header defines the in-memory form of a record, its canonical encoding and checksum, the
 * total order of versions, and how a key splits into directory and name. Storage is described in
 * replica.h, placement in cluster/embedded/protocol/placement.h, and the meaning of file
 * operations in cluster/rules/.
 *
 * Invariants
 * - A QfsRecord never changes once other code holds a reference to it. Every change creates a
 *   new record, so threads can share records without a lock.
 * - The versions of one key are totally ordered (qfs_record_compare), first by unsigned
 *   timestamp. At equal timestamps a tombstone wins; otherwise the kind decides, then the
 *   content digest, then memcmp of the canonical encoding. Values written with one timestamp
 *   therefore converge to the same content in any order of arrival, regardless of their file
 *   times and modes.
 * - A record holds the complete state of its key, never a difference. Applying it does not
 *   require an earlier version.
 * - Bytes [0, tail_offset) of a value are stored in the chunk rows of `object`. Bytes
 *   [tail_offset, attr.size) are stored inline in `tail`; if the tail is shorter, the
 *   remainder reads as zeros. A value without chunks has a tail_offset of 0 and a zero object
 *   id.
 * - A chunk row belongs to a version if the version's spans contain the row's write number.
 *   For each chunk index, the content is the newest such whole row plus the patches after it.
 *   A version that reuses chunks of its predecessor also includes the predecessor's spans.
 *
 * Threading: the functions are pure, and reference counts are atomic.
 * Ownership: a function that returns a QfsRecord or GBytes returns a new reference.
 * Errors: the functions cannot fail.
 */
#pragma once

#include "storage/record/history_key.h"
#include "storage/record/spans.h"

#include <string.h>

#define QFS_ROOT_NUMBER 1

/* Maximum length of a file name, in bytes. */
#define QFS_NAME_MAX 255
/* Maximum length of a path in a command, without the NUL. This is the kernel's limit. */
#define QFS_PATH_MAX 4095
/* A value that is written in one piece is stored inline up to this many bytes, and in chunks if
 * it is larger. */
#define QFS_INLINE_MAX 65536
/* When appends or partial writes grow a value's inline data beyond this many bytes, that data is
 * moved into chunks. A stream of large appends may first collect a whole chunk. */
#define QFS_TAIL_MAX 16384
/* Number of bytes that one chunk covers. SQLite blobs stop being efficient at 64 to 128 KiB. */
#define QFS_CHUNK_SIZE 65536
/* Maximum file size. With 2^62 bytes, a sum of offsets never overflows a signed 64-bit integer. */
#define QFS_VALUE_MAX (G_GUINT64_CONSTANT(1) << 62)
/* Flag in QfsAttr.holes which means that the number of hole bytes may be too low, because a
 * chunk of unknown length was replaced. The flag stays set until the value drops all its chunks. */
#define QFS_HOLES_UNCOUNTED (G_GUINT64_CONSTANT(1) << 63)

/* A sequence number identifies the operation that wrote a version. It consists of the
 * coordinator's epoch (28 bits) and a counter (35 bits), so it fits a signed 64-bit SQLite
 * integer. 0 means none. Catch-up follows sequence numbers because timestamps, which users can
 * set explicitly, do not reflect the order of writes. */
#define QFS_SEQ_COUNTER_BITS 35
#define QFS_SEQ(epoch, counter) (((guint64)(epoch) << QFS_SEQ_COUNTER_BITS) | (guint64)(counter))
#define QFS_SEQ_EPOCH(seq) ((guint64)(seq) >> QFS_SEQ_COUNTER_BITS)
#define QFS_SEQ_COUNTER(seq)                                                                       \
  ((guint64)(seq) & ((G_GUINT64_CONSTANT(1) << QFS_SEQ_COUNTER_BITS) - 1))

/* The type of a record. These numbers are stored on disk and must never change. */
typedef enum {
  QFS_KIND_TOMBSTONE = 0,
  QFS_KIND_VALUE = 1, /* A regular file. */
  QFS_KIND_DIRECTORY = 2,
  QFS_KIND_SYMLINK = 3, /* A symbolic link. The `tail` field holds its target. */
  /* A FIFO, socket or device. `mode` holds the type and `rdev` the device number. */
  QFS_KIND_SPECIAL = 4,
  /* A hard link. The `tail` field holds the key of the target file, which is below QFS_LINK_DIR.
   * The link repeats the file's mode and birth time for use in listings. */
  QFS_KIND_LINK = 5,
} QfsKind;

typedef struct {
  guint32 mode; /* File type and permissions, as in st_mode. */
  guint32 uid;
  guint32 gid;
  guint32 nlink;  /* Number of link records that refer to this file; 0 for a file without them. */
  union {         /* These fields share a column, since a regular file is never a device. */
    guint64 rdev; /* Device number of a special file. */
    /* Number of zero bytes in a regular file that are not stored, or 0 if the file has no holes.
     * If QFS_HOLES_UNCOUNTED is set, the true number may be higher. */
    guint64 holes;
    /* The inode number of a directory that has inherited its `number`, and otherwise 0. It is a
     * file number that nothing else has, so it distinguishes the directories of one `number`. */
    guint64 own_number;
  };
  guint64 size; /* Size in bytes; 0 for directories and tombstones. */
  /* File times in nanoseconds since 1970. They may be negative. */
  gint64 atime_ns, mtime_ns, ctime_ns, btime_ns;
} QfsAttr;

/* A file that has, or once had, hard links is stored under an internal key in this directory. */
#define QFS_LINK_DIR "/link"
/* Maximum number of hard links to one file. This is the limit of ext4. */
#define QFS_LINKS_MAX 65000

/* Identifies an object, which is the set of chunks of one large value. `placement` selects the
 * nodes that store the chunks. It is the hash of the value's original key, so the chunks start
 * out on the same nodes as their record, and a rename does not move them. `unique` is unique
 * within the store. If both fields are zero, the value has no chunks. */
typedef struct {
  guint64 placement;
  guint64 unique;
} QfsObjectId;

/* The object of a lost file, which is a file whose record had no intact copy left. No chunk of this
 * object can be read, and the file can only be deleted or replaced as a whole. */
#define QFS_LOST_OBJECT ((QfsObjectId){G_MAXUINT64, G_MAXUINT64})
/* If corruption has destroyed even the names of some files, a lost file with this name is created
 * in the affected directories to make the loss visible (storage/sqlite/salvage/salvage.h). */
#define QFS_LOST_FILES_NAME "quorumfs-lost-files"
/* The key of the placeholder with which a salvage reports that any file may be missing or outdated. The
 * coordinator records the loss, and a repair then removes the placeholder. */
#define QFS_POSSIBLE_LOSS_KEY "/salvage/loss"

/* These numbers are stored on disk and must never change. */
typedef enum { QFS_AUTHOR_UNKNOWN = 0, QFS_AUTHOR_USER = 1, QFS_AUTHOR_EXPIRY = 2 } QfsAuthorKind;

typedef struct {
  QfsAuthorKind kind;
  guint32 uid;
  GQuark host; /* The name of the user's host in a multi-host store, and otherwise 0. */
} QfsAuthor;

/* Use the functions of author.h to read and change these fields. */
typedef struct {
  guint32 timestamp_hash;
  QfsAuthor author, remover;
} QfsAuthors;

typedef struct {
  gatomicrefcount refs;
  /* TRUE if this record only takes the place of a corrupt row (qfs_record_new_placeholder). */
  gboolean is_placeholder;
  /* If a replica has returned the record without its inline data, and stores that data compressed:
   * the compressed size. Otherwise 0. It is not part of the version. */
  guint32 compressed_bytes;
  /* The key is "NAME" for an entry of the root directory, "NUMBER/NAME" for an entry of the
   * directory with that number, and "" for the root itself. Keys that begin with '/' are
   * internal and never visible to users. */
  char *key;
  /* The file number, which is like an inode number but is never issued twice. A file keeps it
   * until the file is deleted. A hard link has the number of its target file. A tombstone has
   * the number of the last directory with the same name, and the next one inherits it. Other
   * records have 0. */
  guint64 number;
  guint64 timestamp;
  /* Sequence number of the write that stored this version. Version comparison ignores it. */
  guint64 seq;
  /* Sequence number of the write that first created this version. A copy gets a new `seq` but
   * keeps `birth`. Version comparison ignores it. */
  guint64 birth;
  QfsKind kind;
  QfsAuthors authors;
  QfsAttr attr;
  QfsObjectId object;
  union { /* These fields share a column, since a directory has no data. */
    guint64 tail_offset;
    /* For a directory that has inherited its `number`: the sequence number up to which the trash
     * entries under that number belong to earlier directories. Otherwise 0. */
    guint64 inherited_until;
  };
  /* The inline bytes from tail_offset on. May be empty, but is never NULL. It must not be a slice of
   * a larger buffer, because caches keep records and count only their sizes. */
  GBytes *tail;
  GBytes *xattrs; /* Extended attributes, encoded as in xattrs.h. Never NULL. */
  /* The ranges of write numbers whose chunks belong to this version (spans.h). Never NULL, but
   * empty if the value has no chunks. */
  GBytes *spans;
  /* For a file, this is the digest of its data: the XXH3 of the bytes if one write supplied them
   * all, otherwise a hash chained over the writes. For a directory or its tombstone, this is the
   * floor: the timestamp up to which everything below the directory counts as deleted, or 0 if
   * none. */
  guint64 digest;
} QfsRecord;

/* Returns a new reference to a shared, empty GBytes. */
GBytes *qfs_bytes_none(void);
/* Replaces a GBytes field of a record, releasing the old value and taking ownership of `bytes`. */
static inline void qfs_set_bytes(GBytes **field, GBytes *bytes) {
  g_bytes_unref(*field);
  *field = bytes;
}

/* Creates a tombstone record for `key` in which all other fields are zero or empty. */
QfsRecord *qfs_record_new(const char *key);
/* Works like qfs_record_new for the key qfs_key_join(dir, name). The key is part of the record's
 * allocation and must not be replaced or freed. */
QfsRecord *qfs_record_new_in(const char *dir, const char *name);
/* Returns a private copy that the caller may modify. The copy shares the original's GBytes. */
QfsRecord *qfs_record_copy(const QfsRecord *record);
QfsRecord *qfs_record_ref(const QfsRecord *record);
void qfs_record_unref(QfsRecord *record); /* Accepts NULL. */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(QfsRecord, qfs_record_unref)

/* Returns TRUE if the record's fields are within their limits and consistent with each other.
 * Records read from disk need this check, because anyone who can write the file can also forge
 * valid checksums. */
gboolean qfs_record_is_valid(const QfsRecord *record);

/* Creates a tombstone for `key` with the given timestamp. All other fields are zero or empty. */
QfsRecord *qfs_record_new_tombstone(const char *key, guint64 timestamp);

/* Creates a placeholder, which is a record that is stored in place of a corrupt row. A replica
 * reports a stored placeholder as a corrupt row, so the key never looks absent or older. `seq` is
 * the sequence number of the write that stored the corrupt row, or 0 if it is unknown. `head` is
 * the row's metadata, from which the timestamp and attributes are copied, or NULL if the metadata
 * is corrupt too. The result has is_placeholder set and the object QFS_LOST_OBJECT. The caller owns
 * the reference. */
QfsRecord *qfs_record_new_placeholder(const char *key, guint64 seq, const QfsRecord *head);

static inline gboolean qfs_object_is_none(QfsObjectId id) {
  return id.placement == 0 && id.unique == 0;
}
static inline gboolean qfs_object_equal(QfsObjectId a, QfsObjectId b) {
  return a.placement == b.placement && a.unique == b.unique;
}
/* The `birth` of a lost file whose age is unknown. It precedes every snapshot. */
#define QFS_BIRTH_UNKNOWN 1
/* Returns TRUE if `record` is the record of a lost file (QFS_LOST_OBJECT). Accepts NULL. */
static inline gboolean qfs_record_is_lost(const QfsRecord *record) {
  return record != NULL && qfs_object_equal(record->object, QFS_LOST_OBJECT);
}
/* Returns TRUE if `record` is neither NULL nor a tombstone. */
static inline gboolean qfs_record_exists(const QfsRecord *record) {
  return record != NULL && record->kind != QFS_KIND_TOMBSTONE;
}

/* Returns attr.own_number for a directory, and 0 for other records and for NULL. */
static inline guint64 qfs_record_own_number(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_DIRECTORY ? record->attr.own_number : 0;
}

/* Returns the inode number that programs see, or 0 for a file without a number. */
static inline guint64 qfs_record_ino(const QfsRecord *record) {
  if (qfs_record_own_number(record) != 0)
    return qfs_record_own_number(record);
  return record->number == 0 && *record->key == '\0' ? QFS_ROOT_NUMBER : record->number;
}

/* Returns the number of bytes that a value occupies, which is its size minus its holes. The
 * result may be too high but is never too low. */
static inline guint64 qfs_attr_stored(const QfsAttr *attr) {
  return attr->size - MIN(attr->size, attr->holes & ~QFS_HOLES_UNCOUNTED);
}

static inline guint64 qfs_record_stored(const QfsRecord *record) {
  return qfs_attr_stored(&record->attr);
}

/* Returns TRUE if the value certainly has no holes. Each of its chunks then has a row, and a chunk
 * without one has been discarded or lost. */
static inline gboolean qfs_record_is_dense(const QfsRecord *record) {
  return record->attr.holes == 0;
}

/* Returns TRUE for a current file that has chunks and no holes. Accepts NULL. */
static inline gboolean qfs_record_needs_all_chunks(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_VALUE && record->tail_offset > 0 &&
         qfs_record_is_dense(record) && !qfs_record_is_lost(record) &&
         !qfs_key_is_history(record->key);
}

/* Returns the number of bytes that the record adds to the size of the store (QfsReplicaStats).
 * These are the data of a regular file and the extended attributes of any file. Only current
 * versions count. Accepts NULL. */
static inline guint64 qfs_record_value_bytes(const QfsRecord *record) {
  if (!qfs_record_exists(record) || qfs_key_is_history(record->key))
    return 0;
  return (record->kind == QFS_KIND_VALUE ? qfs_record_stored(record) : 0) +
         g_bytes_get_size(record->xattrs);
}

/* Returns the approximate number of bytes that the record takes in memory. */
static inline gsize qfs_record_memory(const QfsRecord *record) {
  return sizeof *record + strlen(record->key) + g_bytes_get_size(record->tail) +
         g_bytes_get_size(record->xattrs) + g_bytes_get_size(record->spans);
}

static inline gboolean qfs_record_is_link(const QfsRecord *record) {
  return record != NULL && record->kind == QFS_KIND_LINK;
}
/* Returns the allocated key in QFS_LINK_DIR of the hard-linked file with this number. */
char *qfs_link_key(guint64 number);
/* Creates a hard link record at `key` that refers to `file`. The file must already have its key
 * below QFS_LINK_DIR. */
QfsRecord *qfs_record_new_link(const char *key, const QfsRecord *file, guint64 timestamp);
/* Returns the key of the file that a hard link refers to. The caller frees the result. */
char *qfs_record_link_target(const QfsRecord *link);

/* Returns the number of the newest write whose chunks belong to the record, or 0 if the record
 * has no chunks. */
guint64 qfs_record_newest_write(const QfsRecord *record);
/* Returns TRUE if the chunks stored by the write with this number belong to this version of the
 * value. */
gboolean qfs_record_owns(const QfsRecord *record, guint64 number);

/* Returns <0, 0 or >0 if version `a` is older than, the same as, or newer than version `b`. NULL
 * stands for an absent version, which is older than any other. Sequence numbers are ignored. */
int qfs_record_compare(const QfsRecord *a, const QfsRecord *b);

/* Returns TRUE if `record` is an intact copy of the version that `placeholder` stands for, which has
 * the same timestamp and `birth`. Its sequence number and atime may differ. */
gboolean qfs_record_is_version_of(const QfsRecord *record, const QfsRecord *placeholder);
/* Returns TRUE if the births show that version `a` was first written after version `b`. Sequence
 * numbers cannot show that, because a recovery gives old versions new ones. Either record may be a
 * placeholder. A version of unknown birth was first written no later than its sequence number. */
gboolean qfs_record_is_certainly_later(const QfsRecord *a, const QfsRecord *b);
/* Likewise, but compares the sequence numbers if a birth is unknown. The result is then TRUE if `a`
 * may be the later write, so `b` must not be served in its place. */
gboolean qfs_record_is_later(const QfsRecord *a, const QfsRecord *b);
/* Returns TRUE if `record` must replace `stored`, where at least one of them is a placeholder. The
 * version of a corrupt row is unknown, so the order of the writes decides. An intact record replaces
 * the placeholder of the same or an earlier write. A placeholder replaces only an earlier write. */
gboolean qfs_record_displaces(const QfsRecord *record, const QfsRecord *stored);

/* Returns the canonical encoding of the record, which is used for checksums and to order
 * versions with equal timestamps. It contains everything except the key, timestamp, seq and
 * birth. checksum.c describes the layout. */
GBytes *qfs_record_canonical(const QfsRecord *record);

/* Returns the checksum that a replica stores and verifies. It is the XXH3 of the key, timestamp,
 * seq, birth and canonical encoding, or QFS_PLACEHOLDER_CHECKSUM for a placeholder. */
#define QFS_PLACEHOLDER_CHECKSUM 0
guint64 qfs_record_checksum(const QfsRecord *record);

/* Returns a hash that identifies the version regardless of which write stored it. The hash
 * covers the key, the timestamp and the metadata. It covers the data only through the `digest`
 * field. */
guint64 qfs_record_version_digest(const QfsRecord *record);

/* Returns the XXH3 hash of `len` bytes. */
guint64 qfs_digest(gconstpointer data, gsize len);

/* Splits `key` at its last '/'. The first *out_dir_len bytes are the directory, and *out_name
 * points to the name. For example, "12/c" gives "12" and "c", "a" gives "" and "a", and "" gives
 * "" and "". The internal key "/a" gives "/" and "a". */
void qfs_key_split(const char *key, gsize *out_dir_len, const char **out_name);
const char *qfs_key_name(const char *key); /* Returns a pointer to the name part within `key`. */
/* Returns TRUE if two keys, or two paths, differ at most in their last names. */
gboolean qfs_keys_are_siblings(const char *a, const char *b);
/* Compares two keys by directory, then by name. Returns <0, 0 or >0. */
int qfs_key_order(const char *a, const char *b);
/* Joins a directory and a name into a newly allocated key. This reverses qfs_key_split. */
char *qfs_key_join(const char *dir, const char *name);
/* Returns TRUE if `key` is below the internal directory `dir`, such as QFS_LINK_DIR. */
gboolean qfs_key_is_in(const char *key, const char *dir);

/* Returns the key of `name` in the directory whose file number is `dir`. The caller frees the
 * result. */
char *qfs_key_in(guint64 dir, const char *name);
/* Returns the file number of the directory that contains `key`, or 0 for the root and for
 * internal keys. */
guint64 qfs_key_dir(const char *key);
/* Maximum number of directories that a walk towards the root follows. In a multi-host store, a
 * host may have cached directories at different times, so their parent links can form a loop. */
#define QFS_DEPTH_MAX 4096
/* Converts a key to a newly allocated path. The callback `directory` returns the key of a
 * directory (borrowed), or NULL if it is unknown. The path then begins with that directory's
 * number, as in "#12/c". */
char *qfs_key_to_path(const char *key, const char *(*directory)(guint64 number, gconstpointer data),
                      gconstpointer data);
/* Returns the directory part of the keys in directory number `dir`, such as "12", or "" for the
 * root. The caller frees the result. */
char *qfs_dir_text(guint64 dir);

/* Returns TRUE if `name` is a valid file name. It must have 1 to QFS_NAME_MAX bytes, contain no
 * '/', and be neither "." nor "..". *out_too_long (may be NULL) reports whether the name is too
 * long. */
gboolean qfs_name_is_valid(const char *name, gboolean *out_too_long);

/* Returns the hash that selects the nodes on which a key is stored. It is the XXH3 of the key's
 * bytes and is never 0. The key of a historical version has the same hash as the original key. */
guint64 qfs_key_hash(const char *key);

/* Returns the setuid and setgid bits of `mode` that a write or a chown must clear. */
guint32 qfs_setid_bits(guint32 mode);
