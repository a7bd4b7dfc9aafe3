/* store_clock.c - publishes and follows the store's clock. See store_clock.h. */
#include "cluster/etcd/session/store_clock.h"
#include "cluster/etcd/protocol/codec.h"

/* Every session writes a sample at least this often, which corrects the drift. */
#define PERIOD_US (G_GINT64_CONSTANT(30) * G_USEC_PER_SEC)
/* A new session waits this long for another host to answer its first sample, and then tries to
 * estimate the time without an answer. */
#define ANSWER_TIMEOUT_US (500 * 1000)
/* A session reports the skew of its wall clock again when that has changed by this much. */
#define SKEW_CHANGE_US (500 * 1000)
/* A host that may only read takes a sample for the present time if it is provably at most this old. */
#define RECENT_US (8 * G_USEC_PER_SEC)
#define LOOK_US (50 * 1000)
/* The most by which a wall clock that starts the store's clock may be ahead of etcd's. */
#define WALL_LEAD_MAX_S (15 * 60)

typedef struct {
  guint64 session;
  gint64 time_us;  /* The store's time when the sample was taken. */
  gint64 wall_us;  /* The writer's wall-clock time then. */
  gint64 revision; /* The writer had seen all questions up to this revision. */
  gboolean is_set; /* The writer had the store's time. */
  /* The writer's EtcdEnv.clock_id, and its monotonic time when the sample was taken. */
  guint64 clock_id, monotonic_us;
  gboolean is_read_only; /* The writer is a read-only mount. */
  /* The revision that wrote the sample, or 0 if there is none, and when the mirror received it. */
  gint64 written, seen_us;
} Sample;

static EtcdMirror *mirror_of(const EtcdStoreClock *clock) {
  return clock->session->mirror;
}

static gint64 monotonic_us(const EtcdStoreClock *clock) {
  return etcd_now_us(mirror_of(clock)->io);
}

static gint64 wall_us(const EtcdStoreClock *clock) {
  EtcdEnv *env = mirror_of(clock)->io->env;
  return env->wall_ns(env) / 1000;
}

static gint64 wall_offset_us(const EtcdStoreClock *clock) {
  return wall_us(clock) - monotonic_us(clock);
}

void etcd_store_clock_init(EtcdStoreClock *clock, EtcdSession *session) {
  *clock = (EtcdStoreClock){.session = session};
  clock->offset_us = wall_offset_us(clock);
}

void etcd_store_clock_clear(EtcdStoreClock *clock) {
  etcd_drop(&clock->future);
}

gint64 etcd_store_clock_now_ns(const EtcdStoreClock *clock) {
  return (monotonic_us(clock) + clock->offset_us) * 1000;
}

gint64 etcd_store_clock_offset_us(const EtcdStoreClock *clock) {
  return clock->offset_us;
}

gboolean etcd_store_clock_is_known(const EtcdStoreClock *clock) {
  return clock->session->id != 0 && clock->session_id == clock->session->id && clock->is_set;
}

gboolean etcd_store_clock_is_ready(const EtcdStoreClock *clock) {
  if (mirror_of(clock)->io->may_only_read)
    return clock->was_set;
  return clock->session->id == 0 || clock->is_full || etcd_store_clock_is_known(clock);
}

guint64 etcd_store_clock_awaited(const EtcdStoreClock *clock) {
  return clock->awaited;
}

/* ---- Samples ---- */

static Sample sample_of(const EtcdStoreClock *clock, guint64 session) {
  const EtcdSlot *slot = etcd_mirror_find(mirror_of(clock), etcd_key(ETCD_CLOCKS, session).text);
  if (slot == NULL)
    return (Sample){0};
  EtcdReader in = etcd_reader(slot->value);
  Sample sample = {.session = session, .written = slot->revision, .seen_us = slot->seen_us};
  sample.time_us = (gint64)etcd_read_number(&in);
  sample.wall_us = (gint64)etcd_read_number(&in);
  sample.revision = (gint64)etcd_read_number(&in);
  etcd_read_number(&in); /* Unused. */
  sample.clock_id = etcd_read_number(&in);
  sample.monotonic_us = etcd_read_number(&in) & G_MAXINT64 >> 2;
  sample.is_read_only = etcd_read_number(&in) != 0;
  sample.is_set = etcd_read_number(&in) != 0;
  /* The times must stay in range when they are converted to nanoseconds. */
  const gboolean is_valid = !in.is_damaged &&
                            (guint64)MAX(sample.time_us, sample.wall_us) < G_MAXINT64 / 2000 &&
                            MIN(sample.time_us, sample.wall_us) >= 0;
  return is_valid ? sample : (Sample){0};
}

