/* trash_private.h - what the files of this folder share. */
#pragma once

#include "fs/cli/history/trash/deleted.h"

typedef struct {
  const QfsDeleted *top;
  const QfsRecord *first; /* The deletion that names the moment, or NULL to select everything. */
  gint64 time_ns;         /* Its time, or 0. */
  gboolean in_place;
  QfsRemoval result;
} Selection;

gboolean is_directory(const QfsRecord *record);
gboolean is_range(const QfsRecord *record);
gboolean is_later(const QfsRecord *a, const QfsRecord *b);
GPtrArray *records_new(void);
gint by_until(gconstpointer a, gconstpointer b);
QfsDeleted *child_of(QfsDeleted *parent, const char *name);
guint64 directory_of(const QfsRecord *row);
GPtrArray *entries_in(const GPtrArray *entries, guint64 number);
const QfsRecord *home_of(const QfsDeleted *parent, const QfsRecord *entry);
gboolean is_exposed(const Selection *selection, const QfsDeleted *node, const QfsRecord *entry);
QfsRestoreNode *add_node(GPtrArray *nodes, const QfsDeleted *node, const QfsRecord *entry,
                         GPtrArray *children);
void restore_node_free(gpointer data);
GPtrArray *select_sidecars(Selection *selection, const QfsDeleted *node, const QfsRecord *entry);
void withhold(QfsRemoval *removal, const QfsDeleted *sidecar);
gboolean grants_no_more(const QfsRecord *directory, const QfsRecord *original);
