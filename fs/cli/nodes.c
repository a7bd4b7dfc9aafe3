/* nodes.c - the `quorumfs nodes` command, which lists the nodes or changes their state. */
#include "fs/cli/cli.h"
#include "fs/control/control.h"
#include "fs/util/json_text.h"
#include "fs/util/shell.h"

#include <errno.h>
#include <json-glib/json-glib.h>
#include <string.h>

static const char *const states[] = {"up", "down", "crash", "evict", "replace", NULL};

/* Extracts the array of nodes from the text of status.json and returns it as newly allocated
 * JSON. On failure, returns NULL and sets *error. */
static char *nodes_json(const char *text, GError **error) {
  g_autoptr(JsonParser) parser = json_parser_new();
  if (!json_parser_load_from_data(parser, text, -1, error))
    return NULL;
  JsonNode *top = json_parser_get_root(parser);
  JsonNode *nodes = top != NULL && JSON_NODE_HOLDS_OBJECT(top)
                        ? json_object_get_member(json_node_get_object(top), "node")
                        : NULL;
  return nodes != NULL ? qfs_json_text(nodes, TRUE) : g_strdup("[]\n");
}

/* Returns the start of the node table within the status text, and truncates `text` after the
 * table. */
static const char *table_of(char *text) {
  char *table = g_str_has_prefix(text, "node ") ? text : strstr(text, "\nnode ");
  if (table == NULL)
    return text;
  char *end = strstr(table, "\n\n");
  if (end != NULL)
    end[1] = '\0';
  return table + (*table == '\n');
}

static int print_nodes(const CliStore *store, gboolean json) {
  g_autoptr(GError) error = NULL;
  g_autofree char *text = cli_read_control(store, json ? "status.json" : "status", &error);
  g_autofree char *nodes = text != NULL && json ? nodes_json(text, &error) : NULL;
  if (text == NULL || (json && nodes == NULL)) {
    cli_error("nodes: cannot read the status of the store: %s", error->message);
    return CLI_FAILED;
  }
  return cli_print(json ? nodes : table_of(text)) ? CLI_OK : CLI_FAILED;
}

/* Returns the failure reason from a node's state file, newly allocated, or NULL if the node has
 * not failed. */
static char *read_failure(const CliStore *store, const char *state_name) {
  g_autofree char *state = cli_read_control(store, state_name, NULL);
  return state != NULL && g_str_has_prefix(state, "failed: ")
             ? g_strdup(g_strchomp(state) + strlen("failed: "))
             : NULL;
}

/* Prints the node's resulting state as JSON. */
static int print_state(const CliStore *store, const char *name, guint64 number) {
  g_autofree char *state = cli_read_control(store, name, NULL);
  g_autofree char *word =
      g_strndup(state != NULL ? state : "", state != NULL ? strcspn(state, ":% \n") : 0);
  g_autoptr(JsonObject) object = json_object_new();
  json_object_set_int_member(object, "node", (gint64)number);
  json_object_set_string_member(object, "state", word);
  return cli_print_json(object) ? CLI_OK : CLI_FAILED;
}

/* Returns the borrowed status of node `number`, or NULL if there is no such node. */
static JsonObject *node_of(JsonObject *status, guint64 number) {
  JsonArray *nodes = status != NULL ? json_object_get_array_member(status, "node") : NULL;
  return nodes != NULL && number <= json_array_get_length(nodes)
             ? json_array_get_object_element(nodes, (guint)number - 1)
             : NULL;
}

/* Returns what the eviction of a node may discard, or NULL. */
static const char *loss_of(JsonObject *node) {
  return node != NULL ? json_object_get_string_member_with_default(node, "eviction_loss", NULL)
                      : NULL;
}

static void announce_loss(const CliStore *store, guint64 number) {
  g_autoptr(JsonParser) parser = json_parser_new();
  const char *loss = loss_of(node_of(cli_read_status(store, parser, NULL), number));
  if (loss != NULL)
    cli_error("nodes: evicting node %u, which may discard %s", (guint)number, loss);
}

/* Prints a usage error and returns 0 if `word` is not the number of a possible node. */
static guint parse_number(const char *word) {
  guint64 number = 0;
  if (!g_ascii_string_to_unsigned(word, 10, 1, 64, &number, NULL))
    cli_fail(CLI_CODE_USAGE, "nodes: '%s' is not a valid node number", word);
  return (guint)number;
}

static int fail_without_node(guint number) {
  cli_fail(CLI_CODE_USAGE, "nodes: the store has no node %u", number);
  return CLI_USAGE;
}

