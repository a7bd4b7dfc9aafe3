#!/usr/bin/env bash
# Goal: the search of test_restore_plans.sh finds no wrong plan or tree over etcd either. It takes the same arguments.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
OVER_ETCD_OPTIONS=${OVER_ETCD_OPTIONS-read_leases} use_etcd
search restore_plans "$@"
finish
