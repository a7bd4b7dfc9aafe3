/* statfs.c - computes the capacity and the free space of a store. */
#include "fs/ops/statfs.h"
#include "cluster/engine_status.h"

#define ETCD_FILE_BYTES 1024 /* Approximate space that a small file takes in etcd. */
/* Capacity reported for an S3 object store, which has no known size. */
#define BUCKET_BYTES (G_GUINT64_CONSTANT(1) << 50)

/* Computes the capacity of a store with the embedded engine. A disk that several nodes share is
 * counted once, and the totals are divided by the number of replicas. Space reserved for root
 * counts as neither used nor available, as on the underlying disk. */
static void sum_disks(const QfsEngineStatus *status, struct statvfs *st) {
  guint64 total = 0, available = 0, reserved = 0, records = 0;
  for (guint i = 0; i < status->nodes; i++) {
    const QfsReplicaStats *stats = &status->node[i].replica;
    records = MAX(records, stats->records);
    gboolean counted = stats->disk_total == 0;
    for (guint j = 0; j < i && !counted; j++)
      counted = status->node[j].replica.disk == stats->disk;
    if (counted)
      continue;
    total += stats->disk_total;
    available += stats->disk_free;
    reserved += stats->disk_reserved;
  }
  guint replicas = MAX(status->replicas, 1);
  /* Space used by automatic snapshots counts as available, because they are removed when the
   * space is needed. */
  available = MIN(available + status->history_bytes * replicas, total - MIN(total, reserved));
  st->f_bsize = st->f_frsize = 4096;
  st->f_blocks = MAX(total / replicas / st->f_frsize, 1);
  st->f_bavail = available / replicas / st->f_frsize;
  st->f_bfree = (available + reserved) / replicas / st->f_frsize;
  /* Values are database rows and use no inodes on the disk, so only free space limits their
   * number. */
  st->f_ffree = st->f_favail = MAX(st->f_bavail, 1);
  st->f_files = st->f_ffree + records + 1;
  st->f_namemax = QFS_NAME_MAX;
}

/* Computes the capacity of a multi-host store. The etcd quota limits the number of files, and
 * also their total size if there is no object store. */
static void sum_etcd(const QfsMultihostStatus *status, gboolean has_bucket, struct statvfs *st) {
  const guint64 quota = status->quota_bytes != 0 ? status->quota_bytes : QFS_ETCD_QUOTA_DEFAULT;
  const guint64 usable = qfs_etcd_usable_bytes(quota);
  const guint64 left = status->is_full ? 0 : usable - MIN(usable, status->db_used_bytes);
  const guint64 bucket = has_bucket && left > 0 ? BUCKET_BYTES : 0;
  st->f_bsize = st->f_frsize = 4096;
  st->f_blocks = (quota + bucket) / st->f_frsize;
  st->f_bfree = st->f_bavail = (left + bucket) / st->f_frsize;
  st->f_files = quota / ETCD_FILE_BYTES;
  st->f_ffree = st->f_favail = left / ETCD_FILE_BYTES;
  st->f_namemax = QFS_NAME_MAX;
}

/* Limits the reported capacity to the value of the mount option size=, unless the disks are
 * smaller. */
static void apply_limit(guint64 size_max, guint64 used, struct statvfs *st) {
  if (size_max == 0)
    return;
  const guint64 left = (size_max - MIN(size_max, used)) / st->f_frsize;
  if (size_max / st->f_frsize < st->f_blocks) {
    st->f_blocks = MAX(size_max / st->f_frsize, 1);
    st->f_bfree = left; /* Other data on the same disks does not count against the store's limit. */
  }
  st->f_bavail = MIN(st->f_bavail, left);
}

/* Returns the bytes that one replica takes beyond its values. Garbage collection may free them. */
static guint64 slack_bytes(const QfsEngineStatus *status) {
  guint64 used = status->multihost != NULL ? status->multihost->db_used_bytes : 0;
  for (guint i = 0; status->multihost == NULL && i < status->nodes; i++)
    used += status->node[i].replica.bytes / MAX(status->replicas, 1);
  return used - MIN(used, status->value_bytes);
}

static struct statvfs measure(QfsFs *fs, const QfsEngineStatus *status, guint64 extra_bytes) {
  struct statvfs st = {0};
  if (status->multihost != NULL)
    sum_etcd(status->multihost, fs->engine->config.etcd.s3_url != NULL, &st);
  else
    sum_disks(status, &st);
  st.f_bavail += extra_bytes / st.f_frsize;
  apply_limit(qfs_engine_setting(fs->engine, QFS_SETTING_SIZE), status->value_bytes, &st);
  return st;
}

void qfs_op_statfs(fuse_req_t req, fuse_ino_t ino) {
  QfsFs *fs = fuse_req_userdata(req);
  QfsEngineStatus *status = qfs_engine_status(fs->engine);
  const struct statvfs st = measure(fs, status, 0);
  qfs_engine_status_free(status);
  fuse_reply_statfs(req, &st);
}

gboolean qfs_fs_may_fit(QfsFs *fs, guint64 bytes) {
  QfsEngineStatus *status = qfs_engine_status(fs->engine);
  const struct statvfs st = measure(fs, status, slack_bytes(status));
  /* A store that has not started knows no figures. */
  const gboolean may_fit = status->recovering || bytes / st.f_frsize <= st.f_bavail;
  qfs_engine_status_free(status);
  return may_fit;
}
