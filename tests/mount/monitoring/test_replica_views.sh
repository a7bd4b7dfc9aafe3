#!/usr/bin/env bash
# Goal: .quorumfs/nodes/I/keys shows the content of that node's replica alone. The view is read-only and never cached.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store nodes=5,replicas=3 || exit 1
view() { echo "$mnt/.quorumfs/nodes/$1/keys"; }

mkdir -p "$mnt/d/e/f"
echo blue >"$mnt/colour"
echo deep >"$mnt/d/e/f/k"
echo dash >"$mnt/d/e-"
ln -s ../colour "$mnt/d/link"
mkfifo "$mnt/fifo"
random_bytes 3000000 >"$mnt/large"
truncate -s 200000 "$mnt/sparse"
printf 'x' | dd of="$mnt/sparse" bs=1 seek=199999 conv=notrunc status=none
for i in $(seq 1500); do echo "$i" >"$mnt/d/n$i"; done
touch -d '2001-02-03 04:05:06.789' "$mnt/colour"
chmod 640 "$mnt/colour"
echo gone >"$mnt/gone" && rm "$mnt/gone"
within 60 is_durable

# Each key appears in the views of exactly those nodes whose replica has its row.
wrong=
for key in colour d/e/f/k d/e- d/link fifo large sparse d/n77; do
  dir=
  case $key in */*) dir=$(dir_of "${key%/*}") ;; esac
  for i in 1 2 3 4 5; do
    row_count=$(sql "$i" "select count(*) from record where dir = '$dir' and name = '${key##*/}'")
    seen=0
    stat "$(view "$i")/$key" >/dev/null 2>&1 && seen=1
    [ "$row_count" = "$seen" ] || wrong+=" $i:$key"
  done
done
is "$wrong" "" "a node's view shows exactly the keys that its replica has"
all() { for i in 1 2 3 4 5; do (cd "$(view "$i")" && find . "$@"); done; }
is "$(all -type f -name 'n*' | sort | uniq -c | awk '{ print $1 }' | sort -u) $(all -type f -name 'n*' | sort -u |
  wc -l)" "3 1500" "each key is listed in the views of three nodes"
is "$(all -name gone | wc -l)" 0 "a deleted key is in no node's view"
is "$(all -name f -type d | sort | uniq -c | awk '$1 >= 3' | wc -l)" 1 \
  "a node's view shows a key's parent directories even without their records"

holder=$(for i in 1 2 3 4 5; do [ ! -e "$(view "$i")/colour" ] || echo "$i"; done | head -1)
is "$(cat "$(view "$holder")/colour")" blue "a value can be read in a node's view"
is "$(stat -c '%s %a %u %y %F' "$(view "$holder")/colour")" "$(stat -c '%s %a %u %y %F' "$mnt/colour")" \
  "a node's view shows a file's size, mode, owner and mtime"
for name in large sparse; do
  at=$(for i in 1 2 3 4 5; do [ ! -e "$(view "$i")/$name" ] || echo "$i"; done | tail -1)
  passes "a node's view has the full content of the $name file" cmp "$mnt/$name" "$(view "$at")/$name"
done
at=$(for i in 1 2 3 4 5; do [ ! -L "$(view "$i")/d/link" ] || echo "$i"; done | head -1)
is "$(readlink "$(view "$at")/d/link")" ../colour "a node's view shows a symlink's target"
ln -sfn elsewhere "$mnt/d/link"
within 60 is_durable
is "$(readlink "$(view "$at")/d/link")" elsewhere "a node's view shows the new target of a replaced symlink"

