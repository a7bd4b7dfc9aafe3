/* fuzz.h - helpers shared by the fuzzers. Each fuzzer tests one kind of untrusted input.
 *
 * A fuzzer is one file that defines LLVMFuzzerTestOneInput. In the clang build of
 * tests/sanitize.sh, libFuzzer calls that function with inputs that it generates to reach new
 * code. In every other build, replay.c calls it with the inputs of the corpus. The fuzzers are
 * single-threaded and report a defect by aborting.
 */
#pragma once

#include <glib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const guint8 *data, gsize size);

/* The unread part of a fuzzer input. Past its end, numbers read as zero and byte strings are
 * empty. */
typedef struct {
  const guint8 *at, *end;
} FuzzInput;

static inline GBytes *fuzz_bytes(FuzzInput *input, gsize len) {
  const gsize there = MIN(len, (gsize)(input->end - input->at));
  GBytes *bytes = g_bytes_new(input->at, there);
  input->at += there;
  return bytes;
}

static inline void fuzz_drop(GBytes *bytes) {
  if (bytes != NULL)
    g_bytes_unref(bytes);
}

static inline char *fuzz_text(FuzzInput *input, gsize len) {
  g_autoptr(GBytes) bytes = fuzz_bytes(input, len);
  return g_strndup(g_bytes_get_size(bytes) > 0 ? g_bytes_get_data(bytes, NULL) : "",
                   g_bytes_get_size(bytes));
}

static inline guint64 fuzz_number(FuzzInput *input, gsize bytes) {
  guint64 number = 0;
  for (gsize i = 0; i < bytes; i++)
    number = number << 8 | (input->at < input->end ? *input->at++ : 0);
  return number;
}

/* Reads a number that is usually small and occasionally arbitrary. Consumes 1 or 9 bytes of the
 * input. */
static inline guint64 fuzz_any(FuzzInput *input) {
  const guint64 first = fuzz_number(input, 1);
  return first < 250 ? first : first < 255 ? G_MAXUINT64 - (first - 250) : fuzz_number(input, 8);
}

static inline GLogWriterOutput fuzz_discard_log(GLogLevelFlags level, const GLogField *fields,
                                                gsize n, gpointer data) {
  return G_LOG_WRITER_HANDLED;
}

/* Discards all log messages, because warnings about invalid input are expected. */
static inline void fuzz_silence(void) {
  static gboolean is_silent;
  if (!is_silent)
    g_log_set_writer_func(fuzz_discard_log, NULL, NULL);
  is_silent = TRUE;
}
