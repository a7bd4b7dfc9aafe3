#!/usr/bin/env bash
# Goal: changes to a shared mapping that the store has refused never turn into older bytes or zeros. They are stored
# after the last close if that is possible, and otherwise reading them fails.
. "$(dirname "$0")/../../lib/tap.sh"
. "$top/tests/lib/mappings.sh"
request_timeout_ms=60000
mount_shared_disk 120m
mount_store || exit 1

stop_nodes() { "$QUORUMFS" nodes -q "$mnt" 1 2 3 crash; }
start_nodes() { "$QUORUMFS" nodes -q "$mnt" 1 2 3 up && within 120 can_write; }
can_write() { head -c 200000 /dev/zero | tr '\0' x >"$mnt/probe"; }
is_recorded() { [ "$(status_number unstored_files)" = 0 ]; }
remount() { "$QUORUMFS" umount -q "$mnt" && reap "$daemon" && mount_store; }
pages_of() { for n in "${@:2}"; do page_of "$1" "$n"; done | paste -sd ' '; }
overwrite() { # FILE OFFSET LENGTH
  head -c "$3" /dev/zero | tr '\0' w | dd of="$1" bs="$3" seek="$2" oflag=seek_bytes conv=notrunc status=none
}

# ---- the store returns before the last close ----

old_file "$mnt/kept" 40
start_mapper kept "$mnt/kept" 40
stop_nodes
is "$(tell kept 'set 1 NEW' 'set 30 NEW' msync)" EHOSTDOWN "msync reports a refused write-back"
start_nodes
is "$(tell kept 'get 1')" NEW "the mapping keeps its change"
overwrite "$mnt/kept" $((30 * page + 1)) 1
end_program kept
is "$(pages_of "$mnt/kept" 0 1 30)" "ooo NEW NwW" "a later write to a refused page stays too"
rm "$mnt/kept"

old_file "$mnt/spared" 4
start_mapper spared "$mnt/spared" 400
stop_nodes
tell spared 'set 1 NEW' msync >/dev/null
start_nodes
overwrite "$mnt/spared" $((2 * page)) 3
python3 -c 'import os, sys; os.lseek(os.open(sys.argv[1], os.O_RDONLY), 0, os.SEEK_HOLE)' "$mnt/spared"
is "$(tell spared 'get 1') $(tell spared 'get 2')" "NEW www" \
  "a write to another page, or a search for holes, drops none"
end_program spared
rm "$mnt/spared"

old_file "$mnt/saved" 600
start_mapper saved "$mnt/saved" 600
stop_nodes
mapfile -t changes < <(printf 'set %d NEW\n' {1..300} 599)
tell saved "${changes[@]}" msync >/dev/null
start_nodes
end_program saved
remount || exit 1
is "$(pages_of "$mnt/saved" 0 1 300 301 599)" "ooo NEW NEW ooo NEW" "the last close stores the refused pages"

old_file "$mnt/evicted" 4
start_mapper evicted "$mnt/evicted" 4
stop_nodes
tell evicted 'set 1 NEW' msync >/dev/null
start_nodes
{ seen="$(tell evicted evict 'get 0') $(tell evicted 'get 1')"; } 2>/dev/null
is "$seen" "ooo died" "a mapping gets SIGBUS instead of an older page"
end_program evicted
rm "$mnt/evicted"

# ---- the output of a linker does not fit ----

start_mapper linker "$mnt/output" 64
"$QUORUMFS" config -q --force "$mnt" size=1 2>/dev/null
tell linker 'set 1 NEW' 'set 2 NEW' 'set 3 NEW' 'set 40 NEW' >/dev/null
end_program linker
is "$? $(pages_of "$mnt/output" 0 1 3 4 40)" "0  EIO EIO  EIO" "only the refused pages of an output are unreadable"
has "$("$QUORUMFS" status "$mnt")" $'1 file is incomplete' "status reports the file"
is "$(jq -r '.incomplete_names[]' "$mnt/.quorumfs/status.json")" output "status names the file"
passes "a store above its size limit can record that" within 60 is_recorded
"$QUORUMFS" config -q "$mnt" size=0
setfattr -n user.note -v x "$mnt/output" && mv "$mnt/output" "$mnt/program" && mkdir "$mnt/.quorumfs/snapshots/broken"
remount || exit 1
is "$(pages_of "$mnt/program" 0 1 3 4 40)" " EIO EIO  EIO" "the pages stay unreadable after a rename and a remount"
has "$("$QUORUMFS" status "$mnt")" " program" "status names the file once it is used again"
for file in "$mnt/program" "$mnt/.quorumfs/snapshots/broken/program"; do
  fails_with 1 "Input/output error" "cp does not take missing pages for holes: ${file#"$mnt"/}" cp "$file" "$work/copy"
  passes "nor does tar" not tar -Scf "$work/copy.tar" "$file"
