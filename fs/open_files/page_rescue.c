/* page_rescue.c - writes refused pages once more, or stores that they are missing. See page_rescue.h. */
#include "fs/open_files/page_rescue.h"
#include "fs/inode/handle_groups.h"
#include "fs/inode/page_cache.h"
#include "fs/inode/path.h"
#include "fs/inode/refused_pages.h"
#include "fs/open_files/open_files_private.h"
#include "fs/util/log.h"

#define REPEAT_US G_USEC_PER_SEC

typedef enum {
  RESCUE_WAITING,   /* For exclusive use of the inode. */
  RESCUE_WRITING,   /* It writes the refused pages again, from `offset` on. */
  RESCUE_FETCHING,  /* It is parked until the kernel has sent the pages at `offset`. */
  RESCUE_GIVING_UP, /* The store has refused a page again, or no page is left. */
  RESCUE_RECORDING, /* It stores the missing ranges. */
  RESCUE_ENDING,
} RescueState;

typedef struct {
  QfsCall call;
  RescueState state;
  fuse_ino_t ino;
  guint64 offset, size;
  GBytes *pages; /* What the kernel has sent, until it is written. */
  gboolean has_given_up, has_discarded;
} Rescue;

static gboolean has_open_mapper_locked(const QfsInode *inode) {
  QFS_FOR_EACH_HANDLE (handle, inode, QFS_GROUP_MAPPERS) {
    if (handle->kind == QFS_HANDLE_BOTH && !handle->closed)
      return TRUE;
  }
  return FALSE;
}

static gboolean has_unsettled_pages_locked(const QfsInode *inode) {
  return (qfs_refused_pages_have_locked(inode, QFS_PAGE_REFUSED) ||
          qfs_refused_pages_have_locked(inode, QFS_PAGE_SUPERSEDED)) &&
         !has_open_mapper_locked(inode);
}

/* A file without a name vanishes with its last descriptor, so memory suffices for it. */
static gboolean must_record_locked(const QfsInode *inode) {
  return qfs_refused_pages_have_locked(inode, QFS_PAGE_MISSING) && inode->named &&
         inode->multihost.last == NULL;
}

/* Returns a new copy of a key that has the file's name, or NULL if it has none. */
static char *name_key_locked(const QfsInode *inode) {
  return g_strdup(inode->latest_link != NULL ? inode->latest_link : inode->key);
}

/* --- Requests to the engine --- */

static void request_done(QfsCall *call, QfsRequest *request) {
  Rescue *op = (Rescue *)call;
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  qfs_fs_lock(fs);
  qfs_inode_mutated_locked(fs, inode, request, call->generation);
  const gboolean was_outdated = request->status == QFS_STALE && fs->sharing->has_unseen_writers &&
                                qfs_record_exists(request->record) && qfs_call_may_retry(call);
  if (was_outdated) {
    qfs_refused_pages_note_version_locked(inode, request->record);
  } else if (op->state == RESCUE_RECORDING) {
    if (request->status == QFS_OK)
      qfs_refused_pages_forget_locked(inode, QFS_PAGE_MISSING);
    op->state = RESCUE_ENDING;
  } else if (request->status == QFS_OK) {
    op->offset += g_bytes_get_size(request->write.data);
  } else {
    op->state = RESCUE_GIVING_UP;
  }
  qfs_fs_unlock(fs);
  qfs_call_run(call);
}

static void write_pages_locked(Rescue *op) {
  QfsInode *inode = op->call.inode;
  QfsRequest *request = qfs_request_new(QFS_REQUEST_WRITE, inode->key, NULL, NULL);
  request->flags.write = QFS_WRITE_KEEP_SIZE | QFS_WRITE_KEEP_SETID;
  request->write.data = g_steal_pointer(&op->pages);
  request->write.offset = op->offset;
  if (op->call.fs->sharing->has_unseen_writers) {
    request->flags.write |= QFS_WRITE_IF_TIMESTAMP;
    request->write.if_timestamp = inode->record->timestamp;
  }
  qfs_call_submit_mutation_locked(&op->call, inode, request, request_done);
}

