/* hash.h - the hash function for all tables in memory whose keys a user can choose.
 *
 * With a predictable function, a user could create names that all collide, and every operation on
 * such a table would scan them under a global lock. These functions therefore compute SipHash-1-3
 * (Aumasson and Bernstein, "SipHash: a fast short-input PRF") with a key that each process draws at
 * random. Never store a result or send it to another process; use qfs_key_hash for that.
 *
 * The functions cannot fail, and may be called from any thread.
 */
#pragma once

#include <glib.h>

/* A GHashFunc for strings. Use it instead of the one in GLib. */
guint qfs_str_hash(gconstpointer string);
/* A GHashFunc for pointers to 64-bit integers. */
guint qfs_int64_hash(gconstpointer number);
/* Returns a 64-bit hash of `salt` and `string`. If the salt is secret, users may see the result, because
 * it says nothing about the other hashes. */
guint64 qfs_salted_hash(guint64 salt, const char *string);
/* Replaces the random key, so that tables have the same order in every run of the simulator. Call
 * this before the process computes its first hash. */
void qfs_hash_set_key(guint64 low, guint64 high);
