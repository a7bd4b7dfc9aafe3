/* sim_vfs.h - in-memory files with fault injection, which SQLite uses through its VFS interface.
 *
 * Each node has a volume that owns its files. For each file, the volume keeps the contents of
 * the page cache, the contents of stable storage, and the ordered list of writes between the
 * two. The real storage code runs on these files unchanged, and faults.c decides when faults
 * occur.
 *
 * The failure model has three rules:
 * - A write, truncation or creation is stable once the file has been synced. A deletion is stable
 *   once any file has been synced. A power failure preserves an arbitrary subset of the other
 *   changes, and can tear a write at 512-byte sector boundaries.
 * - A failed sync drops some of the changes that it should have made stable. Later syncs do not
 *   write those changes, and the cache may or may not still show them. A failed write may have
 *   written a prefix of its data.
 * - While `dead` is set because the process was killed, no file can be changed.
 *
 * SQLite's VFS cannot rename a file, so storage/sqlite/tables/quarantine.c calls the operating system
 * directly. The simulator is linked with wrappers for those calls (meson.build), which also apply
 * them to the simulated files. Their effect is stable at once, and they never fail.
 *
 * Injected faults reach SQLite as its ordinary error codes. The VFS is used on one thread.
 */
#pragma once

#include "tests/sim/random.h"

typedef struct SimVolume SimVolume;
struct SimVolume {
  char *dir;
  SimRandom random;
  GPtrArray *files;       /* The volume's files, as File structs. */
  GPtrArray *copy;        /* A saved copy of all files, or NULL if none was saved. */
  guint64 syncs;          /* Incremented whenever the contents of stable storage change. */
  const SimVolume *shown; /* The volume that this view shows, or NULL if this is not a view. */

  /* The following fields request faults. */
  gboolean dead;
  gboolean full; /* TRUE if no file can grow. */
  guint fail_in; /* If nonzero, the n-th write, sync or truncation from now fails. */
  gboolean stay; /* If TRUE, all writes, syncs and truncations fail after the first failure. */
  gboolean lossless_sync_failure; /* If TRUE, a failed sync drops no data. */
  guint read_fail_in;             /* If nonzero, the n-th read from now fails once. */
  gboolean had_read_error;        /* TRUE once that has happened. */

  /* Numbers of torn writes, failed calls, and failed syncs that dropped data. */
  guint64 n_torn, n_failed, n_dropped;
  guint64 n_orphans; /* Number of files that were deleted while they were open. */
};

typedef enum {
  SIM_DAMAGE_DELETE,   /* Deletes all files. */
  SIM_DAMAGE_NO_LOG,   /* Deletes the write-ahead log. */
  SIM_DAMAGE_NO_FILE,  /* Deletes the database file but keeps its write-ahead log. */
  SIM_DAMAGE_TRUNCATE, /* Truncates the database or its log at a random offset. */
  SIM_DAMAGE_GARBAGE,  /* Overwrites the database file with random bytes. */
  SIM_DAMAGE_OLD_COPY, /* Restores the files that sim_volume_keep_copy has saved. */
  SIM_DAMAGE_FLIP,     /* Flips bits in the database or its log, sometimes within one page. */
} SimDamage;

typedef enum {
  SIM_PAGE_WRONG_CHECKSUM, /* Only the checksum changes, so all rows of the page survive. */
  SIM_PAGE_DESTROYED,      /* The page is zeroed, replaced by another page, or has a bit flipped. */
  SIM_PAGE_OUTDATED,       /* The page reverts to what sim_volume_keep_copy has saved. */
} SimPageDamage;

/* A time during which reads fail on all volumes, although their data is intact. */
typedef struct {
  const gint64 *now_us; /* The simulator's clock, or NULL for no outage. */
  gint64 until_us;
  guint chunk_percent,
      page_percent; /* The unreadable share of the chunk files, and of the others. */
  guint64 seed;     /* Selects those places. */
} SimOutage;

/* Replaces the current outage. While there is one, the storage code's sleeps count towards its end. */
void sim_vfs_set_outage(SimOutage outage);
/* Registers the simulated VFS as SQLite's default. May be called repeatedly. */
void sim_vfs_init(void);
/* Suspends fault injection while `quiet` is TRUE, so that the checks can read the files. */
void sim_vfs_set_quiet(gboolean quiet);

/* Creates a volume for all files below `dir`. `seed` determines the effects of its faults. */
SimVolume *sim_volume_new(const char *dir, guint64 seed);
/* Frees a volume, none of whose files may be open. Accepts NULL. */
void sim_volume_free(SimVolume *volume);
/* Creates a read-only view, in directory `dir`, of the data that is certainly on stable storage
 * in `volume`. The volume must outlive the view. */
SimVolume *sim_volume_new_view(const SimVolume *volume, const char *dir);
/* Refreshes a view, and must be called before reading if the `syncs` counter of the underlying
 * volume has changed. Open files stay open. Returns FALSE if files were created or deleted, in
 * which case the caller must create a new view. */
gboolean sim_volume_renew_view(SimVolume *view);

/* Returns TRUE if the volume has a database file. */
gboolean sim_volume_has_database(SimVolume *volume);

/* Simulates a power failure. No file of the volume may be open. */
void sim_volume_lose_power(SimVolume *volume);
/* Damages the volume, none of whose files may be open. Returns FALSE if the required file or
 * saved copy does not exist. */
gboolean sim_volume_damage(SimVolume *volume, SimDamage damage);
/* Damages a random page of the database, which may be open. Returns the page's number, or 0 if no
 * page is suitable. */
guint sim_volume_damage_page(SimVolume *volume, SimPageDamage damage);
/* Returns the contents of the database or its write-ahead log, which a test may change in place. */
GByteArray *sim_volume_bytes(SimVolume *volume, gboolean log);
/* Saves a copy of all files, which SIM_DAMAGE_OLD_COPY restores. */
void sim_volume_keep_copy(SimVolume *volume);
