/* download.h - reads regions and chunks of one version of a long value.
 *
 * The `spans` of a record are the name of the last write to its object. Regions change in place;
 * those of an older version are read from etcd's history, at the record's `seq`. Pieces never
 * change. So what is cached here never gets outdated.
 *
 * Each step is called again, with the same arguments, until it returns TRUE. Then `status` is
 * QFS_OK; QFS_STALE: the version was replaced, and is gone; or QFS_IO: it is damaged.
 *
 * Threading: the thread of the environment.
 */
#pragma once

#include "cluster/etcd/log/cache.h"
#include "cluster/etcd/values/blobs.h"
#include "cluster/status.h"

G_BEGIN_DECLS

typedef struct {
  QfsStatus status;
  guint64 end; /* the number of the first region behind those that were loaded; 0: none were */

  /* private */
  EtcdIo *io;
  EtcdCache *cache;
  QfsRecord *record;
  GHashTable *regions; /* number -> EtcdRegion */
  GHashTable *chunks;  /* index -> GBytes */
  GArray *reads;
  EtcdFuture *of_regions, *of_object;
  gboolean is_past;
  char *missing; /* a piece */
} EtcdDownload;

EtcdDownload *etcd_download_new(EtcdIo *io, EtcdCache *cache, const QfsRecord *record);
void etcd_download_free(EtcdDownload *download);

/* Step: loads the regions of the chunks `first` to `last`. With a `limit` it stops after so many
 * that are not all holes. */
gboolean etcd_download_regions(EtcdDownload *download, guint64 first, guint64 last, guint limit);
const EtcdRegion *etcd_download_region(const EtcdDownload *download, guint64 number); /* or NULL */
const EtcdPlace *etcd_download_place(const EtcdDownload *download, guint64 index);
/* The first chunk from `index` on that is a hole, or that is none; else the first behind `end`. */
guint64 etcd_download_seek(const EtcdDownload *download, guint64 index, gboolean to_hole);

/* Names a chunk of the loaded regions that is to be read; in ascending order, each once. */
void etcd_download_want(EtcdDownload *download, guint64 index);
/* Step: reads them. */
gboolean etcd_download_chunks(EtcdDownload *download);
gboolean etcd_download_awaits_bucket(const EtcdDownload *download);
GBytes *etcd_download_chunk(const EtcdDownload *download, guint64 index); /* NULL: a hole */

/* Step: QFS_STALE unless the version is the newest one of an object that still exists. */
gboolean etcd_download_verify(EtcdDownload *download);

/* A writer tells what the next one is likely to need. */
void etcd_remember_region(EtcdCache *cache, const QfsRecord *record, guint64 number, GBytes *value);
void etcd_remember_chunk(EtcdCache *cache, const EtcdPlace *place, GBytes *data);

G_END_DECLS
