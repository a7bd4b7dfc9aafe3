#!/usr/bin/env bash
# Goal: an old file among a node's newer ones is never used silently. A copy of a store replaces the logs of an older
# copy, and a database that is older than its page map is rebuilt, or else reported if the store needs it.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
export keys=20
save() { cp -a "$store" "$work/$1"; }
restore() { rm -r "$store" && cp -a "$work/$1" "$store"; }

mount_store history=0 || exit 1
write_all old
unmount_store
save old
mount_store || exit 1
write_all middle
sync "$mnt"
wait_for_tables
kill_daemon
save killed
mount_store || exit 1
write_all new
unmount_store
save new

restore killed
cp -a "$work/new/." "$store"
mount_store || exit 1
passes "a copy over the copy of a crashed store has the newer files" read_all new
unmount_store

# This acts like an rsync for which all changes have happened within one second.
copy_by_length() {
  mkdir -p "$work/mirror" && rsync -a --delete --size-only "$store/" "$work/mirror"
}
mirror_serves() { # VALUE
  store=$work/mirror mount_store || exit 1
  read_all "$1" && cmp "$work/large" "$mnt/large" && "$QUORUMFS" scrub "$mnt"
  is $? 0 "a second copy that compares only lengths is intact, and has the $1 values"
  unmount_store
}
change_all() { # VALUE
  write_all "$1"
  head -c 256K /dev/urandom | tee "$work/large" >"$mnt/large"
}
mount_store || exit 1
for value in 1st 2nd 3rd; do change_all $value && "$QUORUMFS" scrub -q "$mnt"; done
copy_by_length 2>/dev/null # Files may vanish meanwhile.
change_all 4th
unmount_store
copy_by_length
cp -a "$work/mirror" "$work/unmounted-mirror"
mirror_serves 4th
rm -r "$work/mirror" && mv "$work/unmounted-mirror" "$work/mirror"
mount_store || exit 1
change_all 5th
unmount_store
copy_by_length
mirror_serves 5th
remainders() { find "$1" -name replica.db -printf '%P %s\n' | sort | awk '{ print $2 % 4096 }'; }
mount_store && unmount_store || exit 1
passes "a copy that was mounted as often as its original has other lengths" \
  test "$(remainders "$store")" != "$(remainders "$work/mirror")"
is_empty "$(touch "$work/now" && find "$store" -ignore_readdir_race -newer "$work/now")" \
  "no file of the store has a time in the future"

# The unmounted store's WALs keep their blocks, but their frames must not be applied to the restored databases.
restore old
mount_store || exit 1
echo later >"$mnt/later"
unmount_store
tar -C "$work/old" --exclude='*-wal' --exclude='*-shm' -c . | tar -C "$store" -x
mount_store || exit 1
passes "a backup without WALs is restored over an unmounted store" read_all old
passes "the later file is gone" test ! -e "$mnt/later"
passes "the restored store is intact" "$QUORUMFS" scrub "$mnt"
unmount_store

count_nodes() { sqlite3 -readonly "file:$1/node-1/replica.db${2-}" "select count(*) from meta where name = 'node'"; }
count_on_read_only_disk() { mount --bind -o ro "$store" "$store" && count_nodes "$store" "?immutable=1"; }
if needs_root "sqlite3 reads a closed replica on a read-only disk"; then
  functions=$(declare -f count_nodes count_on_read_only_disk)
  is "$(store=$store unshare -m bash -c "$functions; count_on_read_only_disk")" 1 \
    "sqlite3 reads a closed replica on a read-only disk"
fi
is "$(count_nodes "$store")" 1 "sqlite3 reads a closed replica"

# with_newer_maps STATE NODE...: only the page maps of these nodes show that the store has had a later state.
with_newer_maps() {
  restore "$1"
  for node in "${@:2}"; do cp "$work/new/node-$node/replica.db-pages" "$store/node-$node"; done
}
reports_loss() { jq -e .data_loss_since "$mnt/.quorumfs/status.json"; }
all_are_up() { for node in 1 2 3 4 5; do is_up "$node" || return; done; }
set_aside() { find "$store" -name replica.damaged -printf '%h\n' | sed 's/.*-//' | sort | xargs; }

with_newer_maps old 2
mount_store || exit 1
passes "the store recovers from one outdated database" within 60 all_are_up
is "$(set_aside)" 2 "that node is rebuilt"
passes "its files are intact" read_all old
passes "a scrub succeeds" "$QUORUMFS" scrub "$mnt"
passes "no loss is reported" not reports_loss
unmount_store

with_newer_maps old 2 3 4
mount_store || exit 1
passes "the store serves if it needs the outdated databases" read_all old
within 60 all_are_up
is_empty "$(set_aside)" "none of them is rebuilt"
has "$("$QUORUMFS" status "$mnt")" "files may be missing or outdated" "status reports a possible loss"
passes "its JSON has the time" jq -e '.data_loss_since | fromdate' "$mnt/.quorumfs/status.json"
fails_with 1 "files may be missing or outdated" "so does a scrub" "$QUORUMFS" scrub -q "$mnt"
echo seen >"$mnt/.quorumfs/status"
kill_daemon
mount_store || exit 1
passes "a scrub after the next mount succeeds" "$QUORUMFS" scrub "$mnt"
passes "a dismissed report does not return" not reports_loss
unmount_store

# After a crash, two nodes alone may have acknowledged a write.
with_newer_maps killed 1 2
mount_store || exit 1
passes "a crashed store with two outdated databases serves all files" read_all middle
passes "it accepts writes" write_all later
unmount_store

with_newer_maps old 1 2 3 4 5
for node in 3 4 5; do mv "$store/node-$node" "$work/away-$node" && touch "$store/node-$node"; done
mount_store
within 60 grep -q "node 5 failed" "$work/log"
unmount_store
for node in 3 4 5; do rm "$store/node-$node" && mv "$work/away-$node" "$store/node-$node"; done
mount_store || exit 1
passes "the store serves if all databases are outdated" read_all old
has "$("$QUORUMFS" status "$mnt")" "outdated because nodes 1" "a mount that could not start has kept the evidence"
unmount_store
finish
