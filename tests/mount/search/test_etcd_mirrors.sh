#!/usr/bin/env bash
# Goal: the search of test_mirrors.sh finds no wrong tree over etcd either. It takes the same arguments.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
use_etcd
search mirrors "$@"
finish
