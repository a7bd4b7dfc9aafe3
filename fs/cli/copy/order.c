/* order.c - tells whether two versions of a name differ, and whether their timestamps can order them. */
#include "fs/cli/copy/copy_private.h"

#include "cluster/hybrid_clock.h"
#include "storage/record/expiry.h"
#include "storage/record/opening.h"

/* The range by which the clock of a store can lead after a crash. A smaller lead is the delay of a write, and a
 * greater one the choice of a user. */
#define LEAD_MIN_MS 1000
#define LEAD_MAX_MS (6 * 60 * 1000)

gboolean copy_is_visible(const QfsRecord *record) {
  if (!qfs_record_exists(record))
    return FALSE;
  const gint64 deadline_ms = qfs_expiry_of(record);
  return deadline_ms == 0 || deadline_ms > g_get_real_time() / 1000;
}

/* Anyone can set the mtime and imitate a digest, so they count only in a version that a copy has stored
 * with the floor as its timestamp. A store in etcd may have given that version a new ctime. */
static gboolean is_same_change(const CopyEntry *entry, const QfsRecord *source,
                               const QfsRecord *target) {
  return source->timestamp == target->timestamp || source->attr.ctime_ns == target->attr.ctime_ns ||
         (entry->parent != NULL && target->timestamp == entry->parent->source_floor &&
          source->attr.mtime_ns == target->attr.mtime_ns);
}

/* The times of a directory are ignored, because they only reflect changes of its entries. */
static gboolean is_equal(const CopyEntry *entry, const QfsRecord *source, const QfsRecord *target) {
  const QfsAttr *a = &source->attr, *b = &target->attr;
  if (a->mode != b->mode || a->uid != b->uid || a->gid != b->gid ||
      !qfs_xattrs_equal_but_openings(source, target))
    return FALSE;
  return qfs_is_directory(source) || (source->digest == target->digest && a->size == b->size &&
                                      (source->kind != QFS_KIND_SPECIAL || a->rdev == b->rdev) &&
                                      is_same_change(entry, source, target));
}

gboolean copy_versions_differ(const CopyEntry *entry, const QfsRecord *source,
                              const QfsRecord *target) {
  const gboolean in_source = copy_is_visible(source), in_target = copy_is_visible(target);
  return in_source != in_target || (in_source && !is_equal(entry, source, target));
}

/* One store's last change of a name. */
typedef struct {
  guint64 timestamp;
  gint64 ctime_ns;
} Change;

static gint64 timestamp_ms(Change change) {
  return (gint64)(change.timestamp >> QFS_CLOCK_MS_SHIFT);
}

/* A copy gives a tombstone a new ctime, so the change was no later than either of its times. */
static gint64 made_ms(Change change) {
  return MIN(timestamp_ms(change), change.ctime_ns / 1000000);
}

/* Returns the change that made `version`, which may be NULL, or else the later one that set a floor which the
 * other store lacks. */
static Change last_change(const QfsRecord *version, Change floor, guint64 other_floor) {
  const Change own =
      version != NULL ? (Change){version->timestamp, version->attr.ctime_ns} : (Change){0};
  return floor.timestamp > other_floor && floor.timestamp >= own.timestamp ? floor : own;
}

static gboolean wins_by_lead(Change winner, Change loser) {
  const gint64 lead_ms = timestamp_ms(winner) - made_ms(winner);
  return winner.timestamp > loser.timestamp && made_ms(winner) < made_ms(loser) &&
         lead_ms >= LEAD_MIN_MS && lead_ms <= LEAD_MAX_MS;
}

gboolean copy_entry_is_unordered(const CopyEntry *entry, const QfsRecord *source) {
  static const CopyEntry above_root = {0};
  const CopyEntry *dir = entry->parent != NULL ? entry->parent : &above_root;
  const Change of_source =
      last_change(source, (Change){dir->source_floor, dir->source_floor_ns}, dir->target_floor);
  const Change of_target = last_change(
      entry->target, (Change){dir->target_floor, dir->target_floor_ns}, dir->source_floor);
  const gboolean is_contradicted =
      (entry->config->is_source_embedded && wins_by_lead(of_source, of_target)) ||
      (entry->config->is_target_embedded && wins_by_lead(of_target, of_source));
  return is_contradicted && copy_versions_differ(entry, source, entry->target);
}
