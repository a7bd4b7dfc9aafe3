/* record_store.h - records of a SQLite replica: see QfsReplicaOps for effects. Private to storage/.
 */
#pragma once

#include "storage/sqlite/connection.h"

G_BEGIN_DECLS

gboolean qfs_record_store_get(QfsReplica *replica, const char *key, QfsRecord **out_record,
                              GError **error);
gboolean qfs_record_store_apply(QfsReplica *replica, const QfsRecord *record, gboolean force,
                                QfsApplyResult *out_result, GError **error);

/* What the counters say of a row. */
typedef struct {
  int kind;            /* < 0: there is none */
  guint64 value_bytes; /* qfs_record_value_bytes */
} QfsCounted;

/* What the last-writer rule says of a record beside what is stored of its key. */
typedef struct {
  QfsApplyResult result;
  gboolean stores;   /* it takes the row */
  QfsCounted stored; /* what is there */
} QfsVerdict;
gboolean qfs_record_store_judge(QfsReplica *replica, const QfsRecord *record,
                                QfsVerdict *out_verdict, GError **error);
QfsVerdict qfs_record_store_compare(const QfsRecord *record, const QfsRecord *stored);
/* Of what is stored, without a look at its sum. */
gboolean qfs_record_store_counted(QfsReplica *replica, const char *key, QfsCounted *out_stored,
                                  GError **error);
static inline QfsCounted qfs_record_counted(const QfsRecord *record) {
  return (QfsCounted){(int)record->kind, qfs_record_value_bytes(record)};
}

gboolean qfs_record_store_remove(QfsReplica *replica, const char *key, GError **error);
gboolean qfs_record_store_scan(QfsReplica *replica, guint64 after_seq, const char *after_key,
                               guint limit, GPtrArray *out, gboolean *out_more, GError **error);
gboolean qfs_record_store_tombstone_scan(QfsReplica *replica, guint64 after_seq,
                                         const char *after_key, guint limit, GPtrArray *out,
                                         gboolean *out_more, GError **error);
gboolean qfs_record_store_list(QfsReplica *replica, const char *dir, const char *after, guint limit,
                               gboolean whole, GPtrArray *out, gboolean *out_more, GError **error);
gboolean qfs_record_store_numbered(QfsReplica *replica, guint64 number, GPtrArray *out,
                                   GError **error);
gboolean qfs_record_store_object_records(QfsReplica *replica, QfsObjectId object, GPtrArray *out,
                                         GError **error);
gboolean qfs_record_store_wipe(QfsConnection *connection, GError **error);

G_END_DECLS
