/* operator.h - simulated etcd clusters without random clients or faults, in which a scenario mounts
 * hosts and submits requests step by step.
 *
 * A site has one bucket and up to two clusters, which run in the same virtual time. All functions
 * abort the process if a step that must succeed does not.
 */
#pragma once

#include "world.h"

#define SITE_GARBAGE_DELAY_S 8
/* The time after which all garbage is collected, including the blobs of a host that was killed. */
#define SITE_COLLECTED_MS (5 * SITE_GARBAGE_DELAY_S * 1000)
#define SITE_STALE_MS 60000
#define SITE_LARGE_BYTES (3 * QFS_CHUNK_SIZE)

typedef struct {
  World live, copy; /* `copy` has no server until site_start_copy. */
  guint log_handler;
} Site;

typedef enum {
  MOUNT_READ_ONLY = 1,
  MOUNT_LONG_LEASE = 2, /* The session outlasts the scenario. Otherwise the lease is 2 seconds. */
  MOUNT_NO_BUCKET = 4,
  MOUNT_READ_PERMITS = 8,
  /* `gc_delay`, `compact` and `history` have their defaults, not SITE_GARBAGE_DELAY_S, 0 and 0. */
  MOUNT_DEFAULT_SETTINGS = 16,
  MOUNT_STALE_READS = 32,       /* `stale_reads` is SITE_STALE_MS. */
  MOUNT_SMALL_CACHE = 64,       /* Each cache holds 100 kB. */
  MOUNT_READ_ONLY_USER = 128,   /* The host is read-only, and etcd denies it all writes. */
  MOUNT_SMALL_QUOTA = 1024,     /* The host has the option etcd_quota=1M. */
  MOUNT_OFFERS_SETTINGS = 2048, /* The scenario submits a CONFIGURE request, as a mount does. */
} MountFlags;

/* Creates a site with an empty live cluster. site_free unmounts the remaining hosts. */
Site *site_new(void);
void site_free(Site *site);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(Site, site_free)
/* Advances the virtual time of both clusters. */
void site_run(Site *site, guint span_ms);
/* Starts the second cluster from `snapshot`, and takes ownership of it. */
void site_start_copy(Site *site, Server *snapshot);
/* Replaces the live cluster's server with `snapshot`, and takes ownership of it. */
void site_restore(Site *site, Server *snapshot);

/* Mounts a host of the cluster `world` and waits until it is ready. The site owns the host. */
Host *site_mount(Site *site, World *world, MountFlags flags);
/* Like site_mount, but does not wait. The host's wall clock is ahead by `skew_ms`. */
Host *site_begin_mount(World *world, MountFlags flags, gint64 skew_ms);
void site_unmount(Site *site, Host *host);
/* Submits a request and waits for its status. The caller keeps the request. */
QfsStatus site_submit(Site *site, Host *host, QfsRequest *request);
/* These functions replace a file with `size` bytes, look it up, and delete it. */
QfsStatus site_put(Site *site, Host *host, const char *key, gsize size);
QfsStatus site_get(Site *site, Host *host, const char *key);
QfsStatus site_remove(Site *site, Host *host, const char *key);
/* Returns the newly allocated names of the bucket's objects, one per line. Claims are included only
 * if `with_claims` is set. */
char *site_objects(const Site *site, gboolean with_claims);
