/* cli.h - what the subcommands share: one-line errors, argument parsing, finding the mount of a
 * path, and the client side of .quorumfs/rpc.
 *
 * Each subcommand is a function that gets argv with its own name as argv[0] and returns the exit
 * status. Errors are one line on standard error, "quorumfs: ...". Threading: the main thread only.
 */
#pragma once

#include "fs/daemon/mountpoint.h"

#include <glib.h>
#include <json-glib/json-glib.h>

G_BEGIN_DECLS

enum { CLI_OK = 0, CLI_FAILED = 1, CLI_USAGE = 2, CLI_CONFLICT = 3 /* --if-timestamp */ };

int cli_mount(int argc, char **argv);
int cli_umount(int argc, char **argv);
int cli_put(int argc, char **argv);
int cli_get(int argc, char **argv);
int cli_delete(int argc, char **argv);
int cli_status(int argc, char **argv);
int cli_nodes(int argc, char **argv);
int cli_partition(int argc, char **argv);
int cli_gc(int argc, char **argv);
int cli_scrub(int argc, char **argv);
int cli_repair(int argc, char **argv);
int cli_watch(int argc, char **argv);
int cli_top(int argc, char **argv);
int cli_with(int argc, char **argv);
int cli_copy(int argc, char **argv);
int cli_undelete(int argc, char **argv);

/* As `quorumfs mount -q -c --remove -o LIST PATH`, but the daemon is a child that ends when this
 * process does. `existing`: no store is made. Exit status; *out_daemon is 0 if none was started. */
int cli_mount_briefly(const char *list, gboolean existing, const char *path, pid_t *out_daemon);

/* What went wrong, for scripts: error.c has the words. */
typedef enum {
  CLI_CODE_FAILED, /* nothing of the following */
  CLI_CODE_USAGE,
  CLI_CODE_NOT_MOUNTED,
  CLI_CODE_NO_ANSWER, /* of the daemon */
  CLI_CODE_NOT_A_KEY, /* the path can't have a value */
  CLI_CODE_NOT_FOUND,
  CLI_CODE_CONFLICT, /* --if-timestamp */
  CLI_CODE_NO_QUORUM,
  CLI_CODE_TIMEOUT, /* the outcome is unknown */
  CLI_CODE_WAITS,   /* it goes on by itself */
  CLI_CODE_BUSY,
  CLI_CODE_DENIED,
  CLI_CODE_NO_SPACE,
  CLI_CODE_TOO_LARGE,
  CLI_CODE_OVERFLOW,
  CLI_CODE_IO,
  CLI_CODE_UNSUPPORTED, /* by the engine of this store */
} CliCode;
CliCode cli_code(int error); /* of an errno */

/* Errors go to standard error, as one line: "quorumfs: " and the message, control characters
 * replaced; or, once cli_parse has seen --json, an object with "code" and "message". */
