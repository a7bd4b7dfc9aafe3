/* fuzz_requests.c - fuzzes the control files below .quorumfs, which any user may try to write.
 * The inputs cover requests to `rpc`, commands, fault injection and arbitrary path names. */
#include "fs/control/call.h"
#include "fuzz.h"
#include "tests/lib/engine_memory.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static QfsLinkFaults links;

static void read_links(QfsEngine *engine, QfsLinkFaults *out) {
  *out = links;
}

static void edit_links(QfsEngine *engine, QfsLinkFaultsEdit edit, gpointer user_data) {
  edit(&links, user_data);
}

static void on_written(int error, gsize written, gpointer calls) {
  ++*(guint *)calls;
}

static void on_read(int error, GBytes *data, gpointer calls) {
  ++*(guint *)calls;
  if (data != NULL)
    g_bytes_unref(data);
}

static void use(QfsControlFile *file, FuzzInput *input) {
  guint calls = 0, expected = 0;
  for (; input->at < input->end && expected < 8; expected++)
    qfs_control_write(file, 0, fuzz_bytes(input, fuzz_any(input)), NULL, on_written, &calls);
  for (guint i = 0; i < 2; i++, expected++)
    qfs_control_read(file, (off_t)i, 100, NULL, on_read, &calls);
  g_assert_cmpuint(calls, ==, expected);
}

static void on_sent(int error, gsize written, gpointer out) {
  *(int *)out = error;
}

/* Sends a well-formed message with arbitrary content, which the table of verbs must admit or refuse. */
static void send_verb(QfsControlFile *file, gboolean is_root, gboolean writes, FuzzInput *input) {
  QfsRpcMessage request = {.verb = (guint32)fuzz_number(input, 1) % QFS_VERBS};
  const ControlVerb *verb = &control_verbs[request.verb];
  for (gsize i = 0, n = fuzz_number(input, 1) % (sizeof request.fields + 1); i < n; i++)
    request.fields[i] = (guint8)fuzz_number(input, 1);
  g_autofree char *key = fuzz_text(input, fuzz_number(input, 1));
  g_autoptr(GBytes) data = request.data = fuzz_bytes(input, fuzz_number(input, 1));
  request.key = verb->is_public ? NULL : key;
  int error = EINPROGRESS;
  guint reads = 0;
  qfs_control_write(file, 0, qfs_rpc_message_encode(&request), NULL, on_sent, &error);
  g_assert_cmpint(error, ==,
                  !verb->is_public && !is_root ? EACCES
                  : verb->changes && !writes   ? EROFS
                                               : 0);
  qfs_control_read(file, 0, 1000, NULL, on_read, &reads);
  g_assert_cmpuint(reads, ==, 1);
}

int LLVMFuzzerTestOneInput(const guint8 *data, gsize size) {
  static const char *const paths[] = {"rpc",           "partition", "nodes/1/delay", "nodes/2/drop",
                                      "nodes/1/state", "gc",        "scrub"};
  FuzzInput input = {data, data + size};
  const guint64 choice = fuzz_number(&input, 1);
  fuzz_silence();
  QfsEngine *engine = qfs_memory_engine_new();
  QfsEngineOps ops = *engine->ops;
  const QfsEngineOps *own = engine->ops;
  ops.read_links = read_links;
  ops.edit_links = edit_links;
  engine->ops = &ops;
  engine->config.faults = TRUE;
  engine->config.nodes = 5;
  qfs_link_faults_init(&links, 5);
  QfsControl *control = qfs_control_new(engine, "/m", NULL, (QfsControlHooks){0}, NULL);
  const QfsCaller caller = {.uid = (choice & 128) != 0 ? 0 : geteuid() + 1};
  g_autofree char *path = choice % 8 < G_N_ELEMENTS(paths)
                              ? g_strdup(paths[choice % 8])
                              : fuzz_text(&input, fuzz_number(&input, 1));
  if (caller.uid != 0 && strcmp(path, "rpc") == 0) {
    g_free(path);
    path = g_strdup(QFS_PUBLIC_PREFIX "rpc");
  }
  int error = 0;
  qfs_control_size(control, path);
  g_strfreev(qfs_control_list(control, path));
  QfsControlFile *file =
      qfs_control_open(control, path, (choice & 64) != 0 ? O_RDONLY : O_RDWR, &caller, &error);
  g_assert_true((file != NULL) == (error == 0));
  while (file != NULL && qfs_control_call_of(file) != NULL && (choice & 32) != 0 &&
         input.at < input.end)
    send_verb(file, caller.uid == 0, (choice & 64) == 0, &input);
  if (file != NULL)
    use(file, &input);
  qfs_control_close(file);
  qfs_control_free(control);
  engine->ops = own;
  qfs_engine_close(engine, 0);
  return 0;
}