/* Sends `txn` with a sample of a clock that has the offset `offset_us`. Takes ownership of `txn`. */
static void write_sample(EtcdStoreClock *clock, EtcdTxn *txn, gint64 offset_us, gboolean is_set) {
  GByteArray *out = g_byte_array_new();
  const gint64 now_us = monotonic_us(clock);
  const gboolean is_read_only = clock->session->is_read_only;
  etcd_write_number(out, (guint64)MAX(now_us + offset_us, 0));
  etcd_write_number(out, (guint64)MAX(wall_us(clock), 0));
  etcd_write_number(out, (guint64)mirror_of(clock)->applied);
  etcd_write_number(out, 0); /* Unused. */
  etcd_write_number(out, mirror_of(clock)->io->env->clock_id);
  etcd_write_number(out, (guint64)now_us);
  etcd_write_number(out, is_read_only);
  etcd_write_number(out, is_set);
  etcd_session_guard(clock->session, txn);
  /* A delayed write must not replace the sample with which the session has published its time. */
  if (!clock->is_set)
    etcd_if_revision(txn, ETCD_REVISION_BELOW, etcd_session_key(clock->session, ETCD_CLOCKS).text,
                     NULL, mirror_of(clock)->applied + 1);
  etcd_session_put(clock->session, txn->then, ETCD_CLOCKS, etcd_seal(out));
  clock->future = etcd_send(mirror_of(clock)->io, txn);
}

gint64 etcd_store_clock_skew_ms(const EtcdStoreClock *clock, guint64 session) {
  if (session == clock->session->id)
    return (wall_offset_us(clock) - clock->offset_us) / 1000;
  const Sample sample = sample_of(clock, session);
  return sample.is_set ? (sample.wall_us - sample.time_us) / 1000 : 0;
}

/* ---- Following the other sessions ---- */

/* What the mirror shows of the other sessions. A source is a writable session that has the time. */
typedef struct {
  guint64 older;     /* The oldest writable session if it is older than this one, or 0. */
  Sample source;     /* The sample of the oldest source, if any. */
  gint64 source_age; /* The revision at which that session began. */
  /* There is a source, and it is older than this session or this session is read-only. */
  gboolean follows_source;
  Sample newest;        /* The last sample of any source. */
  Sample neighbour;     /* The sample of a source that has this host's monotonic clock. */
  Sample answer;        /* The first sample of a source that answers this session's question. */
  gint64 last_question; /* The revision of the newest sample of a session that has the time. */
  gint64 last_newcomer; /* The revision of the newest sample of a session that lacks the time. */
} Others;

static gboolean is_answer(const EtcdStoreClock *clock, const Sample *sample) {
  return sample->is_set && clock->asked_revision != 0 && sample->revision >= clock->asked_revision;
}

/* Returns TRUE if the session is writable. A sample records whether its writer is read-only. If the
 * session has no sample, the clock ID in the session's reservation decides,
 * because read-only mounts take the highest IDs (session.h). */
static gboolean is_writable(const EtcdSlot *reservation, const Sample *sample) {
  if (sample->written != 0)
    return !sample->is_read_only;
  return etcd_reservation_is_writable(reservation->key);
}

/* A reservation is written only once, so its revision orders the sessions by age. */
static gint64 own_age(const EtcdStoreClock *clock) {
  ETCD_FOR_EACH_RESERVATION (reservation, mirror_of(clock))
    if (etcd_session_of(reservation->key) == clock->session->id)
      return reservation->revision;
  return G_MAXINT64;
}

static void note_source(const EtcdStoreClock *clock, Others *others, const Sample *sample,
                        gint64 age) {
  if (!others->source.is_set || age < others->source_age) {
    others->source_age = age;
    others->source = *sample;
  }
  if (sample->written > others->newest.written)
    others->newest = *sample;
  if (sample->clock_id != 0 && sample->clock_id == mirror_of(clock)->io->env->clock_id &&
      sample->written > others->neighbour.written)
    others->neighbour = *sample;
  if (is_answer(clock, sample) &&
      (!others->answer.is_set || sample->written < others->answer.written))
    others->answer = *sample;
}

