/* store_notes.c - saves the results of background jobs on its own thread. See store_notes.h. */
#include "cluster/embedded/runtime/store_notes.h"

#include "cluster/embedded/runtime/thread_exit.h"

#define STOP_TIMEOUT_US (5 * G_USEC_PER_SEC)

/* The notes that have not been written yet. A field is 0 or NULL if there is no such note. */
typedef struct {
  gint64 scrubbed_ms, collected_ms;
  GArray *unreadable_rows;
} Pending;

struct QfsStoreNotes {
  QfsStore *store;
  GThread *thread;
  QfsThreadExit ended;
  GMutex lock; /* It is never held across a disk access. */
  GCond wake;
  Pending pending; /* Guarded by `lock`. */
  gboolean quit;   /* Guarded by `lock`. */
};

static gboolean is_empty(const Pending *pending) {
  return pending->scrubbed_ms == 0 && pending->collected_ms == 0 &&
         pending->unreadable_rows == NULL;
}

/* Waits for notes and takes them. The result is empty if the thread is to exit. */
static Pending take_pending(QfsStoreNotes *self) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&self->lock);
  while (is_empty(&self->pending) && !self->quit)
    g_cond_wait(&self->wake, &self->lock);
  const Pending taken = self->pending;
  self->pending = (Pending){0};
  return taken;
}

static gpointer run(gpointer data) {
  QfsStoreNotes *self = data;
  for (Pending taken = take_pending(self); !is_empty(&taken); taken = take_pending(self)) {
    g_autoptr(GArray) rows = taken.unreadable_rows;
    if (rows != NULL)
      qfs_store_note_unreadable_rows(self->store, rows);
    if (taken.scrubbed_ms != 0)
      qfs_store_note_scrub(self->store, taken.scrubbed_ms);
    if (taken.collected_ms != 0)
      qfs_store_note_collection(self->store, taken.collected_ms);
  }
  qfs_thread_exit_signal(&self->ended);
  return NULL;
}

QfsStoreNotes *qfs_store_notes_new(QfsStore *store) {
  QfsStoreNotes *self = g_new0(QfsStoreNotes, 1);
  self->store = store;
  qfs_thread_exit_init(&self->ended);
  g_mutex_init(&self->lock);
  g_cond_init(&self->wake);
  self->thread = g_thread_new("qfs-notes", run, self);
  return self;
}

void qfs_store_notes_save_scrub(QfsStoreNotes *self, gint64 at_ms) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&self->lock);
  self->pending.scrubbed_ms = at_ms;
  g_cond_signal(&self->wake);
}

void qfs_store_notes_save_collection(QfsStoreNotes *self, gint64 at_ms) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&self->lock);
  self->pending.collected_ms = at_ms;
  g_cond_signal(&self->wake);
}

void qfs_store_notes_save_unreadable_rows(QfsStoreNotes *self, GArray *rows) {
  g_autoptr(GMutexLocker) locker G_GNUC_UNUSED = g_mutex_locker_new(&self->lock);
  g_clear_pointer(&self->pending.unreadable_rows, g_array_unref);
  self->pending.unreadable_rows = g_array_ref(rows);
  g_cond_signal(&self->wake);
}

gboolean qfs_store_notes_free(QfsStoreNotes *self) {
  g_mutex_lock(&self->lock);
  self->quit = TRUE;
  g_cond_signal(&self->wake);
  g_mutex_unlock(&self->lock);
  /* A thread that is blocked on the disk will use this memory when it resumes. */
  if (!qfs_thread_exit_wait(&self->ended, g_get_monotonic_time() + STOP_TIMEOUT_US))
    return FALSE;
  g_thread_join(self->thread);
  qfs_thread_exit_clear(&self->ended);
  g_mutex_clear(&self->lock);
  g_cond_clear(&self->wake);
  g_free(self);
  return TRUE;
}
