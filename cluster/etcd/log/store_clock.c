/* store_clock.c - publishes and follows the store's clock. See store_clock.h. */
#include "cluster/etcd/log/store_clock.h"
#include "cluster/etcd/protocol/codec.h"
#include "storage/mutation.h"

/* Every session writes a sample at least this often, which corrects the drift. */
#define PERIOD_US (G_GINT64_CONSTANT(30) * G_USEC_PER_SEC)
/* A new session waits this long for an answer. */
#define PATIENCE_US (500 * 1000)
/* A session reports the skew of its wall clock again when that has changed by this much. */
#define SKEW_CHANGE_US (500 * 1000)
#define LOOK_US (50 * 1000)

typedef struct {
  gint64 time_us;  /* The store's time when the sample was taken. */
  gint64 wall_us;  /* The writer's wall-clock time then. */
  gint64 revision; /* The writer had seen all questions up to this revision. */
  gboolean is_set; /* The writer had the store's time. */
  /* The writer's EtcdEnv.clock_id, and its monotonic time when the sample was taken. */
  guint64 clock_id, monotonic_us;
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

void etcd_store_clock_init(EtcdStoreClock *clock, EtcdSession *session) {
  *clock = (EtcdStoreClock){.session = session};
  clock->offset_us = wall_us(clock) - monotonic_us(clock);
}

void etcd_store_clock_clear(EtcdStoreClock *clock) {
  etcd_drop(&clock->future);
}

gint64 etcd_store_clock_now_ns(const EtcdStoreClock *clock) {
  if (MUTATION(etcd_wall_clock_used))
    return wall_us(clock) * 1000;
  return (monotonic_us(clock) + clock->offset_us) * 1000;
}

gboolean etcd_store_clock_is_known(const EtcdStoreClock *clock) {
  return clock->session->id != 0 && clock->session_id == clock->session->id &&
         (clock->is_set || MUTATION(etcd_clock_used_before_answer));
}

/* ---- Samples ---- */

static Sample sample_of(const EtcdStoreClock *clock, guint64 session) {
  const EtcdSlot *slot = etcd_mirror_find(mirror_of(clock), etcd_key(ETCD_CLOCKS, session).text);
  if (slot == NULL)
    return (Sample){0};
  EtcdReader in = etcd_reader(slot->value);
  Sample sample = {.written = slot->revision, .seen_us = slot->seen_us};
  sample.time_us = (gint64)etcd_read_number(&in);
  sample.wall_us = (gint64)etcd_read_number(&in);
  sample.revision = (gint64)etcd_read_number(&in);
  sample.is_set = etcd_read_number(&in) != 0;
  sample.clock_id = etcd_read_number(&in);
  sample.monotonic_us = etcd_read_number(&in) & G_MAXINT64 >> 2;
  /* The times must stay in range when they are converted to nanoseconds. */
  const gboolean is_valid = !in.is_damaged &&
                            (guint64)MAX(sample.time_us, sample.wall_us) < G_MAXINT64 / 2000 &&
                            MIN(sample.time_us, sample.wall_us) >= 0;
  return is_valid ? sample : (Sample){0};
}

static void write_sample(EtcdStoreClock *clock) {
  GByteArray *out = g_byte_array_new();
  const gint64 now_us = monotonic_us(clock);
  etcd_write_number(out, (guint64)MAX(now_us + clock->offset_us, 0));
  etcd_write_number(out, (guint64)MAX(wall_us(clock), 0));
  etcd_write_number(out, (guint64)mirror_of(clock)->applied);
  etcd_write_number(out, clock->is_set);
  etcd_write_number(out, mirror_of(clock)->io->env->clock_id);
  etcd_write_number(out, (guint64)now_us);
  EtcdTxn *txn = etcd_txn_new();
  etcd_session_guard(clock->session, txn);
  etcd_session_put(clock->session, txn->then, ETCD_CLOCKS, etcd_seal(out));
  clock->future = etcd_send(mirror_of(clock)->io, txn);
}

gint64 etcd_store_clock_skew_ms(const EtcdStoreClock *clock, guint64 session) {
  if (session == clock->session->id)
    return (wall_us(clock) - monotonic_us(clock) - clock->offset_us) / 1000;
  const Sample sample = sample_of(clock, session);
  return sample.is_set ? (sample.wall_us - sample.time_us) / 1000 : 0;
}

/* ---- Following the other sessions ---- */

/* What the mirror shows of the other sessions. */
typedef struct {
  gboolean has_older;       /* Some session is older than this one. */
  Sample source;            /* The sample of the oldest session that has the time, if any. */
  gboolean is_source_older; /* That session is older than this one. */
  Sample answer;        /* The first sample with the time that answers this session's question. */
  gint64 last_question; /* The revision of the newest sample of a session that has the time. */
  gint64 last_newcomer; /* The same for the sessions that lack it. */
} Others;

static gboolean is_answer(const EtcdStoreClock *clock, const Sample *sample) {
  return sample->is_set && clock->asked_revision != 0 &&
         (sample->revision >= clock->asked_revision || MUTATION(etcd_old_sample_is_an_answer));
}

static Others look_at_others(const EtcdStoreClock *clock) {
  Others others = {0};
  gint64 own_age = 0, oldest = G_MAXINT64, source_age = G_MAXINT64;
  /* A seat is written only once, so its revision orders the sessions by age. */
  ETCD_FOR_EACH_SEAT (seat, mirror_of(clock)) {
    if (etcd_session_of(seat->key) == clock->session->id) {
      own_age = seat->revision;
      continue;
    }
    const Sample sample = sample_of(clock, etcd_session_of(seat->key));
    gint64 *last = sample.is_set ? &others.last_question : &others.last_newcomer;
    *last = MAX(*last, sample.written);
    oldest = MIN(oldest, seat->revision);
    if (sample.is_set && seat->revision < source_age) {
      source_age = seat->revision;
      others.source = sample;
    }
    if (is_answer(clock, &sample) &&
        (!others.answer.is_set || sample.written < others.answer.written))
      others.answer = sample;
  }
  others.has_older = oldest < own_age;
  others.is_source_older = source_age < own_age;
  return others;
}

/* Corrects the offset unless it agrees with `sample`, which was taken at most `age_max_us` before the
 * mirror received it. Of the possible times, the earliest is chosen so that no key expires early. */
static void agree_with(EtcdStoreClock *clock, const Sample *sample, gint64 age_max_us) {
  const gint64 earliest_us = sample->time_us - sample->seen_us;
  if (clock->offset_us < earliest_us || clock->offset_us - earliest_us > age_max_us)
    clock->offset_us = earliest_us;
}

static void adjust(EtcdStoreClock *clock, const Sample *sample) {
  agree_with(clock, sample,
             is_answer(clock, sample) ? sample->seen_us - clock->asked_us : G_MAXINT64);
}

/* Corrects the offset without an answer (C3). */
static void estimate(EtcdStoreClock *clock, const Sample *source) {
  if (source->clock_id != 0 && source->clock_id == mirror_of(clock)->io->env->clock_id)
    clock->offset_us = source->time_us - (gint64)source->monotonic_us;
  if (source->is_set && !MUTATION(etcd_unanswered_host_keeps_wall_clock))
    agree_with(clock, source, PERIOD_US + (gint64)clock->session->config->lease_s * G_USEC_PER_SEC);
}

static void follow_others(EtcdStoreClock *clock, const Others *others) {
  if (clock->is_set) {
    if (others->is_source_older)
      adjust(clock, &others->source);
    return;
  }
  const gboolean is_first = !others->has_older && !others->source.is_set;
  if (others->answer.is_set)
    adjust(clock, &others->answer);
  else if (is_first || monotonic_us(clock) - clock->joined_us >= PATIENCE_US)
    estimate(clock, &others->source);
  else
    return;
  clock->is_set = TRUE;
}

/* ---- Publishing ---- */

static gboolean must_write(const EtcdStoreClock *clock, const Others *others) {
  const Sample own = sample_of(clock, clock->session->id);
  const gint64 age_us = monotonic_us(clock) - clock->asked_us;
  const gint64 skew_us = wall_us(clock) - monotonic_us(clock) - clock->offset_us;
  if (clock->asked_revision == 0 || age_us >= PERIOD_US)
    return TRUE;
  if (!clock->is_set || own.written < clock->asked_revision)
    return FALSE;
  if (!own.is_set || ABS(skew_us - (own.wall_us - own.time_us)) > SKEW_CHANGE_US ||
      others->last_newcomer > own.revision)
    return TRUE;
  return !others->is_source_older && others->last_question > own.revision;
}

static void await_write(EtcdStoreClock *clock) {
  const EtcdReply *reply = clock->future != NULL ? etcd_await_ok(&clock->future) : NULL;
  if (reply == NULL)
    return;
  if (reply->succeeded) {
    clock->asked_us = clock->future->sent_us;
    clock->asked_revision = reply->revision;
  }
  etcd_drop(&clock->future);
  clock->look_us = 0;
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
    clock->is_set = FALSE;
    clock->joined_us = now_us;
    clock->asked_revision = clock->look_us = 0;
  }
  await_write(clock);
  if (now_us < clock->look_us || mirror_of(clock)->applied == 0)
    return;
  clock->look_us = now_us + LOOK_US;
  const Others others = look_at_others(clock);
  if (clock->session_id == 0) {
    /* A host that finds etcd too full to join still reads, and must know which keys are due. */
    if (clock->session->count == 0 && clock->session->full_us != 0)
      estimate(clock, &others.source);
    return;
  }
  follow_others(clock, &others);
  if (clock->future == NULL && etcd_session_may_write(clock->session) && must_write(clock, &others))
    write_sample(clock);
}
