/* replay.c - runs a fuzzer on saved inputs without libFuzzer. The usage is `fuzz_NAME
 * FILE|DIRECTORY...`. */
#include "fuzz.h"

#include <stdio.h>

static guint replay(const char *path) {
  g_autoptr(GDir) dir = g_dir_open(path, 0, NULL);
  g_autofree char *data = NULL;
  gsize size = 0;
  guint count = 0;
  if (dir == NULL) {
    g_assert_true(g_file_get_contents(path, &data, &size, NULL));
    /* Copy the input to a buffer of its exact size, so that a sanitizer detects reads past the
     * end. */
    g_autofree guint8 *exact = g_memdup2(data, size);
    LLVMFuzzerTestOneInput(exact, size);
    return 1;
  }
  for (const char *name = g_dir_read_name(dir); name != NULL; name = g_dir_read_name(dir)) {
    g_autofree char *child = g_build_filename(path, name, NULL);
    count += replay(child);
  }
  return count;
}

int main(int argc, char **argv) {
  guint count = 0;
  for (int i = 1; i < argc; i++)
    count += replay(argv[i]);
  printf("%s 1 - %u inputs\n1..1\n", count > 0 ? "ok" : "not ok", count);
  return count > 0 ? 0 : 1;
}
