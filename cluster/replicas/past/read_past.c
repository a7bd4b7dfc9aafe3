/* read_past.c - GET and LIST at a moment.
 *
 * The living version counts if it was born at or before the moment. Else the first past version
 * counts whose UNTIL is not before the moment, if that one was born by then. The living version is
 * read first: it is replaced only after its past version is there (past_state.h H2).
 *
 * An answer counts only if the moment is still kept at its end, for its versions go after it.
 */
#include "cluster/files/files.h"
#include "cluster/replicas/coordinator_private.h"
#include "storage/broken.h"

#include <string.h>

#define PAST_PAGE 1024

static gboolean was_born(const QfsRecord *record, guint64 moment) {
  return record != NULL && (record->birth <= moment || BROKEN(past_shows_later_version));
}

/* A past version under its living key. `seq` tells its UNTIL, so that it can be found again. */
static QfsRecord *as_it_was(const QfsRecord *past) {
  QfsRecord *record = qfs_record_copy(past);
  g_free(record->key);
  record->key = qfs_past_key_living(past->key, &record->seq);
  return record;
}

static const char *name_of(const char *key) {
  const char *slash = strrchr(key, '/');
  return slash != NULL ? slash + 1 : key;
}

/* Lists past versions of the directory of `key`, from behind those of `key` up to `until`. */
static void list_past(QfsCoordinator *c, QfsOp *op, const char *key, guint64 until, guint limit,
                      QfsListDone done) {
  g_autofree char *dir = qfs_past_key(key, until);
  char *slash = strrchr(dir, '/');
  *slash = '\0';
  qfs_list_names(c, op, dir, slash + 1, limit, done, qfs_op_ref(op));
}

/* FALSE: the op is answered. */
static gboolean goes_on(QfsCoordinator *c, QfsOp *op, QfsStatus status) {
  if (op->request == NULL)
    return FALSE;
  if (c->past.is_loaded && !qfs_past_use(c, op->request->moment))
    status = QFS_STALE;
  if (status != QFS_OK)
    qfs_op_finish(c, op, status);
  return status == QFS_OK;
}

static QfsOp *begin(QfsCoordinator *c, QfsRequest *request, gpointer extra, GDestroyNotify free) {
  QfsOp *op = qfs_op_ref(qfs_op_new(c, request, NULL));
  op->extra = extra;
  op->extra_free = free;
  qfs_wake_at(c, op->deadline_us);
  goes_on(c, op, c->past.is_loaded ? QFS_OK : QFS_NO_QUORUM);
  return op;
}

/* ---- GET ---- */

typedef struct {
  QfsTxn txn; /* first: the rule's pointer is one to this */
  QfsCoordinator *c;
  QfsOp *op;
  char *key; /* that is being read */
  QfsRecord *answers[2];
  guint n_answers;
  guint n_asked; /* in this run of the rule */
  gboolean is_deciding;
} Get;

static void run(Get *get) {
  qfs_txn_reset(&get->txn, get->op->request);
  get->n_asked = 0;
  get->is_deciding = TRUE;
  qfs_files_decide(&get->txn);
  get->is_deciding = FALSE;
  if (get->n_asked > get->n_answers || get->op->request == NULL)
    return;
  qfs_txn_fill_in(&get->txn, get->op->request);
  qfs_op_finish(get->c, get->op, get->txn.status);
}

/* Takes `version` over; NULL: the key had none. */
static void found(Get *get, QfsRecord *version) {
  g_autofree char *dir = g_strndup(get->key, MAX((gsize)(name_of(get->key) - get->key), 1) - 1);
  if (version == NULL && get->key[0] != '\0' &&
      qfs_past_may_lack(get->c, get->op->request->moment, dir)) {
    qfs_op_finish(get->c, get->op, QFS_IO);
    return;
  }
  get->answers[get->n_answers++] = version;
  if (!get->is_deciding)
    run(get);
}

static void past_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  QfsOp *op = data;
  if (goes_on(c, op, status))
    found(op->extra, qfs_record_exists(record) ? as_it_was(record) : NULL);
  qfs_op_unref(c, op);
}

