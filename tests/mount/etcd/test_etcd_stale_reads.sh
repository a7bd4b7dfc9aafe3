#!/usr/bin/env bash
# Goal: while etcd is away, a mount with stale_reads shows a state that the store has had, or fails. It never takes a
# name that it does not know for absent. tests/sim/etcd/memory_copy.c tests the exact orders of events during the load.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
export work PYTHONHASHSEED=0
a=$work/a b=$work/b
start_relay() {
  start_server relay python3 "$top/tests/lib/relay.py" "$etcd_host" 23911:23791 && within 60 listens 23911
}
start_etcd single && mount_host a && start_relay || exit 1
mkdir -p "$work/model" "$a"/{tree,leases,service/state,bulk} || exit 1

change() { python3 "$top/tests/mount/etcd/stale_reads.py" change "$a/tree" "$@"; } # SEED COUNT
age() { python3 "$top/tests/mount/etcd/stale_reads.py" age "$b/tree"; }
# Waits for b without reading the tree, which would fill its caches.
catch_up() {
  local marker=marker$((++markers))
  mkdir "$a/$marker" && within 120 test -e "$b/$marker" && within 120 host_shows b .copy_whole
}
markers=0
# shows_a_state AGE NAME: checks that b shows the tree as it was at most AGE changes ago.
shows_a_state() {
  local found
  within 120 host_shows b '.members[0].state == "failed"' # The last events have been applied by then.
  found=$(age 2>&1)
  if [[ $found =~ ^[0-9]+$ ]] && ((found <= $1)); then ok "$2"; else not_ok "$2" "$found"; fi
}
# are_refused COMMAND...: each command fails after the mount's timeout, so they run concurrently.
are_refused() {
  local i commands=("$@") runs=()
  for i in "${!commands[@]}"; do
    (cd "$b" && eval "${commands[i]}") &>"$work/said$i" &
    runs+=($!)
  done
  for i in "${!commands[@]}"; do
    wait "${runs[i]}"
    is "$(($? != 0)) $(grep -c "Host is down" "$work/said$i")" "1 1" "'${commands[i]}' fails with Host is down"
  done
}

change $RANDOM 100 || exit 1
random_bytes 16K >"$work/small" && random_bytes 20K >"$work/large" && cp "$work"/{small,large} "$a"
printf '#!/bin/sh\necho runs\n' >"$a/script" && chmod +x "$a/script"
change $RANDOM 200 & # These changes and deletions overlap with the load.
changes=$!
etcd_endpoints=http://$etcd_host:23911 mount_host b ro,stale_reads=1h,timeout=10s && wait $changes && catch_up || exit 1

for ((round = 0; round < ${ROUNDS:-1}; round++)); do
  for fault in "etcd has stopped" "the link is frozen"; do
    victim=$(server_pid "$([[ $fault == etcd* ]] && echo m1 || echo relay)")
    moment=$(($(wc -l <"$work/states") + 1 + RANDOM % 60)) seed=$RANDOM
    change $seed 100 &
    changes=$!
    within 120 awk "END { exit NR < $moment }" "$work/states" && pause_process "$victim"
    shows_a_state 100 "$fault: the whole tree is a state that the store has had"
    kill -CONT "$victim"
    wait $changes && catch_up || exit 1
  done
done

kill_server relay && change $RANDOM 50 || exit 1
etcd_ctl compact "$(etcd_ctl put /other x -w json | jq .header.revision)" >/dev/null
echo value >"$a/named" && ln "$a/named" "$a/linked" || exit 1
# A writer stores the times of a directory in the background, which changes its timestamp.
keys_of() { # MOUNTPOINT
  (set -o pipefail && cd "$1" && "$QUORUMFS" get --json --recursive ./tree ./script ./linked |
    jq -c 'if .type == "directory" then del(.timestamp) else . end')
}
keys=$(keys_of "$a") || exit 1
start_relay && catch_up && kill_member 1 || exit 1
has "$(cat "$b/.quorumfs/log")" "loading it again" "a host that has missed a compaction loads the store again"
shows_a_state 0 "it then serves the current tree without etcd"
passes "a file of 16 KiB is served" cmp "$work/small" "$b/small"
is "$(sh "$b/script")" runs "so is a script for sh"
is "$("$QUORUMFS" get "$b/script" | tail -1) $("$QUORUMFS" get "$b/absent" 2>/dev/null; echo $?)" "echo runs 1" \
  "quorumfs get finds a key, and reports an absent one"
