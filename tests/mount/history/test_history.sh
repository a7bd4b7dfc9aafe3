#!/usr/bin/env bash
# Goal: .quorumfs/at and .quorumfs/snapshots show earlier states of the store. They are read-only, and accessible to
# root and to the user who mounted the store.
. "$(dirname "$0")/../../lib/tap.sh"
request_timeout_ms=30000
chmod 755 "$work"
mount_store "snapshot_interval=500ms${allow_other:+,allow_other}" || exit 1
export at=$mnt/.quorumfs/at before_dir=$mnt/.quorumfs/before snapshots=$mnt/.quorumfs/snapshots
count_automatic() { ls "$at" | wc -l; }
newest_has() { [ "$(cat "$at/-0s/$1" 2>/dev/null)" = "$2" ]; }
# Prints the metadata of every file in a tree, except for the inode number and atime.
describe() {
  (cd "$1" && find . -mindepth 1 -printf '%p %y %m %U %G %s %n %T@ %C@ %l\n' | sort && getfattr -R -h -d -m - . | sort)
}

# --- a snapshot shows the earlier state ---
mkdir -p "$mnt/dir/below"
echo one >"$mnt/short"
random_bytes 300000 >"$mnt/dir/long"
ln "$mnt/dir/long" "$mnt/link"
ln -s dir/long "$mnt/symlink"
mkfifo "$mnt/fifo"
truncate -s 10M "$mnt/sparse" && echo end >>"$mnt/sparse"
echo same >"$mnt/unchanged"
echo odd >"$mnt/dir/"$'\001\001odd\377\n'
echo long >"$mnt/dir/$(printf '%0255d' 0)"
setfattr -n user.taste -v sweet "$mnt/short" && setfacl -m u:nobody:r "$mnt/short"
if needs_root "a snapshot keeps another user's ownership"; then chown 12:34 "$mnt/dir/long"; fi
echo full >"$mnt/emptied" && : >"$mnt/emptied" && : >"$mnt/dir/below/empty"
passes "mkdir makes a snapshot" mkdir "$snapshots/first"
before=$(describe "$mnt")
cp -a "$mnt/dir/long" "$work/long"
is "$(describe "$snapshots/first")" "$before" "a snapshot has the latest names, links, times and attributes"
tar --xattrs --acls -C "$snapshots/first" -cf "$work/first.tar" .
echo two >"$mnt/short" && setfattr -n user.taste -v sour "$mnt/short"
echo patch | dd of="$mnt/link" bs=1 seek=70000 conv=notrunc status=none
mv "$mnt/dir" "$mnt/moved" && rm -r "$mnt/symlink" "$mnt/fifo" "$mnt/moved/below" "$mnt/moved/"*odd* "$mnt/moved/"000*
echo new >"$mnt/new"
mkdir "$snapshots/second"
unmount_store
mount_store "snapshot_interval=500ms${allow_other:+,allow_other}" || exit 1
is "$(describe "$snapshots/first")" "$before" "a snapshot is unaffected by later changes and a remount"
passes "a large file in a snapshot keeps its old content" cmp "$snapshots/first/link" "$work/long"
tar --xattrs --acls -C "$snapshots/first" -cf "$work/again.tar" .
passes "two tar archives of the same snapshot are identical" cmp "$work/first.tar" "$work/again.tar"
passes "a sparse file is still sparse in a snapshot" \
  test "$(tar -S -C "$snapshots/first" -cf - sparse | wc -c)" -lt 100000
is "$(cd "$snapshots" && diff -rq --no-dereference first second | xargs)" "Only in first: dir Only in first: fifo \
Files first/link and second/link differ Only in second: moved Only in second: new \
Files first/short and second/short differ \
Only in first: symlink" "diff -r of two snapshots finds each change"

# --- inode numbers ---
number() { stat -c %i "$1"; }
is "$(find "$snapshots" -printf '%i\n' | while read -r ino; do echo $((ino >> 52)); done | sort -u)" 1 \
  "inode numbers in snapshots lie between 2^52 and 2^53, where a double is exact"
is "$(find "$snapshots/first" -type l -printf '%b\n' | sort -u)" 1 \
  "a symbolic link in a snapshot has a block, as in the live tree"
is "$(number "$snapshots/first/unchanged")" "$(number "$snapshots/second/unchanged")" \
  "an unchanged file has the same inode number in two snapshots"
is "$(stat -c %i "$mnt/short" "$snapshots"/*/short "$mnt/unchanged" "$snapshots/first/unchanged" | sort -u | wc -l)" 5 \
  "versions in snapshots and live files have distinct inode numbers"
is "$(number "$snapshots/first/link")" "$(number "$snapshots/first/dir/long")" \
  "hard links in a snapshot share an inode number"
passes "cp from a snapshot over the live file succeeds" cp "$snapshots/first/short" "$mnt/short"
is "$(cat "$mnt/short")" one "cp from a snapshot restores the old value"
passes "cp from a snapshot over an unchanged live file succeeds" cp "$snapshots/first/unchanged" "$mnt/unchanged"

# --- snapshots are read-only, and inaccessible to other users ---
for command in "echo x >short" "echo x >>short" \
  "touch made" "rm short" "mkdir made" "rmdir dir/below" "mv short other" \
  "chmod 0 short" "setfattr -n user.a -v b short" "ln short other" "ln -s short other" "truncate -s 0 short" \
  "mv $mnt/new ." "mv ../first ../third" "touch ../file"; do
  fails_with 1 "Read-only file system" "a snapshot rejects: ${command/$mnt/kv}" \
    bash -c "cd $snapshots/first && $command"