static Others look_at_others(const EtcdStoreClock *clock) {
  Others others = {0};
  const gint64 age = own_age(clock);
  gint64 oldest = age;
  ETCD_FOR_EACH_RESERVATION (reservation, mirror_of(clock)) {
    const guint64 session = etcd_session_of(reservation->key);
    if (session == clock->session->id)
      continue;
    const Sample sample = sample_of(clock, session);
    const gboolean may_write = is_writable(reservation, &sample);
    gint64 *last = sample.is_set ? &others.last_question : &others.last_newcomer;
    *last = MAX(*last, sample.written);
    if (may_write && reservation->revision < oldest) {
      oldest = reservation->revision;
      others.older = session;
    }
    if (may_write && sample.is_set)
      note_source(clock, &others, &sample, reservation->revision);
  }
  const gboolean follows_any = clock->session->is_read_only;
  others.follows_source = others.source.is_set && (others.source_age < age || follows_any);
  return others;
}

/* Returns the lowest offset that `sample` allows, which assumes that it arrived without delay. */
static gint64 earliest_us(const Sample *sample) {
  return sample->time_us - sample->seen_us;
}

/* Returns the offset of the clock from which `sample` was taken. */
static gint64 writer_offset_us(const Sample *sample) {
  return sample->time_us - (gint64)sample->monotonic_us;
}

/* Returns `offset_us` if it is within the bounds that `sample` sets. Otherwise returns the lower
 * bound, so that no key expires early. A sample sets an upper bound only if it answers this
 * session's question. */
static gint64 adjusted_us(const EtcdStoreClock *clock, gint64 offset_us, const Sample *sample) {
  const gint64 lead_us = offset_us - earliest_us(sample);
  const gboolean is_ahead = is_answer(clock, sample) && lead_us > sample->seen_us - clock->asked_us;
  return lead_us < 0 || is_ahead ? earliest_us(sample) : offset_us;
}

/* Returns the offset to use if no other host gives the time. The offset of the previous session is
 * preferred, because it is right even if the wall clock is wrong. The wall clock is used if that
 * offset may be out of date: a jump of the wall clock suggests that the machine was paused, and
 * after a new commit another host may have restarted the store's clock. */
static gint64 own_offset_us(const EtcdStoreClock *clock) {
  const gboolean is_current = mirror_of(clock)->head == clock->seen_head &&
                              ABS(wall_offset_us(clock) - clock->wall_offset_us) < PERIOD_US;
  if (clock->was_set && is_current)
    return clock->offset_us;
  return wall_offset_us(clock);
}

/* Returns the time within which a session writes its next sample or ends, while etcd is up. */
static gint64 sample_life_us(const EtcdStoreClock *clock) {
  return PERIOD_US + (gint64)clock->session->config->lease_s * G_USEC_PER_SEC;
}

/* Estimates the offset when no host has answered ("Unanswered questions" in store_clock.h), and
 * returns the sample that supports the estimate. If there is no such sample, returns NULL and
 * leaves *offset_us, which holds the host's own offset, unchanged. */
static const Sample *estimate(const EtcdStoreClock *clock, const Others *others,
                              gint64 *offset_us) {
  if (others->neighbour.is_set) {
    *offset_us = writer_offset_us(&others->neighbour);
    return &others->neighbour;
  }
  /* Do not estimate from the sample of a younger session. That session follows this older one, and
   * would adopt the error of the estimate. */
  if (!others->follows_source)
    return NULL;
  const Sample *source = &others->source;
  if (ABS(*offset_us - earliest_us(source)) <= sample_life_us(clock))
    *offset_us = MAX(*offset_us, earliest_us(source));
  else
    return NULL;
  return source;
}

/* Sets a provisional time for a host that cannot ask for the time because etcd is full. The host
 * still serves reads, and must know which keys have expired. Without a better estimate it takes the
 * time of the source's last sample, which is in the past and so hides no key early. A session never
 * publishes this guess as the store's time. */
static void guess(EtcdStoreClock *clock, const Others *others) {
  gint64 offset_us = wall_offset_us(clock);
  if (estimate(clock, others, &offset_us) == NULL && others->source.is_set)
    offset_us = earliest_us(&others->source);
  clock->offset_us = offset_us;
}

/* Notes a read of the mirror in place of a question: a sample with a later revision was written after
 * that read was sent. A reply can overtake the watch, so a busy host does not note every read. */