static void past_found(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                       gpointer data) {
  QfsOp *op = data;
  Get *get = op->extra;
  if (goes_on(c, op, status)) {
    const QfsRecord *first = records->len > 0 ? records->pdata[0] : NULL;
    g_autofree char *key = first != NULL ? qfs_past_key_living(first->key, NULL) : NULL;
    if (g_strcmp0(key, get->key) == 0 && was_born(first, op->request->moment))
      qfs_fetch(c, first->key, past_fetched, qfs_op_ref(op));
    else
      found(get, NULL);
  }
  qfs_op_unref(c, op);
}

static void living_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  QfsOp *op = data;
  Get *get = op->extra;
  if (goes_on(c, op, status)) {
    if (qfs_record_exists(record) && was_born(record, op->request->moment))
      found(get, qfs_record_ref(record));
    else
      list_past(c, op, get->key, op->request->moment - 1, 1, past_found);
  }
  qfs_op_unref(c, op);
}

static void shown_fetched(QfsCoordinator *c, QfsStatus status, QfsRecord *record, gpointer data) {
  QfsOp *op = data;
  Get *get = op->extra;
  if (goes_on(c, op, status)) {
    if (qfs_record_exists(record) && was_born(record, op->request->moment))
      found(get, as_it_was(record));
    else
      qfs_fetch(c, get->key, living_fetched, qfs_op_ref(op));
  }
  qfs_op_unref(c, op);
}

/* A past version that was shown before needs no listing. Any one of the key will do that spans the
 * moment (H3). */
static void look_for_key(Get *get) {
  const QfsRequest *request = get->op->request;
  const QfsRecord *shown = request->record;
  if (shown != NULL && shown->seq >= request->moment && strcmp(shown->key, get->key) == 0) {
    g_autofree char *past_key = qfs_past_key(get->key, shown->seq);
    qfs_fetch(get->c, past_key, shown_fetched, qfs_op_ref(get->op));
  } else {
    qfs_fetch(get->c, get->key, living_fetched, qfs_op_ref(get->op));
  }
}

static gboolean ask_key(QfsTxn *txn, const char *const *keys, guint n, const QfsRecord **out) {
  Get *get = (Get *)txn;
  g_assert(n == 1 && get->n_asked < G_N_ELEMENTS(get->answers));
  if (get->n_asked == get->n_answers) {
    g_free(get->key);
    get->key = g_strdup(keys[0]);
    look_for_key(get);
  }
  *out = get->answers[get->n_asked++];
  return get->n_asked <= get->n_answers;
}

static void get_free(gpointer data) {
  Get *get = data;
  while (get->n_answers > 0)
    qfs_record_unref(get->answers[--get->n_answers]);
  qfs_txn_reset(&get->txn, NULL);
  g_free(get->key);
  g_free(get);
}

void qfs_op_get_past(QfsCoordinator *c, QfsRequest *request) {
  static const QfsTxnOps questions = {.get = ask_key, .has_past = TRUE};
  Get *get = g_new(Get, 1);
  *get = (Get){.txn.ops = &questions, .c = c};
  QfsOp *op = get->op = begin(c, request, get, get_free);
  if (op->request != NULL)
    run(get);
  qfs_op_unref(c, op);
}

/* ---- LIST ---- */

typedef struct {
  char *after;    /* names up to this one are done; NULL: none */
  char *cut;      /* names behind this one are not known; NULL: all are */
  GTree *entries; /* name -> QfsRecord */
  guint limit;
} List;

static void list_living(QfsCoordinator *c, QfsOp *op);

static void add(List *list, QfsRecord *record) {
  g_tree_replace(list->entries, (gpointer)name_of(record->key), record);
}

static gboolean is_behind_cut(const List *list, const char *name) {
  return list->cut != NULL && strcmp(name, list->cut) > 0;
}

