#!/usr/bin/env bash
# Goal: automatic snapshots are discarded before a write fails for lack of space. Named snapshots are kept and reported,
# and they can be removed on a full disk.
# ROUNDS is the number of overwrites (default 100).
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=10000
mount_shared_disk 120m
mount_store snapshot_interval=200ms || exit 1
export at=$mnt/.quorumfs/at snapshots=$mnt/.quorumfs/snapshots
random_bytes 1000000 >"$work/value"
available() { df -k --output=avail "$mnt" | tail -1; }
fill() { # PREFIX: writes files until the disk is full, and prints their number.
  local i=0
  while cp "$work/value" "$mnt/$1$i" 2>"$work/error"; do i=$((i + 1)); done
  rm -f "$mnt/$1$i"
  echo $i
}

# --- history is discarded to free space ---
set_state 5 down
overwrite() { # FLAGS OF DD
  local i
  for ((i = 0; i < ${ROUNDS:-100}; i++)); do
    dd if="$work/value" of="$mnt/hot" bs=1M status=none "$@" || return 1
    sleep 0.05
  done
}
overwrite
is $? 0 "repeated overwrites of a 1 MB file cause no ENOSPC on a small disk with a node down"
overwrite_in_place() { # Overwrites until the automatic snapshots have filled the disk.
  for _ in {1..20}; do
    overwrite conv=notrunc || return 1
    ! grep -q "deleting .* automatic snapshots" "$work/log" || break
  done
}
overwrite_in_place
is $? 0 "repeated in-place writes cause no ENOSPC on a small disk"
passes "the log reports that automatic snapshots were removed to free space" \
  grep -q "deleting .* automatic snapshots" "$work/log"
passes "some automatic snapshots remain after space was freed" test "$(ls "$at" | wc -l)" -gt 0
within 60 test -e "$at/-0s"
passes "the newest automatic snapshot is intact after space was freed" cmp "$at/-0s/hot" "$work/value"
set_state 5 up
within 60 is_up 5
rm "$mnt/hot"
"$QUORUMFS" gc --history "$mnt" >/dev/null && "$QUORUMFS" gc "$mnt" >/dev/null

for i in 1 2 3 4 5 6 7 8; do cp "$work/value" "$mnt/deleted$i"; done
within 60 cmp -s "$at/-0s/deleted8" "$work/value"
before=$(available)
export before
rm "$mnt"/deleted*
is_free() { [ "$(available)" -gt $((before + 7000)) ]; }
passes "df counts the space that history uses as free" within 60 is_free
passes "the history is kept although df counts it as free" test "$(status_number history_bytes)" -gt 7000000
with_history=$(fill first)
is "$(status_number history_bytes)" 0 "all history is discarded before a write fails with ENOSPC"
rm "$mnt"/first*
again=$(fill second)
passes "as many files fit after deleting them as before ($with_history, $again)" test "$again" -ge $((with_history - 2))
rm "$mnt"/second*

# --- history is not discarded while an undelete reads it ---
mkdir "$mnt/photos" "$work/elsewhere"
# The files do not fit twice, but leave enough free space for automatic snapshots to continue.
photos=$((with_history / 2 + 2))
for ((i = 1; i <= photos; i++)); do cp "$work/value" "$mnt/photos/$i"; done
passes "an automatic snapshot has all files" within 60 cmp -s "$at/-0s/photos/$photos" "$work/value"
snapshot=$(ls "$at" | tail -1)
exec 5<"$at/$snapshot"
rm -r "$mnt/photos"
has "$("$QUORUMFS" undelete "$mnt/photos" --at "$snapshot" 2>&1)" "to another disk" \
  "undelete suggests another disk if the files do not fit"
passes "an open automatic snapshot is not discarded to free space" \
  "$QUORUMFS" undelete "$mnt/photos" --at "$snapshot" --into "$work/elsewhere"
is "$(ls "$work/elsewhere/photos" | wc -l)" $photos "undelete restores all files from the open snapshot"
exec 5<&-
rm -r "$mnt/photos"
again=$(fill second)
passes "the automatic snapshot's space is reclaimed once it is closed ($again files fit)" \
  test "$again" -ge $((with_history - 2))
rm "$mnt"/second*

# --- named snapshots are never discarded ---
for ((i = 0; i < with_history / 2; i++)); do cp "$work/value" "$mnt/kept$i"; done
mkdir "$snapshots/large"
rm "$mnt"/kept*
with_snapshot=$(fill third)
passes "a named snapshot keeps its disk space ($with_snapshot files fit)" \
  test "$with_snapshot" -lt $((with_history * 3 / 4))
is_named() {
  ! cp "$work/value" "$mnt/more$RANDOM" 2>/dev/null &&
    grep -q "named snapshots use .*'large'" "$mnt/.quorumfs/last-error"
}
passes "last-error names the snapshot that occupies the full disk" within 60 is_named
has "$("$QUORUMFS" status "$mnt")" "named snapshots still hold deleted data" \
  "status reports that snapshots keep deleted data"
passes "the named snapshot is intact after the disk filled up" cmp "$snapshots/large/kept0" "$work/value"
cat /dev/zero >"$disk/other" 2>/dev/null
passes "rmdir removes a snapshot on a completely full disk" rmdir "$snapshots/large"
fits() { cp "$work/value" "$mnt/fits" 2>/dev/null; }
passes "removing the snapshot frees disk space" within 60 fits
unmount_store
umount "$disk"
finish
