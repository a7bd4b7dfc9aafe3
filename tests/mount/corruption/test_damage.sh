#!/usr/bin/env bash
# Goal: whatever damage one node's replica suffers, no reader gets an error or wrong data. The node recovers
# automatically, and all replicas agree again.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
options=scrub_interval=2s
mount_store "$options" || exit 1
control=$mnt/.quorumfs
keys=400
db=$store/node-2/replica.db

# Prints a value that repeats its key and its round, so that data from any other value is detected.
value() { # KEY ROUND: every 20th key has 300 KiB, and the others are small.
  local line="$1 of round $2 "
  if [ $(($1 % 20)) -eq 0 ]; then
    head -c 307200 < <(yes "$line")
  else
    head -c 500 < <(yes "$line") # This is too short to be compressed, so rows fill most of the database.
  fi
}
export -f value
for ((i = 0; i < keys; i++)); do value $i 0 >"$mnt/k$i"; done
within 60 is_durable || exit 1
remember_owners
cp "$db-data" "$work/old.data"
cp "$db" "$work/old.db" # Save an old copy, while the log is still short, to be restored later.

# Two readers and a writer run in the background. The writer uses `quorumfs put`, after which an open
# descriptor keeps its version, so each read must return exactly one value, however slow it is.
reader() { # SEED
  local i round
  RANDOM=$((SEED + $1))
  while [ ! -e "$work/stop" ]; do
    i=$((RANDOM % keys))
    cat "$mnt/k$i" >"$work/got-$1" || { echo "k$i: cat failed"; continue; }
    round=$(head -c 100 "$work/got-$1" | sed -n '1s/.* of round \([0-9]*\) .*/\1/p')
    cmp -s "$work/got-$1" <(value $i "${round:-0}") ||
      echo "k$i: wrong bytes: $(head -c 80 "$work/got-$1" | tr -d '\n')"
    ls "$mnt" >"$work/list-$1" || echo "ls failed"
    [ "$(wc -l <"$work/list-$1")" -eq "$keys" ] || echo "ls shows $(wc -l <"$work/list-$1") keys"
    sleep 0.02
  done
}
writer() {
  local i round=1
  while [ ! -e "$work/stop" ]; do
    for ((i = 0; i < keys; i += 7)); do
      value $i $round >"$work/value"
      "$QUORUMFS" put "$mnt/k$i" - <"$work/value" >"$work/put" || echo "put k$i failed: $(cat "$work/put")"
      [ ! -e "$work/stop" ] || break
      sleep 0.02
    done
    round=$((round + 1))
  done
}
load() {
  rm -f "$work/stop"
  reader 1 >"$work/wrong-1" 2>&1 &
  readers=($!)
  reader 2 >"$work/wrong-2" 2>&1 &
  readers+=($!)
  writer >"$work/wrong-3" 2>&1 &
  readers+=($!)
}
unload() { # NAME
  touch "$work/stop"
  wait "${readers[@]}"
  is_empty "$(cat "$work"/wrong-*)" "$1: no reader got an error or a wrong byte"
}
# Prints the number of repaired pages and rows plus the number of rebuilt replicas, as `status` reports them.
repaired() { echo $(($(status_number corrupt_pages) + $(repaired_rows) + $(status_number replicas_rebuilt))); }
more_than() { [ "$(repaired)" -gt "$1" ]; }
all_up() {
  local n
  for n in 1 2 3 4 5; do is_up $n || return 1; done
  is_durable
}
scrubs() { status_number scrub_runs; }
scrubbed_since() { [ "$(scrubs)" -gt "$1" ]; }
recovers() { # NAME BEFORE
  within 60 more_than "$2" && ok "$1: the damage is detected, repaired and counted" ||
    not_ok "$1: the damage is detected, repaired and counted" "$(cat "$control/status")"
  unload "$1"
  within 60 all_up && ok "$1: the node is up again" || not_ok "$1: the node is up again" "$(cat "$control/status")"
  agreement 3 "$1: all replicas have the same rows"
}

garbage() { # FILE: overwrites the middle third of the file with random bytes.
  local blocks=$(($(stat -c %s "$1") / 4096))
  # A database ends with spare pages, which its header does not count.
  [ "$1" != "$db" ] || blocks=$(($(od -An -tu4 --endian=big -j28 -N4 "$1")))
  random_bytes $(((blocks / 3) * 4))K | dd of="$1" bs=4096 seek=$((blocks / 3)) conv=notrunc status=none
}
repaired_rows() { echo $(($(status_number repaired_records) + $(status_number repaired_chunks))); }
more_rows_than() { [ "$(repaired_rows)" -gt "$1" ]; }
# A repair stores chunks in the database, so the data file may be unused after one. New versions of the large values
# fill it again. Each fill has its own round. Otherwise a refilled data file could equal old.data, and restoring that
# would damage nothing.
fill_round=1000
fill_data_file() {
  local i
  fill_round=$((fill_round + 1))
  for ((i = 0; i < keys; i += 20)); do value $i $fill_round >"$mnt/k$i"; done
  within 60 all_up
}
while_running() { # NAME COMMAND...
  local name=$1 before rows
  shift
  fill_data_file
  # Checkpoint the WAL. It can otherwise hold every page with rows, and damage to the database would then lose none.
  "$QUORUMFS" nodes -q "$mnt" 2 down
  "$QUORUMFS" nodes -q "$mnt" 2 up
  within 60 all_up
  before=$(repaired) rows=$(repaired_rows)
  load
  drop_mount_caches "$mnt"
  "$@"
  drop_mount_caches "$mnt"
  recovers "$name" "$before"
  within 60 more_rows_than "$rows"
  is $? 0 "$name: status counts the repaired rows"
}
sampled while_running "database partly overwritten with random bytes" garbage "$db"
sampled while_running "database truncated" truncate -s 20000 "$db"
sampled while_running "database deleted" rm "$db"
sampled while_running "database replaced by an older copy" \
  bash -c "cp '$work/old.db' '$store/node-2/x' && mv '$store/node-2/x' '$db'"