is "$(keys_of "$b")" "$keys" "so does a get of several keys, a tree and a hard link"
has "$("$QUORUMFS" get --json "$b/small" "$b/large" 2>&1)" "cannot serve locks, large files" \
  "a get of a large file says why it fails"
has "$("$QUORUMFS" status "$b")" "s old; 1 large file needs etcd" "status describes the copy"
is "$(host_status b '[.copy_whole, .copy_age_ms > 0, .copy_unserved_files] | @csv')" true,true,1 "so does its JSON"
is "$(grep -cE '^quorumfs_copy_(whole 1|age_seconds .*[1-9].*|unserved_files 1)$' "$b/.quorumfs/metrics")" 3 \
  "so do the metrics"
restart_member 1 && catch_up || exit 1

# The host has not yet noticed this outage, so it sends the lock's commit.
pause_process "$(server_pid relay)" && are_refused "flock -x small true"
kill -CONT "$(server_pid relay)" && catch_up || exit 1
passes "the refused lock blocks no other host" flock -w 120 "$a/small" true

metric_of_gets() { awk '$1 == "quorumfs_gets_total" { print $2 }' "$b/.quorumfs/metrics"; }
has_read() { (($(metric_of_gets) >= $1)); }
cp "$work/large" "$a/service" || exit 1
# The renewal must precede the deadline. A slow machine gets more time for that.
for ttl in 3 12 48; do
  for key in leases/cached leases/uncached service/state/renewed leases/ended; do
    "$QUORUMFS" put -q "$a/$key" alive --ttl ${ttl}s
  done
  catch_up && cat "$b/leases/cached" >/dev/null && pause_process "$(server_pid relay)" &&
    setfattr -n user.quorumfs.ttl -v 1h "$a"/leases/{cached,uncached} "$a/service/state/renewed" && break
  kill -CONT "$(server_pid relay)"
done
within 120 test ! -e "$a/leases/ended" || exit 1
within 120 not stat "$b/leases/ended" # The clocks of the hosts differ a little.
"$QUORUMFS" get --json --recursive "$b/leases" &>"$work/refused" &
refused=$!
are_refused "cat leases/cached" "cat leases/uncached" "ls leases" "cat large" "flock -s small true" "env ./script"
wait $refused
has "$(cat "$work/refused")" "keys that have just changed or expired" "so does a get of a tree with such a key"
# These commands open their view during the outage. A large file delays the renewed key until etcd answers.
gets=$(metric_of_gets)
"$QUORUMFS" get --json --recursive "$b/service" >"$work/listed" &
lister=$!
within 60 has_read $((gets + 2)) && gets=$(metric_of_gets) || exit 1
"$QUORUMFS" session "$b" <<<'{"id": 1, "get": ["large", "service/state/renewed"]}' >"$work/named" &
session=$!
within 60 has_read $((gets + 2)) && kill -CONT "$(server_pid relay)" && catch_up || exit 1
wait $lister
is "$? $(grep -c '"alive"' "$work/listed")" "0 1" "a get of a tree that outlasts the outage shows a renewed key"
wait $session
is "$? $(jq -r '.entries[1].value' "$work/named")" "0 alive" "so does a get of several keys"
is "$(cd "$b/leases" && echo * "$(cat cached)")" "cached uncached alive" "the renewed keys are there when etcd answers"

random_bytes 60K >"$work/value"
python3 - "$work/value" "$a/bulk" <<'END' || exit 1
import pathlib, sys

for number in range(1100):
    pathlib.Path(sys.argv[2], str(number)).write_bytes(pathlib.Path(sys.argv[1]).read_bytes())
END
passes "a store that outgrows the copy is logged" within 120 grep -q "does not fit" "$b/.quorumfs/log"
is "$(host_status b .copy_whole) $(age)" "false 0" "it is read from etcd instead"
kill_server relay
are_refused "ls bulk" "stat bulk/unknown"
kill_host b
unmount_host a
finish
