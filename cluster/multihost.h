/* multihost.h - what an engine adds to engine.h when other hosts change the same store.
 *
 * The engine promises:
 *  S1. It tells the listener of every change that no answer to this host reports, in the order of
 *      the store. One thread calls the listener, the watcher and each `done`.
 *  S2. It tells the listener of a change before any answer shows that change. An answer may be
 *      older than what the listener was told since the request was submitted.
 *  S3. While this host has a read lease on a key, no other host shows or acknowledges a change of
 *      that key before the listener has returned.
 *
 * The user of the engine promises:
 *  S4. It answers from its own memory only if `current_us` allows that. Else it sends a GET.
 *      One small request serves all GETs that wait, and confirms all other keys, too.
 *  S5. The listener only forgets, and never waits for a request. A new version is shown only after
 *      a request has answered with it: until then another host may still show the old one.
 */
#pragma once

#include "storage/record/record.h"

G_BEGIN_DECLS

/* Files that are open and have no name any more are at "/orphan/NUMBER". */
#define QFS_ORPHAN_DIR "/orphan"

/* CLOCK_BOOTTIME in microseconds: it goes on while the machine is suspended. */
gint64 qfs_boottime_us(void);

/* How a write changed the bytes of a value. Stored numbers: never renumber. */
typedef enum {
  QFS_FOREIGN_IN_PLACE = 0, /* or not at all */
  QFS_FOREIGN_REPLACED = 1, /* it got all its bytes anew (QFS_WRITE_REPLACE) */
  QFS_FOREIGN_PUT = 2,      /* the same, and readers keep the old ones (QFS_WRITE_PUT) */
} QfsForeignKind;

/* One key of a transaction. A record is NULL where the key had, or has, no file. */
typedef struct {
  const char *key;
  const QfsRecord *before, *after;
  /* `before` has its tail. That is so unless `after` is the same file with the same tail */
  gboolean is_whole;
  QfsForeignKind kind;
} QfsForeignWrite;

/* S1. The `n` keys of one transaction, borrowed. With n == 0 changes were missed: anything may have
 * changed. No lock is held: the listener may call the engine. */
typedef void (*QfsForeignFunc)(const QfsForeignWrite *writes, guint n, gpointer user_data);

/* ---- locks: flock(2) and fcntl(2) ---- */

typedef enum { QFS_LOCK_NONE, QFS_LOCK_SHARED, QFS_LOCK_EXCLUSIVE } QfsLockMode;

typedef struct {
  QfsLockMode mode;
  gboolean is_flock;   /* locks of flock(2) and of fcntl(2) never conflict with each other */
  guint64 owner;       /* unique on this host */
  guint64 first, last; /* bytes, both included */
  guint32 pid;         /* 0: of another host */
} QfsLock;

/* ---- status ---- */

typedef struct {
  char *endpoint;
  char *version; /* NULL: it has never answered */
  char *fault;   /* why it does not answer; NULL: it does */
  gboolean is_leader, is_in_use;
  gboolean lacks_leader; /* it runs */
  gboolean denies;       /* it rejects this host's login, or the login has no right to the prefix */
  guint64 answer_us;
} QfsMemberStatus;

typedef struct {
  char *name; /* "HOSTNAME:MOUNTPOINT" */
  gboolean is_this;
  gboolean is_awaited; /* a change has waited for over a second until this host forgets */
  guint read_leases, locked_files;
} QfsHostStatus;

typedef struct {
  GArray *members; /* QfsMemberStatus */
  GArray *hosts;   /* QfsHostStatus */
  guint64 revision;
  gint64 lease_left_ms; /* 0: this host has no session */
  /* bytes of etcd's database: its file; without free pages; its limit, 0: not known */
  guint64 db_bytes, db_used_bytes, quota_bytes;
  gboolean is_full;          /* etcd has raised its NOSPACE alarm */
  guint64 read_us, write_us; /* usual time of a request to etcd */
  guint lost_locks;          /* files; this host changes nothing until their locks are released */
  /* why requests failed last, with the way out; NULL: none failed */
  char *last_fault;
  char *bucket_fault;      /* why the last request to the object store failed; NULL: it did not */
  char *warning;           /* of etcd's version, or of options; NULL: none */
  gboolean is_new;         /* this mount has made the store */
  gboolean is_lost;        /* etcd was wiped or restored: this mount serves no more */
  gboolean has_met_damage; /* it found a piece missing or damaged in the last hour */
  gboolean lacks_bucket;   /* it has met pieces in an object store, and has no chunks= */
  /* since the start */
  guint64 requests; /* transactions and ranges sent to etcd */
  guint64 bucket_requests, conflicts, failovers, sessions, pieces_collected, compactions;
} QfsSharedStatus;

QfsSharedStatus *qfs_shared_status_new(void);
void qfs_shared_status_free(QfsSharedStatus *status); /* accepts NULL */
/* Appends to `warning`. */
void qfs_shared_status_warn(QfsSharedStatus *status, const char *format, ...) G_GNUC_PRINTF(2, 3);

/* ---- configuration of the etcd engine ---- */

/* Without an object store a value may store so many bytes; holes do not count. */
#define QFS_ETCD_VALUE_MAX (8 << 20)

typedef struct {
  char **endpoints;          /* "https://a:2379"; NULL: the engine is the embedded one */
  char *prefix;              /* of all keys: "/kv" */
  char *cacert, *cert, *key; /* paths of PEM files, or NULL */
  char *user;                /* NULL: no login, or one by certificate */
  char *password_file;       /* NULL: $QUORUMFS_ETCD_PASSWORD */
  char *chunks;              /* "s3+https://host/bucket[/folder]"; NULL: pieces stay in etcd */
  char *chunks_region;       /* NULL: $AWS_REGION, else us-east-1 */
  char *chunks_cacert;       /* NULL: the system's */
  char *chunks_key_file;     /* "KEY:SECRET"; NULL: $AWS_ACCESS_KEY_ID, $AWS_SECRET_ACCESS_KEY */
  char *host_name;           /* QfsHostStatus.name */
  gboolean read_leases;
  guint stale_reads_ms;  /* reads may be so old; 0: they are never stale */
  guint lease_s;         /* a host that is silent for so long loses its session */
  guint garbage_delay_s; /* pieces that nobody needs stay at least so long */
  guint compact_s;       /* etcd's history is kept so long; 0: the mounts do not compact it */
} QfsEtcdConfig;

G_END_DECLS
