/* visibility.c - queues each commit until the hosts with read permits have acknowledged it. */
#include "cluster/etcd/coherence/visibility.h"
#include "cluster/etcd/coherence/read_permits.h"
#include "cluster/etcd/protocol/codec.h"

typedef struct {
  gint64 revision, since_us;
  /* The commit's watch events, or NULL if this entry stands for all commits up to `revision`
   * whose events this host has missed. */
  GArray *events;
  guint64 writer;
  GBytes *note;
} Hidden;

static void hidden_free(gpointer data) {
  Hidden *hidden = data;
  g_clear_pointer(&hidden->events, g_array_unref);
  g_bytes_unref(hidden->note);
  g_free(hidden);
}

guint64 etcd_requester_of(const EtcdHead *head) {
  const gboolean has_note = g_bytes_get_size(head->note) > 0;
  return has_note ? head->commit.placement : 0;
}

void etcd_visibility_clear(EtcdVisibility *visibility) {
  g_queue_clear_full(&visibility->hidden, hidden_free);
}

void etcd_visibility_add(EtcdVisibility *visibility, GArray *events, const EtcdHead *head) {
  const EtcdMirror *mirror = visibility->session->mirror;
  Hidden *hidden = g_new(Hidden, 1);
  *hidden = (Hidden){.revision = mirror->head, .since_us = etcd_now_us(mirror->io)};
  if (events != NULL) {
    hidden->events = g_array_ref(events);
    hidden->writer = etcd_requester_of(head);
    hidden->note = g_bytes_ref(head->note);
  } else {
    etcd_session_fence(visibility->session);
  }
  g_queue_push_tail(&visibility->hidden, hidden);
}

/* Returns a session that has a read permit under the prefix `table` and still has to acknowledge
 * the commit, or 0 if there is none. */
static guint64 awaited_in(const EtcdVisibility *visibility, const Hidden *hidden,
                          const char *table) {
  const EtcdMirror *mirror = visibility->session->mirror;
  ETCD_FOR_EACH (permit, mirror, table) {
    const guint64 holder = etcd_session_of(permit->key);
    if (permit->revision > hidden->revision || holder == hidden->writer ||
        holder == visibility->session->id)
      continue;
    if (etcd_acknowledged_by(mirror, holder) < hidden->revision)
      return holder;
  }
  return 0;
}

static guint64 awaited(const EtcdVisibility *visibility, const Hidden *hidden) {
  if (hidden->events == NULL)
    return awaited_in(visibility, hidden, ETCD_READ_PERMITS);
  guint64 holder = 0, directory;
  for (guint i = 0; holder == 0 && i < hidden->events->len; i++)
    if (etcd_event_directory(&g_array_index(hidden->events, EtcdRow, i), &directory))
      holder = awaited_in(visibility, hidden, etcd_table(ETCD_READ_PERMITS, directory).text);
  return holder;
}

static const Hidden *oldest(const EtcdVisibility *visibility) {
  return visibility->hidden.head != NULL ? visibility->hidden.head->data : NULL;
}

/* Returns TRUE while a host whose session has ended may still be using its read permits. */
static gboolean await_ended_holders(EtcdMirror *mirror) {
  const gint64 now_us = etcd_now_us(mirror->io);
  gboolean waits = FALSE;
  ETCD_FOR_EACH (holder, mirror, ETCD_PERMIT_HOLDERS) {
    if (etcd_mirror_find(mirror, etcd_key(ETCD_GUARDS, etcd_session_of(holder->key)).text) != NULL)
      continue;
    if (holder->first_us == 0)
      ((EtcdSlot *)holder)->first_us = now_us;
    if (now_us < holder->first_us + ETCD_PERMIT_GRACE_US)
      waits = TRUE;
    else
      etcd_mirror_remove(mirror, holder);
  }
  return waits;
}

void etcd_visibility_step(EtcdVisibility *visibility) {
  if (await_ended_holders(visibility->session->mirror))
    return;
  for (const Hidden *hidden; (hidden = oldest(visibility)) != NULL;) {
    if (awaited(visibility, hidden) != 0) {
      etcd_mirror_reach(visibility->session->mirror, G_MAXINT64);
      return;
    }
    if (hidden->events != NULL)
      etcd_notify_watcher(visibility->subscribers, hidden->events, hidden->note);
    hidden_free(g_queue_pop_head(&visibility->hidden));
  }
}

gboolean etcd_is_visible(const EtcdVisibility *visibility, gint64 revision) {
  const Hidden *hidden = oldest(visibility);
  return hidden == NULL || revision == 0 || (hidden->events != NULL && revision < hidden->revision);
}

guint64 etcd_visibility_awaited(const EtcdVisibility *visibility) {
  const Hidden *hidden = oldest(visibility);
  const gint64 now_us = etcd_now_us(visibility->session->mirror->io);
  return hidden != NULL && now_us > hidden->since_us + G_USEC_PER_SEC ? awaited(visibility, hidden)
                                                                      : 0;
}
