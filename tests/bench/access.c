/* access.c - accesses files in the patterns that no standard tool produces, for features.py.
 *
 *   access MODE DIRECTORY KEYS COUNT [VERSION [CLIENTS]]
 *
 * performs COUNT operations on the files DIRECTORY/d0/k0 and onwards, which hold 1 KiB of text
 * each. It visits all KEYS files in a fixed random order before it repeats one. The text depends
 * only on the key and VERSION, so `get` verifies what an earlier run has written.
 *
 *   access pread|pwrite|map FILE COUNT
 *
 * reads 4 KiB, writes 8 KiB or touches a mapped page at COUNT fixed random offsets. It prints a
 * checksum of what it has read, for comparison with a run on a copy of the file.
 *
 * The exit status is 1 after the first call that fails or returns wrong data, and 2 for bad usage.
 */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { VALUE_BYTES = 1024, KEYS_PER_DIRECTORY = 100, PAGE_BYTES = 4096, UPDATE_BYTES = 8192 };
enum { TEXT_OFFSETS = 16381, MAX_CLIENTS = 64 };

typedef void Operation(const char *path, const char *value);

/* The job that all clients share. */
static struct {
  Operation *operation;
  const char *directory;
  int keys, count, version, clients;
  int *order;
} job;

static char text[TEXT_OFFSETS + UPDATE_BYTES];

static void require(gboolean succeeded, const char *path) {
  if (!succeeded) {
    err(1, "%s", path);
  }
}

static int open_file(const char *path, int flags) {
  const int fd = open(path, flags | O_CLOEXEC, 0666);
  require(fd >= 0, path);
  return fd;
}

static void write_value(const char *path, const char *value, int flags, gboolean syncs) {
  const int fd = open_file(path, O_WRONLY | flags);
  require(write(fd, value, VALUE_BYTES) == VALUE_BYTES, path);
  require((!syncs || fsync(fd) == 0) && close(fd) == 0, path);
}

static void create(const char *path, const char *value) {
  write_value(path, value, O_CREAT | O_EXCL, FALSE);
}

static void put(const char *path, const char *value) {
  write_value(path, value, O_TRUNC, FALSE);
}

static void put_durably(const char *path, const char *value) {
  write_value(path, value, O_TRUNC, TRUE);
}

static void append(const char *path, const char *value) {
  write_value(path, value, O_APPEND, FALSE);
}

static void replace(const char *path, const char *value) {
  g_autofree char *temporary = g_strconcat(path, ".new", NULL);
  create(temporary, value);
  require(rename(temporary, path) == 0, path);
}

static void get(const char *path, const char *value) {
  char found[2 * VALUE_BYTES];
  const int fd = open_file(path, O_RDONLY);
  const ssize_t length = read(fd, found, sizeof found);
  require(length >= 0 && close(fd) == 0, path);
  if (length != VALUE_BYTES || memcmp(found, value, VALUE_BYTES) != 0) {
    errx(1, "%s: wrong content", path);
  }
}

static void miss(const char *path, G_GNUC_UNUSED const char *value) {
  g_autofree char *absent = g_strconcat(path, ".absent", NULL);
  require(access(absent, F_OK) != 0 && errno == ENOENT, absent);
}

static const struct {
  const char *name;
  Operation *operation;
} MODES[] = {
    {"create", create}, {"put", put},         {"put-durable", put_durably},
    {"append", append}, {"replace", replace}, {"get", get},
    {"miss", miss},
};

G_NORETURN static void usage(void) {
  errx(2, "usage: access MODE DIRECTORY KEYS COUNT [VERSION [CLIENTS]], or access MODE FILE COUNT");
}

static int number(const char *word, int lowest, int highest) {
  gint64 value = 0;
  if (!g_ascii_string_to_signed(word, 10, lowest, highest, &value, NULL)) {
    usage();
  }
  return (int)value;
}

