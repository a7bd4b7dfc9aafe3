/* handle_groups.h - the list of an inode's handles, and the subsets of it that requests search.
 *
 * A server may have one log file open ten thousand times. Each open and each write asks questions
 * such as "has any handle deferred a truncation?", and reading all handles for the answer would make
 * the total cost quadratic. The inode therefore also lists its handles by group.
 *
 * A handle that qualifies for a group is in it. A handle that no longer qualifies may stay until it is
 * regrouped, so a search still tests each member. The members are in no particular order.
 *
 * Threading: all functions are called with fs->lock held. None of them fails.
 */
#pragma once

#include "fs/inode/call_and_handle.h"

/* Adds a new handle to inode->handles and to its groups. */
void qfs_handle_list_locked(QfsHandle *handle);
/* Removes a handle from inode->handles and from all groups, for good. */
void qfs_handle_unlist_locked(QfsHandle *handle);
/* Updates the groups of a handle. Must be called after each change that may qualify it for a group. */
void qfs_handle_regroup_locked(QfsHandle *handle);

static inline QfsHandle *qfs_handle_at(const GList *link) {
  return link != NULL ? link->data : NULL;
}

/* Returns the first member of a group, or NULL if it is empty. */
static inline QfsHandle *qfs_handle_group_first(const QfsInode *inode, QfsHandleGroup group) {
  return inode->handle_groups != NULL ? qfs_handle_at(inode->handle_groups[group].head) : NULL;
}

static inline QfsHandle *qfs_handle_group_next(const QfsHandle *handle, QfsHandleGroup group) {
  return handle != NULL ? qfs_handle_at(handle->group_links[group].next) : NULL;
}

/* Declares `handle` and loops over a group. The body may regroup the current handle. */
#define QFS_FOR_EACH_HANDLE(handle, inode, group)                                                  \
  for (QfsHandle *handle = qfs_handle_group_first(inode, group),                                   \
                 *next_ = qfs_handle_group_next(handle, group);                                    \
       (handle) != NULL; (handle) = next_, next_ = qfs_handle_group_next(handle, group))
