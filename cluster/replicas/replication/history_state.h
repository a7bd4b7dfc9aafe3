/* history_state.h - what the coordinator knows of moments, and how a past version is stored.
 *
 * A past version is a record like any other (storage/record/history_key.h). So catch-up, repair, scrub
 * and moves carry it, and chunks stay as long as it names them. The room past/ makes and ends
 * moments, reads them, and collects what they need no more.
 *
 * Invariants
 *  H1. A record's `birth` is the operation that first sent it. Copies keep it, and so does a note
 *      that the value was read.
 *  H2. A version is stored as a past one before it is replaced, if it was born at or before the
 *      newest moment. A node gets the past version before the new one (prerequisites.c).
 *  H3. A past version says "this key had this version from `birth` up to UNTIL". That is true
 *      whether or not the write that was to replace it happens.
 *  H4. A moment counts for H2 from when its position is taken until its end is on stable storage.
 *      Until the moments are loaded, the start of this coordinator counts as one.
 */
#pragma once

#include "cluster/replicas/replication/op.h"
#include "cluster/retention.h"

G_BEGIN_DECLS

typedef enum {
  MOMENT_TAKEN,  /* until all before its position is settled */
  MOMENT_STORED, /* until its record is settled */
  MOMENT_KEPT,   /* it can be read */
  MOMENT_ENDING, /* until its tombstone is on stable storage */
} QfsMomentState;

typedef struct {
  QfsMoment moment;
  QfsMomentState state;
  guint64 seq;   /* of the write of its record or tombstone; 0: that is still to be sent */
  guint64 round; /* ENDING: of settling that began when all holders had the tombstone; 0: none */
  gboolean is_urgent; /* somebody waits for it to be kept, or for its room */
  guint hurried;      /* 1 + the state for which a round of settling was asked for at once */
  gint64 taken_us;
  gint64 read_us;  /* when somebody read it last; 0: nobody did */
  guint holds;     /* QFS_MOMENTS_HOLD that are not released */
  QfsOp *op;       /* waits for the state to end, referenced; or NULL */
  guint64 counted; /* its room, while a sweep counts */
  /* It is no moment but a note: rows of this directory were lost, and the moments before it may
   * lack them. "*": of any directory. NULL: it is a moment. */
  char *lost_in;
} QfsKeptMoment;

typedef struct {
  QfsObjectId object; /* may have chunks that no record needs ... */
  guint64 seq;        /* ... when this operation is at all holders */
} QfsSuspectObject;

typedef struct QfsSweep QfsSweep;
typedef struct QfsObjectSweep QfsObjectSweep;

typedef struct {
  GPtrArray *moments; /* QfsKeptMoment by position */
  gboolean is_loading, is_loaded;
  QfsStatus load_status; /* of the last try */
  gint64 load_at_us;
  gint64 uptime_base_us; /* QfsMoment.uptime_s counts from here, on the monotonic clock */
  gboolean is_busy;      /* something waits for the next event */

  gboolean needs_first; /* a moment is to be taken before the next change */
  gint64 due_us;        /* the next automatic moment; 0: nothing has changed since the last one */
  gint64 gave_way_us;   /* since when room is being made for a write; 0: it is not */
  gint64 made_room_us;  /* the last step of that */

  /* Bytes that past versions take, of one copy each, as counted last. */
  guint64 snapshots_room, history_room; /* the latter: what no snapshot needs */

  struct {
    QfsSweep *run;
    gboolean is_wanted;
    gboolean has_garbage;   /* moments have ended, and no sweep has come to its end since */
    gboolean is_urgent;     /* somebody waits for their room */
    gint64 at_us;           /* else a sweep begins no sooner */
    gint64 failed_until_us; /* after a failure nothing begins before */
    GQueue objects;         /* QfsSuspectObject */
    QfsObjectSweep *of_objects;
  } sweep;
} QfsPast;

/* H4. The position of the newest moment; 0: there is none. */
guint64 qfs_past_newest(const QfsCoordinator *c);
/* Are there objects whose chunks a sweep may still give back? */
gboolean qfs_past_has_suspects(const QfsCoordinator *c);
/* May the past have room to give to a write? */
gboolean qfs_past_has_room(const QfsCoordinator *c);
/* Somebody reads the moment at this position. FALSE: there is none, or no more. */
gboolean qfs_past_use(QfsCoordinator *c, guint64 position);

/* H2. Must `version` be kept when it is replaced? Accepts NULL. */
gboolean qfs_past_needs(const QfsCoordinator *c, const QfsRecord *version);
/* Does the moment show a version that lived from `birth` up to `until`? May any moment? */
gboolean qfs_moment_shows(const QfsKeptMoment *kept, guint64 birth, guint64 until);
gboolean qfs_past_is_shown(const QfsCoordinator *c, guint64 birth, guint64 until);
/* Stores it as a past version. Only while writes are possible. */
void qfs_past_keep(QfsCoordinator *c, const QfsRecord *version);
/* Sends records of the past, which need no lock: each key gets one record, and later its
 * tombstone. Takes them over, and returns the number of the write. Only while writes are
 * possible. */
guint64 qfs_past_write(QfsCoordinator *c, GPtrArray *records);
/* After operation `seq` the object may have chunks that no record needs. */
void qfs_past_sweep_object(QfsCoordinator *c, guint64 seq, QfsObjectId object);

G_END_DECLS
