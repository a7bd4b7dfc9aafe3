#!/usr/bin/env bash
# Goal: if a write from just before a crash is corrupt on one node while the other node that may have it is missing,
# only that file is unavailable, and it is served correctly once the node returns.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=600000

is_in_tables() {
  [ "$(sqlite3 -readonly "$store/node-1/replica.db" "select data from record where name = 'file'" 2>&1)" = new ]
}
has_value() { [ "$(cat "$mnt/file" 2>/dev/null)" = "$1" ]; }

mkdir "$work/disk2"
mount_store "nodes=3,replicas=3,history=0,faults,node2=$work/disk2/node" || exit 1
printf old >"$mnt/file"
chmod 2770 "$mnt"
within 60 is_durable
# Nodes 1 and 2 acknowledge the write. It cannot become durable, because node 3 does not answer.
echo 1 >"$mnt/.quorumfs/nodes/3/drop"
touch "$mnt"
printf new >"$mnt/file"
passes "the write reaches the database of node 1" within 60 is_in_tables
kill_daemon
edit_replica 1 "update record set data = cast('bad' as blob) where name = 'file'"
edit_replica 1 "update record set uid = uid + 1 where dir = '' and name = ''"
mv "$work/disk2" "$work/away2"

for start in first second; do
  mount_store || exit 1
  fails_with 1 "Input/output error" "$start start: the file cannot be read" cat "$mnt/file"
  fails_with 1 "Input/output error" "$start start: it shows no old attributes" stat "$mnt/file"
  passes "$start start: other files can be written" dd if=/dev/zero of="$mnt/other" count=1 conv=fsync status=none
  is "$(stat -c %a "$mnt")" 2770 "$start start: the root directory, whose update is corrupt too, keeps its mode"
  is "$(ls "$mnt")" $'file\nother' "$start start: the file is listed"
  is "$(jq '.lost_names | any(. == "file")' "$mnt/.quorumfs/status.json")" true "$start start: status names the file"
  is "$(state 1)" up "$start start: the node with the corrupt row stays in service"
  [ "$start" = second ] || unmount_store
done
fails_with 1 "last acknowledged version" "the missing node is not evicted without --force" \
  "$QUORUMFS" nodes "$mnt" 2 evict

mv "$work/away2" "$work/disk2"
set_state 2 up
passes "the acknowledged value is served once the node is back" within 60 has_value new
passes "the node catches up" within 60 is_up 2
is "$(jq -c '[.lost_names, .data_loss_since]' "$mnt/.quorumfs/status.json")" '[[],null]' "no loss is reported"
unmount_store
finish
