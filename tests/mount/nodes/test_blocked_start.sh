#!/usr/bin/env bash
# Goal: after a crash, a store that starts without two nodes that may have the newest writes cannot make writes durable.
# It refuses every change at once, says why, serves the files that it can, and accepts writes again when a node returns.
. "$(dirname "$0")/../../lib/tap.sh"
# A request that waited for its timeout instead of being refused would be taken for a hang.
request_timeout_ms=600000
HANG_SECONDS=60
mkdir "$work/disk1" "$work/disk2"
mount_store "faults,node1=$work/disk1/node,node2=$work/disk2/node" || exit 1
keys=20
export keys

passes "all keys are written" write_all first
within 60 is_durable
# The last write cannot become durable, because node 5 does not take part in the sync round.
echo 600000ms >"$mnt/.quorumfs/nodes/5/delay"
echo last >"$mnt/last"
kill_daemon
mv "$work/disk1" "$work/away1"
mv "$work/disk2" "$work/away2"
mount_store || exit 1

readable=()
for ((i = 0; i < keys; i++)); do
  [ "$(cat "$mnt/key$i" 2>/dev/null)" != "first $i" ] || readable+=("$mnt/key$i")
done
passes "the files that the missing nodes cannot have changed are readable" test "${#readable[@]}" -ge 2
export file=${readable[0]}
other=${readable[1]}
before=$(cat "$file" "$other")
# The name of a new file must not be blocked either, or the lookup would fail before anything is written.
for ((i = 0; i < 100; i++)); do
  new=$mnt/new$i
  [[ $(stat "$new" 2>&1) != *"No such file"* ]] || break
done

changes=(
  "dd if=/dev/zero of=$file bs=1M count=1 status=none"
  "echo more >>$file"
  "truncate -s 1 $file"
  "chmod 600 $file"
  "touch $file"
  "setfattr -n user.a -v b $file"
  "sync $file"
  "echo new >$new && rm $new"
  "mkdir $new && rmdir $new"
  "ln -s target $new && rm $new"
  "ln $file $new"
  "mv $file $other"
  "rm $other"
  "mkdir $mnt/.quorumfs/snapshots/name"
)
for change in "${changes[@]}"; do
  fails_with 1 "Host is down" "refused: ${change//$mnt\//}" bash -c "$change"
done
# Each attempt to open a missing node also sets last-error, so the refusal is repeated until it is the latest error.
explains_refusal() {
  ! touch "$file" 2>/dev/null && grep -qF "waiting for nodes 1 2; see 'quorumfs status'" "$mnt/.quorumfs/last-error"
}
passes "last-error explains the refusal" within 60 explains_refusal
is "$(cat "$file" "$other")" "$before" "the refused changes have no effect"
output=$("$QUORUMFS" status "$mnt")
is $? 2 "status exits with 2"
has "$output" "CANNOT WRITE: writes fail and some files cannot be read until nodes 1 and 2 return with their data" \
  "status says why writes fail"
has "$output" "mount the disk that holds $work/disk1/node" "status says how to bring a node back"
has "$output" "nodes $mnt 1 2 replace --force" "status says what to do if a node is lost"
is "$(jq .quorum "$mnt/.quorumfs/status.json")" false "status.json reports that writes fail"

passes "the store can be unmounted" "$QUORUMFS" umount "$mnt"
reap "$daemon"
is $? 0 "the daemon exits normally"
mount_store || exit 1
fails_with 1 "Host is down" "writes are still refused after a remount" bash -c "echo more >>$file"

mv "$work/away1" "$work/disk1"
passes "one of the nodes returns" within 60 is_up 1
passes "every file is readable again" read_all first
for change in "${changes[@]}"; do
  passes "accepted: ${change//$mnt\//}" bash -c "$change"
done
passes "the writes become durable" within 60 is_durable
finish
