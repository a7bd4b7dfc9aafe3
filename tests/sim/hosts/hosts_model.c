/* hosts_model.c - implements the sequential filesystem model and compares it with the table. */
#include "hosts_model.h"
#include "storage/record/expiry.h"

#include <string.h>

typedef struct {
  guint64 number, timestamp;
  gboolean is_directory;
  guint64 parent; /* For a directory, the inode number of its parent. */
  guint names;
  gboolean was_linked;
  gint64 deadline_ms;
  GByteArray *bytes;
} Inode;

struct HostsModel {
  GHashTable *names;  /* Maps each key to its Inode. */
  GHashTable *inodes; /* Maps numbers to Inode, including inodes without a name. */
};

static void inode_free(gpointer data) {
  g_byte_array_unref(((Inode *)data)->bytes);
  g_free(data);
}

HostsModel *hosts_model_new(void) {
  HostsModel *model = g_new(HostsModel, 1);
  model->names = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
  model->inodes = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, inode_free);
  return model;
}

void hosts_model_free(HostsModel *model) {
  g_hash_table_unref(model->names);
  g_hash_table_unref(model->inodes);
  g_free(model);
}

/* ---- the tree ---- */

static Inode *named(const HostsModel *model, const char *key) {
  return g_hash_table_lookup(model->names, key);
}

static Inode *numbered(const HostsModel *model, guint64 number) {
  return g_hash_table_lookup(model->inodes, &number);
}

static gboolean has_parent(const HostsModel *model, const char *key) {
  const Inode *parent = numbered(model, qfs_key_dir(key));
  return qfs_key_dir(key) <= QFS_ROOT_NUMBER || (parent != NULL && parent->names > 0);
}

static gboolean is_in(gpointer key, gpointer inode, gpointer directory) {
  return qfs_key_dir(key) == ((const Inode *)directory)->number;
}

static gboolean has_entries(const HostsModel *model, Inode *directory) {
  return g_hash_table_find(model->names, is_in, directory) != NULL;
}

static gboolean is_below(const HostsModel *model, const char *key, const Inode *directory) {
  guint64 at = qfs_key_dir(key);
  while (at > QFS_ROOT_NUMBER && at != directory->number)
    at = numbered(model, at)->parent;
  return at == directory->number;
}

/* Points the name `key` at `inode`, or removes the name if `inode` is NULL. A file that thereby
 * loses its last name gets the name `keep`, unless `keep` is NULL. */
static void set_name(HostsModel *model, const char *key, Inode *inode, const char *keep) {
  Inode *previous = named(model, key);
  g_hash_table_remove(model->names, key);
  if (inode != NULL) {
    g_hash_table_insert(model->names, g_strdup(key), inode);
    inode->names++;
    inode->parent = qfs_key_dir(key);
  }
  if (previous != NULL && --previous->names == 0 && keep != NULL && !previous->is_directory)
    set_name(model, keep, previous, NULL);
}

static Inode *make(HostsModel *model, const char *key, gboolean is_directory,
                   const QfsTxn *decision) {
  g_assert_cmpstr(qfs_status_name(decision->status), ==, qfs_status_name(QFS_OK));
  const Inode *previous = numbered(model, decision->record->number);
  /* An inode number is never reused, except when a removed directory is created again. */
  g_assert_true(previous == NULL ||
                (is_directory && previous->is_directory && previous->names == 0));
  Inode *inode = g_new(Inode, 1);
  *inode = (Inode){.number = decision->record->number,
                   .is_directory = is_directory,
                   .bytes = g_byte_array_new()};
  g_hash_table_replace(model->inodes, &inode->number, inode);
  set_name(model, key, inode, NULL);
  return inode;
}

/* ---- requests ---- */

static void resize(GByteArray *bytes, guint64 size) {
  const guint previous = bytes->len;
  g_byte_array_set_size(bytes, (guint)size);
  if (size > previous)
    memset(bytes->data + previous, 0, size - previous);
}

static QfsStatus do_write(HostsModel *model, const QfsRequest *request, const QfsTxn *decision) {
  Inode *inode = named(model, request->key);
  if (inode != NULL && (request->flags.write & QFS_WRITE_EXCLUSIVE))
    return QFS_EXISTS;
  if (inode == NULL && !(request->flags.write & QFS_WRITE_CREATE))
    return QFS_NOT_FOUND;
  if (inode != NULL && inode->is_directory)
    return QFS_IS_DIRECTORY;
  if ((request->flags.write & QFS_WRITE_IF_TIMESTAMP) &&
      request->write.if_timestamp != (inode != NULL ? inode->timestamp : 0))
    return QFS_STALE;
  if (!has_parent(model, request->key))
    return QFS_NOT_FOUND;
  if (inode == NULL)
    inode = make(model, request->key, FALSE, decision);
  if (request->flags.write & QFS_WRITE_REPLACE)
    resize(inode->bytes, 0);
  gsize len;
  const guint8 *data = g_bytes_get_data(request->write.data, &len);
  const guint64 offset =
      request->flags.write & QFS_WRITE_APPEND ? inode->bytes->len : request->write.offset;
  g_assert_cmpuint(decision->offset, ==, offset);
  resize(inode->bytes, MAX(inode->bytes->len, offset + len));
  memcpy(inode->bytes->data + offset, data, len);
  return QFS_OK;
}

