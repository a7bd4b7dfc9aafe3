/* copy_private.h - what the files of fs/copy share. Each part uses only those above it. */
#pragma once

#include "cluster/files/files.h"
#include "fs/cli/copy/copy.h"

#include <errno.h>

G_BEGIN_DECLS

/* ---- entry.c ---- */

/* One name, and what both sides have there. One task at a time changes it; of a
 * directory whose entries are under way only `is_deleted` and the next page change. */
typedef struct CopyEntry CopyEntry;
struct CopyEntry {
  gatomicrefcount refs;
  CopyEntry *parent; /* NULL: it is the root */
  guint depth;
  char *key;            /* at the target */
  QfsRecord *source;    /* as listed */
  QfsRecord *target;    /* as last seen; NULL: nothing */
  CopyEntry *next_link; /* another name of the same file at the source; borrowed */

  /* Of a directory. */
  guint64 source_floor, target_floor; /* the highest ones on its path, before the copy */
  gboolean is_new;                    /* the target had no entries there */
  gint is_deleted;                    /* atomic: the target has only a tombstone of it */
  char *after;                        /* the next page begins after this name */
};

/* References its arguments; `parent` and `target` may be NULL. */
CopyEntry *copy_entry_new(CopyEntry *parent, const QfsRecord *source, const QfsRecord *target);
CopyEntry *copy_entry_ref(CopyEntry *entry);
void copy_entry_unref(CopyEntry *entry); /* accepts NULL */
G_DEFINE_AUTOPTR_CLEANUP_FUNC(CopyEntry, copy_entry_unref)
void copy_entry_saw(CopyEntry *entry, const QfsRecord *target);
char *copy_entry_path(const CopyEntry *entry); /* "" for the root; newly allocated */
/* P4. Does a version of the target in this directory count as deleted? */
gboolean copy_is_outdated(const CopyEntry *dir, const QfsRecord *target);
/* P1, P4. `source` as the target is to get it, a private copy; NULL: the target's version stays. */
QfsRecord *copy_entry_winner(const CopyEntry *entry, const QfsRecord *source);
/* QFS_COPY_UNCHANGED or QFS_COPY_SUPERSEDED. */
QfsCopyCount copy_entry_why_not(const CopyEntry *entry, const QfsRecord *source);

/* ---- workers.c ---- */

#define COPY_WORKERS 16

/* Work that waits until the walk of the tree is over, in this order. */
typedef enum { COPY_LATER_REMOVE, COPY_LATER_LINK, COPY_LATER_FLOOR, COPY_LATERS } CopyLater;

typedef struct Copy Copy;
typedef struct {
  Copy *copy;
  CopyChannel *source, *target;
  GThread *thread;
} CopyWorker;

struct Copy {
  const QfsCopyConfig *config;
  CopyWorker workers[COPY_WORKERS];
  GMutex lock; /* protects what follows */
  GCond has_tasks, is_idle;
  GQueue tasks;     /* the newest is taken first, so few pages are in memory */
  guint unfinished; /* tasks that wait or run */
  gboolean is_stopped, is_over;
  gint64 progress_due_us;
  QfsCopyCounts counts;
  GPtrArray *later[COPY_LATERS]; /* CopyEntry */
};

/* A task that fails with ESTALE or ETIMEDOUT runs again, a few times. */
typedef gboolean (*CopyTask)(CopyWorker *worker, CopyEntry *entry, GError **error);

Copy *copy_new(const QfsCopyConfig *config, GError **error);
void copy_free(Copy *copy);
void copy_push(Copy *copy, CopyTask task, CopyEntry *entry);
void copy_postpone(Copy *copy, CopyLater later, CopyEntry *entry);
/* Until all tasks are done. Then the caller may use `copy` without the lock. */
void copy_wait(Copy *copy);
void copy_count(Copy *copy, QfsCopyCount count, guint64 n);
/* Call it when a file was handled as `count`. Tells the user if the target is left without it. */
void copy_tell_if_left_out(Copy *copy, const CopyEntry *entry, QfsCopyCount count);

/* ---- transfer.c: these keep entry->target current ---- */

/* Imports a version that has no chunks. *out_count (may be NULL): what that counts as. */
gboolean copy_import(CopyWorker *worker, CopyEntry *entry, QfsRecord *version,
                     QfsCopyCount *out_count, GError **error);
/* Imports `source`, which is no directory, if it wins. A value is the one that the worker's last
 * GET at the source returned. */
gboolean copy_transfer(CopyWorker *worker, CopyEntry *entry, const QfsRecord *source,
                       QfsCopyCount *out_count, GError **error);
/* Deletes what is older than `version`, whose timestamp is above 0. */
gboolean copy_make_way(CopyWorker *worker, CopyEntry *entry, const QfsRecord *version,
                       GError **error);
/* Makes `entry` another name of the target's file at `first`, if `source` wins there. */
gboolean copy_link(CopyWorker *worker, CopyEntry *entry, const CopyEntry *first,
                   const QfsRecord *source, QfsCopyCount *out_count, GError **error);
/* If entry->target is a hard link, it becomes the file behind it. */
gboolean copy_follow_target(CopyWorker *worker, CopyEntry *entry, GError **error);

/* ---- tasks: tree.c, links.c ---- */

gboolean copy_root(CopyWorker *worker, CopyEntry *unused, GError **error);
gboolean copy_remove_directory(CopyWorker *worker, CopyEntry *entry, GError **error);
gboolean copy_raise_floor(CopyWorker *worker, CopyEntry *entry, GError **error);
/* The source has a hard link. Deletes the target's, if that is older and names another file. */
gboolean copy_free_name(CopyWorker *worker, CopyEntry *entry, GError **error);
/* Pushes one task for each file that the hard links in `entries` name. */
void copy_push_links(Copy *copy, GPtrArray *entries);

G_END_DECLS
