#!/usr/bin/env bash
# Goal: -o size= limits the total size of the values, df reports the limit, and operations that free space always
# succeed.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000

for value in '' K 10X 1.5 -1 10GB 5000000T; do
  fails_with 2 "invalid setting size=$value: expected a size" "mount refuses the invalid option size=$value" \
    "$QUORUMFS" mount -o "store=$store,size=$value" "$mnt"
done
mount_store size=4M || exit 1
space() { df -B1 --output=size,used,avail "$mnt" | tail -1 | tr -s ' ' | sed 's/^ //'; }
is "$(space)" "4194304 0 4194304" "df reports the size= limit as the total size"
value() { random_bytes "$1"; } # BYTES
value 100000 >"$work/value"

full="No space left on device"
fails_with 1 "$full" "fallocate refuses a range that cannot fit" fallocate -l 5M "$mnt/reserved"
is "$(stat -c %s "$mnt/reserved")" 0 "the refused file keeps its size"
passes "fallocate accepts a range that fits" fallocate -l 4M "$mnt/reserved"
rm "$mnt/reserved"
written=0
while [ "$written" -lt 60 ] && cat "$work/value" 2>"$work/error" >"$mnt/v$((written + 1))"; do
  written=$((written + 1))
done
is "$written $(grep -o "$full" "$work/error")" "41 $full" \
  "41 values of 100,000 bytes fit in 4 MiB, and the next one fails with ENOSPC"
is "$(stat -c %s "$mnt/v42")" 0 "the write that failed with ENOSPC leaves an empty file"
rm "$mnt/v42"
is "$(space)" "4194304 $((41 * 100000 / 4096 * 4096 + 4096)) $(((4194304 - 4100000) / 4096 * 4096))" \
  "df reports the used and the remaining space"
passes "the status file reports the used space and the limit" \
  grep -qx 'space  *3\.9 MiB in files (limit 4\.0 MiB)' "$mnt/.quorumfs/status"
health() { "$QUORUMFS" status "$mnt" | head -1; echo "${PIPESTATUS[0]}"; }
is "$(health)" "DEGRADED: all 5 nodes are up; the store is close to its size limit, so large writes may fail \
(warning: all nodes share one disk)
1" "status reports DEGRADED when the store is nearly full"
fails_with 1 "$full" "an append that exceeds the limit fails with ENOSPC" \
  dd if=/dev/zero bs=94400 count=1 oflag=append conv=notrunc status=none of="$mnt/v1"
passes "the failed append leaves the file unchanged" cmp "$work/value" "$mnt/v1"
passes "an append that fits within the limit succeeds" bash -c 'head -c 90000 /dev/zero >>"$1"' - "$mnt/v2"

# Operations that need no additional space succeed.
passes "an overwrite of the same size succeeds in a full store" \
  dd if="$work/value" of="$mnt/v3" bs=100000 conv=notrunc status=none
passes "an overwrite with a smaller value succeeds in a full store" bash -c 'echo short >"$1"' - "$mnt/v3"
adds_nothing() {
  cd "$mnt" && mkdir d && ln -s x s && ln v4 d/l && chmod 600 v4 && : >e && truncate -s 1G h && mv v5 d/m
}
passes "directories, links, mode changes, empty files and holes need no free space" adds_nothing
passes "files can be deleted from a full store" rm "$mnt/v6" "$mnt/v7"
began=$(space)
is "$(health)" "HEALTHY: all 5 nodes are up; any 2 may fail (warning: all nodes share one disk)
0" "the store is healthy again after the deletes"
passes "the space of deleted files can be reused immediately" tee "$mnt/n1" "$mnt/n2" "$mnt/n3" <"$work/value"
diag "before that: $began, now: $(space)"
fails_with 1 "$full" "a put that exceeds the freed space fails with ENOSPC" \
  "$QUORUMFS" put "$mnt/n4" "$(value 70000 | base64 -w0)"
fails_with 1 '{"code":"no-space",' "put --json reports a full store with the code no-space" \
  "$QUORUMFS" put --json "$mnt/n4" "$(value 70000 | base64 -w0)"
passes "mv over an existing file succeeds in a full store" mv "$mnt/n1" "$mnt/n2"
passes "a put can use the space that mv has freed" "$QUORUMFS" put "$mnt/n4" "$(value 60000 | base64 -w0)"

