/* download.h - reads the chunk map and the chunks of one version of a large value.
 *
 * In this engine, the `spans` of a record hold the ID of the last write to its object. The
 * regions of the chunk map (chunk_map.h) are updated in place, so those of an older version are
 * read from etcd's history, at the revision in the record's `seq`. Blobs never change. Regions
 * are cached by write ID and chunks by blob, so cache entries never become outdated.
 *
 * Errors: the caller repeats each step function with the same arguments until it returns TRUE.
 * `status` is then QFS_OK, QFS_STALE if the version was replaced and its data is gone, or QFS_IO
 * if the data is corrupt or missing.
 *
 * Threading: only the environment's thread (env.h) may call these functions. None of them
 * blocks.
 */
#pragma once

#include "cluster/etcd/session/cache.h"
#include "cluster/etcd/values/blobs.h"
#include "cluster/layout.h"
#include "cluster/status.h"

typedef struct {
  QfsStatus status;
  /* Number of the chunk map region that follows the last loaded one, or 0 if none was loaded. */
  guint64 end;

  /* The remaining fields are private to download.c. */
  EtcdIo *io;
  EtcdCache *cache;
  QfsRecord *record;
  GHashTable *regions; /* The loaded regions of the chunk map (EtcdRegion), by region number. */
  GHashTable *chunks;  /* Maps a chunk index to the chunk's data (GBytes). */
  GArray *reads;
  EtcdFuture *regions_future, *object_future;
  gboolean reads_old_revision;
  guint64 next_checked; /* The chunk at which etcd_download_check_kept continues. */
  char *missing;        /* Name of a blob that was not found, or NULL. */
} EtcdDownload;

/* Creates a download of the version `record`, and takes a reference to the record. `io` and
 * `cache` are borrowed. Free the result with etcd_download_free. */
EtcdDownload *etcd_download_new(EtcdIo *io, EtcdCache *cache, const QfsRecord *record);
void etcd_download_free(EtcdDownload *download);

/* Loads the regions of the chunk map that cover the chunks `first` to `last`, and returns TRUE
 * when finished. If `limit` is not 0, it loads at most that many regions that contain data. The
 * download fails if those regions have more holes than the whole value, because etcd has then lost one. */
gboolean etcd_download_regions(EtcdDownload *download, guint64 first, guint64 last, guint limit);
/* Looks for a lost region in the parts of the chunk map that the change `plan` keeps without loading
 * them. It loads the last region if the change touches no existing chunk, and every region whose loss
 * new holes would hide from etcd_download_regions. The plan's chunks must have been counted, and the
 * download must serve no other purpose. Returns TRUE when finished. */
gboolean etcd_download_check_kept(EtcdDownload *download, const QfsLayout *plan);
/* Returns region `number` of the chunk map, or NULL if that region was not loaded or does not
 * exist in etcd. */
const EtcdRegion *etcd_download_region(const EtcdDownload *download, guint64 number);
/* Returns the location of chunk `index` within its blob. If the part of the chunk map that
 * covers the chunk was not loaded, the chunk is reported as a hole. */
const EtcdPlace *etcd_download_place(const EtcdDownload *download, guint64 index);
/* Returns the index of the first chunk at or after `index` that contains data. If the loaded part of
 * the chunk map has no such chunk, returns the first index after that part. */
guint64 etcd_download_next_data(const EtcdDownload *download, guint64 index);

/* Schedules chunk `index` for reading. The part of the chunk map that covers it must be loaded.
 * Chunks must be scheduled in ascending order, and each only once. */
void etcd_download_want(EtcdDownload *download, guint64 index);
/* Reads the chunks scheduled with etcd_download_want, and returns TRUE when finished. */
gboolean etcd_download_chunks(EtcdDownload *download);
/* Returns TRUE if the download is waiting for the object store. */
gboolean etcd_download_awaits_bucket(const EtcdDownload *download);
/* Returns the data of a downloaded chunk (borrowed), or NULL for a hole. */
GBytes *etcd_download_chunk(const EtcdDownload *download, guint64 index);

/* Checks that the large value still exists in etcd and that the version being downloaded is its
 * newest one, and sets `status` to QFS_STALE otherwise. Returns TRUE when the check is finished. */
gboolean etcd_download_verify(EtcdDownload *download);

/* These functions add a region of the chunk map, or a chunk, to the cache. A writer uses them
 * for data that the next write is likely to need. */
void etcd_remember_region(EtcdCache *cache, const QfsRecord *record, guint64 number, GBytes *value);
void etcd_remember_chunk(EtcdCache *cache, const EtcdPlace *place, GBytes *data);
