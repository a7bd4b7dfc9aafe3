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
  gint64 ctime_ns;
  /* The ctime is that of the change. A copy gives a tombstone a later one, and so does any new entry to the
   * directory of a floor. */
  gboolean is_dated;
} Change;

/* The range of wall-clock times in which a change was made. */
typedef struct {
  gint64 earliest_ms, latest_ms;
  gboolean was_ahead;
} Period;

static Period period_of(Change change) {
  const gint64 timestamp_ms = (gint64)(change.timestamp >> QFS_CLOCK_MS_SHIFT),
               lead_ms = qfs_timestamp_lead_ms(change.timestamp),
               ctime_ms = change.ctime_ns / 1000000;
  Period period = {timestamp_ms - lead_ms, timestamp_ms, lead_ms > 0};
  if (period.was_ahead)
    period.latest_ms = period.earliest_ms + QFS_CLOCK_LEAD_UNIT_MS;
  const gboolean ctime_fits =
      ctime_ms > period.earliest_ms - WRITE_DELAY_MS && ctime_ms <= period.latest_ms;
  if (ctime_fits)
    period.latest_ms = ctime_ms;
  if (ctime_fits && change.is_dated)
    period.earliest_ms = ctime_ms;
  /* A user has chosen this timestamp, whose low bits only look like a mark. */
  if (!ctime_fits && change.is_dated)
    period.was_ahead = FALSE;
  return period;
}

/* Returns the change that made `version`, which may be NULL, or else the later one that set a floor which the
 * other store lacks. */
static Change last_change(const QfsRecord *version, Change floor, guint64 other_floor) {
  Change own = {0};
  if (version != NULL)
    own = (Change){version->timestamp, version->attr.ctime_ns,
                   qfs_record_exists(version) && !qfs_is_directory(version)};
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
