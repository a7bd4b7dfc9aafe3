#!/usr/bin/env bash
# Goal: a tour of the replicated store, in the order of the table that opens cluster/README.md.
. "$(dirname "$0")/../../lib/tap.sh"
# A partitioned node is declared failed after half of this time.
request_timeout_ms=10000
mount_store nodes=5,replicas=3,faults,noatime,history=0 || exit 1

put() { "$QUORUMFS" put "$mnt/$1" "${@:2}"; }
get() { "$QUORUMFS" get "$mnt/$1" "${@:2}"; }
delete() { "$QUORUMFS" delete "$mnt/$1" "${@:2}"; }
on_node() { cat "$mnt/.quorumfs/nodes/$1/keys/$2"; } # NODE KEY
all_up() { is_up 1 && is_up 2 && is_up 3 && is_up 4 && is_up 5; }
tombstones() { count_replicas "$1" 0; }

# ---- Put, get and delete: the highest timestamp wins ----
is "$(put sky blue --timestamp 20)" applied "a put is applied"
is "$(put sky grey --timestamp 10)" "superseded by 20" "an older put is superseded"
is "$(get sky)" blue "a get returns the value with the highest timestamp"
is "$(delete sky --timestamp 30)" applied "a newer delete is applied"
passes "the deleted key is gone" not test -e "$mnt/sky"

# ---- Placement on K of N nodes ----
put colour red -q
within 60 is_durable
replicas=()
for node in 1 2 3 4 5; do
  [ ! -e "$mnt/.quorumfs/nodes/$node/keys/colour" ] || replicas+=("$node")
done
is "${#replicas[@]}" 3 "a key is stored on 3 of the 5 nodes"
replica=${replicas[0]}

# ---- The write quorum ----
echo 1 >"$mnt/.quorumfs/nodes/$replica/drop"
is "$(put colour green)" applied "a put succeeds while one of its three replicas receives nothing"
is "$(on_node "${replicas[1]}" colour) $(on_node "${replicas[2]}" colour)" "green green" "the other two have the value"
echo 0 >"$mnt/.quorumfs/nodes/$replica/drop"
within 60 is_durable
within 60 all_up

# ---- Ties ----
put ab a -q --timestamp 7 && put ab b -q --timestamp 7
put ba b -q --timestamp 7 && put ba a -q --timestamp 7
passes "of two values with one timestamp, the same one wins in either order" cmp "$mnt/ab" "$mnt/ba"
is "$(delete ab --timestamp 7)" applied "a delete wins a tie with a value"

# ---- Tombstones and their collection ----
put sea blue -q --timestamp 20
rm "$mnt/sea"
is "$(tombstones sea)" 3 "rm writes a tombstone to each replica"
has "$(put sea grey --timestamp 20 2>&1)" "superseded by" "the tombstone keeps an older put from reviving the key"
within 60 "$QUORUMFS" gc -q "$mnt"
is "$(tombstones sea)" 0 "garbage collection purges the tombstone"

# ---- Catch-up ----
passes "a replica is taken down" set_state "$replica" down
put colour yellow -q
set_state "$replica" up
within 60 all_up
is "$(on_node "$replica" colour)" yellow "a node that returns copies the write that it missed"

# ---- Partitions: the coordinator is in the first group ----
passes "two nodes are cut off" "$QUORUMFS" partition "$mnt" '1 2 3 | 4 5'
is "$(put colour white)" applied "a majority of the nodes accepts writes"
passes "four nodes are cut off" "$QUORUMFS" partition "$mnt" '1 | 2 3 4 5'
passes "a minority acknowledges no write" not put shape round
"$QUORUMFS" partition -q "$mnt" heal
within 60 all_up
is "$(get colour)" white "the last acknowledged value remains after the partition heals"

# ---- Unique timestamps ----
seq 20 | xargs -P 10 -I{} "$QUORUMFS" put --json "$mnt/key{}" value >"$work/puts"
is "$(jq -r .timestamp "$work/puts" | sort -u | wc -l)" 20 "concurrent puts get different timestamps"

unmount_store
finish
