/* state_hash.h - identifies the state that a crash leaves, so that the search visits it once. */
#pragma once

#include "play.h"

/* Returns a hash of the disks and of the possible outcomes of a play. Epochs, sequence numbers and
 * timestamps count only by their order, because the store only compares them. The hash omits the
 * promised epochs and the bounds of the clock and of the file numbers, which merely keep new values
 * above the old ones. It
 * is never 0. With `is_running`, the nodes that are down count too. */
guint64 search_state_hash(const SearchPlay *play, gboolean is_running);