static char *state_name(guint number) {
  return g_strdup_printf("nodes/%u/state", number);
}

/* Reports why a write to the node's state file has failed, and returns an exit status. */
static int fail_to_change(const CliStore *store, guint number, int error) {
  g_autofree char *name = state_name(number);
  if (error == ENOENT)
    return fail_without_node(number);
  /* The daemon's most recent warning explains why it refused the command. */
  g_autofree char *fault =
      error == EBUSY || error == EINVAL ? cli_read_control(store, "last-error", NULL) : NULL;
  /* Skip the time and the log level at the start of the warning. */
  const char *warning = fault != NULL ? strstr(g_strchomp(fault), ": ") : NULL;
  if (warning != NULL && g_str_has_prefix(warning + 2, "node ")) {
    cli_fail(cli_code(error), "nodes: %s", warning + 2);
    return CLI_FAILED;
  }
  g_autofree char *failure = error == EIO ? read_failure(store, name) : NULL;
  const char *explanation = warning != NULL   ? warning + 2
                            : failure != NULL ? failure
                                              : qfs_control_explain(error);
  cli_fail(cli_code(error), "nodes: node %u: %s%s%s%s", number, cli_control_strerror(error),
           explanation != NULL ? " (" : "", explanation != NULL ? explanation : "",
           explanation != NULL ? ")" : "");
  return CLI_FAILED;
}

static int set_state(const CliStore *store, const char *node, const char *state, gboolean force,
                     gboolean json) {
  const guint number = parse_number(node);
  if (number == 0)
    return CLI_USAGE;
  if (!g_strv_contains(states, state)) {
    cli_fail(CLI_CODE_USAGE, "nodes: unknown action '%s'; use up, down, crash, evict or replace",
             state);
    return CLI_USAGE;
  }
  g_autofree char *name = state_name(number);
  if (force && !json)
    announce_loss(store, number);
  const int error = cli_write_control(store, name, force ? "evict --force" : state);
  if (error != 0)
    return fail_to_change(store, number, error);
  return json ? print_state(store, name, number) : CLI_OK;
}

/* Checks all the nodes before the first is evicted, and states the possible loss. Returns an exit
 * status. */
static int check_replacing(const CliStore *store, char **nodes, gboolean force, gboolean json) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_read_status(store, parser, NULL);
  const char *loss = NULL;
  if (status == NULL) {
    cli_fail(CLI_CODE_FAILED, "nodes: cannot read the status of the store");
    return CLI_FAILED;
  }
  for (char **word = nodes; word[1] != NULL; word++) {
    const guint number = parse_number(*word);
    JsonObject *node = number != 0 ? node_of(status, number) : NULL;
    if (node == NULL)
      return number != 0 ? fail_without_node(number) : CLI_USAGE;
    if (!json_object_get_boolean_member_with_default(node, "evictable", FALSE)) {
      cli_fail(CLI_CODE_BUSY,
               "nodes: node %u cannot be replaced while it is in use; take it down first", number);
      return CLI_FAILED;
    }
    loss = loss != NULL ? loss : loss_of(node);
  }
  if (loss != NULL && !force) {
    cli_fail(CLI_CODE_BUSY,
             "nodes: nothing was replaced, because that may discard %s; bring a node back, or "
             "accept the loss with --force",
             loss);
    return CLI_FAILED;
  }
  if (loss != NULL && !json)
    cli_error("nodes: this may discard %s", loss);
  return CLI_OK;
}

/* Warns if the store cannot continue yet, because it also needs nodes that were not replaced. */
static void warn_of_awaited_nodes(const CliStore *store) {
  g_autoptr(JsonParser) parser = json_parser_new();
  JsonObject *status = cli_read_status(store, parser, NULL);
  const char *awaited =
      status != NULL ? json_object_get_string_member_with_default(status, "waits_for", NULL) : NULL;
  if (awaited != NULL)
    cli_fail(
        CLI_CODE_WARNING,
        "nodes: warning: the store still waits for %s; 'quorumfs status' shows how to continue",
        awaited);
}

