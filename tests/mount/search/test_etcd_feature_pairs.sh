#!/usr/bin/env bash
# Goal: the search of test_feature_pairs.sh finds no wrong result on two hosts over etcd. It takes the same arguments.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/search/search.sh"
needs_root "a second user and inner mounts" || finish
chmod 755 "$work"
use_etcd
search feature_pairs "$@"
finish