static void record_missing_locked(Rescue *op) {
  QfsInode *inode = op->call.inode;
  QfsRequest *request = qfs_inode_setattr_locked(inode, NULL, NULL);
  request->setattr.missing = g_array_new(FALSE, FALSE, sizeof(QfsSpan));
  for (QfsSpan range = {0};
       qfs_refused_pages_find_locked(inode, QFS_PAGE_MISSING, range.lo, G_MAXUINT64, &range);
       range.lo = range.hi + 1)
    g_array_append_val(request->setattr.missing, range);
  if (op->call.fs->sharing->has_unseen_writers)
    request->setattr.if_timestamp = inode->record->timestamp;
  qfs_call_submit_mutation_locked(&op->call, inode, request, request_done);
}

/* --- Fetching pages from the kernel --- */

/* Continues the rescue of `ino` with `pages`, which end before the first page that the kernel has
 * dropped. NULL means that the kernel cannot be asked. */
static void pages_fetched(QfsFs *fs, fuse_ino_t ino, GBytes *pages) {
  QFS_LOCK_SCOPE(fs);
  QfsInode *inode = qfs_inode_get_locked(fs, ino);
  Rescue *op = inode != NULL ? (Rescue *)inode->rescue : NULL;
  if (op != NULL && op->state == RESCUE_FETCHING) {
    op->state = pages != NULL ? RESCUE_WRITING : RESCUE_GIVING_UP;
    if (pages != NULL && g_bytes_get_size(pages) > 0)
      op->pages = g_bytes_ref(pages);
    else
      op->offset++; /* The search continues with the next page. */
    if (qfs_call_unpark_locked(&op->call))
      qfs_fs_run_after_unlock_locked(fs, qfs_call_resume, op);
  }
  qfs_inode_unref_locked(fs, inode);
}

void qfs_op_retrieve_reply(fuse_req_t req, void *cookie, fuse_ino_t ino, off_t offset,
                           struct fuse_bufvec *pages) {
  /* Without splicing, libfuse passes one buffer in memory. */
  g_autoptr(GBytes) bytes = qfs_session_take_bytes(pages->buf[0].mem, pages->buf[0].size);
  fuse_reply_none(req);
  pages_fetched(cookie, ino, bytes);
}

static void fetch_pages(gpointer data) {
  Rescue *op = data;
  QfsFs *fs = op->call.fs;
  if (fuse_lowlevel_notify_retrieve(fs->se, op->ino, op->size, (off_t)op->offset, fs) != 0)
    pages_fetched(fs, op->ino, NULL);
  qfs_call_unref(&op->call);
}

/* --- The steps of a rescue --- */

static QfsFlow begin_locked(Rescue *op) {
  QfsCall *call = &op->call;
  if (!call->blocks_inodes && call->inode->blocked > 0)
    return qfs_call_park_locked(call, call->inode, 0);
  if (qfs_call_block_inodes_locked(call, call->inode, NULL) == QFS_SUSPENDED)
    return QFS_SUSPENDED;
  op->state = has_open_mapper_locked(call->inode) ? RESCUE_RECORDING : RESCUE_WRITING;
  return QFS_PROCEED;
}

static QfsFlow write_next_locked(Rescue *op) {
  QfsCall *call = &op->call;
  QfsSpan range;
  if (call->inode->key == NULL || g_atomic_int_get(&call->fs->is_unmounting) ||
      !qfs_refused_pages_find_locked(call->inode, QFS_PAGE_REFUSED, op->offset, QFS_MAX_WRITE,
                                     &range)) {
    op->state = RESCUE_GIVING_UP;
    return QFS_PROCEED;
  }
  if (op->pages != NULL) {
    write_pages_locked(op);
    return QFS_SUSPENDED;
  }
  op->state = RESCUE_FETCHING;
  op->offset = range.lo;
  op->size = range.hi + 1 - range.lo;
  qfs_fs_run_after_unlock_locked(call->fs, fetch_pages, qfs_call_ref(call));
  return qfs_call_park_locked(call, call->inode, 0);
}