static gpointer run_client(gpointer first) {
  for (gint64 i = GPOINTER_TO_INT(first); i < job.count; i += job.clients) {
    const int key = job.order[i % job.keys];
    char path[PATH_MAX];
    g_snprintf(path, sizeof path, "%s/d%d/k%d", job.directory, key / KEYS_PER_DIRECTORY, key);
    job.operation(path, text + (((gint64)key + job.version) % TEXT_OFFSETS));
  }
  return NULL;
}

static void create_directories(void) {
  for (int key = 0; key < job.keys; key += KEYS_PER_DIRECTORY) {
    g_autofree char *path = g_strdup_printf("%s/d%d", job.directory, key / KEYS_PER_DIRECTORY);
    require(g_mkdir_with_parents(path, 0777) == 0, path);
  }
}

/* Files are created in the order of their numbers, as when a tree is unpacked. */
static void access_keys(GRand *source) {
  const gboolean creates = job.operation == create;
  job.order = g_new0(int, job.keys);
  for (int i = 0; i < job.keys; i++) {
    const int other = creates ? i : g_rand_int_range(source, 0, i + 1);
    job.order[i] = job.order[other];
    job.order[other] = i;
  }
  if (creates) {
    create_directories();
  }
  g_autoptr(GPtrArray) clients = g_ptr_array_new();
  for (int i = 0; i < job.clients; i++) {
    g_ptr_array_add(clients, g_thread_new("client", run_client, GINT_TO_POINTER(i)));
  }
  for (guint i = 0; i < clients->len; i++) {
    g_thread_join(clients->pdata[i]);
  }
}

static void access_blocks(GRand *source, const char *mode, const char *path, int count) {
  const gboolean writes = g_str_equal(mode, "pwrite"), maps = g_str_equal(mode, "map");
  if (!writes && !maps && !g_str_equal(mode, "pread")) {
    usage();
  }
  const int fd = open_file(path, writes ? O_RDWR : O_RDONLY);
  const off_t size = lseek(fd, 0, SEEK_END), block = writes ? UPDATE_BYTES : PAGE_BYTES;
  if (size < block) {
    errx(1, "%s: smaller than one block", path);
  }
  const char *mapped = maps ? mmap(NULL, size, PROT_READ, MAP_SHARED, fd, 0) : text;
  require(mapped != MAP_FAILED, path);
  guint checksum = 0;
  for (int i = 0; i < count; i++) {
    const off_t offset = block * g_rand_int_range(source, 0, (gint32)(size / block));
    char page[PAGE_BYTES];
    if (writes) {
      require(pwrite(fd, text + (i % TEXT_OFFSETS), block, offset) == block, path);
      continue;
    }
    require(maps || pread(fd, page, block, offset) == block, path);
    checksum = (checksum * 31) + (guchar)(maps ? mapped[offset] : page[0]);
  }
  require(close(fd) == 0, path);
  g_print("%u\n", checksum);
}

int main(int argc, char **argv) {
  static const char LETTERS[] = "etaoin shrdlu\ncm";
  g_autoptr(GRand) source = g_rand_new_with_seed(1);
  for (gsize i = 0; i < sizeof text; i++) {
    text[i] = LETTERS[g_rand_int(source) % (sizeof LETTERS - 1)];
  }
  if (argc == 4) {
    access_blocks(source, argv[1], argv[2], number(argv[3], 1, G_MAXINT));
    return 0;
  }
  for (gsize i = 0; i < G_N_ELEMENTS(MODES) && argc >= 5 && argc <= 7; i++) {
    if (g_str_equal(argv[1], MODES[i].name)) {
      job.operation = MODES[i].operation;
    }
  }
  if (job.operation == NULL) {
    usage();
  }
  job.directory = argv[2];
  job.keys = number(argv[3], 1, G_MAXINT);
  job.count = number(argv[4], 1, G_MAXINT);
  job.version = argc > 5 ? number(argv[5], 0, G_MAXINT) : 0;
  job.clients = argc > 6 ? number(argv[6], 1, MAX_CLIENTS) : 1;
  access_keys(source);
  return 0;
}
