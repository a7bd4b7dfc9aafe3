#!/usr/bin/env bash
# Goal: every key can be read and written while any two of five nodes are unavailable. Without a quorum, writes fail immediately
# and reads return no stale data. A returning node catches up, and finally all replicas agree.
. "$(dirname "$0")/../lib/tap.sh"
request_timeout_ms=30000
mount_store history=0 || exit 1 # With history, an unavailable node could also miss historical versions.
keys=60

export keys

passes "all keys are written with five nodes" write_all first
is "$(state 1)" up "nodes are up"
# Store the directory's times now. Otherwise they are written a second later, and a node that is down by then misses them.
touch "$mnt"
within 60 is_settled
remember_owners
set_state 1 down
is "$? $(state 1)" "0 down" "a node is taken down"
passes "all keys read with one node down" read_all first
set_state 3 down
is "$? $(state 3)" "0 down" "and a second one"
passes "all keys read with two nodes down" read_all first
passes "all keys write with two nodes down" write_all second
# A key counts once in a node's backlog, however often it is written, and only if the node is one of its replicas.
write_all second
is_behind() { # NODE
  local own
  own=$(grep -cE "/6B6579[0-9A-F]* $1\$" "$work/owners")
  [ "$own" -gt 0 ] && grep -A1 "^$1 " "$mnt/.quorumfs/status" | grep -qx "      behind by $own keys"
}
within 60 is_settled
for node in 1 3; do
  passes "status tells of how many keys node $node lacks the newest version" within 60 is_behind $node
done
passes "and read back" read_all second
passes "new keys too" bash -c "mkdir '$mnt/new' && echo x >'$mnt/new/k' && rm '$mnt/new/k' && rmdir '$mnt/new'"
within 60 is_settled
is "$(cd "$mnt" && "$QUORUMFS" status | head -1)" "DEGRADED: nodes 1 and 3 are down; no other may fail" "status of the mount that one is in"
passes "status is readable" grep -q '^quorum *yes' "$mnt/.quorumfs/status"

fails_with 1 "Device or resource busy" "no node is taken down that writes need" bash -c "echo down >'$mnt/.quorumfs/nodes/5/state'"
fails_with 1 "node 5 stays up: writes need 3 of 5 nodes, and without it 2 would be up ('crash' closes" \
  "the command tells why" "$QUORUMFS" nodes "$mnt" 5 down
passes "and writes go on" write_all second
within 60 is_settled
exec 5>"$mnt/key2"
set_state 5 crash
is "$?" 0 "but it may crash"
exec 5>&-
passes "the log tells of an empty value that was not stored" within 60 grep -q "emptied file of 'key2' failed" "$work/log"
fails_with 1 "Host is down" "truncate tells so" truncate -s 0 "$mnt/key2"
for ((i = 0; i < keys; i++)); do echo third >"$mnt/key$i"; done 2>"$work/errors"
is "$(grep -c 'Host is down' "$work/errors")" "$keys" "then every write fails"
is "$(status_number timed_out)" 0 "none of them waits for its deadline"
fails_with 1 "Host is down" "with 'Host is down' from a shell" bash -c "echo third >'$mnt/key0'"
fails_with 1 "Host is down" "from put" "$QUORUMFS" put "$mnt/key0" third
fails_with 1 "Host is down" "from rm" rm "$mnt/key0"
fails_with 1 "Host is down" "from mkdir" mkdir "$mnt/other"
fails_with 1 "Host is down" "from a new key" bash -c "echo third >'$mnt/fresh'"
wrong=0 read=0
for ((i = 0; i < keys; i++)); do
  case $(cat "$mnt/key$i" 2>&1) in
  "second $i") read=$((read + 1)) ;;
  *"Host is down") ;;
  *) wrong=$((wrong + 1)) ;;
  esac
done
is "$wrong" 0 "no read gives anything but the last acknowledged value"
passes "reads go on where an in-sync holder is up ($read of $keys)" test "$read" -ge 1
passes "status tells that there is no quorum" grep -q '^quorum *NO' "$mnt/.quorumfs/status"

set_state 2 down 2>/dev/null
set_state 4 down 2>/dev/null
passes "status is readable with all nodes down" grep -q '^quorum *NO' "$mnt/.quorumfs/status"
said=$("$QUORUMFS" status "$mnt")
is "$?" 2 "by the command as well, whose exit status says that nothing can be written"
has "$said" "CANNOT WRITE: nodes 1, 2, 3, 4 and 5 are down; writes need 3 of 5 nodes" "which its first line says, too"
has "$said" "To mend: $QUORUMFS nodes $mnt 1 up" "with the remedy"
"$QUORUMFS" status --json "$mnt" >"$work/json"
is "$?" 2 "and as JSON"
is "$(python3 -c 'import json, sys; print(json.load(open(sys.argv[1]))["health"])' "$work/json")" cannot-write "which has a word for it"
fails_with 1 "Host is down" "reads without any holder fail" cat "$mnt/key1"

