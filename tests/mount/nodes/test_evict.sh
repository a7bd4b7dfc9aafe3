#!/usr/bin/env bash
# Goal: an operator can evict nodes that are permanently lost. Work that waited for those nodes then continues, and an
# evicted node returns empty, whatever its files contain.
. "$(dirname "$0")/../../lib/tap.sh"
# During the first mount, node 5 must stay slow without being marked failed, however long the writes take.
request_timeout_ms=600000
mount_store faults || exit 1
request_timeout_ms=30000
keys=60

# Counts the keys that have one of these texts ($good), that cannot be read ($refused), and that have other content
# ($wrong).
count_reads() { # TEXT...
  local i value text hit
  good=0 refused=0 wrong=0
  for ((i = 0; i < keys; i++)); do
    if ! value=$(limited 60 cat "$mnt/key$i" 2>/dev/null); then
      refused=$((refused + 1))
      continue
    fi
    hit=
    for text in "$@"; do [ "$value" = "$text $i" ] && hit=yes; done
    if [ "$hit" ]; then good=$((good + 1)); else wrong=$((wrong + 1)); fi
  done
}
export keys

passes "all keys are written" write_all first
within 60 is_durable
remember_owners
fails_with 1 "in use; 'quorumfs status' shows its state" "evicting a node that is up is refused" \
  "$QUORUMFS" nodes "$mnt" 2 evict
fails_with 1 "Device or resource busy" "evicting a node that is up through its state file is refused" \
  bash -c "echo evict >'$mnt/.quorumfs/nodes/2/state'"
is "$(state 2)" up "the node stays up after the refused evictions"

# Two of five node directories are lost at once. Some writes are not yet durable, because a third node receives them
# slowly.
echo 600000ms >"$mnt/.quorumfs/nodes/5/delay"
passes "all keys are written again" write_all second
kill_daemon
rm -rf "$store/node-1" "$store/node-2"
mount_store || exit 1
count_reads second
passes "reads fail for keys whose newest version may be lost ($refused)" test "$refused" -ge 1
is "$wrong $((good + refused))" "0 $keys" "all other keys have their newest value"
output=$("$QUORUMFS" status "$mnt")
is $? 2 "status exits with 2 while some keys are unavailable"
has "$output" "CANNOT WRITE: writes fail and some files cannot be read until nodes 1 and 2 return with their data" \
  "status names the nodes that the unavailable keys need"
has "$(cat "$mnt/.quorumfs/metrics")" "quorumfs_health 2" "the health metric is 2 while some keys are unavailable"
before=$refused
at_stake="even synced ones, which may exist only on nodes 1 and 2"
has "$output" "$at_stake, with:" "status says that an eviction may discard recent writes"
fails_with 1 "$at_stake" "an eviction that may discard recent writes is refused without --force" \
  "$QUORUMFS" nodes "$mnt" 1 evict
passes "the first lost node can be evicted" "$QUORUMFS" nodes "$mnt" 1 evict --force
is "$(state 1)" evicted "the state of the node is 'evicted'"
count_reads second
is "$refused" "$before" "the keys stay unavailable while the second lost node may still return"
passes "the second lost node can be evicted" bash -c "echo evict --force >'$mnt/.quorumfs/nodes/2/state'"
count_reads first second
is "$good $refused $wrong" "$keys 0 0" "every key can be read after both lost nodes are evicted"
passes "every key can be written after both lost nodes are evicted" write_all third
has "$("$QUORUMFS" status "$mnt")" "because nodes 1 and 2 were evicted" \
  "status warns that the evictions may have lost data"
block_store_conf
fails_with 1 "Input/output error" "the warning cannot be acknowledged while store.conf cannot be written" \
  bash -c "env echo seen >'$mnt/.quorumfs/status'"
passes "the data loss warning stays after a failed acknowledgement" grep -q "may be missing" "$mnt/.quorumfs/status"
unblock_store_conf
passes "writing 'seen' to the status file acknowledges the data loss warning" \
  bash -c "echo seen >'$mnt/.quorumfs/status'"
passes "the data loss warning is gone after it is acknowledged" not grep -q "may be missing" "$mnt/.quorumfs/status"
has "$("$QUORUMFS" nodes "$mnt")" evicted "quorumfs nodes shows the evicted state"
set_state 1 up
set_state 2 up
if within 60 is_up 1 && within 60 is_up 2; then
  ok "both evicted nodes rejoin"
