/* exiting_process.h - processes that have ended but for threads that wait in the kernel, as for a disk that
 * hangs.
 *
 * Such a process runs no more of its program: each of its threads ends with the system call that it
 * is in. Until the last one has, the process keeps all that it had open, and every lock. What none
 * of its threads is at is free all the same. To tell what that is, a thread at a node's files has a
 * name that ends with the node's number: QFS_THREAD_AT.
 *
 * Any thread.
 */
#pragma once

#include <glib.h>

G_BEGIN_DECLS

/* Of what it does there, in up to five letters, and the node's number; 0: it is at files that the
 * next process does not mind. */
#define QFS_THREAD_AT "qfs-%s-%u"

gboolean qfs_process_is_dying(int pid); /* also of one that its parent has not waited for */
/* The same, and its threads are at nothing but files of nodes: *out_nodes, as bits from node 1
 * on. */
gboolean qfs_process_is_dying_at(int pid, guint64 *out_nodes);

/* Identifies this process's PID namespace: the number of a process in another one says nothing
 * here. 0: unknown. */
guint64 qfs_pid_namespace(void);

G_END_DECLS
