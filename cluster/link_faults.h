/* link_faults.h - a table of faults injected into the links between the coordinator and its
 * nodes.
 *
 * The table holds a delay and a loss probability for each node, the groups of a network
 * partition, and one-way cuts. This module parses and formats the table and decides what it
 * means for a message. env_thread.c supplies clocks, randomness and delivery, and
 * fs/control/faults.c lets users change the table.
 *
 * The table has the following meaning:
 * - The coordinator is located at the lowest-numbered node of the first group, which is node
 *   1 by default. Messages flow only between the coordinator and the nodes.
 * - A node outside the first group is cut off in both directions.
 * - A cut `A>B` loses everything that goes from A to B. If the coordinator is at A, requests
 *   to B are lost. If it is at B, replies from A are lost. A cut between two other nodes has no
 *   effect, because nodes do not talk to each other.
 * - A node with delay D answers D later, with half of the delay in each direction. Each
 *   request and each reply is lost with the node's loss probability.
 *
 * QfsLinkFaults is a plain value that is copied by assignment, and the caller provides any locking. A
 * parser that fails leaves the table unchanged, returns FALSE and sets *out_why to a newly
 * allocated message.
 */
#pragma once

#include "storage/replica.h"

#define QFS_LINKS_DELAY_MAX_MS 600000

typedef struct {
  guint nodes;
  guint groups;                    /* Number of groups in the partition, at least 1. */
  QfsNodeSet group[QFS_NODES_MAX]; /* The groups of the partition. Each node is in exactly one. */
  /* cut[a - 1] is the set of nodes that messages from node a cannot reach. */
  QfsNodeSet cut[QFS_NODES_MAX];
  /* Element i-1 is the round-trip delay of node i in milliseconds. */
  guint delay_ms[QFS_NODES_MAX];
  /* Element i-1 is the probability (0 to 1) that a message to or from node i is lost. */
  gdouble drop[QFS_NODES_MAX];
} QfsLinkFaults;

/* Initializes a table without faults for `nodes` nodes. */
void qfs_link_faults_init(QfsLinkFaults *links, guint nodes);
/* Returns TRUE if the table contains no fault. */
gboolean qfs_link_faults_are_absent(const QfsLinkFaults *links);

typedef void (*QfsLinkFaultsEdit)(QfsLinkFaults *links, gpointer user_data);

typedef enum { QFS_LINK_TO_NODE, QFS_LINK_FROM_NODE } QfsLinkWay;

/* Returns the node at which the coordinator is located, which is the lowest node of the first
 * group. */
guint qfs_link_faults_coordinator_node(const QfsLinkFaults *links);
/* Returns TRUE if a partition or a cut blocks the link of `node` in the direction `way`. */
gboolean qfs_link_faults_is_cut(const QfsLinkFaults *links, guint node, QfsLinkWay way);
/* Returns TRUE if a message on this link is lost. `chance` must be a uniformly random 64-bit
 * number. */
gboolean qfs_link_faults_loses(const QfsLinkFaults *links, guint node, QfsLinkWay way,
                               guint64 chance);
/* Returns the delay in microseconds of a message to or from `node`. */
gint64 qfs_link_faults_delay_us(const QfsLinkFaults *links, guint node, QfsLinkWay way);

/* Replaces the partition with the one in `text`. The text lists groups, as in "1 2 3 | 4 5",
 * followed by one-way cuts, as in "1>4 5>1", or is the word "heal". Spaces, newlines and commas
 * are separators. If groups are given, each node must be in exactly one. On a syntax error,
 * returns FALSE and sets *out_why to a newly allocated message. */
gboolean qfs_link_faults_parse_partition(QfsLinkFaults *links, const char *text, char **out_why);
/* Returns the partition as newly allocated text that qfs_link_faults_parse_partition accepts. The
 * first line lists the groups, and a second line lists the cuts, if any. */
char *qfs_link_faults_partition_text(const QfsLinkFaults *links);

/* Sets the delay of `node` from `text`, a duration (units.h) of at most QFS_LINKS_DELAY_MAX_MS. A
 * duration other than 0 needs a unit. */
gboolean qfs_link_faults_parse_delay(QfsLinkFaults *links, guint node, const char *text,
                                     char **out_why);
/* Sets the loss probability of `node` from `text`, a number from 0 to 1 such as 0.3. */
gboolean qfs_link_faults_parse_drop(QfsLinkFaults *links, guint node, const char *text,
                                    char **out_why);
