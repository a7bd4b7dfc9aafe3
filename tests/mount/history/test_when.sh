#!/usr/bin/env bash
# Goal: each form of WHEN means the same to every command, also on a read-only mount.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/mount/history/when.sh"
request_timeout_ms=30000
table='form get    get-several get-tree  diff   restore   restore-tree undelete
name      1         1         1         1      1         1         1
time      1         1         1         1      1         1         1
local     1         1         1         1      1         1         1
gap       ambiguous ambiguous ambiguous 1      ambiguous ambiguous ambiguous
entry     2         usage     usage     usage  2         not-found 2
previous  2         usage     usage     usage  2         not-found 2
now       3         3         3         usage  3         3         failed
age       3         3         3         3      3         3         3
future    usage     usage     usage     usage  usage     usage     usage
unknown   usage     usage     usage     usage  usage     usage     usage
path      usage     usage     usage     usage  usage     usage     usage'
mark() { mkdir ".quorumfs/snapshots/mark-$BASHPID" && echo "mark-$BASHPID"; }
mount_store snapshot_interval=1h && cd "$mnt" || exit 1
mkdir -p quiet deep/sub v1 v2 && echo 1 | tee quiet/f deep/sub/f v1/f >v2/f
ln -s quiet to-quiet && ln -s "$mnt/app" to-app && ln -s ../to-app/a quiet/to-a && ln -s v1 current
prepare_forms mark || exit 1
check_forms "writable" "$table"
cd / && unmount_store && mount_store snapshot_interval=1h,ro && cd "$mnt" || exit 1
check_forms "read-only" "$table"
cd / && unmount_store && mount_store snapshot_interval=1h && cd "$mnt" || exit 1

values() { answer 'map(.value // empty) | join("")' get --at "$@" | xargs; }
mkdir .quorumfs/snapshots/two && next_second && echo 2 >>deep/sub/f && echo 4 >app/a
ln -sfn v2 current && ln -s v1 new
time=$(quiet_time)
is "$(values "$time" quiet/f to-quiet/f v1/f)" "1 1 1" "changes to other keys do not make get ask"
is "$(values "$time" -r quiet)" "1 ../to-app/a" "nor does the target of a link inside a tree"
for path in app/a deep to-app/a quiet/to-a current/f new/f; do
  is "$(values "$time" -r quiet/f $path)" ambiguous "get asks if $path has changed, even as its last path"
done
is "$(choose 0 get --at "$time" -r quiet/f deep | jq -r '.value // empty' | xargs)" "1 1" "its offer has all the paths"
cd / && unmount_store
finish
