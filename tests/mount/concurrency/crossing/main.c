/* main.c - runs rounds of one writer and several readers on one file, and prints the results.
 * See crossing.h and --help. */
#include "crossing.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define READERS_MAX 3

/* File sizes near the limits of an inline value (64 KiB), an inline tail (16 KiB), a page, a
 * chunk (64 KiB) and one atomic write(2). */
static const guint32 sizes[] = {1,     20,    255,   256,    257,    900,    4095,
                                4096,  4097,  8192,  12289,  16383,  16384,  16385,
                                65535, 65536, 65537, 131072, 200001, 1044480};

static int rounds = 100, changes = 50;
static gint64 seed_option = 1, size_option;
static char *writer_option, *reader_option, *quorumfs;
static gboolean ordinary, long_hold;

static const GOptionEntry options[] = {
    {"rounds", 0, 0, G_OPTION_ARG_INT, &rounds, "Number of files (100)", "N"},
    {"changes", 0, 0, G_OPTION_ARG_INT, &changes, "Number of changes to each file (50)", "N"},
    {"long-hold", 0, 0, G_OPTION_ARG_NONE, &long_hold, "Assume that no hold expires", NULL},
    {"seed", 0, 0, G_OPTION_ARG_INT64, &seed_option, "Seed of the random choices (1)", "N"},
    {"writer", 0, 0, G_OPTION_ARG_STRING, &writer_option, "Only this way to write", "NAME"},
    {"reader", 0, 0, G_OPTION_ARG_STRING, &reader_option, "Only these ways to read", "NAME,..."},
    {"size", 0, 0, G_OPTION_ARG_INT64, &size_option, "Only files of about this size", "BYTES"},
    {"quorumfs", 0, 0, G_OPTION_ARG_FILENAME, &quorumfs, "The program, for `quorumfs put`", "PATH"},
    {"ordinary", 0, 0, G_OPTION_ARG_NONE, &ordinary, "Demand no more than ext4 gives", NULL},
    {NULL}};

static pid_t fork_or_fail(void) {
  const pid_t child = fork();
  if (child < 0)
    fail("fork");
  return child;
}

/* Runs one round on a new file. Returns FALSE if a child process failed, which usually means
 * that a system call of the writer failed. */
static gboolean run_round(Crossing *crossing, guint way, const guint *readers, guint n_readers,
                          guint64 seed) {
  history_restart(crossing->history, crossing->history->round + 1);
  write_first(crossing, way, seed);
  for (guint i = 0; i < n_readers; i++)
    if (fork_or_fail() == 0) {
      read_for(crossing, way, readers[i], sim_mix(seed + 1 + i));
      _exit(0);
    }
  const pid_t writer = fork_or_fail();
  if (writer == 0) {
    write_for(crossing, way, sim_mix(seed), (guint)changes);
    _exit(0);
  }
  int status;
  gboolean good = TRUE;
  for (pid_t child; (child = wait(&status)) > 0;) {
    if (child == writer)
      __atomic_store_n(&crossing->history->stop, 1, __ATOMIC_SEQ_CST);
    if (status != 0) {
      fprintf(stderr,
              "WRONG: a %s of %s ended with status %x, size %u, seed %" G_GUINT64_FORMAT "\n",
              child == writer ? "writer" : "reader", ways_to_write[way].name, (guint)status,
              crossing->size, crossing->seed);
      good = FALSE;
    }
  }
  unlink(crossing->path);
  return good;
}

static char *text_of_cell(const Cell *cell) {
  if (cell->wrong > 0)
    return g_strdup_printf("%" G_GINT64_FORMAT "/%" G_GINT64_FORMAT, cell->wrong, cell->passes);
  return cell->passes > 0 ? g_strdup_printf("%" G_GINT64_FORMAT, cell->passes) : g_strdup(".");
}

/* Prints a table with a row for each way to write and a column for each way to read. A cell
 * shows the number of reads, preceded by the number of wrong reads if there were any. Returns
 * TRUE if there was at least one read and none was wrong. */