# The views are never cached and are read-only.
exec 7<"$(view "$holder")/colour"
echo green >"$mnt/colour"
within 60 is_durable
is "$(cat "$(view "$holder")/colour")" green "a node's view shows a change immediately"
is "$(cat <&7)" blue "an open file in a node's view keeps the version that was opened"
exec 7<&-
rm "$mnt/colour"
within 60 is_durable
fails_with 1 "No such file" "a deleted file disappears from a node's view immediately" cat "$(view "$holder")/colour"
mkdir "$mnt/colour"
within 60 is_durable
is "$(stat -c %F "$(view "$holder")/colour")" directory "a node's view shows a directory that replaced a file"
at=$(for i in 1 2 3 4 5; do [ ! -e "$(view "$i")/large" ] || echo "$i"; done | head -1)
fails_with 1 "Read-only" "a node's view rejects writes" bash -c "echo x >'$(view "$at")/large'"
# For an ordinary user the kernel checks the mode of the directory before it asks the daemon.
if is_root; then refusal=Read-only; else refusal="Permission denied"; fi
fails_with 1 "$refusal" "a node's view rejects rm" rm "$(view "$at")/large"
fails_with 1 "Read-only" "a node's view rejects chmod" chmod 600 "$(view "$at")/large"
fails_with 1 "Read-only" "a node's view rejects mkdir" mkdir "$(view 1)/d/new"
fails_with 1 "$refusal" "a node's view rejects mv" mv "$(view "$at")/large" "$(view "$at")/larger"
is "$(stat -c %a "$(view 1)")" 500 "only the user who mounted the store can enter a node's view"

fails_with 1 "File name too long" "a node's view rejects a name of 256 bytes" \
  stat "$(view 1)/$(printf 'n%.0s' $(seq 256))"
fails_with 1 "No such file" "a nonexistent node has no view" stat "$mnt/.quorumfs/nodes/6/keys"

# Test the view of a node that is down.
set_state "$at" down
fails_with 1 "Host is down" "reading in the view of a node that is down fails" cat "$(view "$at")/large"
fails_with 2 "Host is down" "listing the view of a node that is down fails" ls "$(view "$at")"
passes "the keys directory of a node that is down still exists" stat "$(view "$at")"
set_state "$at" up
within 60 is_up "$at"
passes "a node's view is readable again when the node returns" cmp "$mnt/large" "$(view "$at")/large"

# A rename moves a value's record to the replicas of the new key, but its chunks stay on their nodes.
mv "$mnt/large" "$mnt/renamed"
within 60 is_durable
results=$(for i in 1 2 3 4 5; do
  [ -e "$(view "$i")/renamed" ] || continue
  if cmp "$mnt/renamed" "$(view "$i")/renamed" 2>/dev/null; then
    echo whole
  else
    { cat "$(view "$i")/renamed" >/dev/null; } 2>&1 | grep -o 'No data available'
  fi
done | sort | uniq -c | awk '{ n += $1 } END { print n }')
is "$results" 3 "a node's view of a renamed large value is intact or fails with ENODATA"
unmount_store

# If every node is a replica of every key, all views are identical.
store=$work/store3
mount_store nodes=3,replicas=3 || exit 1
cp -r "$top/fs" "$mnt/fs"
ln -s a "$mnt/symlink"
random_bytes 500000 >"$mnt/big"
mv "$mnt/big" "$mnt/fs/moved"
rm "$mnt/fs/serve.c"
within 60 is_durable
passes "with full replication, the views of two nodes are identical" diff -r --no-dereference "$(view 1)" "$(view 2)"
passes "with full replication, a node's view is identical to the mount" \
  diff -r --no-dereference -x .quorumfs "$mnt" "$(view 3)"
set_state 2 down
echo later >"$mnt/fs/later"
is "$(diff -r --no-dereference "$(view 1)" "$(view 3)"; ls "$(view 1)/fs/later")" "$(view 1)/fs/later" \
  "the views of two nodes stay identical while the third node is down"
is "$(ls -A -m "$mnt")" "fs, symlink" "the nodes' views do not appear in a listing of the mount"
is "$(ls -m "$mnt/.quorumfs/nodes/1")" "delay, drop, keys, state" \
  "a node's directory below .quorumfs lists its view and control files"

# A corrupt row causes a read error. Node 2 stays down, because the repair after its return could fix the row before the
# check.
echo precious >"$mnt/precious"
within 60 is_durable
is "$(edit_replica 1 "update record set data = cast('previous!' as blob) where name = 'precious'; select changes()")" \
  1 "one row of node 1 is corrupted"
fails_with 1 "Input/output error" "reading a corrupt row in a node's view fails with EIO" cat "$(view 1)/precious"
is "$(cat "$(view 3)/precious")" precious "another node's view of the corrupt key is intact"
finish