done
fails_with 1 "Input/output error" "a copy within the store fails too" cp --sparse=never "$mnt/program" "$mnt/copy"
overwrite "$mnt/program" $((2 * page)) "$page"
is "$(pages_of "$mnt/program" 1 2 3)" "EIO www EIO" "an overwritten page is readable again"
truncate -s $((30 * page)) "$mnt/program" && truncate -s $((64 * page)) "$mnt/program"
is "$(pages_of "$mnt/program" 3 40)" "EIO " "so is a page that was cut off"
start_mapper short "$mnt/short" 2
stop_nodes
tell short 'set 0 NEW' >/dev/null
end_program short

# ---- the store cannot even record the loss ----

fails_with 1 "has yet to record" "umount refuses to forget which pages are missing" "$QUORUMFS" umount "$mnt"
start_nodes
passes "the loss is recorded when the store returns" within 60 is_recorded
remount || exit 1
is "$(page_of "$mnt/short" 0)" EIO "that record survives a remount"
truncate -s 3 "$mnt/short"
passes "a truncation to less than a page makes a file readable" cp "$mnt/short" "$work/copy"
unmount_store
fails_with 1 "incomplete" "quorumfs-extract does not write zeros for missing pages" \
  /usr/bin/python3 "$top/fs/dist/quorumfs-extract" "$store" "$work/extracted"
mount_store || exit 1
echo new >"$mnt/program"
is "$(cat "$mnt/program") $(status_number incomplete_files)" "new 0" "a file that is written again is complete"

start_mapper unrecorded "$mnt/unrecorded" 2
stop_nodes
tell unrecorded 'set 0 NEW' >/dev/null
end_program unrecorded
kill -TERM "$daemon"
reap "$daemon"
is $? 1 "a daemon that stops without that record exits with 1"
passes "its log names the file" grep -q "'unrecorded' is incomplete, and the store could not record" "$work/log"
mount_store || exit 1

printf 41 >"$mnt/counter"
start_program counter python3 -c 'import mmap, os, sys
counter = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 2)
print(counter[:], flush=True)
input()
counter[:] = b"42"' "$mnt/counter"
read -r <&"${program_output[counter]}"
stop_nodes
end_program counter
start_nodes
within 60 is_recorded
truncate -s 2 "$mnt/counter"
is "$(page_of "$mnt/counter" 0)" EIO "a truncation that cuts nothing leaves a small file unreadable"
remount || exit 1
fails_with 1 "Input/output error" "the first open does not put its old bytes into the page cache" cat "$mnt/counter"
rm "$mnt/counter"

# ---- a truncation that an outage has postponed ----

truncate_into_outage() {
  echo old >"$mnt/emptied"
  { stop_nodes >/dev/null; } >"$mnt/emptied"
  within 60 has_unstored_file
}
has_unstored_file() { [ "$(status_number unstored_files)" = 1 ]; }
unmount_store
mount_store overwrite_wait=10m || exit 1
truncate_into_outage
fails_with 1 "has yet to record" "umount refuses to forget a truncation" "$QUORUMFS" umount "$mnt"
start_nodes
passes "it unmounts after the outage" "$QUORUMFS" umount -q "$mnt"
reap "$daemon"
mount_store overwrite_wait=10m || exit 1
is "$(stat -c %s "$mnt/emptied")" 0 "the file is then empty"
truncate_into_outage
kill -TERM "$daemon"
reap "$daemon"
is $? 1 "a daemon that stops without storing a truncation exits with 1"
mount_store || exit 1

# ---- SQLite ----

fill_disk() {
  cat /dev/zero >"$disk/filler"
  while head -c 4096 "$work/noise" >>"$mnt/log"; do cat /dev/zero >>"$disk/filler"; done
} 2>/dev/null
free_disk() { rm "$disk/filler" && within 120 can_write; }
random_bytes 4096 >"$work/noise"
sqlite_survives outage stop_nodes start_nodes
has_rows "$mnt/outage-killed" 10 "outage: the database of a killed writer opens again"
sqlite_survives full fill_disk free_disk
remount || exit 1
has_rows "$mnt/full-killed" 10 "full: the database of a killed writer opens again after a remount"
finish
