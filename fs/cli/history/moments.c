/* moments.c - groups deletions into runs and bursts. See moments.h. */
#include "fs/cli/history/moments.h"

#define LARGEST_OFFERED 3
#define LATEST_OFFERED 2

#define FOR_EACH_MOMENT(m, moments)                                                                \
  for (QfsMoment *m = (QfsMoment *)(moments)->data;                                                \
       m != NULL && m < &g_array_index(moments, QfsMoment, (moments)->len); m++)

static gint compare(gint64 x, gint64 y) {
  return (x > y) - (x < y);
}

static gint64 lifetime_ns(const QfsMoment *m) {
  return m->time_ns - m->named_ns;
}

/* ---- Grouping ---- */

/* A run or a burst, which a deletion before `until_ns` can continue. */
typedef struct {
  guint process;
  gint64 start_ns, until_ns;
  QfsMoment *first;
} Group;

static gint by_process_and_start(gconstpointer a, gconstpointer b, gpointer unused) {
  const Group *x = a, *y = b;
  return x->process != y->process ? compare(x->process, y->process)
                                  : compare(x->start_ns, y->start_ns);
}

/* Adds `m` to the oldest open group of `process` that began at `since_ns` or later, or else to a new one.
 * Keeps that group open for `pause_ns`, and returns its first deletion. */
static QfsMoment *join(GTree *groups, QfsMoment *m, guint process, gint64 since_ns,
                       gint64 pause_ns) {
  const Group from = {.process = process, .start_ns = since_ns};
  for (GTreeNode *at; (at = g_tree_lower_bound(groups, &from)) != NULL;) {
    Group *group = g_tree_node_key(at);
    if (group->process != process)
      break;
    if (m->time_ns < group->until_ns) {
      group->until_ns = MAX(group->until_ns, m->time_ns + pause_ns);
      return group->first;
    }
    g_tree_remove(groups, group);
  }
  const Group group = {process, m->time_ns, m->time_ns + pause_ns, m};
  g_tree_insert(groups, g_memdup2(&group, sizeof group), NULL);
  return m;
}

static gint by_time(gconstpointer a, gconstpointer b) {
  const QfsMoment *x = a, *y = b;
  return x->time_ns != y->time_ns ? compare(x->time_ns, y->time_ns)
                                  : compare((gint64)x->row->seq, (gint64)y->row->seq);
}

static void add_moments(GArray *moments, const QfsDeleted *node) {
  const guint entries = node->entries->len;
  for (guint i = 0; !node->is_sidecar && i < entries + node->losses->len; i++) {
    const QfsRecord *row = i < entries ? node->entries->pdata[i] : node->losses->pdata[i - entries];
    const QfsMoment m = {.node = node,
                         .row = row,
                         .named_ns = i < entries ? qfs_deleted_named_ns(node, i) : 0,
                         .time_ns = qfs_trash_entry_time(row),
                         .is_wanted = qfs_deleted_is_missing(node)};
    if (qfs_trash_entry_extends_removal(row) &&
        (i >= entries || !qfs_deleted_was_renamed_over(node, i)))
      g_array_append_val(moments, m);
  }
}

GArray *qfs_moments_find(QfsDeleted *top, gboolean in_place) {
  g_autoptr(GPtrArray) all = qfs_deleted_all(top);
  GArray *moments = g_array_new(FALSE, FALSE, sizeof(QfsMoment));
  for (guint i = 0; i < all->len; i++)
    add_moments(moments, all->pdata[i]);
  g_array_sort(moments, by_time);
  const gboolean wants_all = !in_place && qfs_moments_last(moments) == NULL;
  g_autoptr(GTree) runs = g_tree_new_full(by_process_and_start, NULL, g_free, NULL),
                   bursts = g_tree_new_full(by_process_and_start, NULL, g_free, NULL);
  FOR_EACH_MOMENT (m, moments) {
    m->is_wanted |= wants_all;
    m->run = join(runs, m, qfs_trash_entry_process(m->row), m->named_ns, QFS_RUN_PAUSE_NS);
    /* A temporary file keeps a burst open only for as long as it has existed. */
    m->burst = join(bursts, m, 0, m->run != m ? m->run->burst->time_ns : m->named_ns,
                    MIN(lifetime_ns(m), QFS_RUN_PAUSE_NS));
    m->run->run_size += (guint)m->is_wanted;
    m->burst->burst_size += (guint)m->is_wanted;
  }
  return moments;
}

/* ---- Choosing ---- */

const QfsMoment *qfs_moments_lookup(const GArray *moments, const char *id) {
  FOR_EACH_MOMENT (m, moments) {
    g_autofree char *source = qfs_deleted_source(m->node, m->row);
    if (g_str_equal(source, id))
      return m;
  }
  return NULL;
}

const QfsMoment *qfs_moments_last(const GArray *moments) {
  const QfsMoment *last = NULL;
  FOR_EACH_MOMENT (m, moments) {
    if (m->is_wanted && (last == NULL || !qfs_record_is_loss(m->row)))
      last = m;
  }
  return last;
}

gboolean qfs_moment_returns(const QfsMoment *moment, const QfsMoment *deletion,
                            const QfsDeleted *top) {
  for (const QfsDeleted *node = deletion->node; node != top; node = node->parent) {
    const QfsRecord *entry = qfs_deleted_entry_at(node->parent, moment->time_ns),
                    *home = entry != NULL ? entry : node->parent->live;
    if (home == NULL || home->kind != QFS_KIND_DIRECTORY)
      return FALSE;
  }
  return qfs_deleted_entry_at(deletion->node, moment->time_ns) != NULL;
}

