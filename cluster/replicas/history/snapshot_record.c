/* snapshot_record.c - stores a snapshot as an ordinary record, so that nodes replicate it like
 * any other.
 *
 * The key consists of QFS_MOMENTS_DIR and the snapshot's position in hexadecimal. The record is
 * a symbolic link, because listings include link targets. The target is "automatic", "snapshot
 * NAME" or "lost DIRECTORY". The mtime holds the wall-clock time, and the atime holds the
 * store's uptime.
 */
#include "cluster/replicas/history/history.h"

#include <string.h>
#include <sys/stat.h>

#define NS_PER_S G_GINT64_CONSTANT(1000000000)
#define AUTOMATIC "automatic"
#define SNAPSHOT "snapshot "
#define LOST "lost "

QfsRecord *qfs_moment_record(const QfsKeptMoment *kept, gint64 now_ns) {
  const QfsMoment *moment = &kept->moment;
  g_autofree char *key =
      g_strdup_printf(QFS_MOMENTS_DIR "/%016" G_GINT64_MODIFIER "x", moment->position);
  QfsRecord *record = qfs_record_new_tombstone(key, 1);
  if (kept->state == MOMENT_ENDING) {
    record->attr.ctime_ns = now_ns;
    return record;
  }
  char *target = kept->lost_in != NULL  ? g_strconcat(LOST, kept->lost_in, NULL)
                 : moment->name != NULL ? g_strconcat(SNAPSHOT, moment->name, NULL)
                                        : g_strdup(AUTOMATIC);
  record->kind = QFS_KIND_SYMLINK;
  record->attr = (QfsAttr){.mode = S_IFLNK | 0777,
                           .size = strlen(target),
                           .atime_ns = moment->uptime_s * NS_PER_S,
                           .mtime_ns = moment->time_s * NS_PER_S};
  record->digest = qfs_digest(target, record->attr.size);
  qfs_set_bytes(&record->tail, g_bytes_new_take(target, record->attr.size));
  return record;
}

QfsKeptMoment *qfs_moment_of_record(const QfsRecord *record) {
  guint64 position;
  if (!g_ascii_string_to_unsigned(record->key + strlen(QFS_MOMENTS_DIR "/"), 16, 1, G_MAXINT64,
                                  &position, NULL))
    return NULL;
  g_autofree char *target =
      g_bytes_get_size(record->tail) > 0 ? qfs_record_link_target(record) : g_strdup("");
  QfsKeptMoment *kept = g_new0(QfsKeptMoment, 1);
  kept->state = qfs_record_exists(record) ? MOMENT_KEPT : MOMENT_ENDING;
  kept->seq = record->seq;
  kept->moment = (QfsMoment){.position = position,
                             .time_s = record->attr.mtime_ns / NS_PER_S,
                             .uptime_s = record->attr.atime_ns / NS_PER_S};
  if (g_str_has_prefix(target, SNAPSHOT))
    kept->moment.name = g_strdup(target + strlen(SNAPSHOT));
  else if (g_str_has_prefix(target, LOST))
    kept->lost_in = g_strdup(target + strlen(LOST));
  return kept;
}

gboolean qfs_record_is_automatic_moment(const QfsRecord *record) {
  if (!qfs_key_is_in(record->key, QFS_MOMENTS_DIR) || g_bytes_get_size(record->tail) == 0)
    return FALSE;
  g_autofree char *target = qfs_record_link_target(record);
  return strcmp(target, AUTOMATIC) == 0;
}
