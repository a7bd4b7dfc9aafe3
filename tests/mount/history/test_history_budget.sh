#!/usr/bin/env bash
# Goal: automatic snapshots stay within history_size and leave a tenth of the disk free. The oldest go first, named
# snapshots stay, the user is told why, and the disk use that status reports agrees with du.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=5000
export MIB=$((1 << 20))
at=$mnt/.quorumfs/at
random_bytes $((4 * MIB)) >"$work/value"

mib() { echo $(($(status_number "$1") / MIB)); }
is_mib() { [ "$(mib "$1")" = "$2" ]; } # MEMBER MIB
# The snapshots are only listed here, because reading one would protect it for a minute.
newest() { jq -r '[.snapshots[] | select(.name == null) | .time][-1]' "$mnt/.quorumfs/status.json"; }
exists() { jq -e --arg time "$1" 'any(.snapshots[]; .name == null and .time == $time)' "$mnt/.quorumfs/status.json"; }
is_newer() { [ "$(newest)" != "$1" ]; }
# Waits for an automatic snapshot of the present state, and prints its time. The first one may have been under way
# already.
await_snapshot() {
  local previous
  for _ in 1 2; do
    previous=$(newest)
    echo x >"$mnt/change"
    within 60 is_newer "$previous"
  done
  newest
}
# Adds three copies of the value to the history, and prints the time of the last snapshot that is known to contain it.
add_history() { cp "$work/value" "$mnt/$1" && await_snapshot && rm "$mnt/$1"; }
agrees_with_du() {
  jq -e --argjson du "$(du -s -B1 "$store" | cut -f 1)" '(.disk_bytes - $du | fabs) < 65536 and
    .disk_bytes == .disk_live_bytes + .disk_history_bytes + .disk_snapshots_bytes + .disk_other_bytes' \
    "$mnt/.quorumfs/status.json"
}

# ---- history_size ----
mount_store snapshot_interval=100ms,history_size=30M || exit 1
cp "$work/value" "$mnt/live"
cat "$work/value" "$work/value" >"$mnt/named"
mkdir "$mnt/.quorumfs/snapshots/kept"
rm "$mnt/named"
first=$(add_history first)
second=$(add_history second)
passes "history within its budget is kept" within 60 is_mib disk_history_bytes 24
is "$(status_number history_shortened_snapshots)" 0 "the data of a named snapshot does not count against the budget"
third=$(add_history third)
passes "the oldest automatic snapshot is deleted beyond history_size" within 60 not exists "$first"
passes "history returns to its budget" within 60 is_mib disk_history_bytes 24
passes "the newer automatic snapshots are kept" exists "$second"
passes "the named snapshot is kept" cmp -n $((4 * MIB)) "$mnt/.quorumfs/snapshots/kept/named" "$work/value"
passes "the log says why history was shortened" \
  grep -q "history shortened to stay within the setting history_size" "$work/log"
passes "status says why history was shortened" grep -q "^history  *shortened .* the setting history_size" \
  <("$QUORUMFS" status "$mnt")
passes "the disk use in status adds up to that of du" within 60 agrees_with_du
passes "status counts all replicas of the live data" within 60 is_mib disk_live_bytes 12
is "$(mib disk_snapshots_bytes)" 24 "status counts all replicas of the named snapshot's data"
has "$(cat "$mnt/.quorumfs/metrics")" "quorumfs_disk_bytes{kind=\"history\"} $(status_number disk_history_bytes)" \
  "the metrics report the disk use"

said_by_config() { "$QUORUMFS" config "$mnt" "$@" 2>&1 >/dev/null | sed 's/\.[0-9].MiB/ MiB/g'; }
is_empty "$(said_by_config history_size=29M history=2d)" "config announces nothing if the history fits the new settings"
is "$(said_by_config history_size=20M)" \
  "quorumfs: config: discarding the oldest automatic snapshots, with at least 4 MiB \
of the 24 MiB of old file versions" \
  "config says how much a lower history_size discards"
passes "a lower history_size applies without a write" within 60 is_mib disk_history_bytes 12

