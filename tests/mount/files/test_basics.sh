#!/usr/bin/env bash
# Goal: keys behave as files for the shell and the usual tools, and each value is stored on exactly K replicas.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
mount_store || exit 1

echo blue >"$mnt/colour"
is "$?" 0 "echo > writes a key"
is "$(cat "$mnt/colour")" blue "cat prints the value of a key"
is "$(stat -c %s "$mnt/colour")" 5 "stat reports the size of the value"
is "$(ls "$mnt")" colour "ls lists the key"
if has_nodes "a value is stored on its replicas"; then
  within 60 is_durable
  is "$(count_replicas colour 1)" 3 "a value is stored in exactly 3 of 5 SQLite files"
  node=$(for i in 1 2 3 4 5; do [ -z "$(sql "$i" "select 1 from record where name = 'colour'")" ] || echo "$i"; done |
    head -1)
  is "$(sql "$node" "select cast(data as text) from record where dir = '' and name = 'colour'")" blue \
    "the sqlite3 shell can read the value from a replica"
fi
rm "$mnt/colour"
is "$?" 0 "rm deletes a key"
fails_with 1 "No such file or directory" "cat of a deleted key fails" cat "$mnt/colour"
if has_nodes "a deletion is stored on the key's replicas"; then
  within 60 is_durable
  is "$(count_replicas colour 0)" 3 "a deletion is stored as a tombstone in exactly 3 of 5 SQLite files"
  is "$(count_replicas colour 1)" 0 "no SQLite file has the deleted value"
fi

: >"$mnt/empty"
is "$(stat -c %s "$mnt/empty")" 0 "': > file' creates a file of size 0"
is "$(wc -c <"$mnt/empty")" 0 "reading an empty file returns no bytes"
echo one >"$mnt/log" && echo two >>"$mnt/log"
is "$(cat "$mnt/log")" $'one\ntwo' ">> appends to a file"
echo three >"$mnt/log"
is "$(cat "$mnt/log")" three "> replaces the content of a file"

passes "mkdir creates a directory" mkdir "$mnt/d"
passes "mkdir -p creates nested directories" mkdir -p "$mnt/d/e/f"
fails_with 1 "File exists" "mkdir fails if the directory exists" mkdir "$mnt/d"
echo deep >"$mnt/d/e/f/g"
is "$(cat "$mnt/d/e/f/g")" deep "a file in a nested directory can be written and read"
fails_with 1 "Directory not empty" "rmdir fails on a directory that is not empty" rmdir "$mnt/d/e/f"
fails_with 1 "Is a directory" "rm fails on a directory" rm "$mnt/d/e"
fails_with 1 "Is a directory" "writing to a directory fails with EISDIR" bash -c "echo x > '$mnt/d'"
fails_with 1 "Not a directory" "creating a file below a regular file fails with ENOTDIR" bash -c "echo x > '$mnt/log/x'"
rm "$mnt/d/e/f/g"
passes "rmdir removes an empty directory" rmdir "$mnt/d/e/f"
is "$(ls "$mnt/d/e" | wc -l)" 0 "a directory still exists after its last entry is removed"
passes "rm -r removes a tree" rm -r "$mnt/d"
fails_with 2 "No such file" "the directory is gone after rm -r" ls "$mnt/d"

echo a >"$mnt/a" && echo b >"$mnt/b"
passes "mv renames a file" mv "$mnt/a" "$mnt/c"
is "$(cat "$mnt/c")" a "a renamed file keeps its content"
fails_with 1 "No such file" "the old name is gone after a rename" cat "$mnt/a"
passes "mv renames a file over an existing one" mv "$mnt/c" "$mnt/b"
is "$(cat "$mnt/b")" a "a rename replaces the content of the target"
mkdir "$mnt/sub" && passes "mv moves a file into a directory" mv "$mnt/b" "$mnt/sub/"
is "$(cat "$mnt/sub/b")" a "a file that was moved into a directory keeps its content"
if has_nodes "a rename is stored on the replicas"; then
  within 60 is_durable
  is "$(count_replicas sub/b 1) $(count_replicas b 0)" "3 3" \
    "after a rename, 3 replicas have the new name and 3 have a tombstone for the old one"
fi

printf 0123456789 >"$mnt/t"
passes "truncate shortens a file" truncate -s 4 "$mnt/t"
is "$(cat "$mnt/t")" 0123 "a shortened file keeps its first bytes"
passes "truncate extends a file" truncate -s 6 "$mnt/t"
is "$(od -An -c "$mnt/t" | tr -d ' ')" '0123\0\0' "an extended file is padded with zeros"
printf XY | dd of="$mnt/t" bs=1 seek=2 conv=notrunc status=none
is "$(od -An -c "$mnt/t" | tr -d ' ')" '01XY\0\0' "dd conv=notrunc overwrites bytes in place"
passes "touch -d sets the mtime" touch -d @1234567890.123456789 "$mnt/t"
is "$(stat -c %.9Y "$mnt/t")" 1234567890.123456789 "the mtime has nanosecond precision"
passes "chmod succeeds" chmod 640 "$mnt/t"
is "$(stat -c %a "$mnt/t")" 640 "stat shows the mode that chmod set"
passes "statfs reports a nonzero capacity" test "$(stat -f -c %b "$mnt")" -gt 0
if has_nodes "df reports the usage of the nodes' disk"; then
  # With 3 replicas on one disk, df shows a third of the disk's usage. The tolerance allows for other writers on that
  # disk.
  third_used() {
    awk '{ used[NR] = $1 } END { d = used[1] / 3 - used[2]; exit d * d > (used[1] / 50 + 1e8) ^ 2 }' \
      <(df -B1 --output=used "$store" "$mnt" | tail -2)
  }
  passes "df reports the disk's usage, excluding the blocks reserved for root" within 20 third_used
fi

cp "$BASH" "$mnt/bash"
passes "a large file copied into the mount equals the original" cmp "$BASH" "$mnt/bash"
is "$(stat -c %s "$mnt/bash")" "$(stat -c %s "$BASH")" "a large file copied into the mount has the right size"
dd if="$mnt/bash" bs=1 skip=65530 count=20 status=none | cmp - <(dd if="$BASH" bs=1 skip=65530 count=20 status=none)
is "$?" 0 "a read across a chunk boundary returns the right bytes"
exec 7<"$mnt/log"
rm "$mnt/log"
is "$(cat <&7)" three "an unlinked open file stays readable"
exec 7<&-
finish
