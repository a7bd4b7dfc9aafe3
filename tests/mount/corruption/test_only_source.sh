#!/usr/bin/env bash
# Goal: no file is lost if nodes must catch up from the one available copy, and its disk has lost the write of a page.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mkdir "$work/disk"
node_dirs=node2=$work/disk/node2,node3=$work/disk/node3

save() { mkdir "$work/$1" && cp -a "$store" "$work/$1/store" && cp -a "$work/disk" "$work/$1/disk"; }
is_healthy() { "$QUORUMFS" status "$mnt"; }
have_caught_up() { is_up 1 && is_up 4 && is_up 5; }
waits() { "$QUORUMFS" status "$mnt" | grep -q "node 1 is damaged and is waiting for nodes 2 and 3"; }

# lose_write TREE...: restores the newest state, except for the only page of each of these tables or indexes on node 1.
lose_write() {
  local tree page old=$work/old/store/node-1/replica.db
  rm -r "$store" "$work/disk" && cp -a "$work/new/store" "$store" && cp -a "$work/new/disk" "$work/disk" || exit 1
  for tree; do
    page=$(sqlite3 "file:$old?immutable=1" "select rootpage - 1 from sqlite_schema where name = '$tree'")
    dd if="$old" of="$store/node-1/replica.db" bs=4096 count=1 skip="$page" seek="$page" conv=notrunc status=none ||
      exit 1
  done
}
mount_without_2_and_3() { mv "$work/disk" "$work/away" && mount_store; }
mount_with_all() { unmount_store && mv "$work/away" "$work/disk" && mount_store; }
check_files() { # NAME
  passes "$1: the store becomes healthy" within 60 is_healthy
  passes "$1: a scrub finds no loss" "$QUORUMFS" scrub "$mnt"
  is "$(cat "$mnt"/f{0..19} 2>&1)" "$(seq 0 19)" "$1: no file is lost with the only source's page"
  unmount_store
}

mount_store "history=0,$node_dirs" || exit 1
unmount_store
save old
mount_store || exit 1
for node in 4 5; do passes "node $node goes down" "$QUORUMFS" nodes "$mnt" "$node" down; done
for i in {0..19}; do echo "$i" >"$mnt/f$i"; done
passes "the files become durable on nodes 1, 2 and 3" within 60 is_durable
unmount_store
save new

for tree in record_seq record; do
  lose_write $tree
  mount_without_2_and_3 || exit 1
  passes "$tree: nodes 4 and 5 catch up from node 1" within 60 have_caught_up
  mount_with_all || exit 1
  check_files $tree
done

lose_write record record_seq
mount_without_2_and_3 || exit 1
passes "the store waits if its only source cannot be salvaged" within 60 waits
mount_with_all || exit 1
check_files "both trees"

all_trees=(record record_seq record_number sqlite_autoindex_record_1)
lose_write "${all_trees[@]}"
is "$(sqlite3 "file:$store/node-1/replica.db?immutable=1" 'pragma integrity_check')" ok \
  "a write that all trees lose leaves a valid database"
mount_without_2_and_3 || exit 1
passes "an only source that has lost such a write waits for the other nodes" within 60 waits
passes "it is not shown as failed" not grep -E "^ *1 .*failed" "$mnt/.quorumfs/status"
has "$("$QUORUMFS" status "$mnt")" "$mnt 2 3 replace" "status does not suggest discarding its other data"
mount_with_all || exit 1
check_files "all trees"

mount_store || exit 1
for node in 4 5; do passes "node $node goes down again" "$QUORUMFS" nodes "$mnt" "$node" down; done
echo later >"$mnt/later"
unmount_store
mount_without_2_and_3 || exit 1
passes "the scrub has made node 1 a usable source again" within 60 have_caught_up
is "$(cat "$mnt"/f{0..19} "$mnt/later" 2>&1)" "$(seq 0 19; echo later)" "and all files are served"
unmount_store

# ---- no wait without need ----
rm -r "$store" "$work"/{away,old,new} && mkdir "$work/disk"
mount_store "history=0,node5=$work/disk/node5" && unmount_store && save old && mount_store || exit 1
for i in {0..9}; do echo "$i" >"$mnt/f$i"; done
within 60 is_durable
set_state 1 down
for i in {10..19}; do echo "$i" >"$mnt/f$i"; done
unmount_store
save new
lose_write "${all_trees[@]}"
mv "$work/disk" "$work/away" && mount_store || exit 1
passes "a node does not wait for a missing one if the others have all its names" within 60 is_up 1
is "$(cat "$mnt"/f{0..19} 2>&1)" "$(seq 0 19)" "and it has forgotten no file"
finish