# An open snapshot and a crash leave the store with more history than its limit allows, as an earlier version may have
# done.
exec 5<"$at/$third"
"$QUORUMFS" config "$mnt" history_size=1M >/dev/null
kill_daemon
within 60 dead "$daemon"
exec 5<&-
"$QUORUMFS" umount "$mnt" >/dev/null 2>&1
mount_store ro || exit 1
passes "a read-only mount keeps history that exceeds its budget" within 60 is_mib disk_history_bytes 12
unmount_store
mount_store history_size=0 || exit 1
passes "a mount option replaces the saved limit before that deletes anything" \
  within 60 cmp "$at/$third/third" "$work/value"

# ---- small files ----
"$QUORUMFS" gc --history "$mnt" >/dev/null
mkdir "$mnt/small"
head -c $((2100 * 400)) "$work/value" | split -b 2100 - "$mnt/small/"
await_snapshot >/dev/null
rm -r "$mnt/small"
passes "history counts the whole page that a file of 2,100 bytes occupies" within 60 is_mib disk_history_bytes 4
add_history recent >/dev/null
has "$(said_by_config size=5M)" "at least 13 MiB of the 16 MiB" \
  "config says how much a size limit discards, including the latest deletion"
"$QUORUMFS" config "$mnt" size=0 >/dev/null
"$QUORUMFS" gc --history "$mnt" >/dev/null 2>&1
add_history recent >/dev/null
has "$(said_by_config history=0)" "with about 12 MiB of old file versions" "config says how much history=0 discards"
unmount_store

# ---- a tenth of the disk ----
mount_shared_disk 400m
export disk
random_bytes $((20 * MIB)) >"$work/value" # This is more than the free space that a node keeps for reuse.
mount_store snapshot_interval=100ms || exit 1
available() { df -B1 --output=avail "$disk" | tail -1; }
leave() { fallocate -l $(($(available) - $1 * MIB)) "$disk/$2"; } # MIB FILE: creates a file that leaves so much free.
has_a_tenth() { [ "$(available)" -ge $((40 * MIB)) ]; }
first=$(add_history first)
second=$(add_history second)
add_history third >/dev/null
within 60 is_mib disk_history_bytes 180
leave 30 other
passes "history makes way when another program leaves less than a tenth of the disk" within 60 has_a_tenth
passes "the oldest automatic snapshot is deleted for that" not exists "$first"
passes "no more automatic snapshots are deleted than necessary" exists "$second"
passes "the log says that the disk was the reason" \
  grep -q "history shortened to leave space on the disk" "$work/log"
is_suspended() { "$QUORUMFS" status "$mnt" | grep -q "^history  *suspended to leave space on the disk"; }
takes_all() { leave 5 "other$RANDOM"; is_suspended; }
passes "status says when the disk has no space for history" within 60 takes_all
warns() { takes_all && "$QUORUMFS" status "$mnt" | sed -n 1p | grep -q "warning: the trash is suspended"; }
passes "the first line of status warns of that" within 60 warns
has_no_snapshot() { takes_all && [ "$(newest)" = null ]; }
passes "all automatic snapshots are deleted then" within 60 has_no_snapshot
fails_with 1 "history was shortened" "undelete says why it finds no snapshot" "$QUORUMFS" undelete "$mnt/third"
rm "$disk"/other*
passes "history resumes when the disk has space again" within 60 not is_suspended
unmount_store

# ---- a small deletion inside that margin ----
rm -r "$store" && mount_store && leave 30 other || exit 1
echo draft >"$mnt/thesis" && within 60 is_durable && rm "$mnt/thesis"
passes "a small file returns although less than a tenth of the disk is free" "$QUORUMFS" undelete "$mnt/thesis"
is "$(cat "$mnt/thesis")" draft "it has its content"
passes "history takes at most a quarter of the margin" test "$(status_number history_budget_bytes)" -le $((10 * MIB))
unmount_store
umount "$disk"

# ---- the margin of a large disk ----
rmdir "$disk" && mount_shared_disk 1000g && mount_store history_size=0 || exit 1
passes "history leaves at most 1 GiB of a large disk free" \
  within 60 eval '(($(status_number history_budget_bytes) >= (998 << 30)))'
unmount_store
umount "$disk"
finish
