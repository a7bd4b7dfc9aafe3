#!/usr/bin/env bash
# Goal: the ways of test_same_change.sh agree over etcd too. It takes the same arguments.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
use_etcd
search same_change "$@"
finish
