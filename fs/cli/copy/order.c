/* order.c - tells whether two versions of a name differ, and whether their timestamps can order them. */
#include "fs/cli/copy/copy_private.h"

#include "cluster/hybrid_clock.h"
#include "storage/record/expiry.h"
#include "storage/record/opening.h"

/* A change can get its ctime this much earlier than its timestamp. */
#define WRITE_DELAY_MS 1000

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
  gint64 time_ns;
  /* Otherwise the change may be earlier than `time_ns`, because each new entry advances a directory's ctime. */
  gboolean is_exact;
} Change;

/* The range of wall-clock times in which a change was made. */
typedef struct {
  gint64 earliest_ms, latest_ms;
  gboolean was_ahead;
} Period;

/* The time of an exact change counts for more than its mark. A write that must beat a copied timestamp
 * inherits its mark, although it may be much later. */
static Period period_of(Change change) {
  const gint64 timestamp_ms = (gint64)(change.timestamp >> QFS_CLOCK_MS_SHIFT),
               lead_ms = qfs_timestamp_lead_ms(change.timestamp),
               marked_ms = timestamp_ms - lead_ms, time_ms = change.time_ns / 1000000;
  const gboolean is_marked = lead_ms > 0, follows_mark = time_ms > marked_ms - WRITE_DELAY_MS;
  if (change.is_exact && time_ms <= timestamp_ms)
    return (Period){time_ms, time_ms, is_marked && follows_mark};
  if (change.is_exact || !is_marked)
    return (Period){marked_ms, timestamp_ms, FALSE};
  const gint64 latest_ms = marked_ms + QFS_CLOCK_LEAD_UNIT_MS;
  return (Period){marked_ms, follows_mark ? MIN(time_ms, latest_ms) : latest_ms, TRUE};
}

/* A tombstone from another store has a new ctime, and the time of its deletion as its mtime. */
static Change change_of(const QfsRecord *version) {
  const QfsAttr *attr = &version->attr;
  const gboolean is_copied_tombstone = !qfs_record_exists(version) && attr->mtime_ns != 0;
  return (Change){version->timestamp, is_copied_tombstone ? attr->mtime_ns : attr->ctime_ns,
                  !qfs_is_directory(version)};
}

/* Returns the change that made `version`, which may be NULL, or else the later one that set a floor which the
 * other store lacks. */
static Change last_change(const QfsRecord *version, Change floor, guint64 other_floor) {
  const Change own = version != NULL ? change_of(version) : (Change){0};
  return floor.timestamp > other_floor && floor.timestamp >= own.timestamp ? floor : own;
}

static gboolean wins_by_lead(Change winner, Change loser) {
  const Period won = period_of(winner);
  return won.was_ahead && winner.timestamp > loser.timestamp &&
         won.latest_ms < period_of(loser).earliest_ms;
}

gboolean copy_entry_is_unordered(const CopyEntry *entry, const QfsRecord *source) {
  static const CopyEntry above_root = {0};
  const CopyEntry *dir = entry->parent != NULL ? entry->parent : &above_root;
  const Change of_source = last_change(
      source, (Change){dir->source_floor, dir->source_floor_ns, FALSE}, dir->target_floor);
  const Change of_target = last_change(
      entry->target, (Change){dir->target_floor, dir->target_floor_ns, FALSE}, dir->source_floor);
  return (wins_by_lead(of_source, of_target) || wins_by_lead(of_target, of_source)) &&
         copy_versions_differ(entry, source, entry->target);
}