/* Evicts the nodes that precede the last word of `nodes`, and starts them empty. */
static int replace(const CliStore *store, char **nodes, gboolean force, gboolean json) {
  const int status = check_replacing(store, nodes, force, json);
  if (status != CLI_OK)
    return status;
  const char *const actions[] = {force ? "evict --force" : "evict", "up"};
  for (gsize i = 0; i < G_N_ELEMENTS(actions); i++)
    for (char **word = nodes; word[1] != NULL; word++) {
      const guint number = parse_number(*word);
      g_autofree char *name = state_name(number);
      const int error = cli_write_control(store, name, actions[i]);
      /* The store no longer waits for the node, which is retried until its disk works. */
      g_autofree char *failure = i > 0 && error == EIO ? read_failure(store, name) : NULL;
      if (error != 0 && failure == NULL)
        return fail_to_change(store, number, error);
      if (failure != NULL && !json)
        cli_error("nodes: node %u was evicted, and will be rebuilt once it can start: %s", number,
                  failure);
    }
  warn_of_awaited_nodes(store);
  return json ? print_nodes(store, TRUE) : CLI_OK;
}

/* Returns 1 if the first argument is a path, and otherwise 0. Before `replace`, digits are a node. */
static guint count_paths(char **arguments, guint count, gboolean replaces) {
  if (count < 2 || !replaces)
    return count == 2 ? 0 : MIN(count, 1);
  return count > 2 && arguments[0][strspn(arguments[0], "0123456789")] != '\0';
}

int cli_nodes(int argc, char **argv) {
  gboolean json = FALSE, force = FALSE;
  const GOptionEntry entries[] = {
      {"force", 0, 0, G_OPTION_ARG_NONE, &force, "evict or replace even if that may lose data",
       NULL},
      {"json", 'j', 0, G_OPTION_ARG_NONE, &json, "print the result and errors as JSON", NULL},
      {NULL, 0, 0, 0, NULL, NULL, NULL},
  };
  static const CliUsage usage = {
      .arguments = "[PATH] [N up|down|crash|evict | N... replace]",
      .summary =
          "Lists the nodes of the store, or changes the state of node N.\n\n" CLI_HELP_PATH "\n"
          "  up     Start the node. It first copies the changes that it missed.\n"
          "  down   Stop the node cleanly, once its data is durable. If writes need the\n"
          "         node, wait for other nodes that are catching up, or fail if none is.\n"
          "  crash  Stop the node immediately, even if the store then cannot write.\n"
          "  evict  Declare the data of a stopped or failed node permanently lost. A later\n"
          "         'up' wipes the node and rebuilds it from the other nodes. If the node\n"
          "         may have the last copy of some data, the command only says how much,\n"
          "         and fails unless you add --force.\n"
          "  replace\n"
          "         Evict the nodes and rebuild them, so that a store that waits for them\n"
          "         continues. It too needs --force if data may be lost.\n"
          "\n"
          "Exit status: 0 on success, 1 on failure, 2 for invalid usage.",
      .min = 0,
      .max = G_MAXINT,
  };
  int status = CLI_USAGE;
  g_auto(GStrv) arguments = cli_parse(argc, argv, &usage, entries, &status);
  if (arguments == NULL)
    return status;
  const guint count = g_strv_length(arguments);
  const gboolean replaces = count >= 2 && strcmp(arguments[count - 1], "replace") == 0;
  const guint paths = count_paths(arguments, count, replaces);
  /* The node numbers and the new state. */
  char **change = count >= 2 ? arguments + paths : NULL;
  if (count > 3 && !replaces) {
    cli_fail(CLI_CODE_USAGE, "nodes: too many arguments; only 'replace' takes several nodes");
    return CLI_USAGE;
  }
  if (count == 2 && (!g_ascii_isdigit(*change[0]) || g_ascii_isdigit(*change[1]))) {
    cli_fail(CLI_CODE_USAGE,
             "nodes: expected a node number and a state; see 'quorumfs nodes --help'");
    return CLI_USAGE;
  }
  if (force && !replaces && (change == NULL || strcmp(change[1], "evict") != 0)) {
    cli_fail(CLI_CODE_USAGE, "nodes: --force applies only to 'evict' and 'replace'");
    return CLI_USAGE;
  }
  const CliAccess access = change != NULL ? CLI_DISRUPTS : CLI_READS;
  g_autofree char *path = cli_choose_mount("nodes", paths > 0 ? arguments[0] : NULL, access);
  if (path == NULL)
    return CLI_USAGE;
  if (!cli_check_responsive("nodes", path))
    return CLI_FAILED;
  g_autoptr(CliStore) store =
      cli_find_store("nodes", path, access, &(CliKeywords){states, "N ", ""});
  if (store == NULL || cli_lacks_replicas("nodes", store))
    return CLI_FAILED;
  if (replaces)
    return replace(store, change, force, json);
  return change != NULL ? set_state(store, change[0], change[1], force, json)
                        : print_nodes(store, json);
}
