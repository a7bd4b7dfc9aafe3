#!/usr/bin/env bash
# Goal: whichever writes the disks lose, a read is right or fails, and following the advice of `status` makes the store
# serve again.
. "$(dirname "$0")/../../lib/tap.sh"

# loses_pages NAME LAYOUT DAMAGED OUTAGE: see lost_pages.py. FIRST_SEED and SEEDS select other damage.
loses_pages() {
  passes "$1" python3 -B "$top/tests/mount/corruption/lost_pages.py" "$QUORUMFS" "$(mktemp -d -p "$work")" \
    "${@:2}" "${FIRST_SEED:-0}" "${SEEDS:-$(sized 1 3)}"
}

loses_pages "one bad disk costs nothing with two replicas" 3/2 1 none
loses_pages "nor while another node is unavailable" 3/2 1 returns
loses_pages "nor with three replicas, if another node is gone for good" 5/3 1 gone
loses_pages "two bad disks cost nothing with three replicas" 5/3 2 none
loses_pages "a loss of the only replica is reported" 1/1 1 none
loses_pages "so is a loss on all nodes" 3/2 3 none
finish