done
# This directory has no write permission, so the kernel itself refuses everyone but root.
if is_root; then refusal="Read-only file system"; else refusal="Permission denied"; fi
fails_with 1 "$refusal" "mkdir in .quorumfs/at is rejected" mkdir "$at/now"
fails_with 1 "$refusal" "mkdir in .quorumfs/before is rejected" mkdir "$before_dir/now"
is "$(stat -c %a:%u:%g "$before_dir")" "$(stat -c %a:%u:%g "$at")" "before/ has the permissions of at/"
fails_with 1 "cross-device" "a file in a snapshot cannot be hard-linked into the live tree" \
  ln "$snapshots/first/short" "$mnt/other"
fails_with 1 "File exists" "two snapshots cannot have the same name" mkdir "$snapshots/first"
if [ -n "${IN_NAMESPACE-}" ]; then
  as_nobody() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
  fails_with 1 "Permission denied" "another user cannot read a snapshot" as_nobody cat "$snapshots/first/unchanged"
  fails_with 2 "Permission denied" "another user cannot list the automatic snapshots" as_nobody ls "$at"
  fails_with 1 "Permission denied" "another user cannot look up a time" as_nobody readlink -v "$before_dir/-0s"
  fails_with 1 "Permission denied" "another user cannot remove a snapshot" as_nobody rmdir "$snapshots/first"
  is "$(as_nobody cat "$mnt/.quorumfs/public-status" "$mnt/.quorumfs/public-status.json" | grep -c first)" 0 \
    "another user cannot see snapshot names in the status"
else
  skip "another user cannot read a snapshot" "needs root"
fi

# --- status ---
reports_snapshot_size() { "$QUORUMFS" status -v "$mnt" | grep -qE '^ +20[0-9-]+T[0-9:]+Z +[0-9.]+ KiB  first$'; }
passes "status reports the time and disk space of a named snapshot" within 60 reports_snapshot_size

# --- automatic snapshots ---
echo early >"$mnt/clock"
passes "an automatic snapshot follows a change" within 60 newest_has clock early
sleep 1.1
early=$(date -u +%FT%TZ) early_local=$(TZ=Etc/GMT-2 date +%FT%T+02:00)
sleep 1.1
echo late >"$mnt/clock"
within 60 newest_has clock late
is "$(cat "$before_dir/$early/clock") $(cat "$before_dir/$early_local/clock")" "early early" \
  "before/TIME resolves to the last snapshot at or before that time"
passes "at/-0s is a symbolic link" test -L "$at/-0s"
for name in -1000d 1999-01-01T00:00:00Z yesterday -1 -h -1x 2999-01-01 "$(date -ud +1hour +%FT%TZ)"; do
  fails_with 1 "No such file" "at/$name does not exist" stat "$at/$name"
  fails_with 1 "No such file" "nor does before/$name" stat "$before_dir/$name"
done
sleep 3 # Directory times are stored up to a second after the change.
n=$(count_automatic)
cat "$mnt/clock" "$mnt/link" >/dev/null
sleep 3
is "$(count_automatic)" "$n" "reads cause no automatic snapshot"

# --- removal of a snapshot ---
exec 5<"$snapshots/first/sparse"
cat "$snapshots/first/short" >/dev/null && exec 6<"$snapshots/first"
dd iflag=nocache count=0 status=none <&5 # Drop the cached pages, which would otherwise stay readable.
passes "rmdir removes a snapshot" rmdir "$snapshots/first"
fails_with 1 "Stale file handle" "reading an open file of a removed snapshot fails with ESTALE" head -c 10 <&5
fails_with 1 "" "a cached file of a removed snapshot cannot be opened again" cat /dev/fd/6/short
exec 5<&- 6<&-
is "$(ls "$snapshots")" second "a removed snapshot is not listed"
has_old_versions() { [ "$(status_number history_bytes)" -gt 0 ]; }
within 60 has_old_versions
is "$("$QUORUMFS" gc --history "$mnt" 2>"$work/said")" "deleted all automatic snapshots; kept 1 named snapshot" \
  "gc reports that it removed the history"
passes "gc first says how much history it discards" \
  grep -qE '^quorumfs: gc: discarding [1-9][0-9]* automatic snapshots? with about [1-9].* of old file versions$' \
  "$work/said"
is "$(count_automatic) $(cat "$snapshots/second/short")" "0 two" \
  "removing the history deletes all automatic snapshots and keeps named ones"
echo again >"$mnt/clock"
within 60 newest_has clock again
unmount_store
mount_store ro,history=0 || exit 1
passes "a read-only mount with history=0 removes no automatic snapshot" test "$(count_automatic)" -gt 0
unmount_store
mount_store snapshot_interval=100ms && "$QUORUMFS" config -q "$mnt" history=0 || exit 1
echo none >"$mnt/clock"
sleep 2
is "$(count_automatic) $(ls "$snapshots")" "0 second" "history=0 removes the automatic snapshots and takes no new ones"
rmdir "$snapshots/second"
has_no_history_rows() { [ "$(sql 1 "select count(*) from record where dir like '/past/%' and kind <> 0")" = 0 ]; }
passes "no historical version remains after all snapshots are removed" within 60 has_no_history_rows

# --- a listing of several pages ---
mkdir "$mnt/many"
(cd "$mnt/many" && seq 3000 | xargs touch)
mkdir "$snapshots/many"
(cd "$mnt/many" && seq 1 2 3000 | xargs rm && seq 3001 5000 | xargs touch && seq 1500 2 2500 | xargs touch)
is "$(ls -l "$snapshots/many/many" | awk 'NR > 1 { print $NF }' | sort -n | md5sum)" "$(seq 3000 | md5sum)" \
  "a large directory in a snapshot is listed completely"
unmount_store
finish
