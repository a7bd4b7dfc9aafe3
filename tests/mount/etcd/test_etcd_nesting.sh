#!/usr/bin/env bash
# Goal: no store is created inside or around the prefix of another store, even if both are created at the same time.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
start_etcd single && start_s3 || exit 1
options=$(etcd_options),timeout=${request_timeout_ms}ms
create() { "$QUORUMFS" with -o "$options,$(own_place "$1")" true; }
keys_below() { etcd_ctl get --prefix "$1/" --keys-only | grep -c .; }

create /a/b || exit 1
keys=$(keys_below /a) objects=$(count_objects)
for prefix in /a/b/c /a/b/c/d/ /a/b/data/other; do
  creation_is_refused "$options,$(own_place $prefix)" "inside the prefix /a/b/ of another store" \
    "a store inside another is refused: $prefix"
done
creation_is_refused "$options,$(own_place /a)" "of another store" "a store around another is refused"
is "$(keys_below /a) $(count_objects)" "$keys $objects" "the refused mounts left nothing in etcd or the bucket"
passes "a prefix that only begins like another is accepted" \
  "$QUORUMFS" with -o "$options,$(own_place /a/bc)" true

for ((race = 0; race < ${RACES:-$(sized 2 5)}; race++)); do
  create "/race$race" 2>/dev/null &
  outer=$!
  create "/race$race/inner" 2>/dev/null &
  inner=$!
  created=0
  for pid in $outer $inner; do wait "$pid" && created=$((created + 1)); done
  is "$created $(etcd_ctl get --prefix "/race$race/" --keys-only | grep -c '/format$')" "1 1" \
    "exactly one of two racing creations succeeds, round $race"
done
finish
