#!/usr/bin/env bash
# Goal: any host of a store in etcd restores what another one has deleted or replaced, until the entries expire.
# shellcheck source-path=SCRIPTDIR
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/etcd.sh"
. "$top/tests/mount/history/choose.sh"
start_etcd single && start_s3 && mount_host a gc_delay=3s && mount_host b || exit 1
a=$work/a b=$work/b
empty=$(count_objects)
count_keys() { etcd_ctl get --prefix --keys-only "/quorumfs/$1/" | grep -c .; }
# `rm -r` changes the mtime of a directory before it deletes it, unless the directory is empty.
describe() {
  (cd "$1" && find . -printf '%P %y %m %l\n' \( ! -type d -o -empty \) -printf '%P %T@\n' \
    -type f -printf '%P %s %n\n' -exec sha1sum {} \; | LC_ALL=C sort && getfattr -d small)
}

# ---- a host deletes a tree and is killed ----
long=$(printf '\1%.0s' {1..255})
mkdir -p "$a/tree/sub/empty" && chmod 700 "$a/tree/sub"
echo small >"$a/tree/small" && setfattr -n user.colour -v blue "$a/tree/small"
echo long >"$a/tree/$long" && touch "$a/tree/nothing" && ln -s small "$a/tree/symlink" && mkfifo "$a/tree/fifo"
random_bytes 65536 >"$a/tree/sub/medium"
random_bytes 3M >"$work/large" && cp "$work/large" "$a/tree/sub/large" && ln "$a/tree/sub/large" "$a/tree/link"
dd if="$work/large" of="$a/tree/sparse" bs=1M seek=40 count=1 status=none
before=$(describe "$a/tree")
cp "$work/large" "$a/replaced" && echo oops >"$a/replaced"
exec 3<"$a/tree/sparse"
rm -r "$a/tree"
# A write in place leaves garbage that the trash does not keep. Its collection shows that gc_delay has passed.
for _ in 1 2; do dd if="$work/large" of="$a/clock" bs=1M count=1 conv=notrunc status=none; done
kill_host a
exec 3<&-
expire_host a || exit 1
garbage_is_gone() { [ "$(count_keys data/g/pieces)$(count_keys data/g/orphan)$(count_keys data/g/session)" = 001 ]; }
within 120 garbage_is_gone
is $? 0 "the garbage of the killed host is collected"
passes "gc runs" "$QUORUMFS" gc "$b"
etcd_ctl compact "$(host_status b .revision)" >/dev/null
is "$("$QUORUMFS" scrub "$b")" "0 corrupt pages, records or chunks found, 0 repaired, 0 unrecoverable" \
  "scrub accepts the trash"
has "$("$QUORUMFS" undelete --list "$b")" tree/sub/large "another host lists the deleted files"
has "$("$QUORUMFS" gc --history --dry-run "$b")" "MiB by emptying" "gc --history --dry-run gives the total"
has "$("$QUORUMFS" status "$b")" "trash      15 entries" "status counts the entries"
passes "another host undeletes the tree" undelete_offered "$b/tree"
is "$(describe "$b/tree")" "$before" "the tree returns exactly"
version=$("$QUORUMFS" log --json "$b/replaced" | jq -r '.versions[] | select(.source == "trash").at')
passes "get --at prints the replaced value that log lists" \
  cmp "$work/large" <("$QUORUMFS" get --at "$version" "$b/replaced")
fails_with 71 "No locks available" "a file in the trash cannot be locked" \
  bash -c 'exec 3<"$0" && flock 3' "$b/.quorumfs/at/$version/replaced"
passes "restore needs no snapshot for one file" "$QUORUMFS" restore --at previous "$b/replaced"
passes "it has the replaced value" cmp "$work/large" "$b/replaced"
"$QUORUMFS" restore -q --at previous "$b/replaced"
is "$? $(cat "$b/replaced")" "0 oops" "the trash undoes that restore"

for command in "snapshot list" "snapshot create monday" "diff monday --" "restore --at monday" "undelete --at 1h"; do
  # shellcheck disable=SC2086
  fails_with 1 "snapshots are not supported by the etcd engine; use its trash" \
    "$command names what works instead" "$QUORUMFS" $command "$b"
done
has "$("$QUORUMFS" get --at 1h "$b/replaced" 2>&1)" "choose one" "get --at 1h offers the kept versions"

# ---- the entries expire ----
rm -r "$b/tree" "$b/clock"
"$QUORUMFS" config "$b" history=1s >/dev/null 2>&1
has_no_data() {
  [ "$(count_objects) $(count_keys data/t)$(count_keys data/u)$(count_keys data/g/hold)" = "$empty 000" ]
}
within 120 has_no_data
is $? 0 "when the entries have expired, the bucket holds no blobs"
fails_with 1 "it has expired" "undelete says that the tree is gone" "$QUORUMFS" undelete "$b/tree"

# ---- limits and damage ----
"$QUORUMFS" config "$b" history=1d history_size=2M >/dev/null
head -c 200000 "$work/large" | "$QUORUMFS" put -q "$b/damaged" - && rm "$b/damaged"
remove_object "$(find_objects -size +100k -size -300k)"
has "$("$QUORUMFS" scrub "$b")" "1 unrecoverable in old file versions that exist only in the trash" \
  "scrub finds a missing blob of the trash"
