/* state_hash.h - identifies the state that a crash leaves, so that the search visits it once. */
#pragma once

#include "play.h"

/* Returns a hash of the disks and of the possible outcomes of a play. Epochs, sequence numbers and
 * timestamps count only by their order, because the store only compares them. The hash omits the
 * promised epochs and the bounds of the clock and of the file numbers, which merely keep new values
 * above the old ones. It
 * is never 0. `end` is the end of the last step. While the daemon runs, the nodes that are down count too. */
guint64 search_state_hash(const SearchPlay *play, SearchStepEnd end);
/* Likewise, but the hash covers only the newest in-sync set, each node's values, and whether they are
 * corrupt, durable or discarded. A search by this hash skips some states, and gets much deeper. */
guint64 search_coarse_hash(const SearchPlay *play, SearchStepEnd end);
