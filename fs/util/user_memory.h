/* user_memory.h - counts the bytes of the daemon's memory that each user keeps allocated.
 *
 * Open control files and the extended attributes of removed files cannot be evicted, because they
 * exist nowhere else. Each such object has a QfsCharge against one user. The limits allow for
 * the user's event logs (fs/control/watchers.h) and for the shared cache of extended attributes
 * (fs/inode/xattr_cache.h), so that all of them together stay below 32 MiB.
 *
 * Threading: the totals belong to the process and have a leaf lock. The owner of a QfsCharge must
 * serialize the calls for that charge.
 */
#pragma once

#include <glib.h>
#include <sys/types.h>

/* The limit for memory without which a command fails. */
#define QFS_USER_BYTES_MAX (20u << 20)
/* The limit for memory that the user can do without. It is lower, so that such memory never makes
 * the user's commands fail. */
#define QFS_USER_SPARE_BYTES_MAX (8u << 20)

/* The bytes that one object adds to a user's total. A zeroed struct is an empty charge. */
typedef struct {
  uid_t uid;
  gsize bytes;
} QfsCharge;

/* Makes `charge` stand for `bytes` of the user `uid`. Returns FALSE and changes nothing if that
 * would raise the user's total and leave it above `limit` bytes. */
gboolean qfs_charge_set(QfsCharge *charge, uid_t uid, gsize bytes, gsize limit);
/* Empties `charge`. Call this before its object is freed. */
void qfs_charge_clear(QfsCharge *charge);
