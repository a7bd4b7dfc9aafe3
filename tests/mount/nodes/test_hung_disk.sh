#!/usr/bin/env bash
# Goal: a node whose disk hangs delays no request while enough other nodes respond. If all disks hang, requests are
# delayed but never fail.
. "$(dirname "$0")/../../lib/tap.sh"

disk_root=$work/disks
nodes=
for node in 1 2 3 4 5; do
  mkdir -p "$disk_root/$node"
  truncate -s 200M "$work/image$node"
  if ! mkfs.ext4 -q "$work/image$node" || ! mount -o loop "$work/image$node" "$disk_root/$node" 2>"$work/why"; then
    skip "disks that hang" "no loop device can be mounted here: $(head -1 "$work/why")"
    finish
  fi
  mkdir "$disk_root/$node/qfs"
  nodes+=${nodes:+,}node$node=$disk_root/$node/qfs/node
done

hang() { local node; for node; do fsfreeze --freeze "$disk_root/$node" && echo "$node" >>"$work/frozen"; done; }
answer() { local node; for node; do fsfreeze --unfreeze "$disk_root/$node"; done; }
# Unfreeze the disks when the test ends, so that the cleanup does not block.
thaw_and_exit() {
  local status=$?
  for node in 1 2 3 4 5; do fsfreeze --unfreeze "$disk_root/$node" 2>/dev/null; done
  (exit "$status")
  on_exit
}
trap thaw_and_exit EXIT

