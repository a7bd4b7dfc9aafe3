/* main.c - the entry point of the quorumfs program, which dispatches to the subcommand. */
#include "fs/cli/cli.h"
#include "fs/daemon/options.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

typedef struct {
  const char *name;
  int (*run)(int argc, char **argv);
} Command;

static const Command commands[] = {
    {"mount", cli_mount},       {"umount", cli_umount},       {"put", cli_put},
    {"get", cli_get},           {"delete", cli_delete},       {"status", cli_status},
    {"nodes", cli_nodes},       {"partition", cli_partition}, {"gc", cli_gc},
    {"scrub", cli_scrub},       {"repair", cli_repair},       {"watch", cli_watch},
    {"top", cli_top},           {"with", cli_with},           {"copy", cli_copy},
    {"undelete", cli_undelete},
};

static const char help[] =
    "Usage: quorumfs COMMAND [ARGUMENT...]\n"
    "\n"
    "A replicated key-value store whose front end is a filesystem: keys are files.\n"
    "\n"
    "Commands:\n"
    "  mount [-f] [-o OPTIONS] MOUNTPOINT   mount a store; made if it is new\n"
    "  umount [-l] MOUNTPOINT               unmount and wait until the store is closed\n"
    "  put PATH VALUE|-                     store a value ('-': from standard input); "
    "compare-and-swap\n"
    "  get PATH                             print a value\n"
    "  delete PATH                          delete a key\n"
    "  undelete PATH... [--at WHEN]         bring back deleted files or trees\n"
    "  status [PATH]                        is the store healthy, and what to do if not\n"
    "  nodes [PATH [N up|down|crash|evict]] the nodes; opens, closes or gives up one\n"
    "  top [-d SECONDS] [PATH]              a live view: operations, how long they take, nodes, "
    "busiest keys\n"
    "  watch PATH                           prints changes as they are acknowledged\n"
    "  gc [--past] PATH                     forgets deleted keys, whatever their age; or the "
    "history\n"
    "  scrub PATH                           verifies every byte of every replica, mends what is "
    "bad\n"
    "  repair PATH                          compares all replicas, mends what differs\n"
    "  copy SOURCE TARGET                   copies a whole store into another; resumable\n"
    "  with [-o OPTIONS] COMMAND...         runs a command with a temporary store, for tests\n"
    "  partition PATH [GROUPS|heal]         parts the links between nodes, for tests\n"
    "\n"
    "'quorumfs COMMAND --help' tells more about each, 'man quorumfs' all. Guides are in "
    "share/doc/quorumfs: troubleshooting.md,\n"
    "operations.md, backup.md, semantics.md, scripting.md, security.md, etcd.md,\n"
    "architecture.md, glossary.md and CHANGELOG.md.\n"
    "\n"
    "Options:\n"
    "  -h, --help       print this text\n"
    "  -V, --version    print the version, and the schema of the stores that it writes\n";

/* Exit statuses that mount(8) defines and passes on from its helper programs. */
enum { MOUNT8_USAGE = 1, MOUNT8_FAILED = 32 };

/* Runs as the helper that mount(8) and fstab invoke: "mount.fuse.quorumfs SOURCE MOUNTPOINT [-o
 * OPTIONS] [-sfnv]". SOURCE is the store's directory, or any word without '/' if the options
 * name the store. */