else
  not_ok "both evicted nodes rejoin" "$(state 1) $(state 2)"
fi
within 60 is_durable
agreement 3 "all replicas have the same rows"
set_state 3 down && set_state 4 down
count_reads third
is "$good" "$keys" "after the rebuild, all keys can be read with two other nodes down"
set_state 3 up && set_state 4 up
within 60 is_up 3 && within 60 is_up 4
within 60 is_durable

# The collection of tombstones does not wait for an evicted node.
set_state 5 down
cp -a "$store/node-5" "$work/copy"
passes "keys are deleted with a node down" bash -c "rm '$mnt'/key*"
within 60 is_durable
fails_with 1 "node 5" "gc waits for the node that is down" "$QUORUMFS" gc "$mnt"
passes "the node that is down can be evicted" "$QUORUMFS" nodes "$mnt" 5 evict
within 60 bash -c \
  "[ \"\$(sed -n 's/^  \"gc_running\": \\([a-z]*\\),*\$/\\1/p' '$mnt/.quorumfs/status.json')\" = false ]"
passes "gc succeeds after the eviction" "$QUORUMFS" gc "$mnt"
left=0
for node in 1 2 3 4; do
  left=$((left + $(sql "$node" "select count(*) from record where kind = 0 and substr(dir, 1, 1) <> '/'")))
done
is "$left" 0 "no tombstone is left"
rm -rf "$store/node-5" && cp -a "$work/copy" "$store/node-5"
unmount_store
mount_store || exit 1
if within 60 is_up 5; then
  ok "an evicted node with its old files rejoins at the next mount"
else
  not_ok "an evicted node with its old files rejoins at the next mount" "$(state 5)"
fi
within 60 is_durable
is "$(find "$mnt" -mindepth 1 | wc -l)" 0 "the old files of the evicted node resurrect no deleted key"
set_state 1 down && set_state 2 down
is "$(find "$mnt" -mindepth 1 | wc -l)" 0 "no deleted key is listed when two other nodes are down"
fails_with 1 "No such file" "a deleted key cannot be read when two other nodes are down" cat "$mnt/key7"
set_state 3 crash && set_state 4 down && set_state 5 down
fails_with 1 "no other node with data is up" "a dry run foresees the refusal of the last eviction" \
  "$QUORUMFS" nodes --dry-run "$mnt" 5 evict --force
fails_with 1 "no other node with data is up" "evicting a node is refused when no other node is up" \
  "$QUORUMFS" nodes "$mnt" 5 evict
is "$(state 5)" down "the node stays down after the refused eviction"

# A majority of the node directories is lost, so the remaining nodes cannot start without an eviction.
for i in 1 2 3 4 5; do set_state "$i" up; done
for i in 1 2 3 4 5; do within 60 is_up "$i"; done
passes "keys are written once more" write_all fourth
random_bytes 300000 >"$work/big"
big_all() {
  local i
  for ((i = 0; i < 30; i++)); do cp "$work/big" "$mnt/new$i" && mv "$mnt/new$i" "$mnt/big$i" || return 1; done
}
passes "large files are written" big_all
within 60 is_durable
unmount_store
rm -rf "$store/node-1" "$store/node-2" "$store/node-3"
mount_store || exit 1
fails_with 1 "Host is down" "reads fail when three of five node directories are lost" cat "$mnt/key1"
has "$(cat "$mnt/.quorumfs/status")" "each key is stored on 3 of 5 nodes
           a write waits for 2 of 3 copies, and 3 of 5 nodes must be up" \
  "status shows the replica count and the rule for writes with three nodes lost"
day_before=$(date +%F)
refusal=$("$QUORUMFS" nodes "$mnt" 1 evict 2>&1)
is $? 1 "an eviction that destroys the last copy of some files is refused without --force"
at_stake=$(grep -o 'may discard about [0-9]* files ([^)]*) stored only on nodes 1, 2 and 3' <<<"$refusal")
# One file in ten has all its replicas on three given nodes. The store has 90 files with 9 MB.
read -r files size < <(sed -E 's/.*about ([0-9]+) files \(([0-9.]+).*([KM]iB)\).*/\1 \2\3/; s/iB//' <<<"$at_stake")
size=$(numfmt --from=iec "${size:-0}")
passes "the refusal estimates the loss: $at_stake" \
  test "$files" -ge 6 -a "$files" -le 14 -a "$size" -ge 400000 -a "$size" -le 2000000