for i in 1 2 3 4 5; do set_state "$i" up; done
for i in 1 2 3 4 5; do
  if within 60 is_up "$i"; then ok "node $i is up again"; else not_ok "node $i is up again" "$(state "$i")"; fi
done
is "$(cat "$mnt/key2")" "second 2" "an empty value that cannot be stored at close leaves the old one"
passes "every key has its last acknowledged value" read_all second
passes "writes work again" write_all fourth
within 60 is_settled
agreement 3 "all owners hold the same rows"

set_state 2 crash
is "$? $(state 2)" "0 crashed" "a node crashes"
passes "all keys write without it" write_all fifth
set_state 4 crash
passes "and without another" write_all sixth
passes "and read" read_all sixth
set_state 2 up
set_state 4 up
within 60 is_up 2 && within 60 is_up 4
is "$(state 2) $(state 4)" "up up" "both catch up"
within 60 is_settled
agreement 3 "all owners hold the same rows again"
fails_with 1 "Invalid argument" "another word is refused" bash -c "echo sideways >'$mnt/.quorumfs/nodes/1/state'"
passes "up on a node that is up" bash -c "echo up >'$mnt/.quorumfs/nodes/1/state'"
fails_with 1 "No such file" "there is no node 6" cat "$mnt/.quorumfs/nodes/6/state"

set_state 1 down && set_state 2 down
passes "deletes work with two nodes down" bash -c "rm '$mnt'/key?"
set_state 1 up && set_state 2 up
within 60 is_up 1 && within 60 is_up 2
within 60 is_settled
is "$(find "$mnt" -maxdepth 1 -name 'key?' | wc -l)" 0 "deleted keys do not return with the nodes"
fails_with 1 "No such file" "not for cat either" cat "$mnt/key5"
unmount_store
mount_store || exit 1
is "$(find "$mnt" -mindepth 1 | wc -l)" $((keys - 10)) "nor after a remount"

for i in 1 2; do set_state "$i" down; done
passes "all keys are written by three nodes" write_all fourth
for i in 1 2; do set_state "$i" up; done
for i in 3 5; do set_state "$i" down; done
passes "two are taken up and two others down at once, and all keys write" write_all fifth
passes "and read" read_all fifth

# The demonstration in the README: two node directories are deleted while the store is mounted.
unmount_store
store=$work/demo
mount_store || exit 1
echo blue >"$mnt/colour"
passes "a new store gets more keys" write_all first
sync "$mnt" # This stores the directory's times, which would otherwise be written a second later.
within 60 is_settled
pause_daemon # A running node could create new files before rm removes its directory.
passes "the directories of two nodes are deleted" rm -r "$store"/node-{1,2}
kill -CONT "$daemon"
is "$(cat "$mnt/colour")" blue "a key is read without them"
echo green >"$mnt/colour"
is "$(cat "$mnt/colour")" green "the key is overwritten without them"
# An idle node checks its files only once per request timeout, so this function keeps the nodes in use.
both_are_rebuilt() {
  touch "$mnt/colour" "$mnt"/key? && [ "$(status_number replicas_rebuilt)" -eq 2 ] &&
    [ "$(head -1 "$mnt/.quorumfs/status")" = "HEALTHY: all 5 nodes are up; any 2 may fail" ]
}
passes "both nodes are rebuilt and the store is healthy" within 60 both_are_rebuilt
agreement 3 "every key has three copies again"
set_state 3 down && set_state 4 down
is "$? $(cat "$mnt/colour")" "0 green" "two other nodes can then be taken down"
passes "the keys from before the loss are intact" read_all first

unmount_store
store=$work/store
mkdir "$work/disk"
mount_store "node1=$work/disk/node" || exit 1
set_state 1 down
mv "$work/disk" "$work/away"
fails_with 1 "directory $work/disk is missing" "up tells that a node's disk is away" "$QUORUMFS" nodes "$mnt" 1 up
tells_missing() { "$QUORUMFS" status "$mnt" | grep -q "node 1 failed: its directory is missing"; }
passes "and so does status" within 60 tells_missing # Retry, because the node shows as "starting" during each restart.
finish
