#!/usr/bin/env bash
# Goal: a tombstone is collected when the deleted key can no longer reappear, and not earlier.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
store_options=store=$store,history=0 # History is off, because the test counts rows.
mount_store || exit 1

rows() { # WHERE: counts the matching rows in all replicas.
  local n=0 i
  wait_for_tables
  for i in 1 2 3 4 5; do
    n=$((n + $(sqlite3 -readonly -cmd '.timeout 60000' "$store/node-$i/replica.db" \
      "select count(*) from record where $1")))
  done
  echo "$n"
}
tombstones() { rows "kind = 0"; }
none_left() { [ "$(tombstones)" -eq 0 ]; }

mkdir "$mnt/d"
for ((i = 0; i < 300; i++)); do echo "$i" >"$mnt/d/$i"; done
for ((i = 0; i < 200; i++)); do rm "$mnt/d/$i"; done
is "$(tombstones)" 600 "a delete leaves a tombstone on each of three replicas"
counted() { grep -q 'tombstones 600 stored' "$mnt/.quorumfs/status"; }
within 60 counted
has "$(cat "$mnt/.quorumfs/status")" "tombstones 600 stored" "status counts the tombstones"
is "$("$QUORUMFS" gc "$mnt")" "purged 200 tombstones" "gc purges the tombstones"
is "$(tombstones)" 0 "no tombstone is left in any replica"
is "$(find "$mnt/d" -type f | wc -l)" 100 "gc keeps the files that were not deleted"
has "$(cat "$mnt/.quorumfs/gc")" "200 tombstones purged" ".quorumfs/gc reports the last run"
has "$("$QUORUMFS" gc --dry-run --json "$mnt")" '"reclaimed_chunks":null' "a dry run has the same members"
is "$("$QUORUMFS" gc --json "$mnt")" '{"command":"gc","purged_tombstones":0,"reclaimed_chunks":0}' \
  "gc --json reports its counts"

mkdir "$mnt/e"
for ((i = 0; i < 50; i++)); do echo "$i" >"$mnt/e/$i"; done
rm "$mnt"/e/*
within 60 is_durable
unmount_store
mount_store || exit 1
echo x >"$mnt/k" && rm "$mnt/k"
is "$("$QUORUMFS" gc "$mnt")" "purged 51 tombstones" "gc counts the tombstones of an earlier mount with the new ones"

# A put with an older timestamp loses against a tombstone, but is applied after the tombstone has been collected.
"$QUORUMFS" put "$mnt/k" new --timestamp 9 >/dev/null
"$QUORUMFS" delete "$mnt/k" --timestamp 10 >/dev/null
has "$("$QUORUMFS" put "$mnt/k" old --timestamp 5)" "superseded by 10" "a tombstone supersedes an older put"
"$QUORUMFS" gc "$mnt" >/dev/null
is "$("$QUORUMFS" put "$mnt/k" old --timestamp 5)" applied "an older put is applied after the tombstone is purged"
is "$(cat "$mnt/k")" old "the key has the value of the older put"

# An unavailable node may still have the deleted keys, so no tombstone is collected until the node returns.
echo down >"$mnt/.quorumfs/nodes/2/state"
for ((i = 200; i < 250; i++)); do rm "$mnt/d/$i"; done
within 60 is_durable
output=$("$QUORUMFS" gc "$mnt" 2>&1)
is $? 1 "gc fails while a node is down"
has "$output" "waiting for node 2" "gc names the node that it waits for"
is "$(find "$mnt/d" -type f | wc -l)" 50 "deleted files stay deleted while a node is down"
passes "tombstones are kept while a node is down" test "$(tombstones)" -gt 0
echo up >"$mnt/.quorumfs/nodes/2/state"
within 120 none_left
is "$(tombstones)" 0 "the tombstones are purged when the node is back"
is "$(find "$mnt/d" -type f | wc -l)" 50 "no deleted file reappears when the node is back"
tidy() { [ "$(rows "dir = '$(dir_of d)' and kind = 1")" -eq 150 ]; } # 50 keys with three replicas each
within 60 tidy
is "$(rows "dir = '$(dir_of d)' and kind = 1")" 150 "stand-in nodes drop their copies when the node is back"

# A node that is restored from a copy made before the deletes does not make the deleted keys reappear.
echo down >"$mnt/.quorumfs/nodes/3/state"
cp -a "$store/node-3" "$work/copy"
echo up >"$mnt/.quorumfs/nodes/3/state"
node_is_up() { [ "$(cat "$mnt/.quorumfs/nodes/3/state")" = up ]; }
within 60 node_is_up
rm "$mnt"/d/*
within 60 "$QUORUMFS" gc "$mnt" # Retry, because gc fails while data is moving after a node's return.
is "$(tombstones)" 0 "gc purges the tombstones of the remaining files"
unmount_store
rm -rf "$store/node-3"
cp -a "$work/copy" "$store/node-3"
mount_store || exit 1
passes "a node that was restored from an old copy rejoins" within 60 node_is_up
is "$(find "$mnt/d" -mindepth 1 | wc -l)" 0 "the old copy of a node resurrects no deleted key"
is "$(rows "dir = '$(dir_of d)' and kind = 1")" 0 "no replica has a value of a deleted key"
has "$(cat "$work/log")" "outdated copy" "the log says why node 3 was rebuilt"

fails_with 1 "Invalid argument" ".quorumfs/gc accepts only the word 'now'" bash -c "echo later >'$mnt/.quorumfs/gc'"
unmount_store

# The periodic collector removes a tombstone after a short grace period.
mount_store tombstone_grace=1s || exit 1
echo x >"$mnt/short"
rm "$mnt/short"
# The collector runs once a minute, so one check per second is enough.
was_collected() { sleep 1 && [ "$(status_number gc_collected)" -ge 1 ] && none_left; }
within 300 was_collected
is $? 0 "a tombstone is purged automatically after its grace period"

echo x >"$mnt/short"
rm "$mnt/short"
unmount_store
before=$(cat "$store/collected")
sleep 1 # The grace period.
mount_store || exit 1
within 45 none_left # The first scheduled collection comes after a minute.
is $? 0 "short mounts purge tombstones"
is_recorded() { [ -s "$store/collected" ] && [ "$(cat "$store/collected")" != "$before" ]; }
within 60 is_recorded
is $? 0 "the time of the collection is kept for the next mount"
finish