cp "$work/large" "$b/too-large" && rm "$b/too-large"
has "$("$QUORUMFS" status "$b")" "files not kept for lack of space" "status reports a file that exceeds history_size"
echo small >"$b/unkept" && cp "$work/large" "$b/unkept"
fails_with 1 "cannot keep the current file" "restore does not replace such a file" \
  "$QUORUMFS" restore --at "$(entry_of 1 "$b/unkept")" "$b/unkept"

# ---- missing files are reported without their tombstones ----
"$QUORUMFS" config "$b" tombstone_grace=1s >/dev/null 2>&1
mkdir "$b/partial" && echo small >"$b/partial/small" && cp "$work/large" "$b/partial/large" && rm -r "$b/partial"
for name in reused shrunk; do
  echo old >"$b/$name" && rm "$b/$name" && cp "$work/large" "$b/$name" && rm "$b/$name"
done
echo new >"$b/shrunk" && rm "$b/shrunk"
has_no_tombstones() { "$QUORUMFS" gc "$b" >/dev/null 2>&1 && [ "$(count_keys fs/t)" = 0 ]; }
within 120 has_no_tombstones
is $? 0 "the tombstones are purged"
output=$(undelete_offered "$b/partial" 2>&1)
is "$? $(ls "$b/partial")" "1 small" "undelete restores a part of a tree, and fails"
has "$output" "partial/large: no longer in the trash" "it names the file that was not kept"
fails_with 1 "its last version is not in the trash" "an older file is not taken for one that was not kept" \
  "$QUORUMFS" undelete "$b/reused"
passes "--at selects the older file" "$QUORUMFS" undelete --at "$(entry_of 1 "$b/reused")" "$b/reused"
passes "a later file that was kept returns" undelete_offered "$b/shrunk"
is "$(cat "$b/reused" "$b/shrunk")" $'old\nnew' "both have the right content"

# ---- a write through an old descriptor ----
mkdir "$b/open"
for name in intact put removed; do head -c 200000 "$work/large" >"$b/open/$name"; done
exec 3<>"$b/open/put" 4<>"$b/open/removed"
"$QUORUMFS" put -q "$b/open/put" new && rm "$b/open/removed" "$b/open/intact"
echo x >&3 && echo x >&4
exec 3>&- 4>&-
is "$("$QUORUMFS" undelete --list --json "$b/open" | jq -c '[.entries[].readable]')" "[true,false,false]" \
  "--list --json shows which entries can be read"
has "$("$QUORUMFS" undelete --list "$b/open")" "open/removed  (unreadable)" "--list marks an unreadable entry"

has "$("$QUORUMFS" gc --history "$b" 2>&1)" "emptied the trash" "gc --history empties the trash"
listed=$("$QUORUMFS" undelete --list --json "$b" | jq '.entries | length')
is "$listed $(($(count_keys data/t) <= 1)) $(host_status b .trash_bytes)" "0 1 0" "at most an expiry mark is left"

# ---- gc --history reaches its daemon late; a full pipe delays it at its announcement ----
mkfifo "$work/pipe" && exec 3<>"$work/pipe"
dd if=/dev/zero of="$work/pipe" bs=4096 oflag=nonblock 2>/dev/null
mkdir "$b/cut" && touch "$b"/cut/{before,after} && rm "$b/cut/before"
"$QUORUMFS" gc --history "$b" >/dev/null 2>&3 &
emptying=$!
# The pause exceeds the error that is allowed between the clocks of two hosts.
within 60 grep -q pipe_w "/proc/$emptying/wchan" && sleep 1 && rm "$b/cut/after"
head -c 4096 <&3 >/dev/null
wait "$emptying"
is "$? $("$QUORUMFS" undelete --list --json "$b" | jq -r '.entries[].path')" "0 $b/cut/after" \
  "gc --history keeps what was deleted after the command was given"
output=$("$QUORUMFS" undelete "$b/cut" 2>&1)
is "$? $(grep -c "no longer in the trash" <<<"$output")" "1 1" "undelete reports the removal that it has cut in two"
exec 3<&-

# ---- a host whose wall clock is an hour ahead ----
printf '%-31d\n' 3600 >"$work/offset"
shim=$(dirname "$QUORUMFS")/tests/lib/clockjump.so
QFS_CLOCK=$work/offset LD_PRELOAD=$shim mount_host c || exit 1
"$QUORUMFS" put -q --ttl 30m "$b/lease" owner && rm "$b/lease"
passes "undelete compares a deadline with the store's clock" \
  env QFS_CLOCK="$work/offset" LD_PRELOAD="$shim" "$QUORUMFS" undelete "$work/c/lease"
echo first >"$work/c/skewed" && echo good >"$b/skewed" && echo oops >"$work/c/skewed"
"$QUORUMFS" restore -q --at previous "$work/c/skewed"
is "$? $(cat "$b/skewed")" "0 good" "previous works on that host"
echo oops >"$work/c/skewed" && echo more >>"$b/skewed"
asks "choose a version" "it asks after another host's append" "$QUORUMFS" restore --at previous "$work/c/skewed"
unmount_host c
unmount_host b
finish