/* Of a directory that may lack names, those that are left come first, and then the error. */
static void end_page(QfsCoordinator *c, QfsOp *op) {
  List *list = op->extra;
  QfsRequest *request = op->request;
  g_autoptr(GPtrArray) entries = qfs_records_new();
  GTreeNode *at = g_tree_node_first(list->entries);
  for (; at != NULL && entries->len < list->limit && !is_behind_cut(list, g_tree_node_key(at));
       at = g_tree_node_next(at))
    g_ptr_array_add(entries, qfs_record_ref(g_tree_node_value(at)));
  if (entries->len == 0 && list->cut != NULL) { /* all of these were born later */
    g_free(list->after);
    list->after = g_steal_pointer(&list->cut);
    list_living(c, op);
    return;
  }
  const gboolean may_lack = qfs_past_may_lack(c, request->moment, request->key);
  request->more = at != NULL || list->cut != NULL || may_lack;
  request->entries = g_steal_pointer(&entries);
  qfs_op_finish(c, op, may_lack && request->entries->len == 0 ? QFS_IO : QFS_OK);
}

/* TRUE: the page is complete. */
static gboolean add_past(List *list, const GPtrArray *records, guint64 moment, guint *n_added) {
  for (guint i = 0; i < records->len; i++) {
    const QfsRecord *past = records->pdata[i];
    guint64 until;
    g_autofree char *key = qfs_past_key_living(past->key, &until);
    if (key == NULL || until < moment || !was_born(past, moment))
      continue;
    if (is_behind_cut(list, name_of(key)))
      return TRUE;
    if (g_tree_lookup(list->entries, name_of(key)) != NULL)
      continue;
    add(list, as_it_was(past));
    if (++*n_added == list->limit) {
      g_free(list->cut);
      list->cut = g_strdup(name_of(key));
      return TRUE;
    }
  }
  return FALSE;
}

static void past_listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                        gpointer data) {
  QfsOp *op = data;
  List *list = op->extra;
  if (goes_on(c, op, status)) {
    guint64 until;
    const QfsRecord *last = more ? records->pdata[records->len - 1] : NULL;
    g_autofree char *key = last != NULL ? qfs_past_key_living(last->key, &until) : NULL;
    qfs_op_goes_on(c, op);
    if (add_past(list, records, op->request->moment, &op->tries) || key == NULL ||
        is_behind_cut(list, name_of(key)))
      end_page(c, op);
    else
      list_past(c, op, key, until, PAST_PAGE, past_listed);
  }
  qfs_op_unref(c, op);
}

static void living_listed(QfsCoordinator *c, QfsStatus status, GPtrArray *records, gboolean more,
                          gpointer data) {
  QfsOp *op = data;
  List *list = op->extra;
  if (goes_on(c, op, status)) {
    for (guint i = 0; i < records->len; i++)
      if (was_born(records->pdata[i], op->request->moment))
        add(list, qfs_record_ref(records->pdata[i]));
    if (more)
      list->cut = g_strdup(name_of(((const QfsRecord *)records->pdata[records->len - 1])->key));
    /* The root's own versions have the empty name, and so are passed over. */
    g_autofree char *key = qfs_key_join(op->request->key, list->after != NULL ? list->after : "");
    op->tries = 0;
    list_past(c, op, key, G_MAXUINT64, PAST_PAGE, past_listed);
  }
  qfs_op_unref(c, op);
}

static void list_living(QfsCoordinator *c, QfsOp *op) {
  const List *list = op->extra;
  qfs_list_names(c, op, op->request->key, list->after, list->limit, living_listed, qfs_op_ref(op));
}

static void list_free(gpointer data) {
  List *list = data;
  g_tree_unref(list->entries);
  g_free(list->after);
  g_free(list->cut);
  g_free(list);
}

static gint by_name(gconstpointer a, gconstpointer b, gpointer unused) {
  return strcmp(a, b);
}

void qfs_op_list_past(QfsCoordinator *c, QfsRequest *request) {
  List *list = g_new(List, 1);
  *list = (List){.after = g_strdup(request->after),
                 .entries = g_tree_new_full(by_name, NULL, NULL, (GDestroyNotify)qfs_record_unref),
                 .limit = request->limit != 0 ? request->limit : 512};
  QfsOp *op = begin(c, request, list, list_free);
  if (op->request != NULL)
    list_living(c, op);
  qfs_op_unref(c, op);
}