static gboolean is_undone(const QfsMoment *m) {
  const QfsRecord *live = m->node->live;
  return live->kind == m->row->kind &&
         (live->kind == QFS_KIND_DIRECTORY || live->attr.mtime_ns == m->row->attr.mtime_ns);
}

/* Returns TRUE if `m`, which the run of `start` leaves behind, may be a part of the same accident. */
static gboolean may_belong_to(const QfsMoment *m, const QfsMoment *start) {
  return qfs_trash_entry_process(m->row) == qfs_trash_entry_process(start->row) ||
         start->time_ns - m->time_ns < MAX(QFS_RUN_PAUSE_NS, lifetime_ns(m)) ||
         m->run->run_size > start->run_size;
}

/* Returns TRUE if the name of `m`, which returns with `start`, was deleted and used again in between. */
static gboolean is_second_file(const QfsMoment *m, const QfsMoment *start) {
  const QfsRecord *first = qfs_deleted_entry_at(m->node, start->time_ns);
  return m->row->kind != QFS_KIND_DIRECTORY && first->seq < m->row->seq &&
         qfs_trash_entry_process(first) != QFS_PROCESS_RENAME;
}

gboolean qfs_moments_is_certain(const GArray *moments, const QfsMoment *end, const QfsDeleted *top,
                                gboolean is_gone) {
  const QfsMoment *start = end->run;
  gboolean returns_file = FALSE, leaves_name = FALSE;
  FOR_EACH_MOMENT (m, moments) {
    const gboolean is_loss = qfs_record_is_loss(m->row);
    if (is_loss && S_ISDIR(m->row->attr.mode) && m < start && (is_gone || m->is_wanted))
      return FALSE;
    if (!is_gone && !m->is_wanted) {
      if (m->run > end &&
          is_undone(m)) /* Repeating the command must not restore ever older files. */
        return FALSE;
    } else if (is_loss && m->time_ns > start->time_ns - QFS_REMOVAL_PAUSE_NS) {
      continue; /* The selection reports it. */
    } else if (!is_gone && m > start && m->run != start) {
      return FALSE;
    } else if (qfs_moment_returns(start, m, top)) {
      if (m <= end && is_second_file(m, start))
        return FALSE;
      returns_file |= m->row->kind != QFS_KIND_DIRECTORY;
    } else if (m <= end) {
      if (!is_gone || may_belong_to(m, start))
        return FALSE;
      leaves_name = TRUE;
    }
  }
  return returns_file || !leaves_name;
}

/* ---- Offering ---- */

/* Returns the size of the removal that begins with `m`, or 0. A single deletion inside a burst is none. */
static guint size_of(const QfsMoment *m) {
  return m->burst == m || m->run_size > 1 ? MAX(m->burst_size, m->run_size) : 0;
}

/* Among equal sizes, temporary files come last. */
static gint largest_first(gconstpointer a, gconstpointer b) {
  const QfsMoment *x = *(QfsMoment *const *)a, *y = *(QfsMoment *const *)b;
  return size_of(x) != size_of(y) ? compare(size_of(y), size_of(x))
                                  : compare(lifetime_ns(y), lifetime_ns(x));
}

static gint by_naming(gconstpointer a, gconstpointer b) {
  return compare((*(QfsMoment *const *)a)->named_ns, (*(QfsMoment *const *)b)->named_ns);
}

/* Returns the last moment at which the most wanted files existed. It precedes a removal however slow. */
static const QfsMoment *find_fullest(const GArray *moments) {
  g_autoptr(GPtrArray) files = g_ptr_array_new();
  FOR_EACH_MOMENT (m, moments) {
    if (m->is_wanted)
      g_ptr_array_add(files, m);
  }
  g_ptr_array_sort(files, by_naming);
  const QfsMoment *fullest = NULL;
  guint named = 0, deleted = 0, most = 0;
  FOR_EACH_MOMENT (m, moments) {
    while (named < files->len && ((QfsMoment *)files->pdata[named])->named_ns <= m->time_ns)
      named++;
    if (m->is_wanted && named - deleted >= most) {
      most = named - deleted;
      fullest = m;
    }
    deleted += (guint)m->is_wanted;
  }
  return fullest;
}

GPtrArray *qfs_moments_offer(const GArray *moments, const QfsMoment *likely) {
  const QfsMoment *fullest = find_fullest(moments), *lost = NULL;
  GPtrArray *offers = g_ptr_array_new();
  FOR_EACH_MOMENT (m, moments) {
    if (qfs_record_is_loss(m->row) && S_ISDIR(m->row->attr.mode))
      lost = m;
    if (size_of(m) > 0 || m == likely || m == fullest || m == lost)
      g_ptr_array_add(offers, m);
  }
  const QfsMoment *recent = offers->pdata[offers->len - MIN(offers->len, LATEST_OFFERED)];
  g_ptr_array_sort(offers, largest_first);
  for (guint i = offers->len; i-- > LARGEST_OFFERED;) {
    const QfsMoment *m = offers->pdata[i];
    if (m < recent && m != likely && m != fullest && m != lost)
      g_ptr_array_remove_index(offers, i);
  }
  return offers;
}

const QfsMoment *qfs_moments_remaining(const GArray *moments, const QfsMoment *chosen,
                                       const QfsDeleted *top) {
  g_autofree guint *left = g_new0(guint, moments->len);
  const QfsMoment *first = (QfsMoment *)moments->data, *largest = NULL;
  guint most = 0;
  FOR_EACH_MOMENT (m, moments) {
    if (m->is_wanted && !qfs_record_is_loss(m->row) && !qfs_moment_returns(chosen, m, top) &&
        ++left[m->burst - first] >= most) {
      most = left[m->burst - first];
      largest = m->burst;
    }
  }
  return largest;
}
