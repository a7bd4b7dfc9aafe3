/* schema.h - the keys of a store in etcd, and records as their values. Pure functions.
 *
 * A table is a range of keys with one beginning. Numbers in keys have 16 hexadecimal digits, but
 * for DIR, which is decimal. An OBJECT is two numbers.
 */
#pragma once

#include "storage/record/record.h"

G_BEGIN_DECLS

/* Every host watches these. */
#define ETCD_WATCHED "fs/"
#define ETCD_ENTRIES "fs/e/"    /* DIR/NAME: the record of a file or a link */
#define ETCD_TAILS "fs/v/"      /* DIR/NAME: its tail, if that is too long for a listing */
#define ETCD_TOMBSTONES "fs/t/" /* DIR/NAME: the record of a deleted name */
#define ETCD_PLACES "fs/n/"     /* NUMBER: the key of that file */
#define ETCD_MOVES "fs/moves"   /* put whenever a directory gets another parent */

/* Every host also has all of these in memory. A key that ends with SESSION ends with its lease. */
#define ETCD_HOSTS "fs/h/"
#define ETCD_HEAD "fs/h/head"         /* put by every commit: log/commit.h */
#define ETCD_GUARDS "fs/h/guard/"     /* SESSION: the epoch that its commits compare */
#define ETCD_SEATS "fs/h/seat/"       /* CLOCK-ID/SESSION: the name of the host */
#define ETCD_READ_LEASES "fs/h/read/" /* DIRECTORY/SESSION */
#define ETCD_ACKS "fs/h/ack/"         /* SESSION: the revision that it has acknowledged */
#define ETCD_LOCKS "fs/h/lock/"       /* NUMBER/SESSION: its locks on that file */
#define ETCD_TURNS "fs/h/turn/"       /* HASH/SESSION: it waits to write the key of that hash */
#define ETCD_PINS "fs/h/pin/"         /* OBJECT/SESSION: it still uses that garbage */

/* Nobody watches these. */
#define ETCD_NUMBERS "data/numbers" /* each put takes a block of numbers for files */
#define ETCD_OBJECTS "data/o/"      /* OBJECT: the `spans` of its newest version */
#define ETCD_REGIONS "data/r/"      /* OBJECT/REGION: where its chunks are: values/chunk_map.h */
#define ETCD_PIECES "data/p/"       /* NAME: a piece, in a store without a bucket */
#define ETCD_GARBAGE "data/g/"
#define ETCD_GARBAGE_OBJECTS "data/g/object/"   /* OBJECT: no record names it */
#define ETCD_GARBAGE_ORPHANS "data/g/orphan/"   /* NUMBER: a file without a name */
#define ETCD_GARBAGE_PIECES "data/g/pieces/"    /* OBJECT/WRITE: pieces that it replaced */
#define ETCD_GARBAGE_SESSIONS "data/g/session/" /* SESSION: 1 if its pieces are in the bucket */

/* A key as a value, so that nobody has to free it. `f(etcd_key(...).text)` is valid C. */
typedef struct {
  char text[QFS_NAME_MAX + 65];
} EtcdKey;

/* `table` and a number; the same with a slash, which is a table again. */
EtcdKey etcd_key(const char *table, guint64 number);
EtcdKey etcd_table(const char *table, guint64 number);
EtcdKey etcd_object_key(const char *table, QfsObjectId object);
EtcdKey etcd_object_table(const char *table, QfsObjectId object);
EtcdKey etcd_join(const char *table, const char *rest);
/* The first key behind all of `table`; the first one behind `key`. */
EtcdKey etcd_end_of(const char *table);
EtcdKey etcd_after(const char *key);
/* Number `i` of those that follow `table` in `key`; 0: there is none. */
guint64 etcd_key_number(const char *table, const char *key, guint i);
QfsObjectId etcd_key_object(const char *table, const char *key);

/* For ENTRIES, TAILS and TOMBSTONES: from a key of record.h, and back (borrowed from `etcd_key`);
 * the table of a directory (qfs_dir_text). */
EtcdKey etcd_file_key(const char *table, const char *key);
const char *etcd_key_file(const char *etcd_key);
EtcdKey etcd_directory_table(const char *table, const char *dir);

gboolean etcd_has_tail_apart(const QfsRecord *record);
GBytes *etcd_record_encode(const QfsRecord *record);
/* `tail` is the value in TAILS, or NULL. *out_is_whole (may be NULL) is FALSE if the record needs
 * one and got none. `seq` becomes `revision`: one at which this was the newest version. Returns a
 * new reference; NULL: a value is damaged. */
QfsRecord *etcd_record_decode(const char *key, GBytes *value, GBytes *tail, gint64 revision,
                              gboolean *out_is_whole);

G_END_DECLS