static void note_read(EtcdStoreClock *clock) {
  EtcdMirror *mirror = mirror_of(clock);
  etcd_mirror_confirm(mirror, monotonic_us(clock) - RECENT_US / 2);
  if (clock->asked_revision == 0 || mirror->confirmed_us - clock->asked_us >= RECENT_US / 8) {
    clock->asked_us = mirror->confirmed_us;
    clock->asked_revision = mirror->complete;
  }
}

static gboolean is_recent(const EtcdStoreClock *clock, const Sample *sample) {
  return clock->asked_revision != 0 && sample->written > clock->asked_revision &&
         sample->seen_us - clock->asked_us <= RECENT_US;
}

/* Takes the time from the wall clock whenever that has been set. */
static void follow_wall_clock(EtcdStoreClock *clock) {
  if (ABS(wall_offset_us(clock) - clock->wall_offset_us) > SKEW_CHANGE_US)
    clock->offset_us = clock->wall_offset_us = wall_offset_us(clock);
}

/* Follows the writers' samples on a host that may only read ("Hosts without a session" in
 * store_clock.h). */
static void observe(EtcdStoreClock *clock, const Others *others) {
  const Sample *sample = &others->newest;
  if (!clock->has_observed)
    follow_wall_clock(clock);
  if (others->neighbour.is_set) {
    clock->offset_us = writer_offset_us(&others->neighbour);
    clock->has_observed = TRUE;
  } else if (is_recent(clock, sample)) {
    clock->offset_us = earliest_us(sample);
    clock->has_observed = TRUE;
  } else if (sample->is_set && clock->offset_us < earliest_us(sample)) {
    clock->offset_us = earliest_us(sample);
  } else if (sample->is_set && !clock->was_set) {
    const gboolean is_plausible = clock->offset_us - earliest_us(sample) <= sample_life_us(clock);
    /* A session that neither writes nor ends is on a full etcd, which explains the old sample. */
    const gboolean is_silent = monotonic_us(clock) - sample->seen_us > sample_life_us(clock);
    clock->awaited = is_plausible || is_silent ? 0 : sample->session;
  }
  if (clock->awaited != 0)
    etcd_mirror_reach(mirror_of(clock), G_MAXINT64);
  else
    clock->was_set = TRUE;
  note_read(clock);
}

/* Returns TRUE if this host may start the store's clock. Otherwise stops the host, which would delete
 * everything that has expired by its wall clock. */
static gboolean require_plausible_clock(const EtcdStoreClock *clock) {
  if (clock->was_set || clock->wall_lead_s <= WALL_LEAD_MAX_S)
    return TRUE;
  g_autofree char *reason = g_strdup_printf(
      "this machine's clock is %" G_GINT64_FORMAT " minutes ahead of etcd's, so keys and the trash "
      "could expire early; correct the clock here or on etcd's machines, or mount with ro",
      (clock->wall_lead_s + 30) / 60);
  etcd_note_loss(mirror_of(clock)->io, reason);
  return FALSE;
}

/* Finds the offset for a new session. Makes `txn` fail if the session that gave the time has ended
 * ("Publishing the time" in store_clock.h). Returns FALSE if the new session must wait. */
static gboolean find_time(EtcdStoreClock *clock, const Others *others, EtcdTxn *txn,
                          gint64 *out_offset_us) {
  const Sample *basis = NULL;
  *out_offset_us = own_offset_us(clock);
  if (others->older == 0 && !others->source.is_set)
    return require_plausible_clock(clock);
  /* An answer that took longer than PERIOD_US bounds the offset too loosely. It is ignored, and the
   * session asks again. */
  if (others->answer.is_set && others->answer.seen_us - clock->asked_us <= PERIOD_US) {
    basis = &others->answer;
    *out_offset_us = adjusted_us(clock, *out_offset_us, basis);
  } else if (monotonic_us(clock) - clock->joined_us >= ANSWER_TIMEOUT_US) {
    basis = estimate(clock, others, out_offset_us);
    if (basis == NULL)
      clock->awaited = others->older != 0 ? others->older : others->source.session;
  }
  if (basis != NULL)
    etcd_if_revision(txn, ETCD_REVISION_ABOVE, etcd_key(ETCD_CLOCKS, basis->session).text, NULL, 0);
  return basis != NULL;
}

static void set(EtcdStoreClock *clock, gint64 offset_us) {
  clock->offset_us = offset_us;
  clock->is_set = clock->was_set = TRUE;
}

