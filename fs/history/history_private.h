/* history_private.h - for the files of this folder. */
#pragma once

#include "fs/history/history.h"
#include "fs/util/snapshot_name.h"

G_BEGIN_DECLS

#define PAST_AT (QFS_PAST_INO | 1)
#define PAST_SNAPSHOTS (QFS_PAST_INO | 2)

/* A file as it was at a moment. Constant. */
typedef struct {
  guint64 moment;    /* its position; 0: a symbolic link of at/ */
  QfsRecord *record; /* perhaps without its tail */
} PastFile;

/* ---- inodes.c ---- */

/* Fills the entry. The kernel knows the node from now on, until past_forget. */
void past_enter(QfsFs *fs, guint64 moment, const QfsRecord *record, struct fuse_entry_param *out);
void past_forget(QfsFs *fs, fuse_ino_t ino, guint64 n);
/* Answers the call with such an entry. `is_lasting`: the name leads there as long as its directory
 * is there. */
void past_reply_entry(QfsCall *call, guint64 moment, const QfsRecord *record, gboolean is_lasting);
/* The node's file, whose record is referenced. FALSE: it is none, and `req` is answered. */
gboolean past_file_of(fuse_req_t req, fuse_ino_t ino, PastFile *out);
void past_stat(const QfsFs *fs, guint64 moment, const QfsRecord *record, struct stat *out);
void past_op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
/* A call that is counted as no operation on a key. */
QfsCall *past_call_new(fuse_req_t req, QfsCallRun run);
void past_reply_failure(QfsCall *call, const QfsRequest *request);

/* ---- snapshots.c ---- */

void past_lookup_moment(fuse_req_t req, fuse_ino_t parent, const char *name);
/* The name of the moment in this one of the two directories, newly allocated; NULL: it has none. */
char *past_moment_name(fuse_ino_t dir, const QfsMoment *moment);
/* Stands for the root of a moment until its record is read. */
QfsRecord *past_bare_root(const QfsFs *fs, const char *key);
void past_op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void past_op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);

/* ---- files.c, listing.c ---- */

void past_files_init(struct fuse_lowlevel_ops *ops);
void past_listing_init(struct fuse_lowlevel_ops *ops);

G_END_DECLS