static void give_up_locked(Rescue *op) {
  op->has_given_up = qfs_refused_pages_have_locked(op->call.inode, QFS_PAGE_REFUSED);
  qfs_refused_pages_give_up_locked(op->call.inode);
  op->state = RESCUE_RECORDING;
}

static void end_call(gpointer call) {
  qfs_call_end(call);
}

/* Ends the exclusive use before the pages are dropped, because a READ that fills one may be parked. */
static void finish_locked(Rescue *op) {
  QfsCall *call = &op->call;
  QfsInode *inode = call->inode;
  op->has_discarded =
      qfs_refused_pages_have_locked(inode, QFS_PAGE_SUPERSEDED) && !has_open_mapper_locked(inode);
  if (op->has_discarded)
    qfs_refused_pages_forget_locked(inode, QFS_PAGE_SUPERSEDED);
  qfs_inode_unblock_locked(inode);
  op->state = RESCUE_WAITING;
  if (op->has_given_up || op->has_discarded) {
    qfs_fs_run_after_unlock_locked(call->fs, qfs_calls_resume, qfs_inode_wake_locked(inode));
    qfs_page_cache_drop_locked(call->fs, inode, end_call, call);
  } else {
    qfs_fs_run_after_unlock_locked(call->fs, end_call, call);
  }
}

static void run_rescue(QfsCall *call) {
  Rescue *op = (Rescue *)call;
  QFS_LOCK_SCOPE(call->fs);
  if (op->state == RESCUE_FETCHING) {
    qfs_call_park_locked(call, call->inode, 0);
    return;
  }
  if ((op->state == RESCUE_WAITING && begin_locked(op) == QFS_SUSPENDED) ||
      (op->state == RESCUE_WRITING && write_next_locked(op) == QFS_SUSPENDED))
    return;
  if (op->state == RESCUE_GIVING_UP)
    give_up_locked(op);
  if (op->state == RESCUE_RECORDING && must_record_locked(call->inode))
    record_missing_locked(op);
  else
    finish_locked(op);
}

static void repeat_rescues(gpointer data) {
  QfsFs *fs = data;
  const gboolean may_write = qfs_fs_may_write(fs);
  qfs_fs_lock(fs);
  fs->open_files->repeats_rescues = !may_write && !g_atomic_int_get(&fs->is_unmounting);
  if (fs->open_files->repeats_rescues)
    qfs_timer_add(fs->timer, g_get_monotonic_time() + REPEAT_US, repeat_rescues, fs);
  qfs_fs_unlock(fs);
  if (may_write && !g_atomic_int_get(&fs->is_unmounting))
    qfs_page_rescue_start_all(fs);
}

static void log_outcome(const Rescue *op, const char *key) {
  g_autofree char *path = qfs_paths_of_key(key, op->call.fs);
  if (op->has_given_up)
    qfs_log_key(path,
                "'%s' is incomplete, because the store has refused changes to its mapping; write "
                "the file again",
                path);
  if (op->has_discarded)
    qfs_log_key(
        path,
        "discarded refused changes to a mapping of '%s', because its writer has lost a lock "
        "or another host has changed the file",
        path);
}

/* The unmount may end the call while it is parked. */
static void end_rescue(QfsCall *call) {
  Rescue *op = (Rescue *)call;
  QfsFs *fs = call->fs;
  QfsInode *inode = call->inode;
  qfs_fs_lock(fs);
  if (op->state != RESCUE_WAITING)
    qfs_inode_unblock_locked(inode);
  inode->rescue = NULL;
  if (inode->refused_pages != NULL && !fs->open_files->repeats_rescues &&
      (must_record_locked(inode) || has_unsettled_pages_locked(inode))) {
    fs->open_files->repeats_rescues = TRUE;
    qfs_timer_add(fs->timer, g_get_monotonic_time() + REPEAT_US, repeat_rescues, fs);
  }
  g_autofree char *key = inode->named ? name_key_locked(inode) : NULL;
  GSList *woken = qfs_inode_wake_locked(inode);
  qfs_fs_unlock(fs);
  if (key != NULL)
    log_outcome(op, key);
  g_clear_pointer(&op->pages, g_bytes_unref);
  qfs_calls_run(woken);
}