static gboolean is_due(const Inode *inode, const QfsRequest *request) {
  return inode != NULL && inode->deadline_ms != 0 &&
         inode->deadline_ms * 1000000 <= request->now_ns;
}

/* Returns TRUE if the request would renew, rename or remove a file whose deadline has passed. */
static gboolean is_late(const HostsModel *model, const QfsRequest *request) {
  const gboolean renames = request->type == QFS_REQUEST_RENAME;
  if (renames && (request->flags.rename & QFS_RENAME_EXCHANGE) &&
      is_due(named(model, request->rename.key2), request))
    return TRUE;
  return is_due(named(model, request->key), request) &&
         (renames ||
          (request->type == QFS_REQUEST_SETATTR && request->setattr.mask == QFS_ATTR_DEADLINE) ||
          (request->type == QFS_REQUEST_REMOVE && !(request->flags.remove & QFS_REMOVE_EXPIRED)));
}

static QfsStatus do_remove(HostsModel *model, const QfsRequest *request, Inode *inode) {
  if ((request->flags.remove & QFS_REMOVE_EXPIRED) && !is_due(inode, request))
    return QFS_STALE;
  if (inode->is_directory != ((request->flags.remove & QFS_REMOVE_DIRECTORY) != 0))
    return inode->is_directory ? QFS_IS_DIRECTORY : QFS_NOT_DIRECTORY;
  if (has_entries(model, inode))
    return QFS_NOT_EMPTY;
  set_name(model, request->key, NULL, request->remove.removal.keep);
  return QFS_OK;
}

static QfsStatus do_exchange(HostsModel *model, const QfsRequest *request, Inode *from, Inode *to) {
  if (to == NULL)
    return QFS_NOT_FOUND;
  if (is_below(model, request->rename.key2, from) || is_below(model, request->key, to))
    return QFS_INVALID;
  set_name(model, request->rename.key2, from, NULL);
  set_name(model, request->key, to, NULL);
  return QFS_OK;
}

static QfsStatus do_rename(HostsModel *model, const QfsRequest *request, Inode *from, Inode *to) {
  if (to != NULL && (request->flags.rename & QFS_RENAME_NOREPLACE))
    return QFS_EXISTS;
  if (to == from)
    return QFS_OK;
  if (to != NULL && to->is_directory != from->is_directory)
    return to->is_directory ? QFS_IS_DIRECTORY : QFS_NOT_DIRECTORY;
  if (!has_parent(model, request->rename.key2))
    return QFS_NOT_FOUND;
  if (to != NULL && has_entries(model, to))
    return QFS_NOT_EMPTY;
  if (is_below(model, request->rename.key2, from))
    return QFS_INVALID;
  set_name(model, request->rename.key2, from, request->rename.removal.keep);
  set_name(model, request->key, NULL, NULL);
  return QFS_OK;
}

static QfsStatus check_free(const HostsModel *model, const char *key) {
  return named(model, key) != NULL ? QFS_EXISTS : has_parent(model, key) ? QFS_OK : QFS_NOT_FOUND;
}

static QfsStatus do_set_deadline(Inode *inode, gint64 deadline_ms) {
  if (deadline_ms != 0 && (inode->is_directory || inode->was_linked))
    return inode->is_directory ? QFS_IS_DIRECTORY : QFS_TOO_MANY_LINKS;
  inode->deadline_ms = deadline_ms;
  return QFS_OK;
}

static QfsStatus do_link(HostsModel *model, const char *key, Inode *inode) {
  if (inode->is_directory)
    return QFS_IS_DIRECTORY;
  if (inode->deadline_ms != 0 && named(model, key) == NULL)
    return QFS_TOO_MANY_LINKS;
  const QfsStatus status = check_free(model, key);
  if (status == QFS_OK) {
    set_name(model, key, inode, NULL);
    inode->was_linked = TRUE;
  }
  return status;
}

