#!/usr/bin/env bash
# Goal: when three of five disks fill up in turn, the store continues without the first two nodes. It needs the third,
# so writes then fail with ENOSPC while reads and deletes still work. The store recovers fully once space is free.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=3000
mount_disks 3 64m
mount_store "$options" || exit 1
random_bytes 200000 >"$work/long"
random_bytes 10000 >"$work/short"
is_failed() { case $(state "$1") in failed:*) ;; *) return 1 ;; esac; }
fill() { head -c 100000000 /dev/zero >"$work/disk$1/ballast" 2>/dev/null; }

# Find some keys whose replicas are nodes 1, 2 and 3, and some keys with other replicas.
owners() { getfattr --only-values -n user.quorumfs.replicas "$mnt/$1" 2>/dev/null | sed 's/=[^ ]*//g'; }
theirs=() others=()
for ((i = 0; i < 200 && ${#theirs[@]} < 4; i++)); do
  echo old >"$mnt/key$i"
  if [ "$(owners "key$i")" = "1 2 3" ]; then
    theirs+=("key$i")
  elif [ "${#others[@]}" -lt 8 ]; then
    others+=("key$i")
  fi
done
passes "four keys have nodes 1, 2 and 3 as their replicas" test "${#theirs[@]}" -eq 4
passes "the initial writes become durable" within 60 is_durable

more() { cp "$work/long" "$mnt/more$EPOCHREALTIME"; }
more_and_failed() { more && is_failed "$1"; } # NODE
for node in 1 2; do
  fill $node
  passes "node $node fails when its disk is full" within 60 more_and_failed $node
  passes "writes become durable without node $node" within 60 is_durable
done
fill 3
is "$(grep -cE '^[345] +up +yes' "$mnt/.quorumfs/status")" 3 "nodes 3, 4 and 5 stay up because the quorum needs them"

put_all() { # FILE NAME...
  local file=$1 name
  shift
  for name; do cp "$file" "$mnt/$name" || return 1; done
}
read_all_as() { # FILE NAME...
  local file=$1 name
  shift
  for name; do cmp "$file" "$mnt/$name" || return 1; done
}
# The first write may still succeed. Each attempt also fills the space that the node has freed by truncating its log.
is_refused() { # FILE
  cat /dev/zero >>"$work/disk3/ballast" 2>/dev/null
  [[ $(cp "$1" "$mnt/new" 2>&1) == *"No space left on device" ]]
}
passes "a large write fails with ENOSPC when the third disk is full" within 60 is_refused "$work/long"
passes "a small write fails with ENOSPC when the third disk is full" within 60 is_refused "$work/short"
is "$(cat "$mnt/${theirs[0]}")" old "a file can be read with three disks full"
passes "a file can be deleted with three disks full" rm "$mnt/${theirs[0]}"

rm "$work/disk3/ballast"
passes "writes succeed when the third disk has space again" \
  within 60 put_all "$work/long" "${theirs[@]}" "${others[@]}" 2>/dev/null
passes "the new values can be read while two disks are still full" \
  read_all_as "$work/long" "${theirs[@]}" "${others[@]}"
rm "$work/disk1/ballast" "$work/disk2/ballast"
for node in 1 2; do passes "node $node rejoins automatically when its disk has space" within 60 is_up $node; done
passes "all writes become durable after the nodes rejoin" within 60 is_durable
passes "all files are intact after the nodes rejoin" read_all_as "$work/long" "${theirs[@]}" "${others[@]}"
unmount_store

# With two replicas, both must acknowledge each write. The store must therefore stop waiting for a node whose disk is
# full.
store=$work/store2
mount_store "nodes=3,node2=$work/disk2/qfs/other" || exit 1
fill 2
long=()
for ((i = 0; i < 20; i++)); do long+=("long$i"); done
passes "with two replicas and one full disk every write succeeds" put_all "$work/long" "${long[@]}"
passes "with two replicas, the node with the full disk fails" within 60 is_failed 2
says_why() { [[ $("$QUORUMFS" status "$mnt") == *"node 2 failed: its disk is full"* ]]; }
passes "status names the full disk" within 60 says_why # Retry, because the reason is not shown while the node restarts.
rm "$work/disk2/ballast"
passes "the failed node rejoins when its disk has space" within 60 is_up 2
passes "the files written while the disk was full are intact" read_all_as "$work/long" "${long[@]}"
unmount_store

# Node 2 holds about 30 MB. Each other node gets 14 MB of free space, which is too little for half of that data.
rm -rf "$work"/disk?/qfs/*
store=$work/store3
mount_store "nodes=3,history=0,node1=$work/disk1/qfs/a,node2=$work/disk2/qfs/b,node3=$work/disk3/qfs/c" || exit 1
random_bytes 1000000 >"$work/mega"
for ((i = 0; i < 45; i++)); do cp "$work/mega" "$mnt/mega$i"; done
within 60 is_durable
for node in 1 3; do
  fallocate -l $(($(df -B1 --output=avail "$work/disk$node" | tail -1) - 14000000)) "$work/disk$node/ballast"
done
reports_no_space() {
  cat /dev/zero >>"$work/disk2/ballast" 2>/dev/null
  [[ $("$QUORUMFS" status "$mnt") == \
    "CANNOT WRITE: all 3 nodes are up; disk space is low on node 2; the other disks are too full"* ]]
}
passes "a full node stays up if its data fits nowhere else, and status says that writes fail" within 60 reports_no_space
unmount_store
release_disks
finish