QfsCall *qfs_page_rescue_new_locked(QfsFs *fs, QfsInode *inode) {
  if (inode->refused_pages == NULL || inode->rescue != NULL ||
      !(has_unsettled_pages_locked(inode) || must_record_locked(inode)))
    return NULL;
  QfsCall *call = qfs_call_new_internal(fs, sizeof(Rescue));
  call->run = run_rescue;
  call->end = end_rescue;
  call->author = inode->refused_author;
  call->inode = qfs_inode_ref_locked(inode);
  ((Rescue *)call)->ino = inode->ino;
  return inode->rescue = call;
}

QfsFlow qfs_page_rescue_await_locked(QfsCall *call) {
  QfsInode *inode = call->inode;
  if (inode->rescue == NULL && !has_unsettled_pages_locked(inode))
    return QFS_PROCEED;
  if (inode->rescue == NULL)
    qfs_fs_run_after_unlock_locked(call->fs, qfs_call_resume,
                                   qfs_page_rescue_new_locked(call->fs, inode));
  return qfs_call_park_locked(call, inode, 0);
}

void qfs_page_rescue_start_all(QfsFs *fs) {
  GSList *calls = NULL;
  qfs_fs_lock(fs);
  g_autoptr(GPtrArray) inodes = qfs_incomplete_list_locked(fs);
  for (guint i = 0; i < inodes->len; i++) {
    QfsCall *call = qfs_page_rescue_new_locked(fs, inodes->pdata[i]);
    if (call != NULL)
      calls = g_slist_prepend(calls, call);
  }
  qfs_fs_unlock(fs);
  qfs_calls_run(calls);
}

/* --- Reports --- */

/* Returns the keys of the files that have missing ranges, or only of those that are unrecorded. */
static GPtrArray *list_keys(QfsFs *fs, gboolean only_unrecorded) {
  GPtrArray *keys = g_ptr_array_new_with_free_func(g_free);
  QFS_LOCK_SCOPE(fs);
  g_autoptr(GPtrArray) inodes = qfs_incomplete_list_locked(fs);
  for (guint i = 0; i < inodes->len; i++) {
    const QfsInode *inode = inodes->pdata[i];
    if (must_record_locked(inode) ||
        (qfs_refused_pages_have_locked(inode, QFS_PAGE_REFUSED) &&
         !has_open_mapper_locked(inode)) ||
        (!only_unrecorded && qfs_missing_any(inode->record)))
      g_ptr_array_add(keys, name_key_locked(inode));
  }
  return keys;
}

gboolean qfs_page_rescue_is_complete(QfsFs *fs) {
  g_autoptr(GPtrArray) keys = list_keys(fs, TRUE);
  for (guint i = 0; i < keys->len; i++) {
    g_autofree char *path = qfs_paths_of_key(keys->pdata[i], fs);
    qfs_log_key(path,
                "'%s' is incomplete, and the store could not record that; after the next mount it "
                "shows older bytes or zeros, so write it again",
                path);
  }
  return keys->len == 0;
}

static gint by_text(gconstpointer a, gconstpointer b) {
  return g_strcmp0(*(char *const *)a, *(char *const *)b);
}

char **qfs_page_rescue_report(guint max, guint *out_files, guint *out_unrecorded, gpointer fs) {
  g_autoptr(GPtrArray) unrecorded = list_keys(fs, TRUE);
  g_autoptr(GPtrArray) keys = list_keys(fs, FALSE);
  *out_unrecorded = unrecorded->len;
  *out_files = keys->len;
  g_ptr_array_sort(keys, by_text);
  char **paths = g_new0(char *, max + 1);
  for (guint i = 0; i < MIN(keys->len, max); i++)
    paths[i] = qfs_paths_of_key(keys->pdata[i], fs);
  return paths;
}
