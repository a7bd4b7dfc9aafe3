/* read_thread.h - direct reads at one node, by a thread of its own: for those who must not wait for
 * that node's disk.
 *
 * The thread is started with the first read, and takes one after another.
 * Threading: push from anywhere, without blocking; the rest belongs to the owner.
 */
#pragma once

#include "cluster/replicas/runtime/reader_pool.h"

G_BEGIN_DECLS

typedef struct QfsReadThread QfsReadThread;

/* `done` takes the answered read over; it is called by the thread, without locks. */
QfsReadThread *qfs_read_thread_new(guint node, QfsReaderPool *readers,
                                   void (*done)(gpointer owner, QfsRead *read), gpointer owner);
void qfs_read_thread_push(QfsReadThread *thread, QfsRead *read); /* takes it over */
/* ends it after the current read; what waits is dropped */
void qfs_read_thread_quit(QfsReadThread *thread);
/* FALSE: the thread is still at its disk at `until_us` (monotonic), and nothing of this may be
 * freed. */
gboolean qfs_read_thread_join(QfsReadThread *thread, gint64 until_us);
void qfs_read_thread_free(QfsReadThread *thread); /* after a join that was TRUE; accepts NULL */

G_END_DECLS
