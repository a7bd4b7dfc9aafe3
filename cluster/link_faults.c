/* link_faults.c - evaluates, parses and formats the table of injected link faults. It keeps no
 * state. */
#include "cluster/link_faults.h"

#include "cluster/units.h"
#include "storage/record/node_set.h"

#include <string.h>

void qfs_link_faults_init(QfsLinkFaults *links, guint nodes) {
  g_assert(nodes >= 1 && nodes <= QFS_NODES_MAX);
  *links = (QfsLinkFaults){.nodes = nodes, .groups = 1, .group = {qfs_node_set_all(nodes)}};
}

gboolean qfs_link_faults_are_absent(const QfsLinkFaults *links) {
  for (guint i = 0; i < links->nodes; i++)
    if (links->cut[i] != 0 || links->delay_ms[i] != 0 || links->drop[i] > 0)
      return FALSE;
  return links->groups == 1;
}

guint qfs_link_faults_coordinator_node(const QfsLinkFaults *links) {
  return qfs_node_set_first(links->group[0]);
}

gboolean qfs_link_faults_is_cut(const QfsLinkFaults *links, guint node, QfsLinkWay way) {
  if (!qfs_node_set_has(links->group[0], node))
    return TRUE;
  const guint place = qfs_link_faults_coordinator_node(links);
  return way == QFS_LINK_TO_NODE ? qfs_node_set_has(links->cut[place - 1], node)
                                 : qfs_node_set_has(links->cut[node - 1], place);
}

gboolean qfs_link_faults_loses(const QfsLinkFaults *links, guint node, QfsLinkWay way,
                               guint64 chance) {
  /* The upper 53 bits of `chance` give a number in [0, 1) that a double represents exactly. */
  return qfs_link_faults_is_cut(links, node, way) ||
         (gdouble)(chance >> 11) * 0x1p-53 < links->drop[node - 1];
}

gint64 qfs_link_faults_delay_us(const QfsLinkFaults *links, guint node, QfsLinkWay way) {
  const gint64 whole_us = (gint64)links->delay_ms[node - 1] * 1000;
  return way == QFS_LINK_TO_NODE ? whole_us / 2 : whole_us - whole_us / 2;
}

/* ---- Parsing and formatting of partitions ---- */

typedef struct {
  const char *at;
  guint nodes;
  char **out_why;
} Reader;

static gboolean complain(char **out_why, const char *format, ...) G_GNUC_PRINTF(2, 3);
static gboolean complain(char **out_why, const char *format, ...) {
  va_list args;
  va_start(args, format);
  *out_why = g_strdup_vprintf(format, args);
  va_end(args);
  return FALSE;
}

static gboolean is_blank(char c) {
  return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == ',';
}

static char next(Reader *reader) {
  while (is_blank(*reader->at))
    reader->at++;
  return *reader->at;
}

static gboolean read_node(Reader *reader, guint *out_node) {
  const char c = next(reader);
  guint64 number = 0;
  if (c == '\0')
    return complain(reader->out_why, "expected a node number at the end");
  if (!g_ascii_isdigit(c))
    return complain(reader->out_why, "expected a node number, but found '%c'",
                    g_ascii_isprint(c) ? c : '?');
  for (; g_ascii_isdigit(*reader->at); reader->at++)
    number = MIN(number * 10 + (guint64)(*reader->at - '0'), 1000000);
  if (number < 1 || number > reader->nodes)
    return complain(reader->out_why,
                    "node %" G_GUINT64_FORMAT " does not exist; the nodes are numbered 1 to %u",
                    number, reader->nodes);
  *out_node = (guint)number;
  return TRUE;
}

/* Parses the rest of a one-way cut "A>B". The caller has already read A as `from`. */
static gboolean read_cut(Reader *reader, guint from, QfsLinkFaults *links) {
  guint to = 0;
  reader->at++;
  if (!read_node(reader, &to))
    return FALSE;
  g_assert(to >= 1 && to <= QFS_NODES_MAX);
  if (from == to)
    return complain(reader->out_why, "%u>%u: a node cannot be disconnected from itself", from, to);
  links->cut[from - 1] |= QFS_NODE_BIT(to);
  return TRUE;
}