static QfsStatus execute(HostsModel *model, const QfsRequest *request, const QfsTxn *decision) {
  Inode *inode = named(model, request->key);
  QfsStatus status = QFS_OK;
  if (is_late(model, request))
    return QFS_EXPIRED;
  if (inode == NULL && request->type != QFS_REQUEST_WRITE && request->type != QFS_REQUEST_CREATE)
    return QFS_NOT_FOUND;
  switch (request->type) {
  case QFS_REQUEST_WRITE:
    return do_write(model, request, decision);
  case QFS_REQUEST_CREATE:
    if ((status = check_free(model, request->key)) == QFS_OK)
      make(model, request->key, TRUE, decision);
    return status;
  case QFS_REQUEST_SETATTR:
    if (request->setattr.mask == QFS_ATTR_DEADLINE)
      return do_set_deadline(inode, request->setattr.deadline_ms);
    if (inode->is_directory)
      return QFS_IS_DIRECTORY;
    resize(inode->bytes, request->setattr.attr.size);
    return QFS_OK;
  case QFS_REQUEST_REMOVE:
    return do_remove(model, request, inode);
  case QFS_REQUEST_RENAME:
    return (request->flags.rename & QFS_RENAME_EXCHANGE ? do_exchange : do_rename)(
        model, request, inode, named(model, request->rename.key2));
  case QFS_REQUEST_LINK:
    return do_link(model, request->link.key2, inode);
  default:
    g_assert_nonnull(decision->record);
    g_assert_cmpuint(decision->record->number, ==, inode->number);
    g_assert_cmpuint(decision->record->timestamp, ==, inode->timestamp);
    return QFS_OK;
  }
}

void hosts_model_apply(HostsModel *model, const QfsRequest *request, const QfsTxn *decision) {
  const QfsStatus expected = execute(model, request, decision);
  g_assert_cmpstr(qfs_status_name(decision->status), ==, qfs_status_name(expected));
  /* A write is never superseded, however far behind its host's clock is. */
  g_assert_false(decision->superseded);
  g_assert_cmpint(decision->n_events > 0, ==, decision->n_writes > 0);
  for (guint i = 0; i < decision->n_writes; i++) {
    const QfsRecord *record = decision->writes[i].record;
    if (!qfs_record_exists(record) || qfs_record_is_link(record))
      continue;
    Inode *inode = numbered(model, record->number);
    g_assert_cmpuint(record->timestamp, >, inode->timestamp);
    inode->timestamp = record->timestamp;
  }
}

/* ---- the table ---- */

static void compare_bytes(KvTable *table, const QfsRecord *file, const Inode *inode) {
  QfsRequest *request = qfs_request_new(QFS_REQUEST_READ, file->key, NULL, NULL);
  request->read.version = qfs_record_ref(file);
  request->read.length = file->attr.size;
  kv_table_serve(table, NULL, request);
  g_assert_cmpint(request->status, ==, QFS_OK);
  g_assert_cmpmem(g_bytes_get_data(request->read.data, NULL), g_bytes_get_size(request->read.data),
                  inode->bytes->data, inode->bytes->len);
  qfs_request_free(request);
}

void hosts_model_compare(const HostsModel *model, KvTable *table, gboolean with_bytes) {
  GTree *records = kv_table_records(table);
  guint names = 0, objects = 0;
  for (GTreeNode *node = g_tree_node_first(records); node != NULL; node = g_tree_node_next(node)) {
    const QfsRecord *record = g_tree_node_value(node);
    if (!qfs_record_exists(record))
      continue;
    const Inode *inode = numbered(model, record->number);
    g_assert_true(inode != NULL && inode->names > 0 && has_parent(model, record->key));
    if (!qfs_key_is_in(record->key, QFS_LINK_DIR)) {
      g_assert_true(named(model, record->key) == inode);
      names++;
    }
    if (qfs_record_is_link(record)) {
      g_autofree char *target = qfs_record_link_target(record);
      const QfsRecord *file = g_tree_lookup(records, target);
      g_assert_true(qfs_record_exists(file) && file->number == inode->number);
      continue;
    }
    g_assert_cmpuint(MAX(record->attr.nlink, 1), ==, inode->names);
    g_assert_cmpuint(record->attr.size, ==, inode->bytes->len);
    if (!qfs_key_is_in(record->key, QFS_ORPHAN_DIR))
      g_assert_cmpint(qfs_expiry_of(record), ==, inode->deadline_ms);
    objects += !qfs_object_is_none(record->object);
    if (with_bytes)
      compare_bytes(table, record, inode);
  }
  g_assert_cmpuint(names, ==, g_hash_table_size(model->names));
  /* The table must have exactly the objects that records refer to. */
  g_assert_cmpuint(kv_table_objects(table), ==, objects);
}
