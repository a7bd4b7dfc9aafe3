#!/usr/bin/env bash
# Goal: `quorumfs get --replicas` shows what each node holds, also for a deleted key and without a quorum.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/recipe.sh"
request_timeout_ms=30000
mount_store "nodes=3,replicas=3,tombstone_grace=0,faults${allow_other:+,$allow_other}" && cd "$mnt" || exit 1
rows() { quorumfs get --json --replicas "$1" | jq -r '.nodes | map("\(.holds):\(.timestamp // "")") | join(" ")'; }
shows() { [ "$(rows "$1")" = "$2" ]; }
agrees() { # KEY: the attribute lists the same timestamps.
  [ "$(getfattr --only-values -n user.quorumfs.replicas "$1" | sed 's/[0-9]*=/value:/g')" = "$(rows "$1")" ]
}

quorumfs put -q --timestamp 20 dir/sky blue
passes "every replica gets a value" within 60 shows dir/sky "value:20 value:20 value:20"
echo a >first && ln first second
passes "a hard link shows its file, as the attribute does" within 60 agrees second
ln -s nowhere link
shows_link() { [ "$(rows link | tr -d 0-9)" = "symlink: symlink: symlink:" ]; }
passes "a symbolic link is not followed" within 60 shows_link
quorumfs get --replicas dir/never >"$work/said"
is "$? $(xargs <"$work/said")" "1 node holds timestamp 1 none - 2 none - 3 none -" \
  "a key that never existed has no record"
fails_with 2 "its parent 'no' does not exist" "a missing parent is named" quorumfs get --replicas no/such/key
fails_with 2 "takes one path" "an earlier state has no replicas" quorumfs get --replicas --at 1m dir/sky

quorumfs partition -q . '2 3 | 1' && quorumfs delete -q --timestamp 30 dir/sky
is "$(quorumfs get --replicas dir/sky)" "node  holds      timestamp
1     value      20
2     tombstone  30
3     tombstone  30" "a node that is cut off still has the value of a deleted key"
quorumfs partition -q . heal
passes "it then catches up" within 60 shows dir/sky "tombstone:30 tombstone:30 tombstone:30"
is_collected() { quorumfs gc -q . && shows dir/sky "none: none: none:"; }
passes "gc removes the tombstones" within 60 is_collected

quorumfs put -q --timestamp 40 dir/sea green && within 60 shows dir/sea "value:40 value:40 value:40"
for node in 1 2; do echo crash >.quorumfs/nodes/$node/state; done
passes "no quorum is needed" within 60 shows dir/sea "down: down: value:40"
quorumfs get --replicas dir/never >/dev/null
is $? 2 "a silent node may have any key"
for node in 1 2; do echo up >.quorumfs/nodes/$node/state; done

if needs_root "other users"; then
  chmod 755 "$work" && cp "$QUORUMFS" "$work/program"
  fails_with 2 "Permission denied" "another user cannot look for tombstones" \
    setpriv --reuid 1234 --regid 1234 --clear-groups "$work/program" get --replicas "$mnt/dir/sky"
fi
cd /

unmount_store && store=$work/larger && mount_store nodes=4,replicas=3,faults || exit 1
quorumfs put -q --timestamp 20 "$mnt/sky" blue && within 60 shows "$mnt/sky" "value:20 value:20 value:20"
node=$(quorumfs get --json --replicas "$mnt/sky" | jq '.nodes[0].number')
quorumfs nodes -q "$mnt" "$node" down && quorumfs put -q --timestamp 30 "$mnt/sky" grey
has_substitute() {
  [ "$(quorumfs get --replicas "$mnt/sky" | sed '1d; s/^[0-9] *//' | LC_ALL=C sort | xargs)" = \
    "down - value 30 value 30 value 30 (stands in)" ]
}
passes "a stopped replica is down, and another node stands in" within 60 has_substitute
finish