# Extended attributes count, on files and on directories.
rm -r "${mnt:?}"/*
attribute=$(head -c 65524 /dev/zero | tr '\0' x) # With its name and lengths, it takes 64 KiB.
mkdir "$mnt"/d{1..32} && touch "$mnt"/f{1..33}
passes "attributes fill the store" setfattr -n user.ab -v "$attribute" "$mnt"/{d,f}{1..32}
is "$(space)" "4194304 4194304 0" "df counts the attributes"
fails_with 1 "$full" "an attribute that exceeds the limit fails with ENOSPC" setfattr -n user.ab -v x "$mnt/f33"
is_empty "$(getfattr -d "$mnt/f33")" "the refused attribute is not set"
unmount_store
mount_store || exit 1
is "$(space)" "4194304 4194304 0" "the nodes count the attributes too"
passes "an attribute can be removed from a full store" setfattr -x user.ab "$mnt/d1"
passes "the space of a removed attribute can be reused" setfattr -n user.ab -v "$attribute" "$mnt/f33"

# The limit also applies to large puts, which use staged chunks.
rm -r "${mnt:?}"/*
value 3000000 >"$work/large"
put() { "$QUORUMFS" put "$mnt/$1" - <"$2"; }
passes "a large put within the limit succeeds" put large "$work/large"
fails_with 1 "$full" "a second large put that exceeds the limit fails with ENOSPC" put second "$work/large"
passes "the failed large put leaves no file" test ! -e "$mnt/second"
passes "a large put that replaces a value of the same size succeeds" put large "$work/large"
value 5000000 >"$work/larger"
fails_with 1 "$full" "a put that is larger than the whole store fails with ENOSPC" put large "$work/larger"
passes "the oversized put leaves the old value unchanged" cmp "$work/large" "$mnt/large"

# Concurrent writers share the remaining space.
for i in 1 2 3 4 5 6 7 8; do
  (for j in 1 2 3 4 5; do cat "$work/value" >"$mnt/p$i.$j"; done) 2>/dev/null &
  writers[i]=$!
done
wait "${writers[@]}"
is "$(cat "$mnt"/p* | wc -c)" 1100000 "eight concurrent writers fill the remaining space without exceeding the limit"
sum() { find "$mnt" -type f -printf '%s\n' | awk '{ n += $1 } END { print n }'; }
used() { sed -n 's/^quorumfs_value_bytes //p' "$mnt/.quorumfs/metrics"; }
is "$(used)" "$(sum)" "the metric of used bytes equals the sum of the file sizes"

# The nodes maintain the count of used bytes, so it survives a kill.
kill_daemon
mount_store && "$QUORUMFS" config -q --force "$mnt" size=2M 2>/dev/null || exit 1
is "$(space | cut -d' ' -f1,3)" "2097152 0" "df reports no free space when size= is lower than the space in use"
is "$(health)" "CANNOT WRITE: the store has reached its size limit; files can still be read and deleted \
(warning: all nodes share one disk) \
(warning: the trash is suspended, so rm cannot be undone)
2" "status reports CANNOT WRITE when the store exceeds its limit"
fails_with 1 "$full" "a new key is refused when the store exceeds its limit" "$QUORUMFS" put "$mnt/new" x
counts_right() { is_durable && [ "$(used)" = "$(sum)" ]; }
within 60 counts_right # After a start, the last writes may still have to reach their third replica.
is "$(used)" "$(sum)" "the count of used bytes is exact after kill -9"
size=$(stat -c %s "$mnt/large") sum=$(cksum <"$mnt/large")
head -c "$size" /dev/zero >"$work/equal"
fails_with 1 "$full" "so is a put of equal length" \
  bash -c '"$1" put "$2" - <"$3"' - "$QUORUMFS" "$mnt/large" "$work/equal"
fails_with 1 "$full" "and a write in place" dd if=/dev/zero of="$mnt/large" bs=1 count=1 conv=notrunc status=none
is "$(cksum <"$mnt/large")" "$sum" "the value is unchanged"
passes "its mode and its name can still change" \
  bash -c 'chmod 600 "$1/large" && mv "$1/large" "$1/moved" && mv "$1/moved" "$1/large"' - "$mnt"
passes "a value can be replaced with a smaller one when the store exceeds its limit" \
  bash -c 'echo x >"$1/large"' - "$mnt"
set_state 2 crash
rm "$mnt"/p1.*
cat "$work/value" >"$mnt/while away"
within 60 is_durable
is "$(used)" "$(sum)" "the count of used bytes is exact while a node is down"
set_state 2 up
within 60 is_up 2
passes "the count of used bytes is exact after the node has caught up" within 60 counts_right
unmount_store
mount_store size=0 || exit 1
passes "size=0 removes the limit" put second "$work/larger"
finish
