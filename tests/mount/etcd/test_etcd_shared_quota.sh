#!/usr/bin/env bash
# Goal: the recipe of fs/doc/security.md keeps one store from filling a cluster that it shares with another.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/lib/recipe.sh"
export HOME=$work
start_etcd single --quota-backend-bytes=$((128 << 20)) && mount_host kv && mount_host builds prefix=/builds || exit 1

passes "a store gets a lower quota" \
  bash -ec "$(guide=security.md recipe "Keep one store from filling a shared cluster" | sed s/1G/24M/)"
fill() { for i in {1..100}; do head -c 1M /dev/urandom | quorumfs put -q ~/builds/"$i" - || return; done; }
has "$(fill 2>&1)" "No space left" "it is refused before etcd is full"
echo red >~/kv/colour && rm ~/kv/colour && quorumfs undelete -q ~/kv/colour
is "$(cat ~/kv/colour)" red "another store still writes, and keeps its trash"
unmount_host builds
unmount_host kv
finish
