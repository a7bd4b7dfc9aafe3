#!/usr/bin/env bash
# Goal: when the disk that all nodes share is full, writes fail with ENOSPC and no data is damaged. Reads and deletes
# still work, and the space that deletes free can be reused.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
overwrite_wait=60s
mount_shared_disk "$(sized 40m 60m)"
mount_store || exit 1
random_bytes 500000 >"$work/value"
for i in 1 2 3 4 5; do echo "kept $i" >"$mnt/kept$i"; done

export written=0
while [ "$written" -lt 400 ] && cp "$work/value" "$mnt/big$((written + 1))" 2>"$work/error"; do
  written=$((written + 1))
done
has "$(cat "$work/error")" "No space left on device" "the write that does not fit fails with ENOSPC"
passes "several files were written before the disk filled up" test "$written" -gt 5
passes "all nodes stay up on a full disk" test "$(grep -cE '^[1-5] +up +yes' "$mnt/.quorumfs/status")" -eq 5
whole() {
  local i
  for i in 1 2 3 4 5; do [ "$(cat "$mnt/kept$i")" = "kept $i" ] || return 1; done
  for ((i = 1; i <= written; i++)); do [ ! -e "$mnt/big$i" ] || cmp -s "$mnt/big$i" "$work/value" || return 1; done
}
rm -f "$mnt/big$((written + 1))"
passes "the files written before the disk filled up are intact" whole
# A shell ignores the result of close(2), so `: >` must either fail in open(2) or take effect.
for ((i = 0, untrue = 0; i < 100; i++)); do
  if : >"$mnt/new$i"; then [ -e "$mnt/new$i" ]; else [ ! -e "$mnt/new$i" ]; fi || untrue=$((untrue + 1))
done 2>/dev/null
is "$untrue" 0 "on a full disk, \`: > file\` either creates the file or fails"
rm -f "$mnt"/new*
# The old value must survive if the first write is refused. It would be lost if open(2) truncated the file immediately.
for i in 1 2 3 4 5; do
  random_bytes 1000000 | dd bs=1M iflag=fullblock of="$mnt/kept$i" 2>"$work/error" && echo stored
done >"$work/stored"
is_empty "$(cat "$work/stored")" "overwriting a file with more than fits on the disk fails"
passes "a failed overwrite leaves the old value intact" whole
for ((i = 0; i < 20; i++)); do
  echo old >"$mnt/emptied" && : >"$mnt/emptied" && [ "$(stat -c %s "$mnt/emptied")" -ne 0 ] && echo "not empty"
done >"$work/emptied" 2>/dev/null
is_empty "$(cat "$work/emptied")" "on a full disk, a successful \`: > file\` empties an existing file"
rm -f "$mnt/emptied"
removed=1
for ((i = 1; i <= written; i += 2)); do rm "$mnt/big$i" || removed=0; done
is "$removed" 1 "deletes work on a full disk"
again() { cp "$work/value" "$mnt/again" 2>/dev/null; }
passes "deletes free space for new writes" within 60 again

# Whether SQLite can still checkpoint its logs depends on the operations that were in flight when the disk became full.
rounds=0
fill() {
  local i=0
  while cp "$work/value" "$mnt/more$i" 2>/dev/null; do i=$((i + 1)); done
}
fill_and_delete() {
  fill
  rm -f "$mnt"/more*
  within 60 again
}
while [ "$rounds" -lt "${ROUNDS:-$(sized 2 6)}" ] && fill_and_delete; do rounds=$((rounds + 1)); done
is "$rounds" "${ROUNDS:-$(sized 2 6)}" "the disk can be filled and freed repeatedly"
passes "the other files are intact after the disk was filled repeatedly" whole
# A node that runs out of space truncates its log, and so must the other nodes on that disk. The logs grow again when
# space is free, so check them while the disk is full.
logs_are_truncated() { [ "$(cat "$store"/node-*/replica.db-wal | wc -c)" -lt 1000000 ]; }
fill
passes "all nodes truncate their write-ahead logs on a full disk" within 60 logs_are_truncated
rm -f "$mnt"/more*
unmount_store
mount_store || exit 1
passes "the files are intact after a remount" whole
is "$(cmp "$work/value" "$mnt/again" && echo same)" same "the last file written is intact after a remount"

# Small values are stored in SQLite's pages, and deleting one leaves a tombstone there.
rm "$mnt"/*
cat >"$work/fill.py" <<'END'
import os, sys
count = 0
try:
    while True:
        fd = os.open(f"{sys.argv[1]}/{sys.argv[2]}{count}", os.O_WRONLY | os.O_CREAT)
        os.write(fd, b"v" * 10 + os.urandom(2990))
        os.close(fd)
        count += 1
except OSError as error:
    print(error.strerror)
    print(count)
END
{ read -r error && read -r first; } < <(python3 "$work/fill.py" "$mnt" first)
is "$error" "No space left on device" "small values also fill the disk until ENOSPC ($first files)"
# The nodes truncate their logs after a refused write, which may free space for a few more small values.
status_says() { "$QUORUMFS" status "$mnt" | grep -qE "$1"; }
passes "status reports that the disks are full" \
  within 60 status_says "^(CANNOT WRITE|DEGRADED): .*the disks are (nearly )?full"
is_empty "$(find "$mnt" -name 'first*' -delete 2>&1)" "all small values can be deleted on a full disk"
{ read -r error && read -r second; } < <(python3 "$work/fill.py" "$mnt" second)
passes "the freed space holds nearly as many small values again ($second)" test "$second" -gt $((first * 3 / 4))

# Another program fills the disk completely, and keeps taking the space that deletes free.
take_all() { cat /dev/zero >>"$work/disk/other" 2>/dev/null; [ "$(stat -f -c %a "$work/disk")" -eq 0 ]; }
passes "another program fills the disk" within 60 take_all
cannot_write() { take_all && ! echo x 2>/dev/null >"$mnt/refused" && status_says "^CANNOT WRITE: the disks are full"; }
passes "status says that nothing can be written" within 60 cannot_write
rm_second() { # FIRST LAST
  local i
  for ((i = $1; i <= $2; i++)); do
    rm "$mnt/second$i" 2>>"$work/refused" || return 1
    [ $((i % 50)) -ne 0 ] || take_all
  done
}
passes "values can be deleted while another program takes all free space" rm_second 0 500
empty_second() {
  : >"$mnt/second600" && truncate -s 10 "$mnt/second601" && [ "$(cat "$mnt/second600" "$mnt/second601")" = vvvvvvvvvv ]
}
passes "files can be emptied and shortened on a full disk" empty_second
is_empty "$(cat "$work/refused")" "the deletes on the full disk print no error"
rm "$disk/other"
find "$mnt" -name 'second*' -delete
passes "writes succeed when disk space is available again" within 60 again
echo last >"$mnt/last"
unmount_store

mv "$store" "$disk/renamed" && store=$disk/renamed && cat /dev/zero >"$disk/other" 2>/dev/null
mount_store || exit 1
is "$(cat "$mnt/last" && rm "$mnt/last" 2>&1)" last "a store starts on a full disk although its location has changed"
unmount_store
umount "$disk"
finish