export log=$disk_root/2/qfs/log # The log is on a disk that hangs, and logging must not block either.
mount_store "$nodes,metrics=0,log=$log" || exit 1
metrics_port=$(sed -n 's|^metrics .*:\([0-9]*\)/.*|\1|p' "$mnt/.quorumfs/status")
# The test helpers look for the replicas at these paths.
for node in 1 2 3 4 5; do ln -s "$disk_root/$node/qfs/node" "$store/node-$node"; done
wait_for_five() { within 60 all_up || diag "$(cat "$mnt/.quorumfs/status")"; }
all_up() { [ "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5 ]; }

# Writers, readers and a process that syncs run until $work/stop exists. They count their successes, and add a line to
# $work/errors for each failure.
: >"$work/errors"
write_on() { # WRITER
  local i=0
  while [ ! -e "$work/stop" ]; do
    i=$((i + 1))
    echo "value $i" 2>>"$work/errors" >"$mnt/w$1.$((i % 40))" || echo "writer $1: $i" >>"$work/errors"
    echo "$i" >"$work/count$1"
  done
}
read_on() {
  local i=0 text
  while [ ! -e "$work/stop" ]; do
    i=$((i + 1))
    text=$(cat "$mnt/w1.$((i % 40))" 2>>"$work/errors") || echo "reader: $i" >>"$work/errors"
    # A reader that opens the file before `>` and reads it some time later finds it empty, as on any filesystem.
    [[ -z $text || $text = "value "* ]] || echo "reader: '$text'" >>"$work/errors"
  done
}
sync_on() {
  local i=0
  while [ ! -e "$work/stop" ]; do
    i=$((i + 1))
    dd if=/dev/zero of="$mnt/synced" bs=20000 count=1 conv=fsync,notrunc status=none 2>>"$work/errors" ||
      echo "fsync: $i" >>"$work/errors"
    echo "$i" >"$work/count3"
  done
}
for ((i = 0; i < 40; i++)); do echo "value 0" >"$mnt/w1.$i"; done
workers=()
write_on 1 & workers+=($!)
write_on 2 & workers+=($!)
sync_on & workers+=($!)
read_on & workers+=($!)

counts() { cat "$work"/count[123] 2>/dev/null | tr '\n' ' '; }
all_advanced() { # BEFORE: succeeds if both writers and the syncing process have advanced by several operations.
  # shellcheck disable=SC2206,SC2207 # Each count is a word.
  local before=($1) now=($(counts)) i
  for i in 0 1 2; do [ "${now[i]:-0}" -ge $((${before[i]:-0} + 5)) ] || return 1; done
}
makes_progress() { # NAME
  if within 30 all_advanced "$(counts)"; then ok "$1"; else not_ok "$1" "$(counts); $(cat "$mnt/.quorumfs/status")"; fi
}
status_responds() { # NAME
  local before
  before=$(now_ms)
  timeout 20 cat "$mnt/.quorumfs/status" >"$work/status"
  is "$? $(head -c 5 "$work/status" | grep -c .)" "0 1" "$1, after $(($(now_ms) - before)) ms"
}
metrics_respond() { # NAME
  exec {client}<>"/dev/tcp/127.0.0.1/$metrics_port"
  printf 'GET /metrics HTTP/1.0\r\n\r\n' >&"$client"
  has "$(timeout 20 cat <&"$client")" "quorumfs_build_info{" "$1"
  exec {client}>&-
}
no_errors() { is_empty "$(head -5 "$work/errors")" "$1"; }

within 60 all_advanced "0 0 0"
for node in 1 2 3 4 5; do
  hang "$node"
  makes_progress "writes, reads and syncs continue while disk $node hangs"
  status_responds "the status can be read while disk $node hangs"
  answer "$node"
  wait_for_five # If more than two nodes were behind at once, requests would wait for them.
done
no_errors "no call failed while single disks hung"

hang 2 4
makes_progress "requests continue while two of five disks hang"
status_responds "the status can be read while two disks hang"
answer 4
makes_progress "requests continue when one of two hung disks recovers"
passes "the node of the recovered disk catches up while the other disk hangs" within 60 is_up 4
hang 5 # Node 4 had to catch up first, because requests need three nodes.
makes_progress "requests continue when another disk hangs after that catch-up"
answer 2 5
no_errors "no call failed while two disks hung"
wait_for_five

hang 1 2 3 4 5
sleep 1
before=$(counts)
status_responds "the status can be read while all five disks hang"
metrics_respond "the metrics can be fetched while all five disks hang"
sleep 5
is "$(counts)" "$before" "requests wait beyond the timeout while all five disks hang"
answer 1 2 3 4 5
makes_progress "requests resume when all five disks recover"
no_errors "no call failed while all five disks hung"
is "$(grep -c 'quorum lost' "$work/log")" 0 "the log reports no loss of quorum"
wait_for_five

touch "$work/stop"
wait "${workers[@]}"
no_errors "no call failed before the workers stopped"
echo last >"$mnt/last"
within 60 is_durable
agreement 3 "all replicas have the same rows"

# Unmount the store while a disk hangs.
hang 3
for ((i = 0; i < 20; i++)); do echo "$i" >"$mnt/at the end $i"; done
before=$(now_ms)
said=$(timeout 60 "$QUORUMFS" umount "$mnt" 2>&1)
is "$?" 0 "with a hung disk, the store is unmounted in $(($(now_ms) - before)) ms"
has "$said" "because its disk is not responding" "umount explains that the hung disk keeps the daemon from exiting"
has "$(cat "$work/log")" "node 3: the disk of" "the log names the hung disk"
former=$daemon
mount_store "log=$log,metrics=$metrics_port" || exit 1
is "$(cat "$mnt/last") $(cat "$mnt/at the end 7")" "last 7" \
  "a new mount has all written data while the disk still hangs"
passes "status names the old daemon that is blocked on the hung disk" \
  within 60 grep -q "process $former is still using .*; node 3 restarts automatically" "$mnt/.quorumfs/status"
answer 3
wait "$former"
wait_for_five
is "$(state 3)" up "node 3 rejoins when its disk recovers"
within 60 is_durable
agreement 3 "all replicas have the same rows again"

# A daemon that is killed while a disk hangs keeps all its locks until that disk responds.
waits_for_disk() { [[ $(cat "/proc/$1/task/"*/status 2>/dev/null) = *"State:	D"* ]]; }
writes_many() { local i; for ((i = 0; i < 40; i++)); do echo "killed $i" >"$mnt/killed$i" || return 1; done; }
hang 2
writes_many
within 60 eval '[ "$(state 2)" != up ]'
writes_many
former=$daemon
kill -KILL "$former"
sleep 0.5
if waits_for_disk "$former"; then
  ok "a killed daemon is blocked on the hung disk"
else
  not_ok "a killed daemon is blocked on the hung disk"
fi
before=$(now_ms)
mount_store "log=$log,metrics=$metrics_port" || exit 1
diag "the store is mounted again in $(($(now_ms) - before)) ms"
is "$(cat "$mnt"/killed{0,19,39})" "killed 0
killed 19
killed 39" "the mount after the kill has all written data"
passes "writes succeed on the mount after the kill" writes_many
if waits_for_disk "$former"; then
  ok "the killed daemon is still blocked"
else
  not_ok "the killed daemon is still blocked"
fi
failure=$(failure_of 2)
has "$failure" "failed: " "the node with the hung disk is failed in the new mount: $failure"
answer 2
wait "$former" 2>/dev/null
wait_for_five
is "$(state 2)" up "node 2 rejoins when its disk recovers"
within 60 is_durable
agreement 3 "all replicas have the same rows in the end"
logged_all() { [ "$(tail -n "$(wc -l <"$mnt/.quorumfs/log")" "$log")" = "$(cat "$mnt/.quorumfs/log")" ]; }
passes "the log file on the disk that hung has every message, in order" within 60 logged_all
unmount_store
finish
