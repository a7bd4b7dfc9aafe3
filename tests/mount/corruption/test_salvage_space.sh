#!/usr/bin/env bash
# Goal: a repair that lacks disk space loses nothing, and status names the ways out, which work.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
mount_disks 3 32m
# The test finds values by their text in the database.
mount_store "nodes=3,replicas=3,history=0,compression=none,$options" || exit 1
mkdir "$work/expected"
for i in {100..499}; do printf 'value-%d-%12000s' "$i" '' >"$work/expected/$i"; done
cp -r "$work/expected" "$mnt/files"
status() { "$QUORUMFS" status "$mnt"; }
passes "status does not warn while a repair would fit" not grep -q "repairing a corrupt" <<<"$(status)"
unmount_store

for node in 1 2 3; do
  fallocate -l $(($(df -B1 --output=avail "$work/disk$node" | tail -1) - (9 << 20))) "$work/disk$node/filler"
done
mount_store || exit 1
has "$(status)" "not available to nodes 1, 2 and 3" "status warns when a disk could not hold a repair"
unmount_store

# Each node gets a corrupt schema page, which it notices at once, and loses a different file.
for node in 1 2 3; do
  file=$work/disk$node/qfs/node/replica.db
  for at in 200 $(grep -abo "value-${node}50" "$file" | cut -d: -f1); do
    printf '#' | dd of="$file" bs=1 seek="$at" conv=notrunc status=none
  done
done
before=$(cksum "$work"/disk?/qfs/node/replica.db)
mount_store || exit 1
all_wait() { advice=$(status | sed '/^$/,$d') && [ "$(grep -o "is corrupt" <<<"$advice" | wc -l)" = 3 ]; }
within 60 all_wait
is $? 0 "status names the corruption"
is "$(grep -cE "disk[1-3]/qfs/node has [0-9]+ MiB available" <<<"$advice")" 3 \
  "status names the space that each disk needs"
has "$advice" "node1=DIR1,node2=DIR2,node3=DIR3" "status says how to move the nodes"
is "$(grep -c evict <<<"$advice")" 0 "status suggests no eviction"
unmount_store
is "$(cksum "$work"/disk?/qfs/node/replica.db)" "$before" "the databases are unchanged"

mv "$work/disk2/qfs/node" "$work/by-hand"
mount_store "node1=$work/moved,node2=$work/by-hand" || exit 1
passes "a damaged node that the mount has moved repairs itself" within 60 is_up 1
passes "a damaged node that the user has moved repairs itself" within 60 is_up 2
needed=$(sed -n 's/.*disk3.* has \([0-9]*\) MiB.*/\1/p' <<<"$advice")
truncate -s "-$((needed - 8))M" "$work/disk3/filler"
passes "a node repairs itself once its disk has the space that status named" within 90 is_up 3
passes "no file is lost" diff -r "$work/expected" "$mnt/files"
is "$(status_number replicas_quarantined)" 0 "no replica was given up"
unmount_store

cp -al "$work/disk3/qfs/node" "$work/disk3/backup"
fallocate -l $(($(df -B1 --output=avail "$work/disk3" | tail -1) - (1 << 20))) "$work/disk3/more"
mount_store || exit 1
names_links() { advice=$(status); grep -q "delete the other hard links" <<<"$advice"; }
passes "status names the hard links of a node that lacks the space to copy its files" within 60 names_links
rm -r "$work/disk3/backup"
passes "the node starts once the links are gone" within 60 is_up 3
unmount_store
release_disks
finish