static gboolean read_partition(Reader *reader, QfsLinkFaults *links) {
  QfsNodeSet named = 0, group = 0;
  gboolean cuts = FALSE;
  links->groups = 0;
  while (next(reader) != '\0') {
    guint node = 0;
    if (*reader->at == '|') {
      if (cuts)
        return complain(reader->out_why,
                        "groups of nodes must be listed before one-way cuts such as 1>2");
      if (group == 0)
        return complain(reader->out_why, "a group of nodes is empty");
      links->group[links->groups++] = group;
      group = 0;
      reader->at++;
      if (next(reader) == '\0')
        return complain(reader->out_why, "a group of nodes is empty");
      continue;
    }
    if (!read_node(reader, &node))
      return FALSE;
    g_assert(node >= 1 && node <= QFS_NODES_MAX);
    if (next(reader) == '>') {
      if (group == 0 && links->groups > 0 && !cuts)
        return complain(reader->out_why, "a group of nodes is empty");
      cuts = TRUE;
      if (!read_cut(reader, node, links))
        return FALSE;
      continue;
    }
    if (cuts)
      return complain(reader->out_why,
                      "groups of nodes must be listed before one-way cuts such as 1>2");
    if (qfs_node_set_has(named, node))
      return complain(reader->out_why, "node %u is listed twice", node);
    named |= QFS_NODE_BIT(node);
    group |= QFS_NODE_BIT(node);
  }
  if (named == 0 && !cuts)
    return complain(reader->out_why,
                    "expected groups of nodes or one-way cuts; write 'heal' to end a partition");
  if (named == 0)
    group = named = qfs_node_set_all(links->nodes);
  const QfsNodeSet missing = qfs_node_set_all(links->nodes) & ~named;
  if (missing != 0)
    return complain(reader->out_why, "node %d is not in any group; every node must be listed",
                    qfs_node_set_first(missing));
  links->group[links->groups++] = group;
  return TRUE;
}

static char *stripped(const char *text) {
  return g_strstrip(g_strdup(text));
}

gboolean qfs_link_faults_parse_partition(QfsLinkFaults *links, const char *text, char **out_why) {
  g_autofree char *word = stripped(text);
  QfsLinkFaults result = *links;
  memset(result.group, 0, sizeof result.group);
  memset(result.cut, 0, sizeof result.cut);
  if (strcmp(word, "heal") == 0) {
    result.groups = 1;
    result.group[0] = qfs_node_set_all(result.nodes);
  } else {
    Reader reader = {.at = text, .nodes = links->nodes, .out_why = out_why};
    if (!read_partition(&reader, &result))
      return FALSE;
  }
  *links = result;
  return TRUE;
}

char *qfs_link_faults_partition_text(const QfsLinkFaults *links) {
  GString *text = g_string_new(NULL);
  for (guint i = 0; i < links->groups; i++) {
    if (i > 0)
      g_string_append(text, " |");
    QFS_FOR_EACH_NODE (node, links->group[i])
      g_string_append_printf(text, "%s%d", text->len > 0 ? " " : "", node);
  }
  char separator = '\n';
  for (guint a = 1; a <= links->nodes; a++)
    QFS_FOR_EACH_NODE (node, links->cut[a - 1]) {
      g_string_append_printf(text, "%c%u>%d", separator, a, node);
      separator = ' ';
    }
  g_string_append_c(text, '\n');
  return g_string_free(text, FALSE);
}

/* ---- Parsing of delays and loss probabilities ---- */

gboolean qfs_link_faults_parse_delay(QfsLinkFaults *links, guint node, const char *text,
                                     char **out_why) {
  g_assert(node >= 1 && node <= links->nodes);
  g_autofree char *word = stripped(text);
  guint64 ms = 0;
  static const QfsRange range = {QFS_UNIT_MILLISECONDS, 0, QFS_LINKS_DELAY_MAX_MS};
  if (!qfs_range_parse(&range, word, &ms)) {
    g_autofree char *expected = qfs_range_describe(&range);
    return complain(out_why, "the delay must be %s", expected);
  }
  links->delay_ms[node - 1] = (guint)ms;
  return TRUE;
}

gboolean qfs_link_faults_parse_drop(QfsLinkFaults *links, guint node, const char *text,
                                    char **out_why) {
  g_assert(node >= 1 && node <= links->nodes);
  g_autofree char *word = stripped(text);
  char *end = NULL;
  /* Accept only decimal digits and a point, which excludes signs, exponents, "nan" and "0x". */
  const gboolean plain = *word != '\0' && strspn(word, "0123456789.") == strlen(word);
  const gdouble drop = g_ascii_strtod(word, &end);
  if (!plain || end == word || *end != '\0' || !(drop >= 0 && drop <= 1))
    return complain(out_why,
                    "the probability of message loss must be a number from 0 to 1, such as 0.3");
  links->drop[node - 1] = drop;
  return TRUE;
}