fails_with 1 "Device or resource busy" "the state file refuses that eviction too" \
  bash -c "echo evict >'$mnt/.quorumfs/nodes/1/state'"
passes "a refused eviction changes nothing" not grep -q evicted "$mnt/.quorumfs/nodes/1/state"
has "$("$QUORUMFS" status "$mnt")" "replace them, which $at_stake, with:" \
  "status gives the estimate when it suggests the eviction"
fails_with 2 "applies only to 'evict'" "--force is refused with another action" "$QUORUMFS" nodes "$mnt" 1 down --force
for i in 1 2 3; do
  fails_with 0 "this $at_stake" "node $i is evicted with --force, after the estimate is shown" \
    "$QUORUMFS" nodes "$mnt" "$i" evict --force
done
fails_with 1 "Host is down" "writes fail with only two of five nodes up" bash -c "echo x >'$mnt/key1'"
for i in 1 2 3; do set_state "$i" up; done
for i in 1 2 3; do
  if within 60 is_up "$i"; then ok "node $i returns empty"; else not_ok "node $i returns empty" "$(state "$i")"; fi
done
within 60 is_durable
absent=0 wrong=0
for ((i = 0; i < keys; i++)); do
  if value=$(limited 60 cat "$mnt/key$i" 2>"$work/err"); then
    [ "$value" = "fourth $i" ] || wrong=$((wrong + 1))
  elif grep -q "No such file" "$work/err"; then
    absent=$((absent + 1))
  else
    wrong=$((wrong + 1))
  fi
done
big=0
for ((i = 0; i < 30; i++)); do
  if limited 60 cat "$mnt/big$i" >"$work/got" 2>"$work/err"; then
    cmp -s "$work/big" "$work/got" || wrong=$((wrong + 1))
  elif grep -q "No such file" "$work/err"; then
    big=$((big + 1))
  else
    wrong=$((wrong + 1))
  fi
done
is "$wrong" 0 "every key that is left has its value"
output=$("$QUORUMFS" status "$mnt")
is $? 1 "status still exits with 1 for possible data loss when all nodes are up"
# The date may have changed during the test.
has "${output//$day_before/$(date +%F)}" \
  "files may be missing or outdated because nodes 1, 2 and 3 were evicted or damaged on $(date +%F)" \
  "status gives the date of the possible loss and the evicted nodes"
passes "few files are lost: $absent of $keys small ones, $big of 30 large ones" test "$absent" -lt 20 -a "$big" -lt 12
loss_is_reported() {
  [ "$(status_number lost_values)" -ge 1 ] &&
    grep -q 'big[0-9]*: removed the file because its data existed only on evicted nodes' "$work/log"
}
passes "values whose data is lost are removed, counted and named in the log" within 60 loss_is_reported
passes "at least one file was lost with the three nodes" test $((absent + big)) -ge 1
passes "all keys can be written after the loss" write_all fifth
within 60 is_durable
set_state 4 down && set_state 5 down
count_reads fifth
is "$good" "$keys" "all keys can be read from the three rebuilt nodes alone"
set_state 4 up && set_state 5 up
within 60 is_up 4 && within 60 is_up 5
unmount_store
mount_store || exit 1
has "$("$QUORUMFS" status "$mnt")" "nodes 1, 2 and 3 were evicted" "the data loss warning survives a remount"
fails_with 1 "Invalid argument" "the status file refuses a word other than 'seen'" \
  bash -c "echo now >'$mnt/.quorumfs/status'"
passes "the data loss warning can be acknowledged after a remount" bash -c "echo seen >'$mnt/.quorumfs/status'"
is_healthy() { "$QUORUMFS" status "$mnt" >/dev/null; }
passes "the store is healthy after the warning is acknowledged" within 60 is_healthy
unmount_store
mount_store || exit 1
passes "the store is still healthy after another remount" within 60 is_healthy
finish