static int run_for_mount8(int argc, char **argv) {
  if (argc < 3) {
    cli_error("usage: mount.fuse.quorumfs SOURCE MOUNTPOINT [-o OPTIONS]");
    return CLI_USAGE;
  }
  g_autoptr(GPtrArray) arguments = g_ptr_array_new();
  g_autofree char *store = NULL;
  gboolean named = FALSE; /* Set if the -o options name the store. */
  g_ptr_array_add(arguments, (gpointer) "mount");
  g_ptr_array_add(arguments, (gpointer) "--quiet");
  if (strchr(argv[1], '/') != NULL) {
    g_autoptr(GString) escaped = g_string_new(argv[1]);
    g_string_replace(escaped, "\\", "\\\\", 0);
    g_string_replace(escaped, ",", "\\,", 0);
    store = g_strconcat("store=", escaped->str, NULL);
    g_ptr_array_add(arguments, (gpointer) "-o");
    g_ptr_array_add(arguments, store);
  }
  for (int i = 3; i < argc; i++) {
    gboolean takes_value =
        strcmp(argv[i], "-o") == 0 || strcmp(argv[i], "-t") == 0 || strcmp(argv[i], "-N") == 0;
    if (takes_value && i + 1 < argc) {
      if (strcmp(argv[i], "-o") == 0) {
        named = named || g_regex_match_simple(
                             "(^|(?<!\\\\),)(store=|endpoints=|(ephemeral|engine=etcd)(,|$))",
                             argv[i + 1], 0, 0);
        g_ptr_array_add(arguments, argv[i]);
        g_ptr_array_add(arguments, argv[i + 1]);
      }
      i++;
    } else if (argv[i][0] != '-' || strspn(argv[i] + 1, "sfnv") != strlen(argv[i] + 1)) {
      cli_error("mount.fuse.quorumfs: unknown argument '%s'", argv[i]);
      return CLI_USAGE;
    } else if (strchr(argv[i], 'f') != NULL) {
      return CLI_OK; /* The -f option of mount(8) requests a dry run. */
    }
  }
  if (named == (store != NULL)) {
    cli_error(named ? "source '%s' and -o name a store each: leave one out"
                    : "source '%s': give the store's directory",
              argv[1]);
    return CLI_USAGE;
  }
  g_ptr_array_add(arguments, (gpointer) "--");
  g_ptr_array_add(arguments, argv[2]);
  int count = (int)arguments->len;
  g_ptr_array_add(arguments, NULL);
  return cli_mount(count, (char **)arguments->pdata);
}

/* Opens /dev/null on any standard descriptor that the parent process left closed. Otherwise the
 * next file opened would take that descriptor's number. */
static void open_standard_files(void) {
  int fd;
  /* Open standard input write-only, so that reading it still fails instead of yielding an empty
   * value. */
  if (fcntl(STDIN_FILENO, F_GETFD) < 0)
    (void)!open("/dev/null", O_WRONLY);
  do
    fd = open("/dev/null", O_RDWR);
  while (fd >= 0 && fd <= STDERR_FILENO);
  if (fd >= 0)
    close(fd);
}

/* Prints the error for a first argument that is neither a command nor an option of the program. */
static void report_unknown(const char *word) {
  static const char *const options[] = {"help", "version", NULL};
  const char *names[G_N_ELEMENTS(commands) + 2] = {"help"};
  for (gsize i = 0; i < G_N_ELEMENTS(commands); i++)
    names[i + 1] = commands[i].name;
  if (word[0] == '-')
    cli_fail_unknown(NULL, "option", word, options, "put options after the command");
  else
    cli_fail_unknown(NULL, "command", word, names, NULL);
}

int main(int argc, char **argv) {
  open_standard_files();
  g_autofree char *name = argc > 0 ? g_path_get_basename(argv[0]) : NULL;
  /* If the helper mount.fuse.quorumfs is not installed in /sbin, mount.fuse runs "quorumfs
   * SOURCE MOUNTPOINT -o OPTIONS" instead. */
  const gboolean is_by_mount_fuse = argc == 5 &&
                                    (argv[1][0] == '/' || strcmp(argv[1], QFS_ETCD_SOURCE) == 0) &&
                                    strcmp(argv[3], "-o") == 0;
  if (is_by_mount_fuse || g_strcmp0(name, "mount.fuse.quorumfs") == 0) {
    const int status = run_for_mount8(argc, argv);
    return status == CLI_OK ? CLI_OK : status == CLI_USAGE ? MOUNT8_USAGE : MOUNT8_FAILED;
  }
  if (argc < 2) {
    cli_error("a command is missing; see 'quorumfs --help'");
    return CLI_USAGE;
  }
  if (argc == 3 && strcmp(argv[1], "help") == 0) {
    argv[1] = argv[2];
    argv[2] = "--help";
  }
  const char *command = argv[1];
  if (strcmp(command, "--help") == 0 || strcmp(command, "-h") == 0 || strcmp(command, "help") == 0)
    return cli_print(help) ? CLI_OK : CLI_FAILED;
  if (strcmp(command, "--version") == 0 || strcmp(command, "-V") == 0)
    return cli_print_version();
  for (gsize i = 0; i < G_N_ELEMENTS(commands); i++)
    if (strcmp(command, commands[i].name) == 0)
      return commands[i].run(argc - 1, argv + 1);
  report_unknown(command);
  return CLI_USAGE;
}