sampled while_running "database overwritten by an older copy" cp "$work/old.db" "$db"
# Damage replica.db-data, the file that holds the data of large values.
sampled while_running "data file partly overwritten with random bytes" garbage "$db-data"
sampled while_running "data file truncated" truncate -s 70000 "$db-data"
sampled while_running "data file deleted" rm "$db-data"
sampled while_running "data file overwritten by an older copy" cp "$work/old.data" "$db-data"
# The damage above may all be salvaged. A replica is certainly unusable only without any copy of its metadata.
"$QUORUMFS" nodes "$mnt" 2 down >/dev/null
random_bytes 400K | dd of="$db" bs=4096 conv=notrunc status=none
rm -f "$db-meta" "$db-wal"
"$QUORUMFS" nodes "$mnt" 2 up >/dev/null
within 60 all_up
passes "an unusable replica is kept as replica.damaged" test -e "$store/node-2/replica.damaged"
has "$(cat "$control/status")" "quarantined as replica.damaged" "status reports the quarantined replica"

# Corrupts one byte in each matching row. It uses SQL, because the position of a row in the file is unknown.
flip() { # TABLE WHERE
  edit_replica 2 "update $1 set data = cast(substr(data, 1, length(data) / 2) as blob) ||
    x'a5' || substr(data, length(data) / 2 + 2) where $2"
}
before=$(status_number repaired_records)
load
flip record "kind = 1 and length(data) > 0 and rowid % 3 = 0"
more_records() { [ "$(status_number repaired_records)" -gt "$before" ]; }
within 60 more_records && ok "corrupt records are repaired row by row" ||
  not_ok "corrupt records are repaired row by row" "$(cat "$control/status")"
runs=$(scrubs)
within 60 scrubbed_since $((runs + 1))
unload "corrupt records"
agreement 3 "corrupt records: all replicas have the same rows"

before=$(status_number repaired_chunks) runs=$(scrubs)
load
flip chunk "rowid % 2 = 0"
drop_mount_caches "$mnt"
more_chunks() { [ "$(status_number repaired_chunks)" -gt "$before" ]; }
within 60 more_chunks && ok "corrupt chunks are repaired row by row" ||
  not_ok "corrupt chunks are repaired row by row" "$(cat "$control/status")"
within 60 scrubbed_since $((runs + 1))
unload "corrupt chunks"
agreement 3 "corrupt chunks: all replicas have the same rows"

# Damages the replica while the daemon is stopped. The next mount, or the scrub after it, must find the damage.
while_stopped() { # NAME COMMAND...
  local name=$1
  shift
  fill_data_file
  unmount_store
  "$@"
  mount_store "$options" || exit 1
  load
  recovers "$name" 0
}
sampled while_stopped "database corrupted while unmounted" garbage "$db"
sampled while_stopped "database truncated while unmounted" truncate -s 20000 "$db"
sampled while_stopped "database deleted while unmounted" rm "$db"
sampled while_stopped "data file deleted while unmounted" rm "$db-data"
sampled while_stopped "data file overwritten by an older copy while unmounted" cp "$work/old.data" "$db-data"
sampled while_stopped "database overwritten by an older copy while unmounted" \
  bash -c "rm -f '$db'-*; cp '$work/old.db' '$db'"

# `quorumfs scrub --quick` restores missing records.
within 60 all_up
before=$(status_number repaired_records)
edit_replica 2 "delete from record where kind = 1 and rowid % 2 = 0"
output=$("$QUORUMFS" scrub --quick "$mnt" 2>&1)
is $? 0 "repair exits 0: $output"
passes "repair restores the missing records" test "$(status_number repaired_records)" -gt "$before"
# Missing chunk rows must be detected from the row keys alone. The value is written in several pieces and then renamed.
for ((i = 0; i < 20; i++)); do value $((20 * i)) 1; done >"$mnt/pieces"
mv "$mnt/pieces" "$mnt/moved"
within 60 all_up
chunks() { sqlite3 -readonly -cmd '.timeout 60000' "$db" "select object_placement, object_unique, idx, version, checksum
  from chunk order by 1, 2, 3, 4" | md5sum; }
"$QUORUMFS" gc "$mnt" >/dev/null # Remove the chunks that no value uses.
before=$(chunks) repaired=$(status_number repaired_chunks)
gone=$(edit_replica 2 "delete from chunk where rowid % 3 < 2; select changes()")
output=$("$QUORUMFS" scrub --quick "$mnt" 2>&1)
is $? 0 "repair exits 0 when one node lacks $gone chunk rows: $output"
as_before() { [ "$(chunks)" = "$before" ]; }
within 60 as_before
is "$(chunks)" "$before" "repair restores every missing chunk row"
passes "status counts the restored chunk rows" \
  test $(($(status_number repaired_chunks) - repaired)) -ge "$gone" -a "$gone" -gt 10
has "$("$QUORUMFS" scrub "$mnt" --json)" '"lost_rows":0' "scrub --json reports that no row is lost"
has "$(cat "$control/scrub")" "last run" ".quorumfs/scrub reports the last run"
fails_with 1 "Invalid argument" ".quorumfs/scrub accepts only the word 'now'" bash -c "echo later >'$control/scrub'"
agreement 3 "all replicas have the same rows after the repairs"
finish