void cli_fail(CliCode code, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* "timestamp": the stored one, "0" if there is no such key. */
void cli_fail_conflict(const char *timestamp, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* For commands without --json. */
void cli_error(const char *format, ...) G_GNUC_PRINTF(1, 2);
void cli_errors_as_json(gboolean json);
/* `text`, which is UTF-8, as a string of JSON without control characters. */
void cli_json_append(GString *out, const char *text, gsize len);

typedef struct {
  const char *arguments;   /* what follows the options in the first line of help */
  const char *summary;     /* before the options */
  const char *description; /* after them; may be NULL */
  int min, max;            /* how many arguments that are no options */
  gboolean runs_command;   /* options after the first argument are the command's own */
  gboolean takes_value;    /* an argument may be any text */
  const char *too_many;    /* follows "too many arguments"; may be NULL */
} CliUsage;

/* Parses argv by `entries` (which may be NULL). The arguments that are no options, NULL-terminated.
 * NULL: help or an error was printed, and *out_status is the exit status. */
char **cli_parse(int argc, char **argv, const CliUsage *usage, const GOptionEntry *entries,
                 int *out_status);

/* Writes everything to standard output and flushes; FALSE: an error was printed. */
gboolean cli_print(const char *text);
int cli_print_version(void); /* exit status */

/* The mount that `path` (made absolute, "." and ".." taken lexically) lies in, found by walking up
 * from its parent, or from itself with `or_itself`, until there is a .quorumfs control directory.
 * `out_key` (may be NULL): the path relative to it. FALSE: an error was printed; also, without
 * `or_itself`, where another file system is mounted over the path. */
gboolean cli_find_mount(const char *path, gboolean or_itself, char **out_root, char **out_key);
/* The same of where symbolic links on the way lead; with `last_too` also one at the end. */
gboolean cli_find_target(const char *path, gboolean or_itself, gboolean last_too, char **out_root,
                         char **out_key);

/* TRUE: `path` is no key, but the store's own, and an error was printed. `key`: from
 * cli_find_mount. */
gboolean cli_is_reserved(const char *path, const char *key);

typedef enum {
  CLI_ANSWERS,
  CLI_REFUSES /* stat(2) fails there */,
  CLI_SILENT /* for 2.5 s */
} CliAnswer;
/* What the file system at `path` does when asked. Never waits longer, whatever its daemon does. */
CliAnswer cli_ask(const char *path);
/* The mount that `path` lies in by its text alone; NULL: none does. Asks no daemon. */
QfsMount *cli_mount_of(const char *path);
/* By a signal, as of job control or a debugger. */
gboolean cli_process_is_stopped(int pid);
/* TRUE: the daemon that serves `path` is stopped, for 2.5 s already, and an error was printed. Asks
 * nothing of the daemon: who is only slow may be waited for. */
gboolean cli_is_stopped(const char *path);
/* FALSE: the daemon that serves `path` is silent, and an error was printed that names its process
 * and how to end it. */
gboolean cli_answers(const char *command, const char *path);

/* The text of ROOT/.quorumfs/NAME; NULL and *error. */
char *cli_read_control(const char *root, const char *name, GError **error);
/* From status.json of the mount at `root`: the daemon's process (0: in another PID namespace) and
 * the store's directory (newly allocated). FALSE: it can't be had. Either may be NULL. */
gboolean cli_read_daemon(const char *root, int *out_pid, char **out_store);

/* Prints one line, and how to go over to this program, if the daemon of the mount `root` runs an
 * older version or another build of this one. */
void cli_tell_older(const char *root);

/* Without a path: the mount at $QUORUMFS, else the one that the working directory is in, else the
 * only one that the caller made, dead or not (root: that anybody did); newly allocated. NULL: an
 * error was printed. */
char *cli_choose_mount(const char *command);
/* Writes `text` and a line end to ROOT/.quorumfs/NAME; 0 or an errno. */
int cli_write_control(const char *root, const char *name, const char *text);
/* The object that status.json holds; `parser` owns it. NULL and *error: it can't be had. */
JsonObject *cli_read_status(const char *root, JsonParser *parser, GError **error);
JsonObject *cli_parse_status(const char *text, JsonParser *parser,
                             GError **error);            /* the same, of its text */
gint64 cli_number(JsonObject *status, const char *name); /* 0: it has none of this name */

/* Work in the background that `now`, written to .quorumfs/COMMAND, asks for: background_job.c. */
typedef struct CliRun CliRun;
struct CliRun {
  const char *command;
  const char *word;                          /* in place of `now`; or NULL */
  const char *running, *waits_for, *percent; /* members of status.json; percent may be NULL */
  gboolean needs_replicas;
  /* prints the result; exit status */
  int (*over)(const CliRun *run, JsonObject *status, gpointer data);
};
/* Asks for it and waits until it is over, or can't go on now; exit status. */
int cli_run(const char *path, const CliRun *run, gpointer data);
/* Does `path` lie in a mount over etcd? */
gboolean cli_is_shared(const char *path);
/* TRUE: the store at `root` has no replicas of its own, and an error was printed. */
gboolean cli_lacks_replicas(const char *command, const char *root);
/* What `error` (an errno) means in the store of `path`; static. NULL: it speaks for itself. */
const char *cli_explain(const char *path, int error);
/* The number of nodes, from status.json. FALSE: it can't be had. */
gboolean cli_read_nodes(const char *root, guint *out_nodes);

/* "--OPTION T": 0 ... 2^64-1, decimal digits only. FALSE: an error was printed. */
gboolean cli_parse_timestamp(const char *option, const char *text);

typedef struct {
  const char *path;
  const char *timestamp;    /* NULL: the store's clock */
  const char *if_timestamp; /* only if that is stored; NULL: whatever is */
  gboolean deletes;
  const char *value;    /* of a put; NULL: all of standard input */
  gboolean json, quiet; /* how the outcome is printed */
} CliChange;
/* One put or delete through the daemon that serves the path. Exit status. */
int cli_rpc(const CliChange *change);

G_END_DECLS