static gboolean may_send(const EtcdStoreClock *clock) {
  return clock->future == NULL && etcd_session_may_write(clock->session);
}

/* Takes one step towards giving a new session the time. */
static void acquire(EtcdStoreClock *clock, const Others *others) {
  const Sample own = sample_of(clock, clock->session->id);
  if (own.is_set) {
    set(clock, writer_offset_us(&own));
    return;
  }
  /* The answer, or the end of the awaited session, can arrive only through the watch. Have the
   * mirror restart the watch if it stays silent. */
  if (monotonic_us(clock) - clock->joined_us >= ANSWER_TIMEOUT_US)
    etcd_mirror_reach(mirror_of(clock), G_MAXINT64);
  g_autoptr(EtcdTxn) txn = etcd_txn_new();
  gint64 offset_us;
  if (!find_time(clock, others, txn, &offset_us))
    return;
  /* A full etcd accepts no sample, but the session needs the time for the deletions that free space. */
  if (clock->is_full)
    set(clock, offset_us);
  else if (may_send(clock) && own.written >= clock->asked_revision)
    write_sample(clock, g_steal_pointer(&txn), offset_us, TRUE);
}

/* ---- Publishing ---- */

static gboolean must_write(const EtcdStoreClock *clock, const Others *others) {
  const Sample own = sample_of(clock, clock->session->id);
  const gint64 age_us = monotonic_us(clock) - clock->asked_us;
  const gint64 skew_us = wall_offset_us(clock) - clock->offset_us;
  if (clock->asked_revision == 0 || age_us >= PERIOD_US)
    return TRUE;
  if (!clock->is_set || own.written < clock->asked_revision)
    return FALSE;
  if (!own.is_set || ABS(skew_us - (own.wall_us - own.time_us)) > SKEW_CHANGE_US)
    return TRUE;
  /* A read-only session gives the time to nobody, so it never answers. It writes only to ask the
   * time of a source that has joined since its last question. */
  if (clock->session->is_read_only)
    return others->source_age > clock->asked_revision;
  return others->last_newcomer > own.revision ||
         (!others->follows_source && others->last_question > own.revision);
}

static void await_write(EtcdStoreClock *clock) {
  const EtcdReply *reply = etcd_await(&clock->future);
  if (reply != NULL)
    clock->is_full = reply->outcome == ETCD_NO_SPACE;
  if (reply == NULL || etcd_await_ok(&clock->future) == NULL)
    return;
  if (reply->succeeded) {
    clock->asked_us = clock->future->sent_us;
    clock->asked_revision = reply->revision;
    clock->look_us = 0;
  }
  etcd_drop(&clock->future);
}

void etcd_store_clock_follow(EtcdStoreClock *clock, const GArray *events) {
  gboolean has_sample = events == NULL;
  for (guint i = 0; !has_sample && i < events->len; i++)
    has_sample = g_str_has_prefix(g_array_index(events, EtcdRow, i).key, ETCD_CLOCKS);
  if (has_sample)
    clock->look_us = 0;
}

void etcd_store_clock_step(EtcdStoreClock *clock) {
  const gint64 now_us = monotonic_us(clock);
  if (clock->session_id != clock->session->id) {
    etcd_drop(&clock->future);
    clock->session_id = clock->session->id;
    clock->is_set = clock->is_full = FALSE;
    clock->joined_us = now_us;
    clock->asked_revision = clock->look_us = 0;
  }
  await_write(clock);
  if (now_us < clock->look_us || mirror_of(clock)->applied == 0)
    return;
  clock->look_us = now_us + LOOK_US;
  const Others others = look_at_others(clock);
  clock->awaited = 0;
  if (clock->is_set && now_us < clock->session->valid_until_us) {
    const Sample own = sample_of(clock, clock->session->id);
    clock->seen_head = mirror_of(clock)->head;
    clock->wall_offset_us = own.wall_us - (gint64)own.monotonic_us;
  }
  if (clock->is_set && others.follows_source)
    clock->offset_us = adjusted_us(clock, clock->offset_us, &others.source);
  else if (!clock->is_set && clock->session_id != 0)
    acquire(clock, &others);
  if (!clock->was_set && (clock->is_full || clock->session->full_us != 0))
    guess(clock, &others);
  if (mirror_of(clock)->io->may_only_read)
    observe(clock, &others);
  if (may_send(clock) && must_write(clock, &others))
    write_sample(clock, etcd_txn_new(), clock->offset_us, clock->is_set);
}