static gboolean print_cells(const Crossing *crossing) {
  gint64 wrong = 0, reads = 0;
  printf("%-12s", "wrong/reads");
  for (guint r = 0; r <= n_ways_to_read; r++)
    printf(" %11s", r < n_ways_to_read ? ways_to_read[r].name : "itself");
  printf("\n");
  for (guint w = 0; w < n_ways_to_write; w++) {
    g_autoptr(GString) row = g_string_new(NULL);
    gint64 reads_before = reads, wrong_before = wrong;
    for (guint r = 0; r <= n_ways_to_read; r++) {
      const Cell *cell = &crossing->cell[w][r];
      g_autofree char *text = text_of_cell(cell);
      g_string_append_printf(row, " %11s", text);
      wrong += cell->wrong;
      reads += cell->passes;
    }
    if (reads > reads_before || wrong > wrong_before)
      printf("%-12s%s\n", ways_to_write[w].name, row->str);
  }
  printf("%" G_GINT64_FORMAT " reads, %" G_GINT64_FORMAT " wrong, seed %" G_GUINT64_FORMAT "\n",
         reads, wrong, crossing->seed);
  return wrong == 0 && reads > 0;
}

static guint index_of_writer(const char *name) {
  for (guint i = 0; i < n_ways_to_write; i++)
    if (strcmp(name, ways_to_write[i].name) == 0)
      return i;
  fprintf(stderr, "no way to write is called %s\n", name);
  exit(2);
}

static guint index_of_reader(const char *name) {
  for (guint i = 0; i < n_ways_to_read; i++)
    if (strcmp(name, ways_to_read[i].name) == 0)
      return i;
  fprintf(stderr, "no way to read is called %s\n", name);
  exit(2);
}

static gboolean has_direct(const char *path) {
  const int fd = open(path, O_RDWR | O_CREAT | O_DIRECT, 0644);
  if (fd < 0 && errno != EINVAL)
    fail(path);
  if (fd >= 0)
    close(fd);
  return fd >= 0;
}

/* Chooses the readers of a round and returns their number. Unless --reader names them, the first
 * reader rotates so that every writer meets every reader, and the others are random. */
static guint choose_readers(const Crossing *crossing, SimRandom *random, guint turn,
                            guint *readers) {
  g_auto(GStrv) names = reader_option != NULL ? g_strsplit(reader_option, ",", READERS_MAX) : NULL;
  const guint wanted = names != NULL                    ? g_strv_length(names)
                       : sim_random_percent(random, 20) ? 1
                                                        : READERS_MAX;
  guint n = 0;
  for (guint i = 0; i < wanted; i++) {
    const guint lot = sim_random_below(random, n_ways_to_read);
    readers[n] = names != NULL ? index_of_reader(names[i]) : i == 0 ? turn % n_ways_to_read : lot;
    n += ways_to_read[readers[n]].through != THROUGH_REQUESTS || crossing->has_direct;
  }
  return n;
}

static gboolean run_nth_round(Crossing *crossing, SimRandom *random, guint i) {
  const guint way = writer_option != NULL ? index_of_writer(writer_option) : i % n_ways_to_write;
  guint readers[READERS_MAX];
  const guint n = choose_readers(crossing, random,
                                 writer_option != NULL ? i : way + i / n_ways_to_write, readers);
  const guint32 size = sizes[sim_random_below(random, G_N_ELEMENTS(sizes))];
  crossing->size = size_option > 0 ? (guint32)size_option : size;
  const guint64 seed = sim_random_u64(random);
  return !is_possible(crossing, way) || run_round(crossing, way, readers, n, seed);
}

int main(int argc, char **argv) {
  g_autoptr(GOptionContext) context = g_option_context_new("DIRECTORY");
  g_option_context_add_main_entries(context, options, NULL);
  g_autoptr(GError) error = NULL;
  if (!g_option_context_parse(context, &argc, &argv, &error) || argc != 2) {
    fprintf(stderr, "%s\n", error != NULL ? error->message : "usage: crossing [OPTIONS] DIRECTORY");
    return 2;
  }
  setvbuf(stdout, NULL, _IOLBF, 0);
  Crossing crossing = {
      .quorumfs = quorumfs, .ordinary = ordinary, .long_hold = long_hold, .history = history_new()};
  crossing.seed = (guint64)seed_option;
  crossing.cell = mmap(NULL, WAYS_MAX * sizeof *crossing.cell, PROT_READ | PROT_WRITE,
                       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (crossing.cell == MAP_FAILED)
    fail("mmap");
  g_autofree char *path = g_build_filename(argv[1], "crossed", NULL);
  crossing.path = path;
  crossing.has_direct = has_direct(path);
  SimRandom random = {.state = crossing.seed};
  static const char *const left[] = {"", ".new", ".source"};
  gboolean good = TRUE;
  for (guint i = 0; i < (guint)rounds; i++)
    good = run_nth_round(&crossing, &random, i) && good;
  for (guint i = 0; i < G_N_ELEMENTS(left); i++) {
    g_autofree char *name = g_strconcat(path, left[i], NULL);
    unlink(name);
  }
  return print_cells(&crossing) && good ? 0 : 1;
}
