#!/usr/bin/env bash
# Goal: the search of test_undo_search.sh finds no wrong result over etcd either. It takes the same arguments.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single || exit 1
# Read permits save about half of the time. `OVER_ETCD_OPTIONS=` turns them off.
options=${OVER_ETCD_OPTIONS-read_leases}
ETCD_OPTIONS=$(etcd_options)${options:+,$options}
export work QUORUMFS ETCD_OPTIONS
HANG_SECONDS=$WATCHDOG_SECONDS
relay_points python3 "$top/tests/mount/search/undo_search.py" "$@"
finish
