/* fuzz.h - what the fuzzers share: each tries one kind of bytes that somebody else may have
 * written.
 *
 * A fuzzer is one file with LLVMFuzzerTestOneInput. Built by clang in a build of its own
 * (tests/sanitize.sh) it is driven by libFuzzer, which draws inputs that reach new code; in every
 * other build by replay.c, which tries those of the corpus.
 */
#pragma once

#include <glib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const guint8 *data, gsize size);

/* The rest of an input; what is beyond its end is zeros, or no bytes. */
typedef struct {
  const guint8 *at, *end;
} FuzzRest;

static inline GBytes *fuzz_bytes(FuzzRest *rest, gsize len) {
  const gsize there = MIN(len, (gsize)(rest->end - rest->at));
  GBytes *bytes = g_bytes_new(rest->at, there);
  rest->at += there;
  return bytes;
}

static inline void fuzz_drop(GBytes *bytes) {
  if (bytes != NULL)
    g_bytes_unref(bytes);
}

static inline char *fuzz_text(FuzzRest *rest, gsize len) {
  g_autoptr(GBytes) bytes = fuzz_bytes(rest, len);
  return g_strndup(g_bytes_get_size(bytes) > 0 ? g_bytes_get_data(bytes, NULL) : "",
                   g_bytes_get_size(bytes));
}

static inline guint64 fuzz_number(FuzzRest *rest, gsize bytes) {
  guint64 number = 0;
  for (gsize i = 0; i < bytes; i++)
    number = number << 8 | (rest->at < rest->end ? *rest->at++ : 0);
  return number;
}

/* Mostly small, sometimes of any size: 1 or 9 bytes of the input. */
static inline guint64 fuzz_any(FuzzRest *rest) {
  const guint64 first = fuzz_number(rest, 1);
  return first < 250 ? first : first < 255 ? G_MAXUINT64 - (first - 250) : fuzz_number(rest, 8);
}

static inline GLogWriterOutput fuzz_forget(GLogLevelFlags level, const GLogField *fields, gsize n,
                                           gpointer data) {
  return G_LOG_WRITER_HANDLED;
}

/* Warnings about what is tried are as they should be. */
static inline void fuzz_silence(void) {
  static gboolean is_silent;
  if (!is_silent)
    g_log_set_writer_func(fuzz_forget, NULL, NULL);
  is_silent = TRUE;
}
